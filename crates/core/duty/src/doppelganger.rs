//! Doppelganger protection: checks that no other client is still attesting with keys that were split for the cluster.
//!
//! The ledger cannot see such a client. So the node signs no attestations or blocks until its beacon node has seen no attestation from the
//! validators for several consecutive epochs. The check also ends when f + 1 peers sign attestations: one of them is honest, so it has
//! finished its own check or its operator has disabled it. From then on the attestations on chain are the cluster's own, and this node
//! would wait forever.
//!
//! A node restored from a backup also runs the check, because its key shares may have been replaced since the backup. When shares are
//! replaced, a node records the last epoch in which the old ones may sign, but the backup lacks that record.
//!
//! Honest peers may also be signing with such expired shares, so a restored node needs verified signatures from a threshold of peers. Those
//! peers can already sign for the validators on their own, so one more signer adds no risk. A peer that has recorded a last epoch for its
//! shares is not counted, because this node would keep signing after that peer has stopped.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::Rejection;

use crate::window::Window;
use crate::{DutyKind, Reason};

/// Whether messages of this kind must wait for the doppelganger check, even though they are not slashable. The Beacon API lets a beacon
/// node count any message from a validator as liveness, and Lighthouse and Lodestar count aggregates. The cluster's own messages could
/// therefore keep the check from ever ending.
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
    /// For each peer, the latest slot for which this node started to verify one of the peer's partial attestation signatures. This limits a
    /// restored node to one verification per peer and slot.
    sampled: BTreeMap<PeerIndex, Slot>,
    /// For each peer, the latest epoch in which it signed with its key share from this node's cluster lock.
    verified: BTreeMap<PeerIndex, Epoch>,
    /// The peers that may know of a key share expiry that this node has missed. After a restore from a backup, their signatures do not
    /// count towards ending the doppelganger check.
    doubted: BTreeSet<PeerIndex>,
}

/// Why the doppelganger check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoppelgangerEnd {
    /// The beacon node has seen no attestation from any of the validators for the required number of consecutive epochs.
    Quiet,
    /// The check ended because enough peers are signing attestations: more than f, or a threshold of peers if this node was restored from a
    /// backup.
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

    /// Records which validators attested in the requested epoch. `None` means that the beacon node could not report them, and the epoch
    /// does not count as quiet. Returns true if the check is over.
    pub fn take_liveness(&mut self, live: Option<&BTreeSet<GroupKey>>) -> bool {
        self.quiet_epochs = if live.is_some_and(BTreeSet::is_empty) { self.quiet_epochs + 1 } else { 0 };
        self.found.extend(live.into_iter().flatten());
        self.next = Epoch(self.next.0.saturating_add(1));
        self.is_requested = false;
        self.quiet_epochs >= self.needed_epochs
    }

    /// Notes that a peer has sent partial signatures of attestations. True if the check is over.
    pub(crate) fn note_signing_peer(&mut self, peer: PeerIndex, faults: usize) -> bool {
        self.signing_peers.insert(peer);
        !self.is_restored && self.signing_peers.len() > faults
    }

    /// Returns true if the peer's partial attestation signature for `slot` should be verified, which happens at most once per peer and
    /// slot. Only a node restored from a backup does this, because it needs proof that peers still sign with key shares from its cluster
    /// lock.
    pub(crate) fn samples(&mut self, peer: PeerIndex, slot: Slot) -> bool {
        let is_due = self.is_restored && self.sampled.get(&peer).is_none_or(|last| slot > *last);
        if is_due {
            self.sampled.insert(peer, slot);
        }
        is_due
    }

    /// Records that the peer signed an attestation with its key share from this node's cluster lock.
    ///
    /// Returns true if the doppelganger check is over, because `threshold` peers outside `doubted` have done so in `epoch`. Those peers can
    /// already sign for the validators on their own, so it is safe for this node to join them.
    pub fn note_verified_peer(&mut self, peer: PeerIndex, epoch: Epoch, threshold: usize) -> bool {
        self.verified.insert(peer, epoch);
        let signers = self.verified.iter().filter(|(_, signed)| **signed == epoch);
        signers.filter(|(peer, _)| !self.doubted.contains(peer)).count() >= threshold
    }

    /// Sets the peers that may know of a key share expiry that this node has missed. After a restore from a backup, their signatures do not
    /// count towards ending the doppelganger check.
    pub fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        self.doubted = peers;
    }

    /// Returns the reason to report for duties that the doppelganger check holds back. Attestations get this reason from the slashing
    /// protection step, and the other duties use the same one.
    pub(crate) fn reason(&self) -> Reason {
        if self.is_restored { Reason::LedgerUnwitnessed } else { Reason::LedgerRefused }
    }

    /// Why the validator may not sign.
    pub(crate) fn rejection(&self, key: &GroupKey) -> Rejection {
        if self.found.contains(key) { Rejection::SignedElsewhere } else { Rejection::DoppelgangerCheck }
    }
}
