//! Validates the aggregates and sync committee contributions that a consensus leader proposes.
//!
//! Neither is slashable, but a leader could cost the validators their reward. For example, it could leave out an aggregator, or propose an
//! aggregate with few participants. This node rejects such a proposal, and the leader loses its round.
//!
//! An aggregate's signature is not verified here, because this node lacks the public keys of all the attesters. The beacon node rejects a
//! forged aggregate when it is published.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{Attestation, AttestationData, AttesterDuty, Fork, Root, Slot, SyncCommitteeContribution};

use super::Validity;
use crate::{Assignment, Reason, SyncMember};

/// The local state against which proposed aggregates are validated.
pub(crate) struct AggregatorView<'a> {
    pub(crate) slot: Slot,
    pub(crate) fork: Fork,
    /// The attestation data that the cluster decided on, or `None` if this node does not know it yet.
    pub(crate) decided: Option<&'a AttestationData>,
    /// The cluster's validators that attest in this slot according to the local beacon node, or `None` if not known yet. Only they can be
    /// aggregators.
    pub(crate) on_duty: Option<&'a BTreeMap<GroupKey, AttesterDuty>>,
    /// Whether each validator is selected as an aggregator. Only lists validators whose combined selection proof this node has.
    pub(crate) selected: &'a BTreeMap<Assignment, bool>,
    pub(crate) own: Option<&'a BTreeMap<GroupKey, Attestation>>,
    /// Whether consensus has taken long enough to relax validation. That takes at least f + 1 rounds, where f is the number of faulty nodes
    /// tolerated.
    ///
    /// This node then accepts a proposal that leaves out some of the cluster's aggregators. It also accepts aggregates with far fewer
    /// participants than the local beacon node's.
    pub(crate) is_late: bool,
}

/// Validates the aggregates that the consensus leader proposes for a slot, one per aggregating validator.
///
/// Each aggregate must be for its validator's committee, and have the attestation data that the cluster decided on. The validator must not
/// be known to have failed the aggregator selection.
///
/// Until consensus stalls (`view.is_late`), two more rules apply. No known aggregator may be left out, and each aggregate needs at least
/// half as many participants as the local beacon node's.
pub(crate) fn aggregator(set: &BTreeMap<GroupKey, Attestation>, view: &AggregatorView<'_>) -> Validity {
    if let Err(reason) = intrinsic_aggregates(set, view.slot, view.fork) {
        return Validity::Refuse(reason);
    }
    let Some(on_duty) = view.on_duty else { return Validity::Wait(Reason::DutiesUnknown) };
    for (key, aggregate) in set {
        if let Err(reason) = check_aggregator(key, aggregate, on_duty, view.selected) {
            return Validity::Refuse(reason);
        }
    }
    let is_omitted =
        |(assignment, selected): (&Assignment, &bool)| *selected && !set.contains_key(&assignment.key);
    if !view.is_late && view.selected.iter().any(is_omitted) {
        return Validity::Refuse(Reason::OmitsValidators);
    }
    match view.decided {
        None => return Validity::Wait(Reason::AttestationUndecided),
        Some(decided) if set.values().any(|aggregate| aggregate.data() != decided) => {
            return Validity::Refuse(Reason::NotTheDecidedValue);
        }
        Some(_) => {}
    }
    let is_thin = |own: &BTreeMap<GroupKey, Attestation>| {
        set.iter().any(|(key, aggregate)| own.get(key).is_some_and(|own| 2 * votes(aggregate) < votes(own)))
    };
    compare(view.own.map(is_thin), view.selected, view.is_late)
}

fn check_aggregator(
    key: &GroupKey,
    aggregate: &Attestation,
    on_duty: &BTreeMap<GroupKey, AttesterDuty>,
    selected: &BTreeMap<Assignment, bool>,
) -> Result<(), Reason> {
    let duty = on_duty.get(key).ok_or(Reason::ForeignValidator)?;
    if aggregate.committees() != [duty.committee_index]
        || aggregate.aggregation_bits().len() as u64 != duty.committee_length
    {
        return Err(Reason::WrongCommittee);
    }
    if selected.get(&Assignment::from(*key)) == Some(&false) { Err(Reason::NotAnAggregator) } else { Ok(()) }
}

