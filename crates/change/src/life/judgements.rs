//! What a node concludes from the cluster locks that its peers run: whether restored key shares are still the cluster's
//! (docs/protocol/rollback-check.md), when former ones may be deleted, and when another lock is trouble (docs/protocol/changes.md).

use std::collections::{BTreeMap, BTreeSet};

use eth::Epoch;
use qbft::PeerIndex;

/// How long an operator's confirmation holds that its key shares have not expired, in seconds. The cluster may change afterwards.
pub const CONFIRMATION_S: u64 = 86_400;

/// For how many epochs former key shares are kept at least: about a day, in which operators notice what a switch has broken.
pub const KEPT_EPOCHS: u64 = 256;

/// For how many slots any two nodes may differ. They do not restart at the same moment, and their reports take time.
const RESTART_SLOTS: u64 = 2;

/// The lock that a peer runs, by its own word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerLock {
    /// It is not connected, or has not reported yet.
    #[default]
    Unknown,
    /// This node's lock.
    Same,
    /// Another lock. It may have the same key shares, and only more or fewer validators.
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
    /// For how many slots that has been so.
    pub(super) slots: u64,
    /// Whether this node waits to switch to the peer's lock.
    pub(super) follows_peer: bool,
    /// Whether the peer waits to switch to this node's lock; `None` if its program does not report that.
    pub(super) peer_follows: Option<bool>,
}

impl Comparison {
    /// Whether the locks differ, and no switch explains that. One of the two nodes then lacks key shares, and hears no suggestions.
    pub(super) fn is_trouble(&self, nodes: usize, slots_per_epoch: u64) -> bool {
        match self.lock {
            PeerLock::Unknown | PeerLock::Same => false,
            PeerLock::Other if self.follows_peer || self.peer_follows != Some(false) => {
                self.slots > crate::switch::longest_turns(nodes).saturating_mul(slots_per_epoch)
            }
            PeerLock::Other | PeerLock::FormerShares | PeerLock::OtherShares => self.slots > RESTART_SLOTS,
        }
    }
}

/// Whether the key shares of a restored node are still the cluster's. A quiet chain does not tell: the nodes with newer shares may
/// only be down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoredShares {
    /// All other operators run this lock and have promised no end, or this node's operator has confirmed it in their place. Quiet epochs
    /// count.
    Confirmed,
    /// These operators may know of newer shares. A lock with one operator has nobody to name.
    Unconfirmed(Vec<PeerIndex>),
    /// These operators report other key shares, and they are more than may lie.
    Replaced(Vec<PeerIndex>),
}

impl RestoredShares {
    /// Judges by all other operators of the lock, and by the time of the own operator's confirmation. Times are Unix seconds.
    ///
    /// A threshold of peers would be too few: replaced and restored nodes that reach only each other can make one up without lying. A peer
    /// among `promising` confirms nothing, because the restored ledger may have lost the same promise.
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
    /// The lock that its node runs.
    pub(super) lock: PeerLock,
    /// Whether it reports a backup with all its shares of that lock.
    pub(super) has_backup: bool,
    /// Whether it reports that it cannot do its duties.
    pub(super) is_unable: bool,
    /// Whether it has attested lately; `None` if no validator is active.
    pub(super) has_attested: Option<bool>,
}

/// What keeps an operator's shares from counting as safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lack {
    /// Its node is not known to run the present lock.
    Lock,
    /// It is not known to have a backup.
    Backup,
    /// Its node is not known to sign.
    Signatures,
}

/// What becomes of a node's former key shares. While too many new ones can still be lost, they are the only other way to the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retention {
    /// They stay for these operators.
    WaitFor(BTreeMap<Lack, Vec<PeerIndex>>),
    /// They stay until this epoch begins.
    WaitUntil(Epoch),
    /// The present shares are safe.
    Delete,
}

impl Holder {
    fn lack(&self) -> Option<Lack> {
        match self {
            _ if self.lock != PeerLock::Same => Some(Lack::Lock),
            _ if !self.has_backup => Some(Lack::Backup),
            _ if self.is_unable || self.has_attested == Some(false) => Some(Lack::Signatures),
            _ => None,
        }
    }
}

impl Retention {
    /// Judges shares whose last epoch was `last`, by all operators of the present lock, this node's own too.
    ///
    /// It takes all of them, because f may lie, and only the rest is sure to be a threshold.
    pub(super) fn judge(holders: &BTreeMap<PeerIndex, Holder>, last: Epoch, now: Epoch) -> Retention {
        let mut lacking: BTreeMap<Lack, Vec<PeerIndex>> = BTreeMap::new();
        for (lack, operator) in
            holders.iter().filter_map(|(operator, holder)| Some((holder.lack()?, *operator)))
        {
            lacking.entry(lack).or_default().push(operator);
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
