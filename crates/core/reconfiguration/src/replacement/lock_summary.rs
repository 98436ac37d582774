//! The parts of a cluster lock that a node keeps after the lock has been replaced.

use cluster::{Lock, NodePublicKey};
use eth::Root;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

/// A summary of a cluster lock. It holds enough to verify its operators' signed reports that a newer lock has replaced it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockSummary {
    /// The lock's hash.
    pub hash: Root,
    /// The hash of the lock's key shares ([`Lock::shares_hash`]).
    pub shares: Root,
    /// The public keys of the operators' nodes, in the lock's order.
    pub nodes: Vec<NodePublicKey>,
}

impl LockSummary {
    /// Summarises a lock. If the lock has an invalid ENR, the summary lists no nodes.
    pub fn of(lock: &Lock) -> LockSummary {
        let nodes = lock.operators().unwrap_or_default().iter().map(|operator| operator.public_key).collect();
        LockSummary { hash: lock.lock_hash, shares: lock.shares_hash(), nodes }
    }

    /// Returns the node's position among the lock's operators.
    pub fn position(&self, node: &NodePublicKey) -> Option<PeerIndex> {
        let mut positions = (0..=u8::MAX).zip(&self.nodes);
        let (position, _) = positions.find(|(_, known)| *known == node)?;
        Some(PeerIndex(position))
    }
}