/// Checks the proposed aggregates without using chain state. There must be at least one. Each must be for `slot`, cover exactly one
/// committee, have a valid `index` for `fork`, and have a participant. All aggregators of a committee must have the same aggregate.
pub(super) fn intrinsic_aggregates(
    set: &BTreeMap<GroupKey, Attestation>,
    slot: Slot,
    fork: Fork,
) -> Result<(), Reason> {
    if set.is_empty() {
        return Err(Reason::WrongKindOfValue);
    }
    let mut by_committee = BTreeMap::new();
    for aggregate in set.values() {
        if aggregate.data().slot != slot {
            return Err(Reason::WrongSlot);
        }
        let [committee] = aggregate.committees()[..] else { return Err(Reason::WrongCommittee) };
        if aggregate.data().index.0 >= fork.attestation_indices() {
            return Err(Reason::WrongCommittee);
        }
        // A validator client requests an aggregate by committee, so all aggregators of a committee must get the same one.
        if votes(aggregate) == 0 || *by_committee.entry(committee).or_insert(aggregate) != aggregate {
            return Err(Reason::AggregatesDiffer);
        }
    }
    Ok(())
}

fn votes(aggregate: &Attestation) -> usize {
    aggregate.aggregation_bits().iter().filter(|voted| **voted).count()
}

/// The local state against which proposed sync committee contributions are validated.
pub(crate) struct ContributionView<'a> {
    pub(crate) slot: Slot,
    /// The sync committee's members according to the local beacon node, or `None` if not known yet.
    pub(crate) members: Option<&'a BTreeMap<GroupKey, SyncMember>>,
    /// For each validator and subcommittee, whether the validator is selected as an aggregator. Only lists those whose combined selection
    /// proof this node has.
    pub(crate) selected: &'a BTreeMap<Assignment, bool>,
    /// The block root in each validator's sync committee message. Lists only messages whose partial signatures have been combined into a
    /// full signature.
    pub(crate) blocks: &'a BTreeMap<GroupKey, Root>,
    /// The sync committee contributions from the local beacon node, keyed by the aggregating validator. `None` if this node has not
    /// obtained any.
    pub(crate) own: Option<&'a BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>>,
    /// Whether consensus has taken long enough to relax validation: at least f + 1 rounds, where f is the number of faulty nodes tolerated.
    /// Such a delay suggests that honest nodes disagree.
    ///
    /// The leader's proposal is then accepted even if it has no contribution for some of the cluster's aggregators. Its contributions may
    /// also have far fewer participants than the local beacon node's.
    pub(crate) is_late: bool,
}

/// Validates the sync committee contributions that the consensus leader proposes for a slot, keyed by aggregating validator.
///
/// Each contribution must be for one of its validator's subcommittees, and for the block in that validator's sync committee message. It is
/// rejected if the validator's selection proof shows that the validator is not an aggregator.
///
/// Until consensus stalls (`view.is_late`), two more rules apply:
///
/// - `set` must include each known aggregator for which this node has a fully signed sync committee message.
/// - Each contribution needs at least half as many participants as the local beacon node's.
pub(crate) fn contributions(
    set: &BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>,
    view: &ContributionView<'_>,
) -> Validity {
    if let Err(reason) = intrinsic_contributions(set, view.slot) {
        return Validity::Refuse(reason);
    }
    let Some(members) = view.members else { return Validity::Wait(Reason::DutiesUnknown) };
    let mut is_block_missing = false;
    for (key, contributions) in set {
        if let Err(reason) = check_membership(key, contributions, members, view.selected) {
            return Validity::Refuse(reason);
        }
        match view.blocks.get(key) {
            None => is_block_missing = true,
            Some(block) if contributions.iter().any(|one| one.beacon_block_root() != *block) => {
                return Validity::Refuse(Reason::OtherBlock);
            }
            Some(_) => {}
        }
    }
    // A leader may leave out some of a validator's subcommittees, because not every node accepts several contributions for one validator.
    let is_omitted = |(assignment, selected): (&Assignment, &bool)| {
        *selected && view.blocks.contains_key(&assignment.key) && !set.contains_key(&assignment.key)
    };
    if !view.is_late && view.selected.iter().any(is_omitted) {
        return Validity::Refuse(Reason::OmitsValidators);
    }
    if is_block_missing && !view.is_late {
        return Validity::Wait(Reason::SyncMessageIncomplete);
    }
    let is_thin = |own: &BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>| {
        set.iter().any(|(key, contributions)| {
            let own = own.get(key).into_iter().flatten();
            own.into_iter().any(|own| {
                let same =
                    contributions.iter().find(|one| one.subcommittee_index() == own.subcommittee_index());
                same.is_some_and(|one| 2 * one.participants().len() < own.participants().len())
            })
        })
    };
    compare(view.own.map(is_thin), view.selected, view.is_late)
}

