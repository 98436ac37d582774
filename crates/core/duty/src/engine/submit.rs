//! Handles the validator client's submissions item by item, so that a refused item does not affect the others.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{Root, SignatureBytes};

use super::{Engine, Job, MAX_JOBS, SubmittedItem};
use crate::kinds::{self, Submitted};
use crate::partial::SigningRoots;
use crate::partials::SignatureStatus;
use crate::{
    Assignment, ClientResponse, Duty, DutyKind, Output, Partial, Reason, RequestId, Signed, Submission,
    Verify,
};

impl Engine {
    pub(super) fn handle_submission(
        &mut self,
        request: RequestId,
        submission: Submission,
        out: &mut Vec<Output>,
    ) {
        if let Submission::BuilderRequests(items) = &submission {
            for item in items {
                self.schedule.note_clients_proposal(&self.window, item.message.slot);
            }
        }

        let view = self.view();
        let submitted: Vec<Result<Submitted, Reason>> = match &submission {
            Submission::Attestations(items) => {
                items.iter().map(|item| kinds::submitted_attestation(view, item)).collect()
            }
            Submission::Block(block) => vec![kinds::submitted_block(view, block)],
            Submission::Aggregates(items) => {
                items.iter().map(|item| kinds::submitted_aggregate(view, item)).collect()
            }
            Submission::SyncMessages(items) => {
                items.iter().map(|item| kinds::submitted_sync_message(view, item)).collect()
            }
            Submission::Contributions(items) => {
                items.iter().map(|item| kinds::submitted_contribution(view, item)).collect()
            }
            Submission::Exit(exit) => vec![kinds::submitted_exit(view, exit)],
            Submission::Payload(payload) => vec![kinds::submitted_payload(view, payload)],
            Submission::PayloadAttestations(items) => {
                items.iter().map(|item| kinds::submitted_payload_vote(view, item)).collect()
            }
            Submission::ProposerPreferences(items) => {
                items.iter().map(|item| kinds::submitted_preferences(view, item)).collect()
            }
            Submission::BuilderRequests(items) => {
                items.iter().map(|item| kinds::submitted_builder_request(view, item)).collect()
            }
        };
        let mut roots = SigningRoots::new(self.window.spec());
        let check = |item: Result<Submitted, Reason>| {
            item.and_then(|item| self.check_submitted_item(item, &mut roots))
                .unwrap_or_else(SubmittedItem::Refused)
        };
        let items = submitted.into_iter().map(check).collect();
        self.verify_submission(request, items, out);
    }

    /// Prepares the selection proof in a validator client's aggregate or sync contribution for verification. Returns `None` if no
    /// verification is needed, because it equals the proof that this node has already combined from the cluster's partial signatures.
    fn proof_to_verify(
        &self,
        duty: Duty,
        key: GroupKey,
        (selection, proof): (Signed, SignatureBytes),
    ) -> Option<Box<EmbeddedProof>> {
        let proving = kinds::proving(duty);
        let complete = self.duties.signature(proving, &selection.assignment(key));
        if complete == Some(proof) {
            return None;
        }
        Some(Box::new(EmbeddedProof {
            duty: proving,
            key,
            signing_root: selection.signing_root(self.window.spec()),
            may_be_complete: complete.is_none(),
            partial: Partial { share: self.my_share(), signed: selection, signature: proof },
        }))
    }

    /// Checks one signed message from the validator client: it must be on time, be one that this node may sign, and not conflict with an
    /// earlier signature. The signature itself is verified later.
    fn check_submitted_item(
        &self,
        item: Submitted,
        roots: &mut SigningRoots<'_>,
    ) -> Result<SubmittedItem, Reason> {
        let Submitted { duty, key, signed, signature, selection } = item;
        match self.window.check(duty, self.now) {
            // After a restart of the node, Teku's client sends the preferences of the whole epoch, and repeats those that are refused.
            Err(Reason::Expired) if duty.kind == DutyKind::ProposerPreferences => {
                return Ok(SubmittedItem::Known);
            }
            checked => checked?,
        }
        if !self.has_bls(duty) {
            return Err(Reason::BlsEnded);
        }
        let signing_root = roots.of(&signed);
        self.admit_signature(duty, &key, signing_root)?;
        match self.signature_status(duty, &signed.assignment(key), signing_root, &signature) {
            SignatureStatus::Known => Ok(SubmittedItem::Known),
            SignatureStatus::Otherwise => Err(Reason::SignedOtherwise),
            SignatureStatus::New => {
                let partial = Partial { share: self.my_share(), signed, signature };
                let proof = selection.and_then(|selection| self.proof_to_verify(duty, key, selection));
                Ok(SubmittedItem::Verifying { duty, key, signing_root, partial, proof })
            }
        }
    }

    /// Compares a signature from the validator client with the partial signature that this node has already stored for the same duty and
    /// validator, if any. `assignment` identifies the validator, and its subcommittee for a sync contribution.
    pub(super) fn signature_status(
        &self,
        duty: Duty,
        assignment: &Assignment,
        root: Root,
        signature: &SignatureBytes,
    ) -> SignatureStatus {
        let state = self.duties.get(&duty);
        state.map_or(SignatureStatus::New, |state| {
            state.signatures.signature_status(assignment, self.my_share(), root, signature)
        })
    }

    fn verify_submission(&mut self, request: RequestId, items: Vec<SubmittedItem>, out: &mut Vec<Output>) {
        let verifications: Vec<Verify> = items.iter().flat_map(SubmittedItem::verifications).collect();
        if verifications.is_empty() {
            return item_results(request, &items, Reason::WrongSignature, out);
        }
        if self.jobs.len() >= MAX_JOBS {
            return item_results(request, &items, Reason::TooManyRequests, out);
        }
        let job = self.register_job(Job::Submission { request, items });
        out.push(Output::Verify { job, items: verifications });
    }

