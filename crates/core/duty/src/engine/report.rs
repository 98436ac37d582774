//! Builds the events that report whether a duty was done or missed, and why.

use std::collections::BTreeSet;

use qbft::PeerIndex;

use super::Engine;
use crate::config::share_of;
use crate::kinds::{randao_reveal, steps};
use crate::missed::{MissCause, Progress, miss_cause};
use crate::state::DutyState;
use crate::{Assignment, Duty, DutyKind, DutyReport, EngineEvent, Output, Reason, Tally};

impl Engine {
    pub(super) fn report_missed(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(state) = self.duties.get(&duty) else { return };
        let heads = state.signatures.most_roots();
        if duty.kind == DutyKind::SyncMessage && heads > 1 {
            out.push(Output::Event(EngineEvent::HeadsDiffered { duty, heads }));
        }
        let mut missed = BTreeSet::new();
        let slashed: BTreeSet<_> =
            self.guards.brake.slashed().filter_map(|index| self.schedule.key_of(index)).collect();
        for (assignment, _) in state.expected().filter(|(_, done)| !done) {
            let cause = if slashed.contains(&assignment.key) {
                Reason::ValidatorSlashed.into()
            } else if duty.kind == DutyKind::Proposer && self.is_refused_by_check(&assignment.key) {
                self.refusal_of_check(&assignment.key)
            } else {
                miss_cause(duty, Some(assignment), Some(state), self.progress(duty, state, assignment))
            };
            let cause = match cause.reason {
                Reason::ValidatorClientSilent | Reason::RandaoIncomplete if !self.has_bls(duty) => {
                    let refusal = state.keepers.get(&assignment.key).and_then(|signing| signing.refusal);

                    // An envelope is requested only once its block is signed.
                    let block = self.signing(Duty::new(duty.slot, DutyKind::Proposer), &assignment.key);
                    let of_block =
                        block.filter(|_| duty.kind == DutyKind::Payload).and_then(|signing| signing.refusal);
                    refusal.or(of_block).unwrap_or(Reason::PqKeyUnavailable).into()
                }
                _ => cause,
            };
            missed.insert(cause.reason);
            out.push(self.duty_report(duty, state, *assignment, Some(cause)));
        }
        out.push(Output::Event(EngineEvent::Closed(self.tally(duty, state, missed))));
        if let Some(state) = self.duties.get_mut(&duty) {
            state.close();
        }
    }

    fn tally(&self, duty: Duty, state: &DutyState, missed: BTreeSet<Reason>) -> Tally {
        let mut tally = Tally { duty, expected: 0, done: 0, missed, partials: vec![0; self.config.peers] };
        for (assignment, done) in state.expected() {
            tally.expected += 1;
            tally.done += usize::from(done);
            for share in state.signers(assignment) {
                if let Some(count) = tally.partials.get_mut(usize::from(share.number()) - 1) {
                    *count += 1;
                }
            }
        }
        tally
    }

    pub(super) fn duty_report(
        &self,
        duty: Duty,
        state: &DutyState,
        assignment: Assignment,
        cause: Option<MissCause<'_>>,
    ) -> Output {
        let participants = state.signers(&assignment);
        let is_late = |peer: &PeerIndex| state.late_peers(assignment).any(|late| late == *peer);
        let is_absent = |peer: &PeerIndex| !participants.contains(&share_of(*peer)) && !is_late(peer);
        let absent = (0..self.config.peers).filter_map(|peer| u8::try_from(peer).ok().map(PeerIndex));
        let absent = absent.filter(is_absent).collect();
        let missed = cause.map(|cause| cause.reason);
        let rejection = cause.and_then(|cause| cause.rejection).cloned();
        Output::Event(EngineEvent::Over(DutyReport {
            duty,
            key: assignment.key,
            missed,
            rejection,
            participants,
            absent,
        }))
    }

    fn progress(&self, duty: Duty, state: &DutyState, assignment: &Assignment) -> Progress {
        let participants = state.signers(assignment);
        Progress {
            own_partial: participants.contains(&self.my_share()),
            complete: state.is_signed(assignment),
            randao_incomplete: randao_reveal(self.view(), duty.slot, &assignment.key).is_none(),
            duties_known: self.schedule.knows(&self.window, duty),
            duties_from_lagging_node: self.schedule.is_from_lagging_node(&self.window, duty),
            roots: state.signatures.roots(assignment),
            shares: participants.len(),
            threshold: self.config.threshold,
            prerequisite: steps(duty.kind).missing(self.view(), duty.slot, Some(assignment)),
            delays: self.delays(duty, Some(assignment)),
        }
    }
}
