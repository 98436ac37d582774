//! What the chain's accounts show.

use eth::{Epoch, Slot};

/// What the chain has paid the validators for one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochRewards {
    /// The epoch.
    pub epoch: Epoch,
    /// The rewards less the penalties.
    pub earned_gwei: i64,
    /// The rewards without any loss.
    pub possible_gwei: i64,
}

/// A block that has not paid the fee recipient in full.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostFee {
    /// Its slot.
    pub slot: Slot,
    /// How the fees were lost.
    pub loss: FeeLoss,
    /// The operator that has chosen the block, if this node has seen that.
    pub leader: Option<String>,
}

/// How a block's fees were lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeeLoss {
    /// They have gone to another address.
    Diverted,
    /// The block has paid much less than this node's own would have.
    Underpaid,
    /// The block has no transactions, or the chain has gone on without its payload.
    Missing,
    /// The builder with this name has paid less than it promised.
    BrokenPromise(String),
    /// The same, by a builder that the cluster still trusts.
    BrokenTrust {
        /// The builder's name.
        builder: String,
        /// The command that ends that trust.
        command: String,
    },
}
