//! Doppelganger protection: checks that no other client still attests with keys that were split for the cluster.
//!
//! A slashing ledger cannot see such a client. So the node signs no attestation and no block until its beacon node has seen no
//! attestation of the validators for some epochs in a row. The check also ends when f + 1 peers sign attestations: one of them is honest,
//! so it has finished its own check or its operator wants none. From then on the attestations on the chain are the cluster's own, and
//! this node would wait for ever.
//!
//! A node that was restored from a backup runs the check too. New key shares may have replaced its own, and the backup lacks the
//! promise to stop. Peers with such expired shares can sign without lying, so here it takes a threshold of them, and their signatures
//! are verified. Then these shares sign for the validators without this node, and it adds no risk. A peer that has promised to stop does
//! not count, because this node would go on signing after that peer's last epoch.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::Rejection;

use crate::window::Window;
use crate::{DutyKind, Reason};

/// Whether these messages wait for the check, although they cannot be slashed. The Beacon API lets a beacon node count any message of a
/// validator as a sign of life, and Lighthouse and Lodestar count aggregates. So the cluster's own could keep the check from ever ending.
pub(crate) fn is_sign_of_life(kind: DutyKind) -> bool {
    use DutyKind::{Aggregator, PayloadAttestation, SyncContribution, SyncMessage};
    matches!(kind, Aggregator | SyncMessage | SyncContribution | PayloadAttestation)
}

/// A check that has not ended.
#[derive(Debug)]
pub struct DoppelgangerCheck {
    /// How many epochs in a row must be quiet.
    needed_epochs: u64,
    quiet_epochs: u64,
    /// The epoch to check next.
    next: Epoch,
    /// Whether the request for that epoch is running.
    is_requested: bool,
    /// The validators for which another client has attested.
    found: BTreeSet<GroupKey>,
    signing_peers: BTreeSet<PeerIndex>,
    /// Whether the node was restored from a backup.
    pub(crate) is_restored: bool,
    /// For each peer, the latest slot of which an attestation was sent to be verified.
    sampled: BTreeMap<PeerIndex, Slot>,
    /// For each peer, the latest epoch in which it has signed with its share of this node's lock.
    verified: BTreeMap<PeerIndex, Epoch>,
    /// The peers whose signatures do not end the wait of a restored node.
    doubted: BTreeSet<PeerIndex>,
}

/// Why the doppelganger check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoppelgangerEnd {
    /// No validator has attested for enough epochs in a row.
    Quiet,
    /// More peers sign attestations than may be Byzantine; after a restore, a threshold of them.
    PeersSign,
}

impl DoppelgangerCheck {
    /// The check of a node that starts now, unless `epochs` is zero. Only whole epochs after the start count.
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

    /// The epoch whose liveness is to be requested now, if any. The last attestations of an epoch come into the block of the next
    /// epoch's first slot, so the request waits until that slot is over.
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

    /// Takes the validators that have attested in the requested epoch. `None` means that the beacon node could not report them, and such
    /// an epoch does not count as quiet. True if the check is over.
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

    /// Whether to verify an attestation of the peer. That is done once a slot at most.
    pub(crate) fn samples(&mut self, peer: PeerIndex, slot: Slot) -> bool {
        let is_due = self.is_restored && self.sampled.get(&peer).is_none_or(|last| slot > *last);
        if is_due {
            self.sampled.insert(peer, slot);
        }
        is_due
    }

    /// Notes that the peer has signed an attestation with its share of this node's lock. True if the check is over.
    pub fn note_verified_peer(&mut self, peer: PeerIndex, epoch: Epoch, threshold: usize) -> bool {
        self.verified.insert(peer, epoch);
        let signers = self.verified.iter().filter(|(_, signed)| **signed == epoch);
        signers.filter(|(peer, _)| !self.doubted.contains(peer)).count() >= threshold
    }

    /// Replaces the peers that may know of an end of the key shares which this node lacks.
    pub fn doubt_peers(&mut self, peers: BTreeSet<PeerIndex>) {
        self.doubted = peers;
    }

    /// The reason given for what the check holds back: the same as for attestations.
    pub(crate) fn reason(&self) -> Reason {
        if self.is_restored { Reason::LedgerUnwitnessed } else { Reason::LedgerRefused }
    }

    /// Why the validator may not sign.
    pub(crate) fn rejection(&self, key: &GroupKey) -> Rejection {
        if self.found.contains(key) { Rejection::SignedElsewhere } else { Rejection::DoppelgangerCheck }
    }
}
