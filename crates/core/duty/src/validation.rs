//! The consensus validity predicate, as pure functions: decides whether this node may send PREPARE for a value.
//!
//! If the nodes detect a dishonest value, they reject it, and consensus moves on to the next round and leader.
//! docs/decisions/0004-what-makes-a-value-valid.md lists the dishonest values that they cannot detect. A value is not rejected merely
//! because the leader's beacon node sees a different head, since honest nodes often do. A value that cannot be validated yet is neither
//! accepted nor rejected, and the round timeout bounds the wait.

mod aggregation;
mod block;

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{AttestationData, AttesterDuty, PayloadAttestationData, Root, Slot, Spec, ValidatorIndex};

use crate::{AttesterDatum, BlockStatus, Content, Duty, DutyKind, Reason, ValidatorConfig};

pub(crate) use aggregation::{AggregatorView, ContributionView, aggregator, contributions};
pub(crate) use block::{Alternative, OwnBlock, ProposerView, proposer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Validity {
    /// The data proposed in consensus is valid. The slashing DB may still refuse permission to sign it.
    Accept,
    /// This node does not have enough information to validate the value yet.
    Wait(Reason),
    /// The value is not valid: this node sends no PREPARE for it.
    Refuse(Reason),
}

/// Checks the data that consensus has decided on, which this node may not have validated during consensus.
///
/// The data is checked only against the duty and the cluster's configuration, not against the local beacon node's view of the chain. Enough
/// honest nodes have already validated it and voted for it. The slashing DB still decides whether it is safe to sign.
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
            check_without_chain(set, &first.data, duty.slot, spec)?;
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

/// The local state against which proposed attestation data is validated.
pub(crate) struct AttesterView<'a> {
    pub(crate) spec: &'a Spec,
    pub(crate) slot: Slot,
    /// The validators on duty according to the local beacon node, or `None` if not known yet.
    pub(crate) on_duty: Option<&'a BTreeMap<GroupKey, AttesterDuty>>,
    pub(crate) own: Option<&'a AttestationData>,
    /// Whether the local beacon node knows and has verified the head block that the proposed attestation data votes for. `None` until the
    /// beacon node has responded.
    pub(crate) head: Option<BlockStatus>,
    /// The target root that the proposed attestation must have, given the head that it votes for. This is the epoch boundary block on that
    /// head's branch.
    ///
    /// `None` if the root is unknown. Also `None` if the branch shares a block with the local chain after the epoch's first slot. The right
    /// target is then the local beacon node's, which validation compares separately.
    pub(crate) checkpoint_of_head: Option<Root>,
    /// Whether to accept the consensus leader's attestation data even though its target checkpoint differs from the local beacon node's.
    ///
    /// Honest nodes can differ like this when the epoch's first block is late. So this can be true only if the leader's target block is, or
    /// was, the local beacon nodes' head, with its payload verified.
    pub(crate) is_target_tolerated: bool,
    /// Whether consensus has taken long enough to relax validation: at least f + 1 rounds, where f is the number of faulty nodes tolerated.
    /// The leader may then leave out validators that are due to attest, and propose a head that the local beacon node does not know. An
    /// optimistically imported head is still not accepted.
    pub(crate) is_late: bool,
}

/// Validates the attestation data proposed for a slot.
pub(crate) fn attester(set: &BTreeMap<GroupKey, AttesterDatum>, view: &AttesterView<'_>) -> Validity {
    let Some(first) = set.values().next() else { return Validity::Refuse(Reason::WrongKindOfValue) };
    if let Err(reason) = check_without_chain(set, &first.data, view.slot, view.spec) {
        return Validity::Refuse(reason);
    }
    let Some(on_duty) = view.on_duty else { return Validity::Wait(Reason::DutiesUnknown) };
    if let Err(reason) = check_membership(set, on_duty, view.is_late) {
        return Validity::Refuse(reason);
    }
    match view.own {
        None => Validity::Wait(Reason::OwnViewMissing),
        Some(own) if own.source != first.data.source => Validity::Refuse(Reason::CheckpointsDiffer),
        Some(own) if own.target != first.data.target && !view.is_target_tolerated => {
            Validity::Refuse(Reason::CheckpointsDiffer)
        }
        Some(own) => match head(&first.data, own, view) {
            Validity::Accept => payload(&first.data, own, view),
            validity => validity,
        },
    }
}

