//! The parts of a cluster lock that a node keeps after the lock has been replaced.

use cluster::{Lock, NodePublicKey};
use eth::Root;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

/// The parts of a cluster lock that are needed to verify that the lock was replaced.
///
/// When a cluster moves to a new lock, each operator of the old lock signs a statement saying so. A summary of the old lock is enough to
/// verify those statements.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockSummary {
    pub hash: Root,
    /// A hash of the public keys of the first validator's key shares ([`Lock::shares_hash`]). It identifies the shares of all validators in
    /// the lock, because they change together.
    pub shares: Root,
    /// The public keys of the operators' nodes, in the lock's order.
    pub nodes: Vec<NodePublicKey>,
}

impl LockSummary {
    /// Extracts the lock's hash, the hash of its key shares and its nodes' public keys. The keys come from the operators' ENRs, so `nodes`
    /// is empty if any ENR is invalid.
    pub fn of(lock: &Lock) -> LockSummary {
        let nodes = lock.operators().unwrap_or_default().iter().map(|operator| operator.public_key).collect();
        LockSummary { hash: lock.lock_hash, shares: lock.shares_hash(), nodes }
    }

    pub fn position(&self, node: &NodePublicKey) -> Option<PeerIndex> {
        let mut positions = (0..=u8::MAX).zip(&self.nodes);
        let (position, _) = positions.find(|(_, known)| *known == node)?;
        Some(PeerIndex(position))
    }
}
