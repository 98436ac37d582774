//! Compares the expected duties of a slot with the received messages.

use std::collections::BTreeSet;

use eth::{CommitteeIndex, Fork, Root, Slot, SubcommitteeIndex, ValidatorIndex};

use super::super::message_log::{
    AggregateOutcome, AttesterOutcome, ContributionOutcome, PayloadOutcome, PayloadVoterOutcome, SlotOutcome,
    SyncMemberOutcome, WrongVotes,
};
use super::super::schedule::SyncCommittee;
use super::ChainState;

/// The specification's `TARGET_AGGREGATORS_PER_COMMITTEE`, and also its `TARGET_AGGREGATORS_PER_SYNC_SUBCOMMITTEE`. In a committee of less
/// than twice this size, every member aggregates.
const TARGET_AGGREGATORS: usize = 16;

impl ChainState {
    /// Returns the slot's expected duties, and which of them have been performed so far.
    pub(crate) fn slot_outcome(&self, slot: Slot) -> SlotOutcome {
        let sync = self.sync_committee_due(slot);
        let next = self.tree.canonical(Slot(slot.0.saturating_add(1)));
        let included = next.map(|block| &block.sync_positions[..]);
        let right_head = self.tree.ancestor(&self.tree.head().root, slot).map(|block| block.root);
        SlotOutcome {
            attesters: self
                .attesters(slot)
                .into_iter()
                .map(|each| self.attester_outcome(slot, each))
                .collect(),
            proposal: self.messages.proposal(slot).copied(),
            built_ns: self.messages.first_build_ns(slot),
            built_by: self.messages.proposal(slot).and_then(|block| self.messages.built_by(slot, block.root)),
            wrong_votes: right_head.and_then(|head| self.wrong_votes(slot, head)).unwrap_or_default(),
            right_head,
            aggregates: self.aggregates_of(slot),
            sync_members: self.sync_member_outcomes(slot, &sync, included.unwrap_or_default()),
            contributions: self.contributions_of(slot),
            sync_positions_included: included.map(<[usize]>::len),
            payload: self.payload_outcome(slot),
            payload_voters: self.payload_voter_outcomes(slot),
            preferences: self.messages.preferences(slot).copied(),
        }
    }

    pub(super) fn aggregates_of(&self, slot: Slot) -> Vec<AggregateOutcome> {
        if !self.spec.has_bls(slot) {
            return Vec::new();
        }

        let committees = self.committees(slot);
        let outcomes =
            |committee| self.aggregate_outcomes(slot, committee, committees.members(slot, committee));
        committees.indices().flat_map(outcomes).collect()
    }

    pub(super) fn contributions_of(&self, slot: Slot) -> Vec<ContributionOutcome> {
        let sync = self.sync_committee_due(slot);
        let outcomes =
            |part| self.contribution_outcomes(slot, part, sync.subcommittee(part).unwrap_or_default());
        SyncCommittee::subcommittees().flat_map(outcomes).collect()
    }

    fn wrong_votes(&self, slot: Slot, right_head: Root) -> Option<WrongVotes> {
        let (votes, right) = (self.messages.votes.get(&slot)?, self.vote_for(right_head, slot)?);
        let mut wrong = WrongVotes::default();
        for (_, vote) in votes {
            wrong.head += u64::from(vote.beacon_block_root != right_head);
            wrong.target += u64::from(vote.target != right.target);
            wrong.source += u64::from(vote.source != right.source);
        }
        Some(wrong)
    }

    fn payload_outcome(&self, slot: Slot) -> Option<PayloadOutcome> {
        let block = self.tree.block(&self.messages.proposal(slot)?.root)?;
        let promised = block.promised.as_ref()?;
        let mut later = self.tree.branch(&self.tree.head().root, self.spec.epoch_of(slot));
        let child = later.find(|child| child.header.parent_root == block.root);
        Some(PayloadOutcome {
            is_own: promised.payload.builder.is_none(),
            revealed: self.messages.payload(slot).copied(),
            is_built_on: child.map(|child| child.execution_parent == block.execution),
        })
    }

