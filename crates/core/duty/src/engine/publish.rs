//! Publishes a duty's messages once their partial signatures have been combined into validator signatures.
//!
//! Also starts the work that was waiting for those signatures. For example, a combined RANDAO reveal lets this node request a block, and a
//! combined selection proof lets it aggregate.

use super::Engine;
use crate::kinds::steps;
use crate::partials::Complete;
use crate::{Assignment, Content, Duty, DutyKind, Output, Signed};

impl Engine {
    /// Publishes the messages in `complete`, whose partial signatures have been combined into validator signatures. Also resumes any work
    /// that needed these signatures. For example, a combined RANDAO reveal lets this node request a block.
    pub(super) fn publish_signatures(
        &mut self,
        duty: Duty,
        complete: Vec<(Assignment, Complete)>,
        out: &mut Vec<Output>,
    ) {
        self.note_time(duty, |times| &mut times.complete);
        let assignments: Vec<Assignment> = complete.iter().map(|(assignment, _)| *assignment).collect();
        let publications = steps(duty.kind).publications(self.view(), duty.slot, complete);
        out.extend(publications.into_iter().map(|(assignments, what)| Output::Publish {
            duty,
            assignments,
            what,
        }));
        match duty.kind {
            DutyKind::Randao => {
                let proposing = Duty::new(duty.slot, DutyKind::Proposer);
                self.fetch_own_value(proposing, out);
                self.validate_open_values(proposing, out);
            }
            DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution => {
                for assignment in &assignments {
                    self.mark_done(duty, *assignment, out);
                }
                let proofs: Vec<_> = assignments.iter().map(|assignment| (duty, *assignment)).collect();
                self.respond_to_completed_selections(&proofs, out);
                if duty.kind == DutyKind::PrepareAggregator {
                    self.subscribe_aggregators(
                        [duty.slot],
                        |assignment| assignments.contains(assignment),
                        out,
                    );
                }
                self.aggregate_after_selection(duty, out);
            }
            DutyKind::Proposer => {
                self.send_payload(duty, out);
                self.plan_to_request_block(duty);
            }
            DutyKind::SyncMessage => {
                self.resume_aggregating(Duty::new(duty.slot, DutyKind::SyncContribution), out)
            }
            _ => {}
        }
    }

    /// Publishes the block that consensus has just decided, if this node already has the validator's signature for it. That happens when
    /// the peers decide sooner, and enough of their partial signatures arrive first. Until now, this node had only the signed block root,
    /// and no block to publish.
    pub(super) fn publish_decided_block(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let own = self
            .duties
            .get(&duty)
            .and_then(|state| state.whole_blocks.own.as_ref())
            .map(|block| block.block_root());
        let is_unpublished =
            |one: &Complete| matches!(one.signed, Signed::BlockRoot { root, .. } if Some(root) != own);
        let complete = self.view().complete(duty.slot, duty.kind).filter(|(_, one)| is_unpublished(one));
        let complete: Vec<(Assignment, Complete)> =
            complete.map(|(assignment, one)| (*assignment, one.clone())).collect();
        if !complete.is_empty() {
            self.publish_signatures(duty, complete, out);
        } else if self.view().complete(duty.slot, duty.kind).next().is_some() {
            self.send_payload(duty, out);
        }
    }

    /// Changes which validator this node expects to propose, to match the block that the cluster decided on.
    ///
    /// Because of a lagging beacon node or a reorg, this node may have expected validator A, while the decided block is from validator B.
    /// Without the change, the slot would be reported as missed by A, and B's proposal would not be reported.
    pub(super) fn expect_decided_proposer(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(&Content::Proposer { key, .. }) = self.decision(duty) else { return };
        if !self.is_ours(&key) {
            return;
        }
        let is_reassigned = self.duties.state(duty).reassign(key.into());
        if is_reassigned {
            // The block may be published already.
            self.expect_assignments(duty, vec![key.into()], out);
        }
    }

    /// Starts tracking the proposer's duty to sign the execution payload envelope (Gloas), so that it is later reported as done or missed.
    /// Does nothing unless the cluster has agreed on a block with a self-built payload. If the partial signatures for the envelope are
    /// already combined, publishes it.
    pub(super) fn expect_payload(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let assignments = self.assignments(duty);
        if assignments.is_empty() {
            return;
        }
        self.duties.state(duty).lacks_envelope =
            !self.has_decided_payload(Duty::new(duty.slot, DutyKind::Proposer));
        self.expect_assignments(duty, assignments, out);
        self.sign_payload(duty.slot, out);
        let complete: Vec<(Assignment, Complete)> = self
            .view()
            .complete(duty.slot, duty.kind)
            .map(|(assignment, one)| (*assignment, one.clone()))
            .collect();
        if !complete.is_empty() {
            self.publish_signatures(duty, complete, out);
        }
    }

    pub(super) fn handle_publication_result(
        &mut self,
        duty: Duty,
        assignments: &[Assignment],
        accepted: bool,
        out: &mut Vec<Output>,
    ) {
        if !accepted {
            return;
        }
        for assignment in assignments {
            if let Some(state) = self.duties.get_mut(&duty) {
                state.note_published(assignment);
            }
            self.mark_done(duty, *assignment, out);
        }
    }

    /// Marks the duty as done for the validator (and sync subcommittee, if any) in `assignment`. Emits an event that reports this outcome,
    /// unless it was already marked as done.
    pub(super) fn mark_done(&mut self, duty: Duty, assignment: Assignment, out: &mut Vec<Output>) {
        let Some(state) = self.duties.get_mut(&duty) else { return };
        let is_newly_done = state.mark_done(&assignment);
        if is_newly_done && let Some(state) = self.duties.get(&duty) {
            out.push(self.duty_report(duty, state, assignment, None));
        }
    }
}
