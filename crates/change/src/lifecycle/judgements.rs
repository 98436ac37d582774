//! What a node concludes from the cluster locks that its peers run: whether restored key shares are still valid
//! (docs/protocol/rollback-check.md), when former shares may be deleted, and when a differing lock is a problem (docs/protocol/changes.md).

use std::collections::{BTreeMap, BTreeSet};

use eth::Epoch;
use qbft::PeerIndex;

/// How many seconds an operator's confirmation of restored key shares stays valid. It expires because the cluster may change later.
pub const CONFIRMATION_S: u64 = 86_400;

/// For how many epochs former key shares are kept at least: about a day, in which operators notice what a switch has broken.
pub const KEPT_EPOCHS: u64 = 256;

/// For how many slots two nodes may run different locks without a warning. Nodes do not restart at the same moment, and reports take time.
const RESTART_SLOTS: u64 = 2;

/// The lock that a peer reports, compared with this node's lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerLock {
    /// The peer is not connected, or has not reported yet.
    #[default]
    Unknown,
    /// This node's lock.
    Same,
    /// A different lock, which may have the same key shares and differ only in its validators.
    Other,
    /// A lock with key shares that this node has had before. The peer is behind.
    FormerShares,
    /// A lock with key shares that this node has never had. They may have replaced this node's.
    OtherShares,
}

/// How the locks of this node and a peer compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Comparison {
    /// The peer's lock.
    pub(super) lock: PeerLock,
    /// For how many slots the peer's lock has differed from this node's.
    pub(super) slots: u64,
    /// Whether this node waits to switch to the peer's lock.
    pub(super) follows_peer: bool,
    /// Whether the peer waits to switch to this node's lock. `None` if the peer's release does not report this.
    pub(super) peer_follows: Option<bool>,
}

impl Comparison {
    /// Whether the locks have differed for longer than a switch can explain. One of the two nodes then lacks key shares, and receives no
    /// suggestions.
    pub(super) fn is_trouble(&self, nodes: usize, slots_per_epoch: u64) -> bool {
        match self.lock {
            PeerLock::Unknown | PeerLock::Same => false,
            // One node may be waiting for its turn to switch to a lock with more validators, which takes several epochs.
            PeerLock::Other if self.follows_peer || self.peer_follows != Some(false) => {
                self.slots > crate::switch::longest_turns(nodes).saturating_mul(slots_per_epoch)
            }
            PeerLock::Other | PeerLock::FormerShares | PeerLock::OtherShares => self.slots > RESTART_SLOTS,
        }
    }
}

/// Whether the key shares of a restored node are still the cluster's. The absence of attestations on the chain does not prove this, because
/// the nodes with newer shares may just be down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoredShares {
    /// All other operators run this lock and have promised no last epoch, or this node's operator has confirmed the shares. Epochs without
    /// attestations then count for the doppelganger check.
    Confirmed,
    /// These operators have not confirmed the shares, and may know of newer shares. The list is empty in a cluster of one operator.
    Unconfirmed(Vec<PeerIndex>),
    /// These operators, more than f, report other key shares.
    Replaced(Vec<PeerIndex>),
}

impl RestoredShares {
    /// Judges restored key shares by the locks of all other operators, and by this operator's own confirmation. Times are Unix seconds.
    ///
    /// All peers must confirm the shares, because replaced and restored nodes that reach only each other could form a threshold. A peer in
    /// `promising` has promised a last epoch, which the restored ledger may have lost, so that peer confirms nothing.
    pub(super) fn judge(
        peers: &BTreeMap<PeerIndex, PeerLock>,
        promising: &BTreeSet<PeerIndex>,
        confirmed_at: Option<u64>,
        now: u64,
    ) -> RestoredShares {
        let mut contradicting = Vec::new();
        let mut missing = Vec::new();
        for (peer, lock) in peers {
            if *lock == PeerLock::OtherShares {
                contradicting.push(*peer);
            }
            if *lock != PeerLock::Same || promising.contains(peer) {
                missing.push(*peer);
            }
        }
        let is_confirmed = confirmed_at.is_some_and(|time| now.abs_diff(time) < CONFIRMATION_S);
        if contradicting.len() > qbft::faults(peers.len() + 1) {
            RestoredShares::Replaced(contradicting)
        } else if is_confirmed || (missing.is_empty() && !peers.is_empty()) {
            RestoredShares::Confirmed
        } else {
            RestoredShares::Unconfirmed(missing)
        }
    }
}

/// What is known of an operator's shares of the present lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Holder {
    /// The lock that the operator's node runs.
    pub(super) lock: PeerLock,
    /// Whether the node reports a backup with all its shares of that lock.
    pub(super) has_backup: bool,
    /// Whether the node reports that it cannot do its duties.
    pub(super) is_unable: bool,
    /// Whether the node has attested recently, or `None` if no validator is active.
    pub(super) has_attested: Option<bool>,
}

/// What keeps an operator's shares from counting as safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lack {
    /// The operator's node is not known to run the present lock.
    Lock,
    /// The operator is not known to have a backup.
    Backup,
    /// The operator's node is not known to sign.
    Signatures,
}

/// Whether a node may delete its former key shares. They are the only fallback if too many of the new shares get lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retention {
    /// The former shares stay until these operators' new shares are safe.
    WaitFor(BTreeMap<Lack, Vec<PeerIndex>>),
    /// The former shares stay until this epoch begins.
    WaitUntil(Epoch),
    /// The present shares are safe, so the former shares can be deleted.
    Delete,
}

impl Holder {
    /// Returns the first reason why this operator's new shares do not count as safe yet.
    fn lack(&self) -> Option<Lack> {
        if self.lock != PeerLock::Same {
            return Some(Lack::Lock);
        }
        if !self.has_backup {
            return Some(Lack::Backup);
        }
        if self.is_unable || self.has_attested == Some(false) {
            return Some(Lack::Signatures);
        }
        None
    }
}

impl Retention {
    /// Decides whether to delete former shares whose last epoch was `last`. `holders` has every operator of the present lock, including
    /// this node's.
    ///
    /// Every operator must report safe shares. Up to f reports may be false, and the remaining operators must still be a threshold.
    pub(super) fn judge(holders: &BTreeMap<PeerIndex, Holder>, last: Epoch, now: Epoch) -> Retention {
        let mut lacking: BTreeMap<Lack, Vec<PeerIndex>> = BTreeMap::new();
        for (operator, holder) in holders {
            if let Some(lack) = holder.lack() {
                lacking.entry(lack).or_default().push(*operator);
            }
        }
        let earliest = Epoch(last.0.saturating_add(KEPT_EPOCHS + 1));
        if !lacking.is_empty() {
            return Retention::WaitFor(lacking);
        }
        if now < earliest {
            return Retention::WaitUntil(earliest);
        }
        Retention::Delete
    }
}

#[cfg(test)]
mod tests;
