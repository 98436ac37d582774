//! Doppelganger protection: checks that no other client still attests with keys that were split for the cluster.
//!
//! A slashing ledger cannot see such a client. So the node signs no attestation and no block until its beacon node has seen no
//! attestation of the validators for some epochs in a row. The check also ends when f + 1 peers sign attestations: one of them is honest,
//! so it has finished its own check or its operator wants none. From then on the attestations on the chain are the cluster's own, and
//! this node would wait for ever.

use std::collections::BTreeSet;

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::Refusal;

use crate::window::Window;

/// A check that has not ended.
#[derive(Debug)]
pub(crate) struct DoppelgangerCheck {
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
}

/// Why the doppelganger check has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoppelgangerEnd {
    /// No validator has attested for enough epochs in a row.
    Quiet,
    /// More peers sign attestations than may be Byzantine.
    PeersSign,
}

impl DoppelgangerCheck {
    /// The check of a node that starts now, unless `epochs` is zero. Only whole epochs after the start count.
    pub(crate) fn begin(epochs: u64, now: Time, window: &Window) -> Option<DoppelgangerCheck> {
        let current = window.spec().epoch_of(window.slot_at(now));
        (epochs > 0).then(|| DoppelgangerCheck {
            needed_epochs: epochs,
            quiet_epochs: 0,
            next: Epoch(current.0.saturating_add(1)),
            is_requested: false,
            found: BTreeSet::new(),
            signing_peers: BTreeSet::new(),
        })
    }

    /// The epoch whose liveness is to be requested now, if any. The last attestations of an epoch come into the block of the next
    /// epoch's first slot, so the request waits until that slot is over.
    pub(crate) fn take_due(&mut self, now: Time, window: &Window) -> Option<Epoch> {
        let following = window.spec().first_slot(Epoch(self.next.0.saturating_add(1)));
        let is_due = !self.is_requested && now >= window.slot_start(Slot(following.0.saturating_add(1)));
        self.is_requested |= is_due;
        is_due.then_some(self.next)
    }

    /// Whether the liveness of this epoch has been requested and not reported yet.
    pub(crate) fn awaits(&self, epoch: Epoch) -> bool {
        self.is_requested && epoch == self.next
    }

    /// Takes the validators that have attested in the requested epoch. `None` means that the beacon node could not report them, and such
    /// an epoch does not count as quiet. True if the check is over.
    pub(crate) fn take_liveness(&mut self, live: Option<&BTreeSet<GroupKey>>) -> bool {
        self.quiet_epochs = if live.is_some_and(BTreeSet::is_empty) { self.quiet_epochs + 1 } else { 0 };
        self.found.extend(live.into_iter().flatten());
        (self.next, self.is_requested) = (Epoch(self.next.0.saturating_add(1)), false);
        self.quiet_epochs >= self.needed_epochs
    }

    /// Notes that a peer has sent partial signatures of attestations. True if the check is over.
    pub(crate) fn note_signing_peer(&mut self, peer: PeerIndex, faults: usize) -> bool {
        self.signing_peers.insert(peer);
        self.signing_peers.len() > faults
    }

    /// Why the validator may not sign.
    pub(crate) fn refusal(&self, key: &GroupKey) -> Refusal {
        if self.found.contains(key) { Refusal::SignedElsewhere } else { Refusal::DoppelgangerCheck }
    }
}
