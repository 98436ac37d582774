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
    /// How many peers have given a useful reply about what they saw this node sign. A reply is useful if the peer's record has no gaps
    /// since at least one epoch before the rollback check began. A peer with a shorter record may have missed recent signatures.
    pub response_count: usize,
    /// How many peers must respond for the ledger to be trusted.
    pub needed: usize,
    /// Whether peers' clocks and the beacon node's head have confirmed the time.
    pub is_time_confirmed: bool,
    /// The first slot for which the node may sign a block. For earlier slots, it may already have signed a block that the ledger has lost.
    ///
    /// This assumes that no more peers reply. Their reports of what this node has signed can allow an earlier slot.
    pub blocks_from: Slot,
    /// The first epoch in which the node may sign attestations. Until the epoch `all_from`, an attestation's source epoch must be at least
    /// the highest source that the ledger could have lost. A lower source could surround a lost attestation.
    pub votes_from: Epoch,
    /// The first epoch in which the node may sign attestations with any source epoch. Before this epoch, the rollback check rejects a low
    /// source, because the attestation could surround one that the ledger has lost.
    pub all_from: Epoch,
}
