//! Exchanges the validator client's partial selection proofs for complete ones. A request gets its response when all its proofs are
//! complete, or at its deadline with those that are.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{AggregatorQuery, BeaconCommitteeSelection, SignatureBytes, SyncCommitteeSelection};

use super::submit::verification;
use super::{Engine, Job, MAX_JOBS, refuse};
use crate::kinds::is_subcommittee;
use crate::partials::SignatureStatus;
use crate::selections::{RequestItem, SelectionRequest};
use crate::{Assignment, ClientResponse, Duty, Output, Partial, Reason, RequestId};

impl Engine {
    pub(super) fn serve_selections(
        &mut self,
        request: RequestId,
        selection_request: SelectionRequest,
        out: &mut Vec<Output>,
    ) {
        let items = selection_request.items();
        if items.is_empty() {
            return self.respond_to_selections(request, &selection_request, out);
        }
        let checked: Vec<_> = items.into_iter().map(|item| self.check_selection(item)).collect();
        if let Some(Err(reason)) = checked.iter().find(|item| item.is_err())
            && checked.iter().all(Result::is_err)
        {
            return refuse(request, *reason, out);
        }
        let new: Vec<_> = checked.into_iter().flatten().flatten().collect();
        if new.is_empty() {
            return self.hold_selections(request, selection_request, out);
        }
        if self.jobs.len() >= MAX_JOBS {
            return refuse(request, Reason::TooManyRequests, out);
        }
        let spec = self.window.spec();
        let verifications = new
            .iter()
            .map(|(_, key, partial)| verification(*key, partial.signed.signing_root(spec), partial))
            .collect();
        let job = self.register_job(Job::Selections { request, selection_request, items: new });
        out.push(Output::Verify { job, items: verifications });
    }

    /// Checks one partial selection proof, which the validator client signed with this node's key share and wants to exchange for the
    /// complete proof.
    ///
    /// Returns the partial proof, whose signature has yet to be verified. Returns `None` if this node already has either that partial proof
    /// or the complete one.
    fn check_selection(&self, item: RequestItem) -> Result<Option<(Duty, GroupKey, Partial)>, Reason> {
        let RequestItem { duty, validator, signed, signature } = item;
        let key = self.view().key_of(validator)?;
        let assignment = signed.assignment(key);
        self.window.check(duty, self.now)?;
        if !is_subcommittee(assignment.subcommittee) {
            return Err(Reason::WrongCommittee);
        }
        if self.duties.signature(duty, &assignment).is_some() {
            return Ok(None);
        }
        let root = signed.signing_root(self.window.spec());
        match self.signature_status(duty, &assignment, root, &signature) {
            SignatureStatus::Known => Ok(None),
            SignatureStatus::New | SignatureStatus::Otherwise => {
                Ok(Some((duty, key, Partial { share: self.my_share(), signed, signature })))
            }
        }
    }

    pub(super) fn handle_verified_selections(
        &mut self,
        request: RequestId,
        selection_request: SelectionRequest,
        items: Vec<(Duty, GroupKey, Partial)>,
        good: &[bool],
        out: &mut Vec<Output>,
    ) {
        if !good.contains(&true) {
            return refuse(request, Reason::WrongSignature, out);
        }
        let mut accepted: BTreeMap<Duty, Vec<(GroupKey, Partial)>> = BTreeMap::new();
        for ((duty, key, partial), is_valid) in items.into_iter().zip(good) {
            if *is_valid {
                accepted.entry(duty).or_default().push((key, partial));
            }
        }
        for (duty, partials) in accepted {
            if self.window.admits(duty, self.now) {
                self.store_and_send_partials(duty, partials, out);
            }
        }
        self.hold_selections(request, selection_request, out);
    }