    /// Returns, for each member of the slot's payload timeliness committee, whether its payload attestation arrived and was included. Empty
    /// if no block arrived in time, because the committee then does not attest.
    fn payload_voter_outcomes(&self, slot: Slot) -> Vec<PayloadVoterOutcome> {
        let due_ns = self.spec.payload_attestation_due_ns();
        let proposed = self.messages.proposal(slot).filter(|proposed| proposed.arrived_ns < due_ns);
        let Some(root) = proposed.map(|proposed| proposed.root).filter(|_| self.fork_of(slot) >= Fork::Gloas)
        else {
            return Vec::new();
        };
        let positions = self.schedule.payload_committee(slot);
        let next = self
            .tree
            .canonical(Slot(slot.0 + 1))
            .filter(|next| next.header.parent_root == root && !self.is_beyond_bls_blocks(slot));
        let included =
            next.map(|next| next.payload_positions.iter().filter_map(|position| positions.get(*position)));
        let included: Option<BTreeSet<&ValidatorIndex>> = included.map(Iterator::collect);
        let members: BTreeSet<&ValidatorIndex> = positions.iter().collect();
        let outcome = |validator: &ValidatorIndex| PayloadVoterOutcome {
            validator: *validator,
            voted: self.messages.payload_vote(slot, *validator).copied(),
            is_included: included.as_ref().map(|included| included.contains(validator)),
        };
        members.into_iter().map(outcome).collect()
    }

    fn attester_outcome(&self, slot: Slot, validator: ValidatorIndex) -> AttesterOutcome {
        AttesterOutcome {
            validator,
            attested: self.messages.attestation(slot, validator).copied(),
            included: self.tree.inclusion(slot, validator),
        }
    }

    fn aggregate_outcomes(
        &self,
        slot: Slot,
        committee: CommitteeIndex,
        members: &[ValidatorIndex],
    ) -> Vec<AggregateOutcome> {
        let came = self
            .messages
            .aggregates(slot, committee)
            .map(|(aggregator, aggregated)| (aggregator, *aggregated));
        let due = due(members, members.len(), came.collect());
        due.map(|(aggregator, aggregated)| AggregateOutcome { committee, aggregator, aggregated }).collect()
    }

    fn contribution_outcomes(
        &self,
        slot: Slot,
        subcommittee: SubcommitteeIndex,
        positions: &[ValidatorIndex],
    ) -> Vec<ContributionOutcome> {
        let came = self
            .messages
            .contributions(slot, subcommittee)
            .map(|(aggregator, came)| (aggregator, *came))
            .collect();
        let mut members = positions.to_vec();
        members.sort_unstable();
        members.dedup();
        let due = due(&members, positions.len(), came);
        due.map(|(aggregator, contributed)| ContributionOutcome { subcommittee, aggregator, contributed })
            .collect()
    }

    fn sync_member_outcomes(
        &self,
        slot: Slot,
        sync: &SyncCommittee,
        included: &[usize],
    ) -> Vec<SyncMemberOutcome> {
        let outcome = |validator| {
            let positions = sync.positions_of(validator);
            let included = positions.iter().filter(|position| included.contains(&(position.0 as usize)));
            SyncMemberOutcome {
                validator,
                positions: positions.len(),
                signed: self.messages.sync_message(slot, validator).copied(),
                positions_included: included.count(),
            }
        };
        sync.members().into_iter().map(outcome).collect()
    }
}

/// Lists the aggregates that a committee should have produced, as pairs of the aggregator and the aggregate that arrived from it.
///
/// `came` holds the aggregates that arrived. `members` lists the committee's distinct validators. `positions` is the committee's size,
/// which can be larger because a validator can hold several positions in a sync subcommittee.
///
/// With fewer than 32 positions, the spec selects every member as an aggregator. So each member gets a pair, with `None` if its aggregate
/// is missing.
///
/// In a larger committee, the aggregators are not known in advance, so there is one pair for each aggregate that arrived. If none arrived,
/// a single `(None, None)` stands for the missed duty.
fn due<T: Copy>(
    members: &[ValidatorIndex],
    positions: usize,
    came: Vec<(ValidatorIndex, T)>,
) -> impl Iterator<Item = (Option<ValidatorIndex>, Option<T>)> {
    let of = |member: &ValidatorIndex| {
        came.iter().find(|(aggregator, _)| aggregator == member).map(|(_, came)| *came)
    };
    let due: Vec<_> = match positions {
        0 => Vec::new(),
        few if few < 2 * TARGET_AGGREGATORS => {
            members.iter().map(|member| (Some(*member), of(member))).collect()
        }
        _ if came.is_empty() => vec![(None, None)],
        _ => came.iter().map(|(aggregator, came)| (Some(*aggregator), Some(*came))).collect(),
    };
    due.into_iter()
}
