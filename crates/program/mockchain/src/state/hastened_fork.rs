//! Moves the Gloas fork to an earlier epoch when the operator requests it during a rehearsal (a practice run on the mock chain).

use eth::{Epoch, Fork, Slot};

use super::ChainState;

/// The number of slots that a node needs to detect a changed fork schedule at its beacon node and restart with it.
const DETECTION_SLOTS: u64 = 6;

impl ChainState {
    /// Moves the Gloas fork to the earliest epoch that leaves the nodes enough time to prepare. Never postpones the fork. Returns the
    /// fork's epoch.
    pub(crate) fn hasten_gloas(&mut self, now_ns: i64) -> Epoch {
        let detected_in = self.spec.epoch_of(Slot(self.slot_at(now_ns).0 + DETECTION_SLOTS));
        // Proposers announce their preferences in the whole epoch before the fork.
        let earliest = Epoch(detected_in.0 + 2);
        let gloas = self.spec.forks.iter_mut().find(|scheduled| scheduled.fork == Fork::Gloas);
        let gloas = gloas.expect("all known forks have a version");
        if earliest < gloas.epoch {
            gloas.epoch = earliest;
            self.schedule.favour_deposited_from(earliest);
        }
        gloas.epoch
    }
}