fn check_membership(
    key: &GroupKey,
    contributions: &[SyncCommitteeContribution],
    members: &BTreeMap<GroupKey, SyncMember>,
    selected: &BTreeMap<Assignment, bool>,
) -> Result<(), Reason> {
    let member = members.get(key).ok_or(Reason::ForeignValidator)?;
    for contribution in contributions {
        let subcommittee = contribution.subcommittee_index();
        if !member.subcommittees.contains(&subcommittee) {
            return Err(Reason::WrongCommittee);
        }
        if selected.get(&Assignment { key: *key, subcommittee }) == Some(&false) {
            return Err(Reason::NotAnAggregator);
        }
    }
    Ok(())
}

/// Checks that proposed sync committee contributions are well formed, without using chain state:
///
/// - There is at least one validator, and each has at least one contribution.
/// - Each validator's contributions are in strictly ascending order of subcommittee.
/// - Each contribution is for `slot`, and has a participant.
/// - Contributions for the same subcommittee and block are identical.
pub(super) fn intrinsic_contributions(
    set: &BTreeMap<GroupKey, Vec<SyncCommitteeContribution>>,
    slot: Slot,
) -> Result<(), Reason> {
    if set.is_empty() || set.values().any(Vec::is_empty) {
        return Err(Reason::WrongKindOfValue);
    }
    let mut by_subcommittee = BTreeMap::new();
    for contributions in set.values() {
        let ascends =
            |pair: &[SyncCommitteeContribution]| pair[0].subcommittee_index() < pair[1].subcommittee_index();
        if !contributions.windows(2).all(ascends) {
            return Err(Reason::WrongCommittee);
        }
        for contribution in contributions {
            if contribution.slot() != slot {
                return Err(Reason::WrongSlot);
            }
            let place = (contribution.subcommittee_index(), contribution.beacon_block_root());
            let is_same = *by_subcommittee.entry(place).or_insert(contribution) == contribution;
            if !is_same || contribution.participants().is_empty() {
                return Err(Reason::AggregatesDiffer);
            }
        }
    }
    Ok(())
}

/// Decides whether the consensus leader's aggregates or contributions have enough participants. `is_thin` says whether any of them has
/// fewer than half the participants of the local beacon node's version. If so, the proposal is rejected.
///
/// If `is_thin` is `None`, there is no local version yet, and the result is to wait. But this node fetches a local version only for the
/// validators that `selected` marks as aggregators. If there are none, as just after startup, waiting is pointless and the proposal is
/// accepted.
///
/// Once consensus has stalled (`is_late`), the proposal is always accepted.
fn compare(is_thin: Option<bool>, selected: &BTreeMap<Assignment, bool>, is_late: bool) -> Validity {
    match is_thin {
        _ if is_late => Validity::Accept,
        None if !selected.values().any(|is_selected| *is_selected) => Validity::Accept,
        None => Validity::Wait(Reason::OwnViewMissing),
        Some(true) => Validity::Refuse(Reason::ThinAggregate),
        Some(false) => Validity::Accept,
    }
}

#[cfg(test)]
mod tests;
