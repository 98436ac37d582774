//! Per-slot reports that compare the messages expected for each duty with those that arrived.

use eth::{CommitteeIndex, Root, Slot, SubcommitteeIndex, ValidatorIndex};

use super::received::{
    Aggregated, Attested, Contributed, PayloadVoted, Preferred, Proposed, Revealed, SyncSigned,
};

/// The outcome of a slot's duties. Each list has one entry per expected duty, whether or not it was performed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotOutcome {
    /// For each validator that had to attest in the slot, whether its attestation arrived and was included in a block.
    pub attesters: Vec<AttesterOutcome>,
    /// The block, if it arrived.
    pub proposal: Option<Proposed>,
    /// When the first beacon node had built a block, nanoseconds after the slot's start.
    pub built_ns: Option<i64>,
    /// The ID (`BeaconNode::number`) of the mock beacon node that built the slot's proposed block. `None` if no block was proposed, or no
    /// mock beacon node built it.
    ///
    /// Several beacon nodes can return the same block from an external builder. The lowest ID is then used.
    pub built_by: Option<u8>,
    /// Counts of the attestations that disagree with the canonical chain, including rejected ones.
    pub wrong_votes: WrongVotes,
    /// The head root that a correct attestation contains: the last canonical block at or before this slot.
    pub right_head: Option<Root>,
    pub aggregates: Vec<AggregateOutcome>,
    pub sync_members: Vec<SyncMemberOutcome>,
    pub contributions: Vec<ContributionOutcome>,
    /// How many sync committee signatures the next slot's block includes. `None` if that slot has no canonical block, which is not the
    /// members' fault.
    pub sync_positions_included: Option<usize>,
    /// The payload of the block, if the block has a bid for one (Gloas).
    pub payload: Option<PayloadOutcome>,
    /// The payload committee members' duties (Gloas). Empty unless a block arrived in time for them to attest.
    pub payload_voters: Vec<PayloadVoterOutcome>,
    /// The proposer preferences received for this slot (Gloas).
    pub preferences: Option<Preferred>,
}

/// Counts of incorrect attestations, by which field is wrong. One attestation may count in several fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WrongVotes {
    pub head: u64,
    pub target: u64,
    pub source: u64,
}

/// The outcome for a payload that is published separately from its block (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadOutcome {
    /// True if the proposer has to sign and publish the payload, and false if a builder does.
    pub is_own: bool,
    /// The payload, if it arrived.
    pub revealed: Option<Revealed>,
    /// Whether the next canonical block builds on this payload. `None` if there is no such block.
    pub is_built_on: Option<bool>,
}

/// The outcome of a payload timeliness committee member's duty (Gloas): whether its payload attestation arrived, and whether the next block
/// included it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadVoterOutcome {
    /// The committee member that had to send the payload attestation.
    pub validator: ValidatorIndex,
    /// The attestation, if it arrived.
    pub voted: Option<PayloadVoted>,
    /// Whether the next slot's block included the payload attestation. `None` if that slot has no canonical block.
    pub is_included: Option<bool>,
}

/// The outcome of one validator's attester duty: whether the attestation arrived, and whether a block included it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttesterOutcome {
    pub validator: ValidatorIndex,
    /// The attestation, if it arrived.
    pub attested: Option<Attested>,
    /// The slot of the canonical block that included the attestation.
    pub included: Option<Slot>,
}

/// Whether an expected aggregate attestation arrived.
///
/// The spec targets 16 aggregators per committee, so in a committee of fewer than 32 every member aggregates. Each member then has an
/// outcome.
///
/// In a larger committee, the mock chain cannot know the aggregators in advance. Each received aggregate then has an outcome. If none
/// arrived, there is a single outcome with `aggregator: None`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AggregateOutcome {
    pub committee: CommitteeIndex,
    /// The aggregator, if it is known.
    pub aggregator: Option<ValidatorIndex>,
    /// The log entry for the aggregate attestation that `aggregator` submitted to the mock chain. `None` if none arrived.
    pub aggregated: Option<Aggregated>,
}

/// The outcome of a sync committee member's duty in one slot: whether its message arrived, and whether the next block included its
/// signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncMemberOutcome {
    pub validator: ValidatorIndex,
    pub positions: usize,
    /// The validator's sync committee message for this slot, if it arrived.
    pub signed: Option<SyncSigned>,
    /// How many of this validator's bits are set in the sync aggregate of the next slot's block. A validator can appear in the sync
    /// committee more than once, and has one bit for each appearance.
    pub positions_included: usize,
}

/// Whether an expected sync committee contribution arrived.
///
/// In a subcommittee of fewer than 32 validators, every member aggregates, so each has an outcome.
///
/// In a larger one, the mock chain cannot know the aggregators in advance, so each received contribution has an outcome. If none arrived,
/// there is a single outcome with `aggregator: None`, as in [`AggregateOutcome`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContributionOutcome {
    /// The index (0 to 3) of the sync subcommittee whose messages the contribution aggregates.
    pub subcommittee: SubcommitteeIndex,
    /// The aggregator, if it is known.
    pub aggregator: Option<ValidatorIndex>,
    /// The contribution, if it arrived.
    pub contributed: Option<Contributed>,
}