    pub(super) fn handle_verified_submission(
        &mut self,
        request: RequestId,
        items: Vec<SubmittedItem>,
        good: &[bool],
        out: &mut Vec<Output>,
    ) {
        let mut verdicts = good.iter().copied();
        let mut accepted: BTreeMap<Duty, Vec<(GroupKey, Partial)>> = BTreeMap::new();
        let mut responses = Vec::new();
        for item in items {
            let SubmittedItem::Verifying { duty, key, partial, proof, .. } = item else {
                responses.push(item.result(Reason::WrongSignature));
                continue;
            };
            let mut is_next_good = || verdicts.next() == Some(true);
            let is_signed = is_next_good();
            let selection = proof.map(|proof| proof.validate(&mut is_next_good));
            let response = match selection {
                // The partial proof counts as if the client had sent it in a request for selections.
                Some(Selection::Partial(inside)) => {
                    accepted.entry(inside.duty).or_default().push((inside.key, inside.partial));
                    Err(Reason::SelectionIncomplete)
                }
                None | Some(Selection::Complete) if is_signed => {
                    accepted.entry(duty).or_default().push((key, partial));
                    Ok(())
                }
                _ => Err(Reason::WrongSignature),
            };
            responses.push(response);
        }
        out.push(Output::Respond { request, response: ClientResponse::Received(responses) });
        for (duty, partials) in accepted {
            if self.window.admits(duty, self.now) {
                self.store_and_send_partials(duty, partials, out);
            }
        }
    }
}

impl SubmittedItem {
    /// The signatures to verify before the item is accepted.
    fn verifications(&self) -> Vec<Verify> {
        let SubmittedItem::Verifying { key, signing_root, partial, proof, .. } = self else {
            return Vec::new();
        };
        let inside = proof.iter().flat_map(|inside| inside.verifications());
        std::iter::once(verification(*key, *signing_root, partial)).chain(inside).collect()
    }

    /// Returns the result to report to the validator client for this submitted message. If its signature has not been verified yet, returns
    /// `Err(unverified)`.
    fn result(&self, unverified: Reason) -> Result<(), Reason> {
        match self {
            SubmittedItem::Refused(reason) => Err(*reason),
            SubmittedItem::Known => Ok(()),
            SubmittedItem::Verifying { .. } => Err(unverified),
        }
    }
}

/// A selection proof in an aggregate or sync contribution from the validator client, which this node does not recognise.
///
/// The proof should be the one that the cluster combined from its nodes' partial signatures. But a validator client without distributed
/// validator support embeds a proof signed only with its own key share.
pub(super) struct EmbeddedProof {
    /// The duty that produces this selection proof: `PrepareAggregator` or `PrepareSyncContribution`. It is not the aggregation duty that
    /// uses the proof.
    duty: Duty,
    key: GroupKey,
    signing_root: Root,
    /// Whether the submitted selection proof might be the validator's combined signature rather than a partial one. If so, it must also be
    /// verified against the validator's public key.
    ///
    /// False if this node already has the combined signature, and has found that the submitted proof differs from it.
    may_be_complete: bool,
    /// The submitted selection proof, not yet verified. It is always wrapped as a `Partial` with this node's share index, although
    /// verification may show it to be the combined proof, or invalid.
    partial: Partial,
}

/// The result of verifying the selection proof in a submitted aggregate or contribution: signed with the validator's key, signed with this
/// node's key share, or invalid.
enum Selection {
    Complete,
    Partial(Box<EmbeddedProof>),
    Wrong,
}

impl EmbeddedProof {
    fn verifications(&self) -> impl Iterator<Item = Verify> {
        let of_share = verification(self.key, self.signing_root, &self.partial);
        let of_validator = if self.may_be_complete { Some(Verify { share: None, ..of_share }) } else { None };
        of_validator.into_iter().chain([of_share])
    }

    /// Determines which key signed this selection proof: the validator's key (`Complete`), this node's key share (`Partial`), or neither
    /// (`Wrong`).
    ///
    /// This verifies no signatures itself. The caller first runs the checks that `Self::verifications` lists. `is_next_good` then acts as
    /// an iterator over their results, in the same order, with true for a valid signature.
    fn validate(self: Box<Self>, is_next_good: &mut impl FnMut() -> bool) -> Selection {
        let is_complete = self.may_be_complete && is_next_good();
        // Consume this result also for a complete proof. Otherwise the next item would take it for that of its own signature.
        let is_partial = is_next_good();
        if is_complete {
            Selection::Complete
        } else if is_partial {
            Selection::Partial(self)
        } else {
            Selection::Wrong
        }
    }
}

/// Responds to a validator client's submission whose background signature verification has timed out. Each message that was still
/// unverified fails with `Reason::Expired`.
pub(super) fn abandon(request: RequestId, items: &[SubmittedItem], out: &mut Vec<Output>) {
    item_results(request, items, Reason::Expired, out);
}

fn item_results(request: RequestId, items: &[SubmittedItem], unverified: Reason, out: &mut Vec<Output>) {
    let responses = items.iter().map(|item| item.result(unverified)).collect();
    out.push(Output::Respond { request, response: ClientResponse::Received(responses) });
}

/// Builds a request to verify `partial` against the public key of the key share that signed it. The caller passes it on in
/// `Output::Verify`.
pub(super) fn verification(key: GroupKey, signing_root: Root, partial: &Partial) -> Verify {
    Verify { key, share: Some(partial.share), signing_root, signature: partial.signature }
}
