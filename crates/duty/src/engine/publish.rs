//! Publishes complete signatures, and continues the duties that depend on them.

use super::Engine;
use crate::kinds::steps;
use crate::partials::Complete;
use crate::{Duty, DutyKind, Output, Seat};

impl Engine {
    /// Publishes the complete signatures, and continues the duties and requests that have waited for them.
    pub(super) fn complete(&mut self, duty: Duty, complete: Vec<(Seat, Complete)>, out: &mut Vec<Output>) {
        self.note_time(duty, |times| &mut times.complete);
        let seats: Vec<Seat> = complete.iter().map(|(seat, _)| *seat).collect();
        let publications = steps(duty.kind).publications(self.view(), duty.slot, complete);
        out.extend(publications.into_iter().map(|(seats, what)| Output::Publish { duty, seats, what }));
        match duty.kind {
            DutyKind::Randao => {
                let proposing = Duty::new(duty.slot, DutyKind::Proposer);
                self.fetch(proposing, out);
                self.judge(proposing, out);
            }
            DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution => {
                seats.iter().for_each(|seat| self.done(duty, *seat, out));
                let proofs: Vec<_> = seats.iter().map(|seat| (duty, *seat)).collect();
                self.selections_complete(&proofs, out);
                if duty.kind == DutyKind::PrepareAggregator {
                    self.subscribe([duty.slot], |seat| seats.contains(seat), out);
                }
                self.proved(duty, out);
            }
            DutyKind::SyncMessage => self.resume(Duty::new(duty.slot, DutyKind::SyncContribution), out),
            _ => {}
        }
    }

    /// Expects the proposer to sign its payload too, if the decided block has one. Its signature may be complete already.
    pub(super) fn expect_payload(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let seats = self.seats(duty);
        if seats.is_empty() {
            return;
        }
        self.expect(duty, seats, out);
        let complete: Vec<(Seat, Complete)> =
            self.view().complete(duty.slot, duty.kind).map(|(seat, one)| (*seat, one.clone())).collect();
        if !complete.is_empty() {
            self.complete(duty, complete, out);
        }
    }

    pub(super) fn published(&mut self, duty: Duty, seats: &[Seat], accepted: bool, out: &mut Vec<Output>) {
        for seat in seats.iter().filter(|_| accepted) {
            if let Some(state) = self.duties.get_mut(&duty) {
                state.signatures.publish(seat);
            }
            self.done(duty, *seat, out);
        }
    }

    /// Marks the seat's duty as done, and reports that the first time.
    pub(super) fn done(&mut self, duty: Duty, seat: Seat, out: &mut Vec<Output>) {
        let Some(state) = self.duties.get_mut(&duty) else { return };
        if state.done(&seat)
            && let Some(state) = self.duties.get(&duty)
        {
            out.push(self.report(duty, state, seat, None));
        }
    }
}
