//! Payload attestations (Gloas): members of the payload timeliness committee attest whether the payload of the slot's block came in time.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{PayloadAttestationMessage, Root, Slot};

use super::{Proposed, Steps, Submitted, View, together};
use crate::partials::Complete;
use crate::state::Phase;
use crate::validation::{self, PayloadVoteView, Validity};
use crate::{
    Assignment, ClientQuery, ClientResponse, Content, Duty, DutyKind, Fetch, Publication, Reason, Signed,
};

pub(super) struct PayloadAttestation;

impl Steps for PayloadAttestation {
    fn assignments(&self, view: View<'_>, slot: Slot) -> Vec<Assignment> {
        // From Izar on, a vote is expected only once the keepers have spared a leaf for it.
        view.payload_committee(slot)
            .filter(|_| view.fork(slot).has_bls())
            .into_iter()
            .flat_map(BTreeMap::keys)
            .copied()
            .map(Assignment::from)
            .collect()
    }

    fn has_no_validator(&self, view: View<'_>, slot: Slot) -> bool {
        view.payload_committee(slot).is_some_and(BTreeMap::is_empty)
    }

    fn fetch(&self, view: View<'_>, slot: Slot) -> Option<Fetch> {
        Some(Fetch::PayloadAttestation(view.payload_committee(slot)?.keys().copied().collect()))
    }

    fn validate(&self, view: View<'_>, slot: Slot, proposed: &Proposed<'_>) -> Validity {
        let Content::PayloadAttestation(votes) = proposed.content else {
            return Validity::Refuse(Reason::WrongKindOfValue);
        };
        let own = proposed.agreement.own.value.as_ref().and_then(|value| match &value.content {
            Content::PayloadAttestation(votes) => votes.values().next(),
            _ => None,
        });
        let members = view.payload_committee(slot);
        validation::payload_votes(votes, &PayloadVoteView { slot, members, own, is_late: proposed.is_late })
    }

    fn response(
        &self,
        decision: &Content,
        _permitted: &BTreeMap<GroupKey, Root>,
        _query: &ClientQuery,
    ) -> Result<ClientResponse, Reason> {
        let Content::PayloadAttestation(votes) = decision else { return Err(Reason::NotTheDecidedValue) };
        let vote = votes.values().next().ok_or(Reason::NotTheDecidedValue)?;
        Ok(ClientResponse::PayloadAttestationData(*vote))
    }

    fn why_it_cannot_come(&self, view: View<'_>, slot: Slot, _query: &ClientQuery) -> Option<Reason> {
        let state = view.duties.get(&Duty::new(slot, DutyKind::PayloadAttestation))?;
        if matches!(state.phase, Phase::WithoutBlock) { Some(Reason::NoBlock) } else { None }
    }

    fn is_signed(&self, _view: View<'_>, slot: Slot, _key: &GroupKey, signed: &Signed) -> bool {
        matches!(signed, Signed::PayloadAttestation { data, .. } if data.slot == slot)
    }

    fn publications(
        &self,
        view: View<'_>,
        slot: Slot,
        complete: Vec<(Assignment, Complete)>,
    ) -> Vec<(Vec<Assignment>, Publication)> {
        let members = view.payload_committee(slot);
        let message = |assignment: &Assignment, Complete { signed, signature, .. }| match signed {
            Signed::PayloadAttestation { data, validator } => {
                // The index is not signed, so the one from the local beacon node takes precedence over a peer's.
                let known = members.and_then(|members| members.get(&assignment.key)).copied();
                Some(PayloadAttestationMessage {
                    validator_index: known.unwrap_or(validator),
                    data,
                    signature,
                })
            }
            _ => None,
        };
        together(complete, message, Publication::PayloadAttestations)
    }
}

pub(crate) fn submitted(view: View<'_>, vote: &PayloadAttestationMessage) -> Result<Submitted, Reason> {
    let PayloadAttestationMessage { validator_index, data, signature } = *vote;
    let duty = Duty::new(data.slot, DutyKind::PayloadAttestation);
    let key = view.key_of(validator_index)?;
    if view.payload_committee(data.slot).is_some_and(|members| !members.contains_key(&key)) {
        return Err(Reason::NotOurDuty);
    }
    let decision = view.duties.get(&duty).and_then(|state| state.decision());
    let is_decided = match decision {
        Some(Content::PayloadAttestation(votes)) => votes.get(&key) == Some(&data),
        _ => false,
    };
    if !is_decided {
        return Err(Reason::NotTheDecidedValue);
    }
    let signed = Signed::PayloadAttestation { data, validator: validator_index };
    Ok(Submitted { duty, key, signed, signature, selection: None })
}
