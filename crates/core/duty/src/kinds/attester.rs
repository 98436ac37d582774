//! The attester duty: which attestation data to fetch, how to validate it in consensus, and how to build the attestations to publish.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{AttestationData, Root, SingleAttestation, Slot};

use super::{Proposed, Steps, Submitted, View, together};
use crate::partials::Complete;
use crate::validation::{self, AttesterView, Validity};
use crate::{
    Assignment, ClientQuery, ClientResponse, Content, Duty, DutyKind, Fetch, Publication, Reason, Signed,
};

pub(super) struct Attester;

impl Steps for Attester {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        view.attesters(slot).into_iter().flat_map(BTreeMap::keys).copied().map(Assignment::from).collect()
    }

    fn has_no_validator(&self, view: View<'_>, slot: Slot) -> bool {
        view.attesters(slot).is_some_and(BTreeMap::is_empty)
    }

    fn fetch(&self, view: View<'_>, slot: Slot) -> Option<Fetch> {
        Some(Fetch::Attestation(view.attesters(slot)?.values().cloned().collect()))
    }

    fn validate(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Validity {
        let Content::Attester(set) = proposed.content else {
            return Validity::Refuse(Reason::WrongKindOfValue);
        };
        let head = set.values().next().map(|datum| datum.data.beacon_block_root);
        let view = AttesterView {
            spec: view.spec(),
            slot,
            on_duty: view.attesters(slot),
            own: proposed.agreement.own.attestation.as_ref(),
            head: head.and_then(|head| view.block_status(slot, proposed.agreement, &head)),
            checkpoint_of_head: head.and_then(|head| proposed.agreement.position(&head).checkpoint),
            is_target_tolerated: proposed.is_target_tolerated,
            is_late: proposed.is_late,
        };
        validation::attester(set, &view)
    }

    /// Returns the decided attestation data, which is the same for all validators. Fails unless the slashing ledger permits at least one
    /// validator to sign it.
    fn response(
        &self,
        decision: &Content,
        permitted: &BTreeMap<GroupKey, Root>,
        _query: &ClientQuery,
    ) -> Result<ClientResponse, Reason> {
        let Content::Attester(set) = decision else { return Err(Reason::NotTheDecidedValue) };
        let datum = set.iter().find(|(key, _)| permitted.contains_key(key)).map(|(_, datum)| datum);
        datum.map(|datum| ClientResponse::AttestationData(datum.data)).ok_or(Reason::LedgerRefused)
    }

    fn is_signed(&self, view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        let Signed::Attestation { data, .. } = signed else { return false };
        data.slot == slot && data.target.epoch == view.spec().epoch_of(slot)
    }

    fn publications(
        &self,
        view: View<'_>,
        slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let on_duty = view.attesters(slot);
        let attestation = |assignment: &Assignment, Complete { signed, signature, .. }| {
            let Signed::Attestation { data, validator, committee } = signed else { return None };
            // The indices are not signed, so those from the local beacon node take precedence over a peer's.
            let known = on_duty.and_then(|on_duty| on_duty.get(&assignment.key));
            let place = known.map(|duty| (duty.validator_index, duty.committee_index));
            let (attester_index, committee_index) = place.or(validator.map(|index| (index, committee)))?;
            Some(SingleAttestation { committee_index, attester_index, data, signature })
        };
        together(complete, attestation, Publication::Attestations)
    }
}

pub(crate) fn decided_attestation<'a>(view: View<'a>, slot: Slot) -> Option<&'a AttestationData> {
    view.duties.agreement(&Duty::new(slot, DutyKind::Attester))?.decision()?.attestation_data()
}

/// Returns the public key of `validator`. Fails if the validator does not attest in `slot`, or if the slot's duties are not known yet.
pub(super) fn attester(
    view: View<'_>,
    slot: Slot,
    validator: eth::ValidatorIndex,
) -> Result<GroupKey, Reason> {
    if !view.knows(slot, DutyKind::Attester) {
        return Err(Reason::DutiesUnknown);
    }
    view.schedule.attester(view.window, slot, validator).ok_or(Reason::NotOurDuty)
}

pub(crate) fn submitted(view: View<'_>, attestation: &SingleAttestation) -> Result<Submitted, Reason> {
    let SingleAttestation { committee_index, attester_index, data, signature } = *attestation;
    let key = attester(view, data.slot, attester_index)?;
    let signed = Signed::Attestation { data, validator: Some(attester_index), committee: committee_index };
    let duty = Duty::new(data.slot, DutyKind::Attester);
    Ok(Submitted { duty, key, signed, signature, selection: None })
}
