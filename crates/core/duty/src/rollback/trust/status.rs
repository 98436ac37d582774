//! What the rollback check reports to the operator: why the ledger is trusted, or what the node still waits for.

use eth::{Epoch, Slot};
use qbft::PeerIndex;

/// Why the rollback check trusts this node's slashing ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustReason {
    /// The chain has not reached genesis, so nothing can have been signed.
    BeforeGenesis,
    /// There are no other operators.
    Alone,
    /// The operator vouches for the ledger.
    Operator,
    /// The ledger is trusted because it has been checked against the highest signatures that these peers have seen from this node.
    Peers(Vec<PeerIndex>),
    /// Too few peers have replied, so the node has waited for two epochs. If the ledger has lost any signatures, they are now too old to
    /// affect a current duty.
    Waited,
}

/// The progress of the rollback check while the node does not yet trust its ledger, and when signing will start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartCheck {
    /// How many peers have reported the highest epochs and slot that they saw this node sign. A peer counts only if it has stayed in
    /// contact with this node since at least one epoch before the check began.
    pub response_count: usize,
    /// How many peers must respond for the ledger to be trusted.
    pub needed: usize,
    /// Whether peers' clocks and the beacon node's head have confirmed the time.
    pub is_time_confirmed: bool,
    /// The first slot for which the node signs a block. This assumes the worst case, in which no more peers reply to the rollback check's
    /// queries.
    pub blocks_from: Slot,
    /// The first epoch in which the node may sign attestations. At first, they also need a high enough source epoch, so that they cannot
    /// surround an attestation that the ledger has lost. That restriction ends in the epoch `all_from`.
    pub votes_from: Epoch,
    /// The first epoch in which the node may sign attestations with any source epoch. Before this epoch, the rollback check rejects a low
    /// source, because the attestation could surround one that the ledger has lost.
    pub all_from: Epoch,
}