    /// Holds a validator client's request for aggregator selection proofs until they have been combined from the nodes' partial signatures,
    /// or the request times out. The response leaves out any proof that is still missing.
    ///
    /// Does not wait for a proof that has no stored partial signature. That happens if the client's own partial signature was rejected and
    /// no peer has sent one.
    fn hold_selections(
        &mut self,
        request: RequestId,
        selection_request: SelectionRequest,
        out: &mut Vec<Output>,
    ) {
        let proofs = selection_request.items().into_iter().filter_map(|item| {
            let assignment = item.signed.assignment(self.view().key_of(item.validator).ok()?);
            let signatures = &self.duties.get(&item.duty)?.signatures;
            let is_open =
                signatures.signature(&assignment).is_none() && !signatures.shares(&assignment).is_empty();
            if is_open { Some((item.duty, assignment)) } else { None }
        });
        let missing: BTreeSet<(Duty, Assignment)> = proofs.collect();
        if missing.is_empty() {
            return self.respond_to_selections(request, &selection_request, out);
        }
        if self.selections.is_full() {
            return refuse(request, Reason::TooManyRequests, out);
        }
        // The earliest duty that lacks a proof and is not due yet sets the deadline.
        let needed = selection_request.purpose().and_then(|kind| {
            let duties = missing.iter().map(|(proof, _)| Duty::new(proof.slot, kind));
            duties.filter(|duty| self.now < self.window.due(*duty)).min()
        });
        let respond_by = self.window.selections_by(self.now, needed);
        self.selections.hold(request, selection_request, missing, respond_by);
    }

    /// Responds to each of the validator client's pending requests that now has all its selection proofs. `proofs` lists the proofs that
    /// have just been combined from the nodes' partial signatures.
    pub(super) fn respond_to_completed_selections(
        &mut self,
        proofs: &[(Duty, Assignment)],
        out: &mut Vec<Output>,
    ) {
        for (request, selection_request) in self.selections.completed(proofs) {
            self.respond_to_selections(request, &selection_request, out);
        }
    }

    /// Responds to timed-out selection requests with the proofs that are complete so far.
    pub(super) fn expire_selections(&mut self, out: &mut Vec<Output>) {
        for (request, selection_request) in self.selections.expired(self.now) {
            self.respond_to_selections(request, &selection_request, out);
        }
    }

    fn respond_to_selections(
        &self,
        request: RequestId,
        selection_request: &SelectionRequest,
        out: &mut Vec<Output>,
    ) {
        let proofs: Vec<Option<SignatureBytes>> =
            selection_request.items().into_iter().map(|item| self.complete_proof(&item)).collect();
        if !proofs.is_empty() && proofs.iter().all(Option::is_none) {
            return refuse(request, Reason::SelectionsMissing, out);
        }
        let response = match selection_request {
            SelectionRequest::Committee(items) => ClientResponse::CommitteeSelections(
                items
                    .iter()
                    .zip(proofs)
                    .filter_map(|(item, proof)| {
                        Some(BeaconCommitteeSelection { selection_proof: proof?, ..*item })
                    })
                    .collect(),
            ),
            SelectionRequest::Sync(items) => ClientResponse::SyncSelections(
                items
                    .iter()
                    .zip(proofs)
                    .filter_map(|(item, proof)| {
                        Some(SyncCommitteeSelection { selection_proof: proof?, ..*item })
                    })
                    .collect(),
            ),
            SelectionRequest::Aggregators(queries) => {
                let aggregates = |(query, proof): (&AggregatorQuery, Option<SignatureBytes>)| {
                    proof.is_some_and(|proof| self.is_aggregator(query, &proof))
                };
                ClientResponse::Aggregators(queries.iter().zip(proofs).map(aggregates).collect())
            }
        };
        out.push(Output::Respond { request, response });
    }

    fn complete_proof(&self, item: &RequestItem) -> Option<SignatureBytes> {
        let assignment = item.signed.assignment(self.view().key_of(item.validator).ok()?);
        self.duties.signature(item.duty, &assignment)
    }

    /// Whether `proof` selects the validator as an aggregator. The query does not include the committee size, so that comes from the duties
    /// reported by the local beacon node.
    fn is_aggregator(&self, query: &AggregatorQuery, proof: &SignatureBytes) -> bool {
        let Some(attesters) = self.schedule.attesters(&self.window, query.slot) else { return false };
        let Ok(key) = self.view().key_of(query.validator_index) else { return false };
        let Some(duty) = attesters.get(&key) else { return false };
        duty.committee_index == query.committee_index && eth::is_aggregator(duty.committee_length, proof)
    }
}
