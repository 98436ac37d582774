//! What the chain's accounts show.

use eth::Slot;

use crate::attempts::Miss;

/// A slot in which one of the validators had to propose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BookedBlock {
    /// The slot.
    pub slot: Slot,
    /// `None` if the chain has the block.
    pub miss: Option<Miss>,
}

/// A broken promise of a builder that the cluster still trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenTrust {
    /// The slot of its block.
    pub slot: Slot,
    /// The builder's name.
    pub builder: String,
    /// The command that ends that trust.
    pub command: String,
}
