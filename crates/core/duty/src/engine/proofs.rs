//! Extracts complete selection proofs from the aggregates and contributions that peers sign. This is how a node that was offline when its
//! peers sent their partial proofs learns which validators aggregate.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{SignatureBytes, SyncAggregatorSelectionData};

use super::{Engine, Job, MAX_JOBS};
use crate::kinds;
use crate::partials::Complete;
use crate::{Assignment, Duty, DutyKind, Output, PartialSet, Signed, Verify};

/// A selection proof found in a peer's aggregate or sync contribution. It is the validator's full signature, not a partial one, and has not
/// been verified yet.
pub(super) struct ShownProof {
    duty: Duty,
    pub(super) assignment: Assignment,
    complete: Complete,
}

impl Engine {
    /// Extracts the selection proofs from the aggregates or sync contributions that a peer has signed. Leaves out proofs that this node
    /// already has.
    pub(super) fn shown_proofs(&self, set: &PartialSet) -> Vec<ShownProof> {
        if !matches!(set.duty.kind, DutyKind::Aggregator | DutyKind::SyncContribution) {
            return Vec::new();
        }
        let duty = kinds::proving(set.duty);
        let shown = |(key, signed): (&GroupKey, &Signed)| {
            let (selection, signature) = selection_in(signed)?;
            let assignment = selection.assignment(*key);
            let is_of_duty = kinds::steps(duty.kind).is_signed(self.view(), duty.slot, key, &selection);
            if !is_of_duty || self.duties.signature(duty, &assignment).is_some() {
                return None;
            }
            let root = selection.signing_root(self.window.spec());
            Some(ShownProof { duty, assignment, complete: Complete { root, signed: selection, signature } })
        };
        set.partials.iter().filter_map(|(key, partial)| shown((key, &partial.signed))).collect()
    }

    /// Requests verification of the selection proofs found in a peer's aggregates or sync contributions.
    ///
    /// Pass only proofs that came with a newly stored partial signature. This node stores one such signature per peer, validator and
    /// subcommittee in each duty, so a peer cannot flood it with proofs to verify.
    pub(super) fn verify_proofs(&mut self, proofs: Vec<ShownProof>, out: &mut Vec<Output>) {
        if proofs.is_empty() || self.jobs.len() >= MAX_JOBS {
            return;
        }
        let verify = |ShownProof { assignment, complete, .. }: &ShownProof| Verify {
            key: assignment.key,
            share: None,
            signing_root: complete.root,
            signature: complete.signature,
        };
        let items = proofs.iter().map(verify).collect();
        let job = self.register_job(Job::Proofs(proofs));
        out.push(Output::Verify { job, items });
    }

    pub(super) fn handle_verified_proofs(
        &mut self,
        proofs: Vec<ShownProof>,
        good: &[bool],
        out: &mut Vec<Output>,
    ) {
        let mut complete: BTreeMap<Duty, Vec<(Assignment, Complete)>> = BTreeMap::new();
        for (proof, is_valid) in proofs.into_iter().zip(good) {
            let ShownProof { duty, assignment, complete: proof } = proof;
            if !is_valid || !self.window.admits(duty, self.now) {
                continue;
            }
            let is_new = self.duties.state(duty).signatures.learn(assignment, &proof);
            if is_new {
                complete.entry(duty).or_default().push((assignment, proof));
            }
        }
        for (duty, proofs) in complete {
            self.publish_signatures(duty, proofs, out);
        }
    }
}

/// Extracts the selection proof from an aggregate or a sync contribution. Returns the message that the proof signs, and the proof itself,
/// which is a combined signature rather than a partial one. Returns `None` for other messages.
fn selection_in(signed: &Signed) -> Option<(Signed, SignatureBytes)> {
    match signed {
        Signed::Aggregate(message) => {
            let slot = message.data().slot;
            let validator = message.aggregator_index();
            Some((Signed::CommitteeSelection { slot, validator }, message.selection_proof()))
        }
        Signed::Contribution(message) => {
            let slot = message.slot();
            let subcommittee_index = message.subcommittee_index();
            let data = SyncAggregatorSelectionData { slot, subcommittee_index };
            let validator = message.aggregator_index();
            Some((Signed::SyncSelection { data, validator }, message.selection_proof()))
        }
        _ => None,
    }
}
