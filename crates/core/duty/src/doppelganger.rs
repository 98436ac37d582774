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
    /// Whether a liveness request to the beacon node is in flight. The request asks which validators were active in the epoch that is being
    /// checked.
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
    /// For each peer, the latest epoch in which it sent a partial signature that is valid under this node's cluster lock.
    ///
    /// Used only after a restore from backup. The cluster may have replaced its key shares since the backup, so the doppelganger check also
    /// keeps the node from signing with outdated shares. The check ends once a signing threshold of peers have sent valid signatures in the
    /// same epoch.
    verified: BTreeMap<PeerIndex, Epoch>,
    /// The peers that may be about to switch to new key shares. Their signatures do not count towards ending the doppelganger check after a
    /// restore from backup.
    ///
    /// A restored node takes its peers' signatures as evidence that its own key shares are still in use. But its backup has no record of a
    /// coming switch. If the node trusted a peer that then switched, the node would carry on signing with the old shares.
    doubted: BTreeSet<PeerIndex>,
}

/// Why the doppelganger check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoppelgangerEnd {
    /// The beacon node has seen no attestation from any of the validators for the required number of consecutive epochs.
    Quiet,
    /// Enough peers are already signing attestations. The cluster's own attestations now appear on chain, so waiting for an epoch without
    /// attestations would take forever.
    ///
    /// Normally f + 1 peers are enough, where f is the number of faulty nodes tolerated. At least one of them is honest. So either that
    /// peer has passed its own doppelganger check, or its operator has chosen to sign without one.
    ///
    /// A node restored from a backup needs as many peers as the signing threshold. A smaller group could be using the same outdated key
    /// shares as the restored node.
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

    /// Records `live`, the validators that attested in the epoch whose liveness was last requested. Pass `None` if the beacon node could
    /// not tell.
    ///
    /// Returns true if the doppelganger check is over, because enough consecutive epochs had no attestations. An epoch reported as `None`
    /// restarts that count, as does an epoch with attestations.
    pub fn take_liveness(&mut self, live: Option<&BTreeSet<GroupKey>>) -> bool {
        self.quiet_epochs = if live.is_some_and(BTreeSet::is_empty) { self.quiet_epochs + 1 } else { 0 };
        self.found.extend(live.into_iter().flatten());
        self.next = Epoch(self.next.0.saturating_add(1));
        self.is_requested = false;
        self.quiet_epochs >= self.needed_epochs
    }

    /// Records that `peer` has sent partial attestation signatures. Returns true if that ends the doppelganger check.
    ///
    /// The check ends once more than `faults` peers are signing, where `faults` is the number of faulty nodes tolerated. One of those peers
    /// is honest and runs the same validators, so this node can rely on that peer's check.
    ///
    /// Always returns false after a restore from backup, because a resharing may have made the restored key shares obsolete. Only verified
    /// signatures count in that case, through `note_verified_peer`.
    pub(crate) fn note_signing_peer(&mut self, peer: PeerIndex, faults: usize) -> bool {
        self.signing_peers.insert(peer);
        !self.is_restored && self.signing_peers.len() > faults
    }

    /// Whether to use this peer's partial attestation signature for `slot` to test that the peer and this node have key shares from the
    /// same cluster lock. The test is separate from the normal verification of signatures.
    ///
    /// Only a node restored from a backup runs the test, because the cluster may have replaced its shares since the backup. To limit the
    /// work, this returns true at most once per peer and slot.
    pub(crate) fn samples(&mut self, peer: PeerIndex, slot: Slot) -> bool {
        let is_due = self.is_restored && self.sampled.get(&peer).is_none_or(|last| slot > *last);
        if is_due {
            self.sampled.insert(peer, slot);
        }
        is_due
    }

    /// Records that `peer` sent a partial attestation signature in `epoch` that is valid under this node's cluster lock. Returns true if
    /// that ends the doppelganger check.
    ///
    /// After a restore from backup, the check keeps this node from signing with key shares that the cluster has replaced. The check ends
    /// once `threshold` peers have sent valid signatures in the same epoch. Those peers can already sign for the validators on their own,
    /// so joining them adds no risk.
    ///
    /// Peers passed to `doubt_peers` are not counted, because they may be about to switch to new shares.
    pub fn note_verified_peer(&mut self, peer: PeerIndex, epoch: Epoch, threshold: usize) -> bool {
        self.verified.insert(peer, epoch);
        let signers = self.verified.iter().filter(|(_, signed)| **signed == epoch);
        signers.filter(|(peer, _)| !self.doubted.contains(peer)).count() >= threshold
    }

    /// Sets the peers whose signatures cannot end the check after a restore from backup. Pass each peer that has scheduled a switch to new
    /// key shares, or has not reported its cluster lock.
    ///
    /// A restored node may have outdated key shares. So it normally waits until it sees enough peers sign with the same set of shares. A
    /// peer that is about to switch is misleading evidence: the peer will soon stop using the old shares, but the restored node would carry
    /// on.
    pub fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        self.doubted = peers;
    }

    /// Returns the `Reason` to report for a duty that the doppelganger check holds back.
    ///
    /// The check has no `Reason` of its own, so it borrows one from slashing protection. That is `LedgerUnwitnessed` ("the slashing DB may
    /// be an outdated copy") after a restore from backup, and `LedgerRefused` otherwise.
    pub(crate) fn reason(&self) -> Reason {
        if self.is_restored { Reason::LedgerUnwitnessed } else { Reason::LedgerRefused }
    }

    /// Returns why validator `key` may not sign while the doppelganger check runs. That is `SignedElsewhere` if another client was seen
    /// attesting for `key`, and `DoppelgangerCheck` for every other validator.
    pub(crate) fn rejection(&self, key: &GroupKey) -> Rejection {
        if self.found.contains(key) { Rejection::SignedElsewhere } else { Rejection::DoppelgangerCheck }
    }
}
