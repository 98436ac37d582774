//! Whether a value may be prepared: the validity predicate of consensus, as pure functions.
//!
//! A lie that a node can see costs a round; docs/decisions/0004-what-makes-a-value-valid.md lists those that it cannot see.
//! An honest leader whose beacon node sees another head costs nothing.
//! What cannot be judged yet is neither accepted nor refused: the round's timeout bounds the wait.

mod aggregation;
mod block;

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{AttestationData, AttesterDuty, PayloadAttestationData, Root, Slot, Spec, ValidatorIndex};

use crate::{AttesterDatum, BlockStatus, Content, Duty, DutyKind, Reason, ValidatorConfig};

pub(crate) use aggregation::{AggregatorView, ContributionView, aggregator, contributions};
pub(crate) use block::{Alternative, OwnBlock, ProposerView, proposer};

/// The outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Judgement {
    /// It is valid. The ledger may still refuse it.
    Accept,
    /// This node does not know enough yet.
    Wait(Reason),
    /// It is not valid: this node sends no PREPARE for it.
    Refuse(Reason),
}

/// Checks a decided value, which this node may never have checked before.
///
/// It checks only what follows from the duty and the cluster's files. If this node's beacon node disagrees about the chain,
/// the node follows the quorum: so many honest nodes have prepared the value that it cannot be a lie. The ledger says what
/// may be signed after what was signed before.
pub(crate) fn decision(
    content: &Content,
    duty: Duty,
    spec: &Spec,
    takes_builders: bool,
    validators: &BTreeMap<GroupKey, ValidatorConfig>,
) -> Result<(), Reason> {
    match (duty.kind, content) {
        (DutyKind::Attester, Content::Attester(set)) => {
            let first = set.values().next().ok_or(Reason::WrongKindOfValue)?;
            intrinsic(set, &first.data, duty.slot, spec)?;
            let is_ours = set.keys().any(|key| validators.contains_key(key));
            if is_ours { Ok(()) } else { Err(Reason::ForeignValidator) }
        }
        (DutyKind::Proposer, Content::Proposer { key, proposal }) => {
            let config = validators.get(key).ok_or(Reason::ForeignValidator)?;
            let epoch = spec.epoch_of(duty.slot);
            block::intrinsic(
                proposal,
                (duty.slot, spec.fork_at(epoch)),
                &config.recipients_in(epoch),
                takes_builders,
            )
        }
        (DutyKind::Aggregator, Content::Aggregator(set)) => {
            aggregation::intrinsic_aggregates(set, duty.slot, spec.fork_at(spec.epoch_of(duty.slot)))
        }
        (DutyKind::SyncContribution, Content::SyncContribution(set)) => {
            aggregation::intrinsic_contributions(set, duty.slot)
        }
        (DutyKind::PayloadAttestation, Content::PayloadAttestation(votes)) => {
            intrinsic_payload_votes(votes, duty.slot)?;
            let is_ours = votes.keys().any(|key| validators.contains_key(key));
            if is_ours { Ok(()) } else { Err(Reason::ForeignValidator) }
        }
        (DutyKind::InfoSync, Content::Priorities(_)) => Ok(()),
        _ => Err(Reason::WrongKindOfValue),
    }
}

/// What this node knows when it judges attestation data.
pub(crate) struct AttesterView<'a> {
    pub(crate) spec: &'a Spec,
    pub(crate) slot: Slot,
    /// The validators on duty as the own beacon node tells it; none while unknown.
    pub(crate) on_duty: Option<&'a BTreeMap<GroupKey, AttesterDuty>>,
    /// What the own beacon node would sign.
    pub(crate) own: Option<&'a AttestationData>,
    /// What the own beacon node says of the block that is voted for; none while it has not said anything.
    pub(crate) head: Option<BlockStatus>,
    /// The checkpoint that this block descends from, where the own beacon node has it on another branch than its own head.
    pub(crate) checkpoint_of_head: Option<Root>,
    /// Whether more rounds have passed than there may be liars: from then on validators may be left out, and any head will do
    /// that the own beacon node does not know to be unverified.
    pub(crate) is_late: bool,
}

/// Judges attestation data for a slot.
pub(crate) fn attester(set: &BTreeMap<GroupKey, AttesterDatum>, view: &AttesterView<'_>) -> Judgement {
    let Some(first) = set.values().next() else { return Judgement::Refuse(Reason::WrongKindOfValue) };
    if let Err(reason) = intrinsic(set, &first.data, view.slot, view.spec) {
        return Judgement::Refuse(reason);
    }
    let Some(on_duty) = view.on_duty else { return Judgement::Wait(Reason::DutiesUnknown) };
    if let Err(reason) = membership(set, on_duty, view.is_late) {
        return Judgement::Refuse(reason);
    }
    match view.own {
        None => Judgement::Wait(Reason::OwnViewMissing),
        Some(own) if own.source != first.data.source || own.target != first.data.target => {
            Judgement::Refuse(Reason::CheckpointsDiffer)
        }
        Some(own) => match head(&first.data, own, view) {
            Judgement::Accept => payload(&first.data, own, view),
            judgement => judgement,
        },
    }
}

