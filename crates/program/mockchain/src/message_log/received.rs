//! Accepted messages as they first arrived. Times are nanoseconds after the slot's start unless stated otherwise.

use eth::{Address, Epoch, Root, Slot, ValidatorIndex};

/// A validator's attestation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attested {
    /// When it arrived.
    pub arrived_ns: i64,
    /// The head voted for.
    pub head: Root,
}

/// A slot's block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposed {
    /// When it arrived.
    pub arrived_ns: i64,
    /// When the chain had verified it, and could announce it as its head.
    pub imported_ns: i64,
    /// The block.
    pub root: Root,
    /// The proposer.
    pub proposer: ValidatorIndex,
    /// The fee recipient; the zero address if the proposer's client sent none.
    pub fee_recipient: Address,
    /// Whether it was submitted as a blinded block.
    pub blinded: bool,
    /// The number of its blobs.
    pub blobs: usize,
}

/// An aggregate of a committee's attestations from one aggregator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aggregated {
    /// When it arrived.
    pub arrived_ns: i64,
    /// The head voted for.
    pub head: Root,
    /// The number of attestations in it.
    pub voters: usize,
    /// The number of committee members.
    pub committee_length: usize,
}

/// A sync committee member's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncSigned {
    /// When it arrived.
    pub arrived_ns: i64,
    /// The head signed.
    pub head: Root,
}

/// A subcommittee's contribution from one aggregator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contributed {
    /// When it arrived.
    pub arrived_ns: i64,
    /// The head signed.
    pub head: Root,
    /// How many of the subcommittee's seats are in it.
    pub positions: usize,
}

/// The first registration with builders in an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    /// When it arrived, nanoseconds after the epoch's start.
    pub arrived_ns: i64,
    /// The fee recipient.
    pub fee_recipient: Address,
    /// The gas limit wanted.
    pub gas_limit: u64,
}

/// A voluntary exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exited {
    /// The slot in which it arrived.
    pub arrived: Slot,
    /// The slot of the first block that included it.
    pub included: Option<Slot>,
    /// The first epoch without the validator, once it is included.
    pub exit_epoch: Option<Epoch>,
}

/// A payload that came apart from its block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revealed {
    /// When it arrived.
    pub arrived_ns: i64,
    /// Its block.
    pub block: Root,
    /// Whether a builder built it.
    pub by_builder: bool,
}

/// A member's payload attestation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadVoted {
    /// When it arrived.
    pub arrived_ns: i64,
    /// The block whose payload it is about.
    pub block: Root,
    /// Whether the payload attestation says that the payload was there in time.
    pub is_there: bool,
}

/// A proposer's preferences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preferred {
    /// When they arrived, nanoseconds since genesis.
    pub arrived_ns: i64,
    /// The proposer.
    pub validator: ValidatorIndex,
    /// The fee recipient wanted.
    pub fee_recipient: Address,
}
