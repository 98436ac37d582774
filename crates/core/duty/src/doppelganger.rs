//! Doppelganger protection: checks that no other client is still attesting with keys that were split for the cluster.
//!
//! The ledger cannot see such a client. So the node signs no attestations or blocks until its beacon node has seen no attestation from the
//! validators for several consecutive epochs.
//!
//! The check also ends when f + 1 peers sign attestations. One of them is honest, so it has finished its own check or its operator has
//! disabled it. From then on the cluster's own attestations appear on chain, and this node would wait forever.
//!
//! A node restored from a backup also runs the check, because a resharing may have replaced its key shares. A resharing gives the old
//! shares a last epoch in which they may sign, but an earlier backup does not contain that limit.
//!
//! For a restored node, f + 1 signing peers are not enough, because those peers may be honest but have the same outdated shares. It needs
//! verified signatures from a threshold of peers. That many can already sign for the validators without this node, so it adds no risk by
//! joining them. A peer that has stored a last epoch for its shares does not count: it will stop then, whereas this node would keep
//! signing.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::Rejection;

use crate::window::Window;
use crate::{DutyKind, Reason};

/// Whether a beacon node may take messages of this kind as a sign that the validator is live. The Beacon API allows that for any message,
/// and Lighthouse and Lodestar do so for aggregates.
///
/// These messages are not slashable, but they are still held back during the doppelganger check. Otherwise the cluster's own messages could
/// keep the check from ever ending.
pub(crate) fn is_sign_of_life(kind: DutyKind) -> bool {
    use DutyKind::{Aggregator, PayloadAttestation, SyncContribution, SyncMessage};
    matches!(kind, Aggregator | SyncMessage | SyncContribution | PayloadAttestation)
}

/// The state of a doppelganger check in progress. It blocks signing until no other client appears to be using the validators' keys.
#[derive(Debug)]
pub struct DoppelgangerCheck {
    /// How many consecutive epochs must pass without an attestation.
    needed_epochs: u64,
    quiet_epochs: u64,
    /// The epoch to check next.
    next: Epoch,
    /// Whether the liveness request for epoch `next` is in flight.
    is_requested: bool,
    /// The validators for which another client has attested.
    found: BTreeSet<GroupKey>,
    signing_peers: BTreeSet<PeerIndex>,
    /// Whether the node was restored from a backup.
    pub(crate) is_restored: bool,
    /// For each peer, the latest slot in which one of its partial attestation signatures was picked for verification. A restored node
    /// verifies these to learn whether peers still use the same set of key shares. This map limits that work to one signature per peer and
    /// slot.
    sampled: BTreeMap<PeerIndex, Slot>,
    /// For each peer, the latest epoch in which it signed with its key share from this node's cluster lock.
    verified: BTreeMap<PeerIndex, Epoch>,
    /// The peers whose signatures do not count towards ending a restored node's check, because they may have stored an expiry epoch for
    /// their key shares. Such a peer will stop signing with those shares. This node's backup has no expiry epoch, so it would continue.
    doubted: BTreeSet<PeerIndex>,
}

/// Why the doppelganger check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoppelgangerEnd {
    /// The beacon node has seen no attestation from any of the validators for the required number of consecutive epochs.
    Quiet,
    /// Enough peers are signing attestations. The cluster's own attestations will now appear on chain, so waiting for epochs without any
    /// would never end.
    ///
    /// This normally takes f + 1 peers, so that an honest one is past its own check. A node restored from a backup needs a threshold of
    /// peers, because a smaller group may have the same outdated key shares as it has.
    PeersSign,
}

impl DoppelgangerCheck {
    /// Starts a check, or returns `None` if `epochs` is zero. Only full epochs after `now` count.
    pub fn begin(epochs: u64, now: Time, window: &Window) -> Option<DoppelgangerCheck> {
        if epochs == 0 {
            return None;
        }
        let current = window.spec().epoch_of(window.slot_at(now));
        Some(DoppelgangerCheck {
            needed_epochs: epochs,
            quiet_epochs: 0,
            next: Epoch(current.0.saturating_add(1)),
            is_requested: false,
            found: BTreeSet::new(),
            signing_peers: BTreeSet::new(),
            is_restored: false,
            sampled: BTreeMap::new(),
            verified: BTreeMap::new(),
            doubted: BTreeSet::new(),
        })
    }

