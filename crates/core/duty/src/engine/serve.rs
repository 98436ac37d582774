//! Serves the validator client's requests for something to sign.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{SignatureBytes, Slot};

use super::submit::verification;
use super::{Engine, Job, MAX_JOBS, refuse};
use crate::kinds::steps;
use crate::permit::PermitStatus;
use crate::selections::SelectionRequest;
use crate::{
    ClientQuery, ClientResponse, Duty, DutyKind, JobId, Output, Partial, ProposerSlot, Reason, RequestId,
    Signed,
};

impl Engine {
    pub(super) fn serve_request(&mut self, request: RequestId, query: ClientQuery, out: &mut Vec<Output>) {
        let duty = match query {
            ClientQuery::AttestationData { slot, .. } => Duty::new(slot, DutyKind::Attester),
            ClientQuery::Aggregate { slot, .. } => Duty::new(slot, DutyKind::Aggregator),
            ClientQuery::Contribution { slot, .. } => Duty::new(slot, DutyKind::SyncContribution),
            ClientQuery::PayloadAttestationData { slot } => Duty::new(slot, DutyKind::PayloadAttestation),
            ClientQuery::Payload { slot, block } => return self.serve_payload(request, slot, block, out),
            ClientQuery::SyncHead { slot, local } => return self.serve_sync_head(request, slot, local, out),
            ClientQuery::Block { slot, randao_reveal } => {
                return self.serve_block(request, slot, randao_reveal, out);
            }
            ClientQuery::CommitteeSelections(items) => {
                return self.serve_selections(request, SelectionRequest::Committee(items), out);
            }
            ClientQuery::SyncSelections(items) => {
                return self.serve_selections(request, SelectionRequest::Sync(items), out);
            }
            ClientQuery::Aggregators(items) => {
                return self.serve_selections(request, SelectionRequest::Aggregators(items), out);
            }
        };
        match self.check_requested_duty(duty) {
            Err(reason) => refuse(request, reason, out),
            Ok(()) => {
                self.hold_request(duty, request, query, out);
                self.respond_to_held_requests(duty, out);
                self.refuse_impossible_requests(duty, out);
            }
        }
    }

    /// Refuses the validator client's pending requests for `duty` that can never be fulfilled, so that the client stops waiting. An example
    /// is a request for an aggregate when none of the cluster's validators in that committee is an aggregator. Other requests stay pending.
    pub(super) fn refuse_impossible_requests(&mut self, duty: Duty, out: &mut Vec<Output>) {
        for (request, query) in self.duties.release(duty) {
            match steps(duty.kind).why_it_cannot_come(self.view(), duty.slot, &query) {
                Some(reason) => refuse(request, reason, out),
                None => self.hold_request(duty, request, query, out),
            }
        }
    }

    fn check_requested_duty(&self, duty: Duty) -> Result<(), Reason> {
        self.window.check(duty, self.now)?;
        if !self.has_bls(duty) {
            return Err(Reason::BlsEnded);
        }
        let nobody = steps(duty.kind).has_no_validator(self.view(), duty.slot);
        if nobody { Err(Reason::NotOurDuty) } else { Ok(()) }
    }

    fn serve_block(
        &mut self,
        request: RequestId,
        slot: Slot,
        randao_reveal: SignatureBytes,
        out: &mut Vec<Output>,
    ) {
        let duty = Duty::new(slot, DutyKind::Proposer);
        if let Err(reason) = self.check_requested_duty(duty) {
            return self.refuse_or_hold_block(request, slot, randao_reveal, reason, out);
        }
        let Some(proposer) = self.schedule.proposer(&self.window, slot).copied() else {
            return self.refuse_or_hold_block(request, slot, randao_reveal, Reason::DutiesUnknown, out);
        };
        let signed = Signed::Randao { epoch: self.window.spec().epoch_of(slot) };
        let partial = Partial { share: self.my_share(), signed, signature: randao_reveal };
        if self.jobs.len() >= MAX_JOBS {
            return refuse(request, Reason::TooManyRequests, out);
        }
        let item = verification(proposer.key, partial.signed.signing_root(self.window.spec()), &partial);
        let job =
            self.register_job(Job::Randao { request, slot, key: proposer.key, partial: Box::new(partial) });
        out.push(Output::Verify { job, items: vec![item] });
    }

    /// Rejects a validator client's block request with `reason`, or holds the request if the rejection might be a mistake.
    ///
    /// After a reorg, for example, the client may know the slot's new proposer before this node does. So if this node is refetching its
    /// proposer duties, and outdated duties could explain `reason`, the request is held until the new duties arrive.
    fn refuse_or_hold_block(
        &mut self,
        request: RequestId,
        slot: Slot,
        randao_reveal: SignatureBytes,
        reason: Reason,
        out: &mut Vec<Output>,
    ) {
        let is_about_duties =
            matches!(reason, Reason::NotOurDuty | Reason::DutiesUnknown | Reason::WrongSignature);
        if !is_about_duties || !self.schedule.is_refetching(&self.window, slot, self.now) {
            return refuse(request, reason, out);
        }
        let duty = Duty::new(slot, DutyKind::Proposer);
        let query = ClientQuery::Block { slot, randao_reveal };
        self.hold_request(duty, request, query, out);
    }

