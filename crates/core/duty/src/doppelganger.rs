//! Doppelganger protection: checks that no other client is still attesting with keys that were split for the cluster.
//!
//! This node's slashing protection database cannot see such a client. So the node signs no attestations or blocks until its beacon node has
//! seen no attestation from the validators for several consecutive epochs.
//!
//! The check also ends when f + 1 peers sign attestations, where f is the number of faulty nodes tolerated. One of them is honest, so it
//! has passed or disabled its own check. The cluster's own attestations then appear on chain, so this node would otherwise wait forever.
//!
//! # After a restore from backup
//!
//! A restored node also runs the check, because its key shares may be outdated. If the cluster has replaced them since the backup, the node
//! does not know that it must stop signing with them.
//!
//! Here f + 1 signing peers are not enough, because honest peers may have the same outdated shares. The node needs verified signatures from
//! a threshold of peers. That many can already sign without it, so joining them adds no risk.
//!
//! A peer that is about to switch to new shares does not count towards that threshold. It will stop using the old shares, whereas this node
//! would carry on.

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
/// These messages are not slashable, but they are still held back during the doppelganger check. The check waits until the validators
/// appear inactive, and the cluster's own messages could make them appear live forever.
pub(crate) fn is_sign_of_life(kind: DutyKind) -> bool {
    use DutyKind::{Aggregator, PayloadAttestation, SyncContribution, SyncMessage};
    matches!(kind, Aggregator | SyncMessage | SyncContribution | PayloadAttestation)
}

/// The state of a doppelganger check in progress. It blocks signing until no other client appears to be using the validators' keys.
#[derive(Debug)]
pub struct DoppelgangerCheck {
    /// How many consecutive epochs must pass with no attestation from any of the cluster's validators before this node may sign.
    needed_epochs: u64,
    quiet_epochs: u64,
    /// The epoch to check next.
    next: Epoch,
    /// Whether the beacon node request for the validators' liveness is in flight, for the epoch to be checked next (the `next` field).
    is_requested: bool,
    /// The validators for which another client has attested.
    found: BTreeSet<GroupKey>,
    signing_peers: BTreeSet<PeerIndex>,
    /// Whether the node was restored from a backup.
    pub(crate) is_restored: bool,
    /// For each peer, the latest slot in which one of its partial attestation signatures was picked for verification. This limits the work
    /// to one signature per peer and slot.
    ///
    /// A node restored from a backup verifies such samples against the public key shares in its cluster lock. A valid signature shows that
    /// the peer still uses the same set of key shares as the backup.
    sampled: BTreeMap<PeerIndex, Slot>,
    /// For each peer, the latest epoch in which one of its partial signatures verified against this node's cluster lock. The peer then had
    /// key shares from the same lock.
    ///
    /// After a restore from a backup, the doppelganger check must rule out that the cluster now signs with newer key shares. It ends once a
    /// signing threshold of peers have signed with this lock's shares in one epoch.
    verified: BTreeMap<PeerIndex, Epoch>,
    /// The peers that may be about to switch to new key shares.
    ///
    /// A node restored from a backup ends its doppelganger check once enough peers sign with shares from its cluster lock. These peers'
    /// signatures are ignored. The backup has no record of the switch, so this node would keep signing with the old shares after it.
    doubted: BTreeSet<PeerIndex>,
}

/// Why the doppelganger check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoppelgangerEnd {
    /// The beacon node has seen no attestation from any of the validators for the required number of consecutive epochs.
    Quiet,
    /// The check ended because enough peers are signing attestations. The cluster's own attestations now appear on chain, so the node would
    /// never see an epoch without any.
    ///
    /// Normally f + 1 peers are enough, where f is the number of faulty nodes tolerated. One of them is honest, and has passed or disabled
    /// its own check.
    ///
    /// A node restored from a backup waits for as many peers as the signing threshold, because a smaller group could have the same outdated
    /// key shares as it does.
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

    /// Records that a peer has sent partial attestation signatures. `faults` is the number of faulty nodes tolerated.
    ///
    /// Returns true if the doppelganger check is over because more than `faults` peers are signing. One of them is honest and runs the same
    /// validators, so this node can rely on that peer's doppelganger check.
    ///
    /// Always false if this node was restored from a backup. It must then also learn that its key shares have not been replaced: see
    /// `note_verified_peer`.
    pub(crate) fn note_signing_peer(&mut self, peer: PeerIndex, faults: usize) -> bool {
        self.signing_peers.insert(peer);
        !self.is_restored && self.signing_peers.len() > faults
    }

    /// Returns true if the peer's partial attestation signature for `slot` should be verified. To limit the work, this is true at most once
    /// per peer and slot.
    ///
    /// Always false unless this node was restored from a backup. A restored node's key shares may have been replaced since, and a valid
    /// signature shows that the peer still uses the same set of shares.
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
    /// the validators without this node, so its signatures add no risk.
    ///
    /// Peers that may be about to switch to new key shares (see `doubt_peers`) are not counted, because the shares that they sign with may
    /// soon be obsolete.
    pub fn note_verified_peer(&mut self, peer: PeerIndex, epoch: Epoch, threshold: usize) -> bool {
        self.verified.insert(peer, epoch);
        let signers = self.verified.iter().filter(|(_, signed)| **signed == epoch);
        signers.filter(|(peer, _)| !self.doubted.contains(peer)).count() >= threshold
    }

    /// Sets the peers whose signatures cannot end the doppelganger check after a restore from backup.
    ///
    /// Normally, peers that sign with shares from this node's cluster lock show that its shares are still current. Pass the peers that may
    /// be about to switch to new shares: those that have scheduled a switch, and those that have not reported their cluster lock. The
    /// backup has no record of the switch, so this node would keep using its old shares after it.
    pub fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        self.doubted = peers;
    }

    /// Returns the reason to report for a duty that the doppelganger check holds back. The check is enforced together with slashing
    /// protection, and is reported with its reasons:
    ///
    /// - `LedgerUnwitnessed` (the slashing DB is not confirmed to be up to date), if the check is running because the node was restored
    ///   from a backup.
    /// - `LedgerRefused` (the slashing DB refused to sign) otherwise.
    pub(crate) fn reason(&self) -> Reason {
        if self.is_restored { Reason::LedgerUnwitnessed } else { Reason::LedgerRefused }
    }

    /// Returns why validator `key` may not sign. No validator may while the doppelganger check runs. The reason is `SignedElsewhere` if
    /// another client was seen attesting for this one, and otherwise `DoppelgangerCheck`.
    pub(crate) fn rejection(&self, key: &GroupKey) -> Rejection {
        if self.found.contains(key) { Rejection::SignedElsewhere } else { Rejection::DoppelgangerCheck }
    }
}
