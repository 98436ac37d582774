//! The message log's entries, each recording the first arrival of an accepted message. Times are in nanoseconds after the slot's start
//! unless stated otherwise.

use eth::{Address, Epoch, Root, Slot, ValidatorIndex};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attested {
    /// When the attestation arrived, in nanoseconds after the slot's start.
    pub arrived_ns: i64,
    pub head: Root,
}

/// The message log's record of a block that the chain accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposed {
    /// When the block arrived, in nanoseconds after the slot's start.
    pub arrived_ns: i64,
    /// When the chain had verified the block and could announce it as the head, in nanoseconds after the slot's start.
    pub imported_ns: i64,
    pub root: Root,
    pub proposer: ValidatorIndex,
    /// The fee recipient; the zero address if the proposer's client sent none.
    pub fee_recipient: Address,
    /// True if the block was submitted blinded. From Gloas on, also true if the block contains an external builder's bid. A self-built
    /// Gloas block does not count.
    pub blinded: bool,
    pub blobs: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aggregated {
    /// When the aggregate arrived, in nanoseconds after the slot's start.
    pub arrived_ns: i64,
    pub head: Root,
    pub voters: usize,
    pub committee_length: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncSigned {
    /// When the message arrived, in nanoseconds after the slot's start.
    pub arrived_ns: i64,
    pub head: Root,
}

/// The log entry for a sync committee contribution that the mock chain accepted from one aggregator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contributed {
    /// When the contribution arrived, in nanoseconds after the slot's start.
    pub arrived_ns: i64,
    pub head: Root,
    pub positions: usize,
}

/// A validator's first builder registration in an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    /// When the registration arrived, in nanoseconds after the epoch's start.
    pub arrived_ns: i64,
    pub fee_recipient: Address,
    pub gas_limit: u64,
}

/// The log entry for a voluntary exit that the mock chain accepted: when it arrived, was included in a block, and takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exited {
    pub arrived: Slot,
    /// The slot of the first block that included the exit.
    pub included: Option<Slot>,
    /// The first epoch in which the validator is no longer active. Set once a block includes the exit.
    pub exit_epoch: Option<Epoch>,
}

/// A payload that arrived separately from its block (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revealed {
    /// When the payload arrived, in nanoseconds after the slot's start.
    pub arrived_ns: i64,
    pub block: Root,
    pub by_builder: bool,
}

/// The message log's record of a payload attestation from one member of the payload timeliness committee (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadVoted {
    /// When the payload attestation arrived, in nanoseconds after the slot's start.
    pub arrived_ns: i64,
    pub block: Root,
    /// Whether the payload attestation says that the payload arrived in time.
    pub is_there: bool,
}

/// The log entry for accepted proposer preferences (Gloas), in which a proposer announces the fee recipient for its upcoming block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preferred {
    /// When the preferences arrived, in nanoseconds since genesis.
    pub arrived_ns: i64,
    /// The index of the validator that signed these preferences for its upcoming block proposal.
    pub validator: ValidatorIndex,
    pub fee_recipient: Address,
}
