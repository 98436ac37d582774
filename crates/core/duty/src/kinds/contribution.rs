//! The sync contribution duty, and the selection proofs that determine its aggregators. A validator may be in several subcommittees, and
//! has one assignment for each.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use eth::{Root, SignedContributionAndProof, Slot, SubcommitteeIndex, SyncAggregatorSelectionData};

use super::sync_message::signed_blocks;
use super::{Proposed, Steps, Submitted, View, is_subcommittee, together};
use crate::partials::Complete;
use crate::validation::{self, ContributionView, Validity};
use crate::{
    Assignment, ClientQuery, ClientResponse, Content, Duty, DutyKind, Fetch, Publication, Reason, Signed,
    WantedContribution,
};

/// The duty of signing sync committee selection proofs. Each member signs one proof for each of its subcommittees. A few of the proofs
/// select their validator as an aggregator.
pub(super) struct PrepareSyncContribution;

pub(super) struct SyncContribution;

impl Steps for PrepareSyncContribution {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        let members = view.sync_members(slot).values();
        let assignments = members.flat_map(|member| {
            let subcommittees = member.subcommittees.iter();
            subcommittees.map(|subcommittee| Assignment { key: member.key, subcommittee: *subcommittee })
        });
        assignments.collect()
    }

    fn is_signed(&self, view: View<'_>, slot: Slot, key: &GroupKey, signed: &Signed) -> bool {
        let Signed::SyncSelection { data, .. } = signed else { return false };
        data.slot == slot
            && is_subcommittee(data.subcommittee_index)
            && may_sit(view, key, slot, data.subcommittee_index)
    }
}

impl Steps for SyncContribution {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        let selected = selected(view, slot).into_iter();
        let selected = selected.filter(|(_, is_selected)| *is_selected).map(|(assignment, _)| assignment);
        if all_read_plurals(view) {
            return selected.collect();
        }
        // Of a validator's several subcommittees, an older Charon handles only the last (docs/protocol/wire.md 5.4).
        let last: BTreeMap<GroupKey, Assignment> =
            selected.map(|assignment| (assignment.key, assignment)).collect();
        last.into_values().collect()
    }

    fn has_no_validator(&self, view: View<'_>, slot: Slot) -> bool {
        view.knows(slot, DutyKind::SyncContribution) && view.sync_members(slot).is_empty()
    }

    fn missing(&self, view: View<'_>, slot: Slot, assignment: Option<&Assignment>) -> Option<Reason> {
        if !view.is_complete(slot, DutyKind::PrepareSyncContribution, assignment) {
            Some(Reason::SelectionsMissing)
        } else if assignment.is_none() && self.assignments(view, slot).is_empty() {
            Some(Reason::NotAnAggregator)
        } else if signed_blocks(view, slot).is_empty() {
            Some(Reason::SyncMessageIncomplete)
        } else {
            None
        }
    }

    fn fetch(&self, view: View<'_>, slot: Slot) -> Option<Fetch> {
        let blocks = signed_blocks(view, slot);
        let wanted =
            self.assignments(view, slot).into_iter().filter_map(|Assignment { key, subcommittee }| {
                Some(WantedContribution { key, subcommittee, block: *blocks.get(&key)? })
            });
        let wanted: Vec<_> = wanted.collect();
        if wanted.is_empty() { None } else { Some(Fetch::Contributions(wanted)) }
    }

    fn validate(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Validity {
        let Content::SyncContribution(set) = proposed.content else {
            return Validity::Refuse(Reason::WrongKindOfValue);
        };
        let is_known = view.knows(slot, DutyKind::SyncContribution);
        let view = ContributionView {
            slot,
            members: if is_known { Some(view.sync_members(slot)) } else { None },
            selected: &selected(view, slot),
            blocks: &signed_blocks(view, slot),
            own: match proposed.agreement.own.value.as_ref().map(|value| &value.content) {
                Some(Content::SyncContribution(own)) => Some(own),
                _ => None,
            },
            is_late: proposed.is_late,
        };
        validation::contributions(set, &view)
    }

    fn response(
        &self,
        decision: &Content,
        _permitted: &BTreeMap<GroupKey, Root>,
        query: &ClientQuery,
    ) -> Result<ClientResponse, Reason> {
        let (Content::SyncContribution(set), ClientQuery::Contribution { subcommittee, block, .. }) =
            (decision, query)
        else {
            return Err(Reason::NotTheDecidedValue);
        };
        let decided = || set.values().flatten().filter(|one| one.subcommittee_index() == *subcommittee);
        // Prysm requests the contribution for the current head, though it may have signed an earlier head. Only the decided
        // contribution can be signed, so that one is returned.
        let requested = decided().find(|one| one.beacon_block_root() == *block).or_else(|| decided().next());
        let response =
            requested.map(|contribution| ClientResponse::Contribution(Box::new(contribution.clone())));
        response.ok_or(Reason::NotTheDecidedValue)
    }

    fn why_it_cannot_come(&self, view: View<'_>, slot: Slot, query: &ClientQuery) -> Option<Reason> {
        let ClientQuery::Contribution { subcommittee, .. } = query else { return None };
        let members = view.sync_members(slot).values();
        let mut sits = members.filter(|member| member.subcommittees.contains(subcommittee)).peekable();
        let selected = selected(view, slot);
        let is_unselected =
            |key: GroupKey| selected.get(&Assignment { key, subcommittee: *subcommittee }) == Some(&false);
        let is_nobody = sits.peek().is_some() && sits.all(|member| is_unselected(member.key));
        if is_nobody { Some(Reason::NotAnAggregator) } else { None }
    }

    fn is_signed(&self, _view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        let Signed::Contribution(contribution) = signed else { return false };
        contribution.slot() == slot && is_subcommittee(contribution.subcommittee_index())
    }

    fn publications(
        &self,
        _view: View<'_>,
        _slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let contribution = |_: &Assignment, Complete { signed, signature, .. }| match signed {
            Signed::Contribution(contribution) => Some(Arc::unwrap_or_clone(contribution).sign(signature)),
            _ => None,
        };
        together(complete, contribution, Publication::Contributions)
    }
}

