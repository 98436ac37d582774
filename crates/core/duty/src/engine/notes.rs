//! Checks the duty engine's cached values, such as the time of its next timer, by recomputing them. Tests and the simulator do this after
//! every input.

use super::Engine;
use crate::Reason;
use crate::permit::PermitStatus;

impl Engine {
    /// A consistency check for tests and the simulator. Recomputes what the duty engine caches, such as its next timer, and describes the
    /// first cached value that is wrong. Returns `None` if all are correct.
    pub fn stale_note(&self) -> Option<&'static str> {
        let mut is_braked = false;
        let mut is_withheld = false;
        let mut runs_twice = false;
        for (_, state) in self.duties.iter() {
            if let Some(PermitStatus::Withheld(reason)) = state.permit() {
                is_braked |= *reason == Reason::Brake;
                runs_twice |= *reason == Reason::RunTwice;
                // Each vote of a beacon node brings these two to the gate again, so they need no note.
                is_withheld |= !matches!(reason, Reason::CheckpointsUnconfirmed | Reason::SourceContradicted);
            }
        }
        let holds = self.holds();
        let is_cleared = holds.rollback_check.is_none() && holds.withholds().is_none();
        let check = self.guards.doppelganger.as_ref().filter(|check| !check.is_restored());
        let lists_unchecked = check.is_none_or(|check| {
            check.unchecked().eq(holds.unchecked.validators.iter().copied())
                && check.barred().eq(holds.unchecked.barred.iter().copied())
        });
        let notes = [
            ("the duties that wait", self.duties.knows_waiting()),
            ("the next timer of the duties", self.duties.knows_deadline(&self.window)),
            ("the next event of the schedule", self.schedule.knows_next_event(&self.window, self.now)),
            (
                "whether the brake is engaged",
                self.guards.brake.is_engaged() == self.guards.brake.record().is_engaged(),
            ),
            ("the unchecked validators", lists_unchecked),
            ("that a permit is withheld", self.guards.has_withheld || !is_withheld),
            ("that a duty waits for the brake", self.guards.brake.is_engaged() || !is_braked),
            ("that a duty waits for the end of another process", !(runs_twice && is_cleared)),
        ];
        notes.into_iter().find(|(_, is_right)| !is_right).map(|(note, _)| note)
    }
}
