//! Moves the next fork to an earlier epoch when the operator requests it during a rehearsal (a practice run on the mock chain).

use eth::{Epoch, FAR_FUTURE_EPOCH, Fork, ScheduledFork, Slot};

use super::ChainState;

/// The number of slots that a node needs to detect a changed fork schedule at its beacon node and restart with it.
const DETECTION_SLOTS: u64 = 6;

impl ChainState {
    /// Moves the next fork to the earliest epoch that leaves the nodes enough time to prepare, and returns it. Never postpones a fork.
    pub(crate) fn hasten_next_fork(&mut self, now_ns: i64) -> Option<ScheduledFork> {
        let slot = self.slot_at(now_ns);
        let present = self.spec.epoch_of(slot);
        let detected_in = self.spec.epoch_of(Slot(slot.0 + DETECTION_SLOTS));
        // Proposers announce their preferences in the whole epoch before the fork.
        let earliest = Epoch(detected_in.0 + 2);

        // Izar gets its date only once a validator can survive it.
        let is_izar_next =
            self.spec.fork_at(present) == Fork::Heze && !self.requests.pq_registrations.is_empty();
        let is_ahead =
            |it: &&mut ScheduledFork| present < it.epoch && (it.epoch != FAR_FUTURE_EPOCH || is_izar_next);
        let next = self.spec.forks.iter_mut().find(is_ahead)?;
        if earliest < next.epoch {
            next.epoch = earliest;
            self.schedule.favour_deposited_from(earliest);
        }
        Some(*next)
    }
}