/// Returns, for each validator and subcommittee, whether the validator is an aggregator in `slot`. Lists only those whose selection proof
/// has been combined.
fn selected(view: View<'_>, slot: Slot) -> BTreeMap<Assignment, bool> {
    let members = view.sync_members(slot);
    let sits = |assignment: &Assignment| {
        members
            .get(&assignment.key)
            .is_some_and(|member| member.subcommittees.contains(&assignment.subcommittee))
    };
    let preset = view.spec().preset;
    let proofs =
        view.signatures(slot, DutyKind::PrepareSyncContribution).filter(|(assignment, _)| sits(assignment));
    proofs
        .map(|(assignment, proof)| (*assignment, eth::is_sync_committee_aggregator(preset, proof)))
        .collect()
}

/// Whether this node may propose several sync contributions for one validator, one for each subcommittee in which it aggregates.
///
/// Not every peer can decode such a proposal. So a quorum must be known to support it, and no peer may have reported that it does not
/// (docs/protocol/wire.md 4.7).
fn all_read_plurals(view: View<'_>) -> bool {
    let readers = 1 + view.plural_readers.values().filter(|reads| **reads).count();
    readers >= qbft::quorum(view.config.peers) && view.plural_readers.values().all(|reads| *reads)
}

/// Whether the validator is a member of the sync subcommittee. Returns true while the slot's duties are unknown.
///
/// This check limits memory use. Without it, a peer could send a partial selection proof for every pair of validator and subcommittee, and
/// this node would keep them all for two epochs.
fn may_sit(view: View<'_>, key: &GroupKey, slot: Slot, subcommittee: SubcommitteeIndex) -> bool {
    let members = view.schedule.sync_committee(view.window, slot);
    !view.knows(slot, DutyKind::SyncMessage)
        || members.get(key).is_some_and(|member| member.subcommittees.contains(&subcommittee))
}

pub(crate) fn submitted(
    view: View<'_>,
    contribution: &SignedContributionAndProof,
) -> Result<Submitted, Reason> {
    let (message, signature) = contribution.clone().into_parts();
    let duty = Duty::new(message.slot(), DutyKind::SyncContribution);
    let validator = message.aggregator_index();
    let key = view.key_of(validator)?;
    let Some(Content::SyncContribution(set)) = view.duties.get(&duty).and_then(|state| state.decision())
    else {
        return Err(Reason::NotTheDecidedValue);
    };

    // Clients request a contribution by subcommittee, and a Charon leader may list only one subcommittee for each validator. So an
    // aggregator may also sign a contribution that the decision lists under another validator.
    let subcommittee_index = message.subcommittee_index();
    let contribution = message.contribution();
    let is_listed_for_validator = set.get(&key).is_some_and(|decided| decided.contains(&contribution));
    let is_listed_for_subcommittee = || {
        let assignment = Assignment { key, subcommittee: subcommittee_index };
        set.values().any(|decided| decided.contains(&contribution))
            && SyncContribution.assignments(view, duty.slot).contains(&assignment)
    };
    if !is_listed_for_validator && !is_listed_for_subcommittee() {
        return Err(Reason::NotTheDecidedValue);
    }

    let data = SyncAggregatorSelectionData { slot: duty.slot, subcommittee_index };
    let selection = (Signed::SyncSelection { data, validator }, message.selection_proof());
    let signed = Signed::Contribution(Arc::new(message));
    Ok(Submitted { duty, key, signed, signature, selection: Some(selection) })
}
