//! Starts aggregation duties as soon as a validator is known to be selected as an aggregator.

use eth::Slot;

use super::Engine;
use crate::kinds::{self, steps};
use crate::permit::PermitStatus;
use crate::state::{DutyState, Phase};
use crate::{Assignment, Content, Duty, DutyKind, Output};

/// The time limit for requesting aggregates from the beacon node a second time, counted from the start of the aggregation duty.
///
/// A validator is known to be an aggregator only once the nodes' partial selection proofs have been combined. If that happens while a
/// request is in flight, the response lacks that validator's aggregate, so this node requests again. After the time limit, a new request
/// might not return within the first consensus round, and would delay the aggregates already fetched.
const COMPLETING_MS: i64 = 400;

impl Engine {
    /// Starts an aggregation duty, or defers it until one of the cluster's validators is known to be selected as an aggregator.
    pub(super) fn begin_aggregating(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let proving = kinds::proving(duty);
        self.expect_assignments(proving, self.assignments(proving), out);
        let proved = self.view().signatures(proving.slot, proving.kind).map(|(assignment, _)| *assignment);
        for assignment in proved.collect::<Vec<_>>() {
            self.mark_done(proving, assignment, out);
        }
        if self.assignments(duty).is_empty() && self.duties.agreement(&duty).is_none() {
            self.duties.state(duty).phase = Phase::AwaitingSelection;
        } else {
            self.begin_agreement(duty, out);
        }
    }

    /// Joins the consensus that a peer has started for `duty`, if this node is still waiting for the event that normally starts it. For an
    /// aggregation, that is a validator being selected as an aggregator. For a payload attestation, it is the slot's block arriving.
    ///
    /// The peer has already seen that event, and the cluster needs this node's vote. This node might never see it, for example if it lost
    /// the partial selection proofs in a restart.
    pub(super) fn join_agreement(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if self.awaits_selection(duty) || self.awaits_block(duty) {
            self.begin_agreement(duty, out);
        }
    }

    fn awaits_selection(&self, duty: Duty) -> bool {
        self.duties.get(&duty).is_some_and(|state| matches!(state.phase, Phase::AwaitingSelection))
    }

    /// Whether this node has put off consensus on a payload attestation, because its beacon node has provided no data to propose.
    ///
    /// For example, the beacon node may not have seen the slot's block, or its answer could still change because the payload may yet
    /// arrive.
    pub(super) fn awaits_block(&self, duty: Duty) -> bool {
        let awaits = |state: &DutyState| matches!(state.phase, Phase::AwaitingBlock | Phase::WithoutBlock);
        self.duties.get(&duty).is_some_and(awaits)
    }

    /// Starts or resumes aggregation once partial selection proofs have been combined into full ones, which show who is an aggregator.
    /// `proving` is the duty that signed those proofs.
    pub(super) fn aggregate_after_selection(&mut self, proving: Duty, out: &mut Vec<Output>) {
        let duty = kinds::aggregating(proving);
        if self.assignments(duty).is_empty() {
            return;
        }
        if self.awaits_selection(duty) {
            self.begin_agreement(duty, out);
        } else if self.is_agreeing(duty) {
            self.expect_assignments(duty, self.assignments(duty), out);
            self.fetch_own_value(duty, out);
            self.validate_open_values(duty, out);
        }
    }

    /// Remembers the parameters of the beacon node request for aggregates or sync contributions that is being sent.
    ///
    /// More validators may turn out to be aggregators while the request is in flight. The stored parameters let this node notice that the
    /// response is incomplete, and request again.
    pub(super) fn note_aggregation_request(&mut self, duty: Duty) {
        if matches!(duty.kind, DutyKind::Aggregator | DutyKind::SyncContribution) {
            self.agreement(duty).own.requested = steps(duty.kind).fetch(self.view(), duty.slot);
        }
    }

    /// Whether to request aggregates from the beacon node again. True if more validators turned out to be aggregators while the last
    /// request was in flight, and there is time for another request.
    ///
    /// This happens with Teku's validator client, which sends its partial selection proofs at the last moment. The proofs are combined in
    /// several batches, and the request may go out before the last batch is ready.
    pub(super) fn has_missed_aggregators(&self, duty: Duty) -> bool {
        let Some(agreement) = self.duties.agreement(&duty) else { return false };
        let (Some(requested), Some(started)) = (&agreement.own.requested, agreement.started) else {
            return false;
        };
        if self.now >= started.plus_ms(COMPLETING_MS) {
            return false;
        }
        steps(duty.kind).fetch(self.view(), duty.slot).is_some_and(|wanted| wanted != *requested)
    }

    /// Uses an incomplete set of aggregates or sync contributions as this node's input to consensus. Returns false if there is no such set.
    ///
    /// A beacon node's response is incomplete if more validators were selected as aggregators while the request was in flight. The node
    /// keeps that response and requests again. This is the fallback for when the new request brings nothing better.
    pub(super) fn fall_back_on_incomplete_value(&mut self, duty: Duty, out: &mut Vec<Output>) -> bool {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return false };
        let Some((value, info)) = agreement.own.incomplete.take() else { return false };
        self.take_own_value(duty, value, info, out);
        true
    }

    /// Tells the beacon nodes which of the cluster's validators are aggregators in `slots`, by subscribing them to their attestation
    /// subnets. Only aggregators that match `is_wanted` are included.
    ///
    /// Some validator clients subscribe before they know which validators are selected, so their subscriptions name no aggregators. Some
    /// beacon nodes then collect no attestations, and would have nothing to aggregate.
    pub(super) fn subscribe_aggregators(
        &self,
        slots: impl IntoIterator<Item = Slot>,
        is_wanted: impl Fn(&Assignment) -> bool,
        out: &mut Vec<Output>,
    ) {
        let mut aggregators = Vec::new();
        for slot in slots {
            let Some(on_duty) = self.schedule.attesters(&self.window, slot) else { continue };
            let assignments = self.assignments(Duty::new(slot, DutyKind::Aggregator));
            aggregators.extend(
                assignments
                    .iter()
                    .filter(|assignment| is_wanted(assignment))
                    .filter_map(|assignment| on_duty.get(&assignment.key)),
            );
        }
        if !aggregators.is_empty() {
            out.push(Output::Subscribe(aggregators));
        }
    }

    /// Continues consensus on aggregate attestations or sync contributions, by fetching this node's own data and validating the peers'
    /// proposals. Does nothing unless consensus on `duty` is running.
    ///
    /// Both steps need to know what is being aggregated. So call this when the cluster has decided the slot's attestation data, or has
    /// combined the signatures of its sync committee messages.
    pub(super) fn resume_aggregating(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if self.is_agreeing(duty) {
            self.fetch_own_value(duty, out);
            self.validate_open_values(duty, out);
        }
    }

    pub(super) fn is_agreeing(&self, duty: Duty) -> bool {
        self.duties.get(&duty).is_some_and(DutyState::is_agreeing)
    }

    /// Returns the decoded value that consensus decided for `duty`. `None` if there is no decision yet, or if this node has rejected the
    /// value.
    pub(super) fn decision(&self, duty: Duty) -> Option<&Content> {
        self.duties.get(&duty)?.decision()
    }

    /// Returns whether slashing protection has allowed this node to sign the duty's decided data, and for which validators. `None` until
    /// consensus has decided.
    pub(super) fn permit_status(&self, duty: Duty) -> Option<&PermitStatus> {
        self.duties.get(&duty)?.permit()
    }
}