    /// Retries the block requests that arrived before their proposer was known.
    pub(super) fn retry_block_requests(&mut self, out: &mut Vec<Output>) {
        let me = self.my_share();
        for duty in self.duties.awaited() {
            let Some(proposer) = self.schedule.proposer(&self.window, duty.slot) else { continue };
            let reveals = self.duties.get(&Duty::new(duty.slot, DutyKind::Randao));
            let has_revealed =
                reveals.is_some_and(|known| known.signatures.shares(&proposer.key.into()).contains(&me));
            if duty.kind != DutyKind::Proposer || has_revealed {
                continue;
            }
            for (request, query) in self.duties.release(duty) {
                if let ClientQuery::Block { slot, randao_reveal } = query {
                    self.serve_block(request, slot, randao_reveal, out);
                }
            }
        }
    }

    /// Rejects the validator client's pending requests for duties that turned out not to belong to the cluster's validators.
    pub(super) fn refuse_foreign_requests(&mut self, out: &mut Vec<Output>) {
        for duty in self.duties.awaited() {
            if let Err(reason @ Reason::NotOurDuty) = self.check_requested_duty(duty) {
                self.refuse_held_requests(duty, reason, out);
            }
        }
    }

    /// Responds to the validator client's pending requests for the duty's data. Does nothing until the duty is decided and any slashing
    /// protection check of the decided value has finished.
    pub(super) fn respond_to_held_requests(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if !self.can_be_served(duty) {
            return;
        }
        for (request, query) in self.duties.release(duty) {
            let response = self.response_to(duty, &query).unwrap_or_else(ClientResponse::Refused);
            out.push(Output::Respond { request, response });
        }
    }

    fn can_be_served(&self, duty: Duty) -> bool {
        matches!(
            self.permit_status(duty),
            Some(
                PermitStatus::NotRequested
                    | PermitStatus::Granted { .. }
                    | PermitStatus::Denied(_)
                    | PermitStatus::Refused(_)
            )
        )
    }

    /// Builds the response to a validator client that asks what to sign for `duty`, from the data that consensus decided on.
    ///
    /// Returns the reason if there is nothing to sign, for example because consensus has not decided or slashing protection has refused.
    fn response_to(&self, duty: Duty, query: &ClientQuery) -> Result<ClientResponse, Reason> {
        let none = BTreeMap::new();
        let permitted = match self.permit_status(duty) {
            Some(PermitStatus::Refused(reason)) => return Err(*reason),
            Some(PermitStatus::Denied(_)) => return Err(Reason::LedgerRefused),
            Some(PermitStatus::Granted { roots, .. }) if roots.is_empty() => {
                return Err(Reason::LedgerRefused);
            }
            Some(PermitStatus::Granted { roots, .. }) => roots,
            Some(_) | None => &none,
        };
        let decision = self.decision(duty).ok_or(Reason::Undecided)?;
        steps(duty.kind).response(decision, permitted, query)
    }

    pub(super) fn handle_verification(&mut self, job: JobId, good: &[bool], out: &mut Vec<Output>) {
        match self.jobs.remove(&job) {
            Some((_, Job::Submission { request, items })) => {
                self.handle_verified_submission(request, items, good, out)
            }
            Some((_, Job::Randao { request, slot, key, partial })) => {
                self.handle_verified_randao(request, slot, key, *partial, good.first() == Some(&true), out);
            }
            Some((_, Job::Selections { request, selection_request, items })) => {
                self.handle_verified_selections(request, selection_request, items, good, out);
            }
            Some((_, Job::Proofs(proofs))) => self.handle_verified_proofs(proofs, good, out),
            Some((_, Job::Share { peer, epoch })) => self.handle_verified_share(peer, epoch, good, out),
            Some((_, Job::Combine { .. })) | None => {}
        }
    }

    fn handle_verified_randao(
        &mut self,
        request: RequestId,
        slot: Slot,
        key: GroupKey,
        partial: Partial,
        is_good: bool,
        out: &mut Vec<Output>,
    ) {
        if !is_good {
            // New duties may have arrived while the signature was being verified.
            let is_proposer = |proposer: &ProposerSlot| proposer.key == key;
            if self.schedule.proposer(&self.window, slot).is_none_or(is_proposer) {
                return self.refuse_or_hold_block(
                    request,
                    slot,
                    partial.signature,
                    Reason::WrongSignature,
                    out,
                );
            }
            return self.serve_block(request, slot, partial.signature, out);
        }
        let duty = Duty::new(slot, DutyKind::Proposer);
        let query = ClientQuery::Block { slot, randao_reveal: partial.signature };
        self.hold_request(duty, request, query, out);
        self.respond_to_held_requests(duty, out);
        let revealing = Duty::new(slot, DutyKind::Randao);
        if self.window.admits(revealing, self.now) {
            self.store_and_send_partials(revealing, vec![(key, partial)], out);
        }
    }
}