/// Validates the proposed head vote, which may differ from the local beacon node's head. The block has to exist: otherwise the attestation
/// is lost, and a validator attests only once an epoch.
///
/// A block that the local beacon node has imported only optimistically is not accepted, however many consensus rounds have passed.
/// Otherwise the whole cluster would rely on the consensus leader's execution client to judge the block valid.
fn head(data: &AttestationData, own: &AttestationData, view: &AttesterView<'_>) -> Validity {
    let is_own = data.beacon_block_root == own.beacon_block_root && data.target == own.target;
    if is_own || data.beacon_block_root == data.target.root {
        return Validity::Accept;
    }
    // No honest beacon node produces such an attestation and the network rejects it, so this rule holds in every round.
    if view.checkpoint_of_head.is_some_and(|checkpoint| checkpoint != data.target.root) {
        return Validity::Refuse(Reason::HeadOffTarget);
    }
    match view.head {
        None => Validity::Wait(Reason::HeadUnknown),
        Some(BlockStatus::Optimistic) => Validity::Wait(Reason::BlockOptimistic),
        // An unknown block may be of the attestation's own slot, so the attestation must not claim that its payload is present.
        Some(BlockStatus::Unknown) if !view.is_late || data.index.0 != 0 => {
            Validity::Refuse(Reason::HeadUnknown)
        }
        Some(BlockStatus::Unknown | BlockStatus::Known { .. }) => Validity::Accept,
    }
}

/// Validates `data.index` in the proposed attestation data. From Gloas on, it states whether the head block's payload was present. `own` is
/// the attestation data from the local beacon node.
///
/// If the head is from the attestation's own slot, the index must not mark the payload as present. The network would reject such an
/// attestation.
///
/// If `own` has the same head, the two indices must also match. Honest nodes may disagree about an older head's payload, so this rule is
/// dropped once consensus has stalled (`view.is_late`).
fn payload(data: &AttestationData, own: &AttestationData, view: &AttesterView<'_>) -> Validity {
    let is_same_block = data.beacon_block_root == own.beacon_block_root;
    if is_same_block && data.index != own.index && !view.is_late {
        return Validity::Refuse(Reason::PayloadDiffers);
    }
    match view.head {
        _ if data.index.0 == 0 => Validity::Accept,
        None => Validity::Wait(Reason::HeadUnknown),
        Some(BlockStatus::Known { is_of_slot: true }) => Validity::Refuse(Reason::PayloadTooEarly),
        Some(BlockStatus::Optimistic) => Validity::Wait(Reason::BlockOptimistic),
        Some(BlockStatus::Unknown | BlockStatus::Known { is_of_slot: false }) => Validity::Accept,
    }
}

/// Checks that proposed attestation data is well formed, without using chain state:
///
/// - Every validator in `set` has the same `data`, and both the data and the duties are for `slot`.
/// - The `index` is valid for the slot's fork.
/// - The target epoch is the slot's epoch, and the source epoch is earlier. In epoch 0, both are 0.
fn check_without_chain(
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

fn check_membership(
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

/// The local state against which this node validates the payload attestations (Gloas) that the consensus leader proposes for the cluster to
/// sign.
pub(crate) struct PayloadVoteView<'a> {
    pub(crate) slot: Slot,
    /// The payload committee's members according to the local beacon node, or `None` if not known yet.
    pub(crate) members: Option<&'a BTreeMap<GroupKey, ValidatorIndex>>,
    pub(crate) own: Option<&'a PayloadAttestationData>,
    /// Whether consensus has taken long enough to relax validation. That takes at least f + 1 rounds, where f is the number of faulty nodes
    /// tolerated.
    ///
    /// This node then accepts a proposal that leaves out some of the cluster's committee members. It also accepts one that disagrees with
    /// the local beacon node about the payload, because the payload can reach nodes at different times.
    pub(crate) is_late: bool,
}

/// Validates the payload attestations that the consensus leader proposes for a slot.
///
/// They must be identical, be for members of the slot's payload timeliness committee, and name the same block as the local beacon node
/// does.
///
/// Normally they must also cover all of the cluster's members, and agree with the local beacon node about the payload. These two rules are
/// dropped once consensus has stalled (`view.is_late`). A wrong payload attestation is not slashable, and only loses its reward.
pub(crate) fn payload_votes(
    votes: &BTreeMap<GroupKey, PayloadAttestationData>,
    view: &PayloadVoteView<'_>,
) -> Validity {
    if let Err(reason) = intrinsic_payload_votes(votes, view.slot) {
        return Validity::Refuse(reason);
    }
    let Some(members) = view.members else { return Validity::Wait(Reason::DutiesUnknown) };
    if votes.keys().any(|key| !members.contains_key(key)) {
        return Validity::Refuse(Reason::ForeignValidator);
    }
    if votes.len() < members.len() && !view.is_late {
        return Validity::Refuse(Reason::OmitsValidators);
    }
    match (view.own, votes.values().next()) {
        (None, _) | (_, None) => Validity::Wait(Reason::OwnViewMissing),
        (Some(own), Some(vote)) if own == vote => Validity::Accept,
        (Some(own), Some(vote)) if own.beacon_block_root != vote.beacon_block_root => {
            Validity::Refuse(Reason::HeadUnknown)
        }
        _ if view.is_late => Validity::Accept,
        _ => Validity::Refuse(Reason::PayloadDiffers),
    }
}

/// Checks that there is at least one payload attestation, that all are identical, and that they are for `slot`. Needs no chain state.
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