    /// Returns the epoch whose liveness should be requested now, if any, and marks it as requested. An epoch's last attestations are
    /// included in the first slot of the next epoch, so the request waits until that slot is over.
    pub fn take_due(&mut self, now: Time, window: &Window) -> Option<Epoch> {
        let following = window.spec().first_slot(Epoch(self.next.0.saturating_add(1)));
        let is_due = !self.is_requested && now >= window.slot_start(Slot(following.0.saturating_add(1)));
        if !is_due {
            return None;
        }
        self.is_requested = true;
        Some(self.next)
    }

    /// Whether the liveness of this epoch has been requested and not reported yet.
    pub(crate) fn awaits(&self, epoch: Epoch) -> bool {
        self.is_requested && epoch == self.next
    }

    /// Records which validators attested in the epoch whose liveness was last requested. Returns true if the check is over, because enough
    /// consecutive epochs had no attestations. `None` means that the beacon node could not tell, which restarts that count.
    pub fn take_liveness(&mut self, live: Option<&BTreeSet<GroupKey>>) -> bool {
        self.quiet_epochs = if live.is_some_and(BTreeSet::is_empty) { self.quiet_epochs + 1 } else { 0 };
        self.found.extend(live.into_iter().flatten());
        self.next = Epoch(self.next.0.saturating_add(1));
        self.is_requested = false;
        self.quiet_epochs >= self.needed_epochs
    }

    /// Records that a peer has sent partial attestation signatures. `faults` is f, the number of faulty nodes tolerated.
    ///
    /// Returns true if the check is over because more than f peers are signing. One of them is honest, and its check covered the same
    /// validators.
    ///
    /// Always false after a restore, when the check must also show that this node's key shares are current. See `note_verified_peer`.
    pub(crate) fn note_signing_peer(&mut self, peer: PeerIndex, faults: usize) -> bool {
        self.signing_peers.insert(peer);
        !self.is_restored && self.signing_peers.len() > faults
    }

    /// Returns true if the peer's partial attestation signature for `slot` should be verified, which happens at most once per peer and
    /// slot.
    ///
    /// Only a node restored from a backup does this. Its key shares may have been replaced since the backup, and a valid signature shows
    /// that the peer still uses the same set of shares.
    pub(crate) fn samples(&mut self, peer: PeerIndex, slot: Slot) -> bool {
        let is_due = self.is_restored && self.sampled.get(&peer).is_none_or(|last| slot > *last);
        if is_due {
            self.sampled.insert(peer, slot);
        }
        is_due
    }

    /// Records that the peer signed an attestation with its key share from this node's cluster lock.
    ///
    /// Returns true if the doppelganger check is over, because `threshold` peers have done so in `epoch`. Those peers can already sign for
    /// the validators on their own, so it is safe for this node to join them.
    ///
    /// Peers in `doubted` do not count. They may be due to stop using these shares after a resharing that this node missed.
    pub fn note_verified_peer(&mut self, peer: PeerIndex, epoch: Epoch, threshold: usize) -> bool {
        self.verified.insert(peer, epoch);
        let signers = self.verified.iter().filter(|(_, signed)| **signed == epoch);
        signers.filter(|(peer, _)| !self.doubted.contains(peer)).count() >= threshold
    }

    /// Sets the peers whose signatures do not count towards ending a restored node's check. These peers have stored an expiry epoch for
    /// their key shares, or have not reported their cluster lock yet.
    ///
    /// Such a peer may be about to switch to new shares. This node's backup has no expiry epoch, so it would keep signing with the old
    /// ones.
    pub fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        self.doubted = peers;
    }

    /// Returns the reason to report for duties that the doppelganger check holds back. The check blocks attestations at the slashing
    /// protection step, so it reuses a slashing protection reason, for all kinds of duty.
    pub(crate) fn reason(&self) -> Reason {
        if self.is_restored { Reason::LedgerUnwitnessed } else { Reason::LedgerRefused }
    }

    /// Why the validator may not sign.
    pub(crate) fn rejection(&self, key: &GroupKey) -> Rejection {
        if self.found.contains(key) { Rejection::SignedElsewhere } else { Rejection::DoppelgangerCheck }
    }
}
