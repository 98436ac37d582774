//! Facts from the node's reward history: the results of block proposals, and payments that builders promised but did not make.

use eth::Slot;

use crate::attempts::Miss;

/// The on-chain result of a block proposal by one of the cluster's validators, taken from the node's reward history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BookedBlock {
    pub slot: Slot,
    /// Why the block was missed, or `None` if it is on the chain.
    pub miss: Option<Miss>,
}

/// A payment that a builder promised in its bid but failed to make.
///
/// The chain does not enforce such promises, so the cluster's configuration says how far to trust each builder's promises when bids are
/// compared. A broken promise is reported only while that builder is still trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenTrust {
    pub slot: Slot,
    pub builder: String,
    /// The command line that the operator can run so that the cluster stops counting this builder's promised payments when it compares
    /// bids.
    pub command: String,
}
