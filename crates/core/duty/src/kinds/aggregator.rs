//! The attestation aggregation duty, and the selection proofs that determine the aggregators.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::GroupKey;
use eth::{Attestation, CommitteeIndex, Container, Root, SignedAggregateAndProof, Slot};

use super::attester::attester;
use super::{Proposed, Steps, Submitted, View, decided_attestation, steps, together};
use crate::partials::Complete;
use crate::validation::{self, AggregatorView, Validity};
use crate::{
    Assignment, ClientQuery, ClientResponse, Content, Duty, DutyKind, Fetch, Publication, Reason, Signed,
};

/// The duty of signing attestation selection proofs. Every attester signs one, and a few of the proofs select their validator as an
/// aggregator.
pub(super) struct PrepareAggregator;

pub(super) struct Aggregator;

impl Steps for PrepareAggregator {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        steps(DutyKind::Attester).assignments(view, slot)
    }

    fn is_signed(&self, _view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        matches!(signed, Signed::CommitteeSelection { slot: signed, .. } if *signed == slot)
    }
}

impl Steps for Aggregator {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        selected(view, slot)
            .into_iter()
            .filter(|(_, is_selected)| *is_selected)
            .map(|(assignment, _)| assignment)
            .collect()
    }

    fn has_no_validator(&self, view: View<'_>, slot: Slot) -> bool {
        steps(DutyKind::Attester).has_no_validator(view, slot)
    }

    fn missing(&self, view: View<'_>, slot: Slot, assignment: Option<&Assignment>) -> Option<Reason> {
        if !view.is_complete(slot, DutyKind::PrepareAggregator, assignment) {
            Some(Reason::SelectionsMissing)
        } else if assignment.is_none() && self.assignments(view, slot).is_empty() {
            Some(Reason::NotAnAggregator)
        } else if decided_attestation(view, slot).is_none() {
            Some(Reason::AttestationUndecided)
        } else {
            None
        }
    }

    fn fetch(&self, view: View<'_>, slot: Slot) -> Option<Fetch> {
        let data_root = decided_attestation(view, slot)?.root();
        let on_duty = view.attesters(slot)?;
        let mut committees: BTreeMap<_, Vec<GroupKey>> = BTreeMap::new();
        for Assignment { key, .. } in self.assignments(view, slot) {
            committees.entry(on_duty.get(&key)?.committee_index).or_default().push(key);
        }
        if committees.is_empty() { None } else { Some(Fetch::Aggregates { data_root, committees }) }
    }

    fn validate(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Validity {
        let Content::Aggregator(set) = proposed.content else {
            return Validity::Refuse(Reason::WrongKindOfValue);
        };
        let view = AggregatorView {
            slot,
            fork: view.fork(slot),
            decided: decided_attestation(view, slot),
            on_duty: view.attesters(slot),
            selected: &selected(view, slot),
            own: match proposed.agreement.own.value.as_ref().map(|value| &value.content) {
                Some(Content::Aggregator(own)) => Some(own),
                _ => None,
            },
            is_late: proposed.is_late,
        };
        validation::aggregator(set, &view)
    }

    fn response(
        &self,
        decision: &Content,
        _permitted: &BTreeMap<GroupKey, Root>,
        query: &ClientQuery,
    ) -> Result<ClientResponse, Reason> {
        match (decision, query) {
            (Content::Aggregator(set), ClientQuery::Aggregate { data_root, committee, .. }) => {
                aggregate(set.values(), *data_root, *committee)
            }
            _ => Err(Reason::NotTheDecidedValue),
        }
    }

    fn why_it_cannot_come(&self, view: View<'_>, slot: Slot, query: &ClientQuery) -> Option<Reason> {
        let ClientQuery::Aggregate { data_root, committee, .. } = query else { return None };
        if decided_attestation(view, slot).is_some_and(|decided| decided.root() != *data_root) {
            return Some(Reason::NotTheDecidedValue);
        }
        let on_duty = view.attesters(slot)?.iter();
        let mut sits = on_duty.filter(|(_, place)| place.committee_index == *committee).peekable();
        let selected = selected(view, slot);
        let is_nobody = sits.peek().is_some()
            && sits.all(|(key, _)| selected.get(&Assignment::from(*key)) == Some(&false));
        if is_nobody { Some(Reason::NotAnAggregator) } else { None }
    }

    fn is_signed(&self, view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        let Signed::Aggregate(aggregate) = signed else { return false };
        // An aggregate covers one committee. Its format has room for all committees of a slot, so without this limit a peer could make
        // this node keep that much for each validator.
        let largest = usize::try_from(view.spec().preset.validators_per_committee()).unwrap_or(usize::MAX);
        aggregate.data().slot == slot && aggregate.size() <= largest
    }

    fn publications(
        &self,
        _view: View<'_>,
        _slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let aggregate = |_: &Assignment, Complete { signed, signature, .. }| match signed {
            Signed::Aggregate(aggregate) => Some(Arc::unwrap_or_clone(aggregate).sign(signature)),
            _ => None,
        };
        together(complete, aggregate, Publication::Aggregates)
    }
}

/// Returns whether each validator is selected as an aggregator in `slot`. Lists only validators whose combined selection proof this node
/// has.
fn selected(view: View<'_>, slot: Slot) -> BTreeMap<Assignment, bool> {
    let Some(on_duty) = view.attesters(slot) else { return BTreeMap::new() };
    let proofs = view.signatures(slot, DutyKind::PrepareAggregator);
    let selected = proofs.filter_map(|(assignment, proof)| {
        let place = on_duty.get(&assignment.key)?;
        Some((*assignment, eth::is_aggregator(place.committee_length, proof)))
    });
    selected.collect()
}

fn aggregate<'a>(
    mut decided: impl Iterator<Item = &'a Attestation>,
    data_root: Root,
    committee: CommitteeIndex,
) -> Result<ClientResponse, Reason> {
    let requested = decided
        .find(|aggregate| aggregate.committees() == [committee] && aggregate.data().root() == data_root);
    requested
        .map(|aggregate| ClientResponse::Aggregate(Box::new(aggregate.clone())))
        .ok_or(Reason::NotTheDecidedValue)
}

pub(crate) fn submitted(view: View<'_>, aggregate: &SignedAggregateAndProof) -> Result<Submitted, Reason> {
    let (message, signature) = aggregate.clone().into_parts();
    let duty = Duty::new(message.data().slot, DutyKind::Aggregator);
    let validator = message.aggregator_index();
    let key = attester(view, duty.slot, validator)?;
    match view.duties.get(&duty).and_then(|state| state.decision()) {
        Some(Content::Aggregator(set)) if set.get(&key) == Some(&message.aggregate()) => {}
        _ => return Err(Reason::NotTheDecidedValue),
    }
    let selection = (Signed::CommitteeSelection { slot: duty.slot, validator }, message.selection_proof());
    let signed = Signed::Aggregate(Arc::new(message));
    Ok(Submitted { duty, key, signed, signature, selection: Some(selection) })
}