/// Heads may differ. But a vote for a block that does not exist is lost, and there is only one in an epoch. What the own
/// beacon node knows to be unverified stays out however late it is: otherwise one execution client could speak for all.
fn head(data: &AttestationData, own: &AttestationData, view: &AttesterView<'_>) -> Judgement {
    if [own.beacon_block_root, own.target.root].contains(&data.beacon_block_root) {
        return Judgement::Accept;
    }
    // No honest beacon node gives such a vote and the network rejects it, so this rule never weakens.
    if view.checkpoint_of_head.is_some_and(|checkpoint| checkpoint != data.target.root) {
        return Judgement::Refuse(Reason::HeadOffTarget);
    }
    match view.head {
        None => Judgement::Wait(Reason::HeadUnknown),
        Some(BlockStatus::Optimistic) => Judgement::Wait(Reason::BlockOptimistic),
        // Whether it is of the vote's own slot is not known either, and then it must not speak of a payload.
        Some(BlockStatus::Unknown) if !view.is_late || data.index.0 != 0 => {
            Judgement::Refuse(Reason::HeadUnknown)
        }
        Some(BlockStatus::Unknown | BlockStatus::Known { .. }) => Judgement::Accept,
    }
}

/// From Gloas on the index says whether the payload of the block was there. Of a block of the vote's own slot it cannot be, and
/// the network rejects a vote that says so; of an older one honest nodes may see it at different moments.
fn payload(data: &AttestationData, own: &AttestationData, view: &AttesterView<'_>) -> Judgement {
    let is_same_block = data.beacon_block_root == own.beacon_block_root;
    if is_same_block && data.index != own.index && !view.is_late {
        return Judgement::Refuse(Reason::PayloadDiffers);
    }
    match view.head {
        _ if data.index.0 == 0 => Judgement::Accept,
        None => Judgement::Wait(Reason::HeadUnknown),
        Some(BlockStatus::Known { is_of_slot: true }) => Judgement::Refuse(Reason::PayloadTooEarly),
        Some(BlockStatus::Optimistic) => Judgement::Wait(Reason::BlockOptimistic),
        Some(BlockStatus::Unknown | BlockStatus::Known { is_of_slot: false }) => Judgement::Accept,
    }
}

/// What is wrong whatever the chain says.
fn intrinsic(
    set: &BTreeMap<GroupKey, AttesterDatum>,
    data: &AttestationData,
    slot: Slot,
    spec: &Spec,
) -> Result<(), Reason> {
    if set.values().any(|datum| datum.data != *data || datum.duty.slot != slot) || data.slot != slot {
        return Err(Reason::WrongSlot);
    }
    let target = spec.epoch_of(slot);
    // Electra moved the committee out of the signed data (EIP-7549).
    if data.index.0 >= spec.fork_at(target).attestation_indices() {
        return Err(Reason::WrongCommittee);
    }
    let source_is_earlier = data.source.epoch < target || (target.0 == 0 && data.source.epoch.0 == 0);
    if data.target.epoch != target || !source_is_earlier {
        return Err(Reason::WrongEpoch);
    }
    Ok(())
}

fn membership(
    set: &BTreeMap<GroupKey, AttesterDatum>,
    on_duty: &BTreeMap<GroupKey, AttesterDuty>,
    may_omit: bool,
) -> Result<(), Reason> {
    for (key, datum) in set {
        match on_duty.get(key) {
            None => return Err(Reason::ForeignValidator),
            Some(duty) if *duty != datum.duty => return Err(Reason::WrongCommittee),
            Some(_) => {}
        }
    }
    if set.len() < on_duty.len() && !may_omit {
        return Err(Reason::OmitsValidators);
    }
    Ok(())
}

/// What this node knows when it judges votes on a payload.
pub(crate) struct PayloadVoteView<'a> {
    pub(crate) slot: Slot,
    /// The members of the committee as the own beacon node tells it; none while unknown.
    pub(crate) members: Option<&'a BTreeMap<GroupKey, ValidatorIndex>>,
    /// What the own beacon node would vote.
    pub(crate) own: Option<&'a PayloadAttestationData>,
    /// Whether more rounds have passed than there may be liars: from then on members may be left out, and the payload may have
    /// come for others and not here.
    pub(crate) is_late: bool,
}

/// Judges votes on the payload of the slot's block. None of them can be slashed, so a wrong one only costs its reward.
pub(crate) fn payload_votes(
    votes: &BTreeMap<GroupKey, PayloadAttestationData>,
    view: &PayloadVoteView<'_>,
) -> Judgement {
    if let Err(reason) = intrinsic_payload_votes(votes, view.slot) {
        return Judgement::Refuse(reason);
    }
    let Some(members) = view.members else { return Judgement::Wait(Reason::DutiesUnknown) };
    if votes.keys().any(|key| !members.contains_key(key)) {
        return Judgement::Refuse(Reason::ForeignValidator);
    }
    if votes.len() < members.len() && !view.is_late {
        return Judgement::Refuse(Reason::OmitsValidators);
    }
    match (view.own, votes.values().next()) {
        (None, _) | (_, None) => Judgement::Wait(Reason::OwnViewMissing),
        (Some(own), Some(vote)) if own == vote => Judgement::Accept,
        (Some(own), Some(vote)) if own.beacon_block_root != vote.beacon_block_root => {
            Judgement::Refuse(Reason::HeadUnknown)
        }
        _ if view.is_late => Judgement::Accept,
        _ => Judgement::Refuse(Reason::PayloadDiffers),
    }
}

/// What is wrong with them whatever the chain says.
fn intrinsic_payload_votes(
    votes: &BTreeMap<GroupKey, PayloadAttestationData>,
    slot: Slot,
) -> Result<(), Reason> {
    let first = votes.values().next().ok_or(Reason::WrongKindOfValue)?;
    let is_one = votes.values().all(|vote| vote == first);
    if is_one && first.slot == slot { Ok(()) } else { Err(Reason::WrongSlot) }
}

#[cfg(test)]
mod tests;
