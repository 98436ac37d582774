//! Decides when a Gloas readiness test is repeated, and whether its result is shown.

use diagnosis::gloas::{Gap, Grade};
use eth::Slot;

/// The maximum backoff after a failed Gloas readiness test, in slots. It is short so that a fix shows up within a minute.
const RETRY_SLOTS: u64 = 4;

/// A component that has passed is only marked unknown after this many consecutive tests without a usable response, so that restarting it
/// raises no alert.
const TRIES: u64 = 3;

pub(super) struct Schedule<S> {
    /// The number of slots to wait before repeating a test that has passed.
    interval: u64,
    due: Slot,
    signs: Option<S>,
    /// Whether the Gloas readiness test has passed since the tested beacon node or signer last changed, as detected by `is_due`.
    has_passed: bool,
    /// The number of consecutive failed Gloas readiness tests.
    failures: u64,
}

impl<S: PartialEq> Schedule<S> {
    pub(super) fn new(interval: u64) -> Schedule<S> {
        Schedule { interval, due: Slot(0), signs: None, has_passed: false, failures: 0 }
    }

    /// Returns true if the Gloas readiness test should run now.
    ///
    /// `signs` is a snapshot of what is already known about the tested component, such as which Gloas API routes a beacon node is missing.
    /// If it differs from the last call, earlier results are discarded and the test is due immediately.
    pub(super) fn is_due(&mut self, now: Slot, signs: S) -> bool {
        if self.signs.as_ref() != Some(&signs) {
            *self = Schedule { signs: Some(signs), ..Schedule::new(self.interval) };
        }
        now >= self.due
    }

    /// Records the result of a Gloas readiness test and schedules the next run. `gaps` are the problems that the test found, and it passes
    /// if none is conclusive. Returns true if the result should replace the one shown in the status.
    pub(super) fn accept(&mut self, now: Slot, gaps: &[Gap]) -> bool {
        if gaps.iter().all(Gap::is_inconclusive) {
            self.has_passed = true;
            self.failures = 0;
            self.due = Slot(now.0 + self.interval);
            return true;
        }
        self.failures += 1;
        self.due = Slot(now.0 + self.failures.min(RETRY_SLOTS));
        !self.has_passed || self.failures >= TRIES || gaps.iter().any(|gap| gap.grade() == Grade::Unmet)
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_test_is_repeated_seldom_after_a_success_and_soon_after_a_failure_or_a_change() {
        let mut schedule = Schedule::new(20);
        let mut tested = Vec::new();
        let mut hidden = Vec::new();
        for slot in 0..70 {
            let has_changed = slot >= 60;
            if !schedule.is_due(Slot(slot), has_changed) {
                continue;
            }
            tested.push(slot);
            let hangs = slot == 0 || (30..53).contains(&slot);
            let gaps = if hangs { vec![Gap::ClientSilent] } else { Vec::new() };
            if !schedule.accept(Slot(slot), &gaps) {
                hidden.push(slot);
            }
        }
        assert_eq!(tested, [0, 1, 21, 41, 42, 44, 47, 51, 55, 60]);
        assert_eq!(hidden, [41, 42], "only a party that has passed gets more tries");
        assert!(schedule.accept(Slot(80), &[Gap::NoExecutionClient]));
    }
}
