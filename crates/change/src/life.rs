//! What a node concludes from the cluster locks that its peers run (docs/protocol/rollback-check.md).

use std::collections::BTreeMap;

use qbft::PeerIndex;

/// How long an operator's confirmation holds that its key shares have not expired, in seconds. The cluster may change afterwards.
pub const CONFIRMATION_S: u64 = 86_400;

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
    /// A lock with other key shares.
    OtherShares,
}

/// Whether the key shares of a restored node are still the cluster's. A quiet chain does not tell: the nodes with newer shares may
/// only be down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoredShares {
    /// All other operators run this lock, or this node's operator has confirmed it in their place. Quiet epochs count.
    Confirmed,
    /// These operators may know of newer shares. A lock with one operator has nobody to name.
    Unconfirmed(Vec<PeerIndex>),
    /// These operators report other key shares, and they are more than may lie.
    Replaced(Vec<PeerIndex>),
}

impl RestoredShares {
    /// Judges by all other operators of the lock, and by the time of the own operator's confirmation. Times are Unix seconds.
    ///
    /// A threshold of peers would be too few: replaced and restored nodes that reach only each other can make one up without lying.
    pub fn judge(
        peers: &BTreeMap<PeerIndex, PeerLock>,
        confirmed_at: Option<u64>,
        now: u64,
    ) -> RestoredShares {
        let those = |is_meant: fn(PeerLock) -> bool| -> Vec<PeerIndex> {
            peers.iter().filter(|(_, lock)| is_meant(**lock)).map(|(peer, _)| *peer).collect()
        };
        let contradicting = those(|lock| lock == PeerLock::OtherShares);
        let missing = those(|lock| lock != PeerLock::Same);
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

#[cfg(test)]
mod tests;
