//! The duties of a slot: the expected messages, and those that arrived.

use eth::{CommitteeIndex, Root, Slot, SubcommitteeIndex, ValidatorIndex};

use super::received::{
    Aggregated, Attested, Contributed, PayloadVoted, Preferred, Proposed, Revealed, SyncSigned,
};

/// The duties of a slot. Each list has an entry for each expected duty, done or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotOutcome {
    /// The attester duties.
    pub attesters: Vec<AttesterOutcome>,
    /// The block, if it arrived.
    pub proposal: Option<Proposed>,
    /// When the first beacon node had built a block, nanoseconds after the slot's start.
    pub built_ns: Option<i64>,
    /// The number of the beacon node that built the block; of a builder's block, the lowest that served it.
    pub built_by: Option<u8>,
    /// The attestations that depart from the branch of the head, also the refused ones.
    pub wrong_votes: WrongVotes,
    /// The head that a correct attestation names: the last block up to the slot on the branch of the head.
    pub right_head: Option<Root>,
    /// The aggregator duties.
    pub aggregates: Vec<AggregateOutcome>,
    /// The members of the sync committee that signs in this slot.
    pub sync_members: Vec<SyncMemberOutcome>,
    /// The sync committee aggregator duties.
    pub contributions: Vec<ContributionOutcome>,
    /// How many sync committee signatures the next slot's block includes. None without such a block on the branch of
    /// the head, which is not the members' fault.
    pub sync_positions_included: Option<usize>,
    /// The payload of the block, if the block has a bid for one (Gloas).
    pub payload: Option<PayloadOutcome>,
    /// The members of the payload committee, if a block came in time for them (Gloas).
    pub payload_voters: Vec<PayloadVoterOutcome>,
    /// What the proposer asked for (Gloas).
    pub preferences: Option<Preferred>,
}

/// Numbers of attestations by what is wrong in them. One may count several times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WrongVotes {
    /// Those with a wrong head.
    pub head: u64,
    /// Those with a wrong target.
    pub target: u64,
    /// Those with a wrong source.
    pub source: u64,
}

/// A payload that comes apart from its block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadOutcome {
    /// Whether the proposer has to sign and publish it. Else a builder does.
    pub is_own: bool,
    /// The payload, if it arrived.
    pub revealed: Option<Revealed>,
    /// Whether the next block on the branch of the head builds on it; none without such a block.
    pub is_built_on: Option<bool>,
}

/// The duty of a payload committee member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadVoterOutcome {
    /// The validator.
    pub validator: ValidatorIndex,
    /// The attestation, if it arrived.
    pub voted: Option<PayloadVoted>,
    /// Whether the next slot's block included it; none without such a block on the branch of the head.
    pub is_included: Option<bool>,
}

/// An attester duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttesterOutcome {
    /// The validator.
    pub validator: ValidatorIndex,
    /// The attestation, if it arrived.
    pub attested: Option<Attested>,
    /// The slot of the block that included it, on the branch of the head.
    pub included: Option<Slot>,
}

/// An aggregator duty. In committees of fewer than 32 members all aggregate, so there is an entry for each member. In
/// larger ones only selection proofs show the aggregators: there is an entry for each received aggregate, and one
/// without an aggregator if there is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AggregateOutcome {
    /// The committee.
    pub committee: CommitteeIndex,
    /// The aggregator, if it is known.
    pub aggregator: Option<ValidatorIndex>,
    /// The aggregate, if it arrived.
    pub aggregated: Option<Aggregated>,
}

/// The duty of a sync committee member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncMemberOutcome {
    /// The validator.
    pub validator: ValidatorIndex,
    /// How many seats it has.
    pub positions: usize,
    /// The message, if it arrived.
    pub signed: Option<SyncSigned>,
    /// How many of its seats the next slot's block included.
    pub positions_included: usize,
}

/// The duty of a sync committee aggregator. In subcommittees of fewer than 32 members all aggregate; larger ones are as
/// in [`AggregateOutcome`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContributionOutcome {
    /// The subcommittee.
    pub subcommittee: SubcommitteeIndex,
    /// The aggregator, if it is known.
    pub aggregator: Option<ValidatorIndex>,
    /// The contribution, if it arrived.
    pub contributed: Option<Contributed>,
}
