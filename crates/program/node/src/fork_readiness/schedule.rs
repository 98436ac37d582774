//! Schedules the repeated tests of whether a component, such as a beacon node, is ready for the forks. Also decides whether a result
//! replaces the previous one in the node's status.

use diagnosis::forks::{Gap, Grade};
use eth::Slot;

/// The maximum backoff after a failed readiness test, in slots. It is short so that a fix shows up within a minute.
const RETRY_SLOTS: u64 = 4;

/// How many tests in a row must get no usable response before a component that was ready is shown as "readiness unknown". This
/// keeps a restart of the component, such as a beacon node, from raising an alert.
const TRIES: u64 = 3;

pub(super) struct Schedule<S> {
    /// How many slots to wait before testing a component again after it was found ready.
    interval: u64,
    due: Slot,
    signs: Option<S>,
    /// Whether the tested component, such as a beacon node or signer, has been found ready. Reset when `is_due` detects that the
    /// component has changed.
    has_passed: bool,
    /// The number of consecutive failed readiness tests.
    failures: u64,
}

impl<S: PartialEq> Schedule<S> {
    pub(super) fn new(interval: u64) -> Schedule<S> {
        Schedule { interval, due: Slot(0), signs: None, has_passed: false, failures: 0 }
    }

    /// Returns true if it is time to test whether the component, such as a beacon node, is ready.
    ///
    /// `signs` holds what the node has observed about the component without testing it, such as which Gloas API routes it is missing. If
    /// this has changed since the last call, the test is due immediately.
    pub(super) fn is_due(&mut self, now: Slot, signs: S) -> bool {
        if self.signs.as_ref() != Some(&signs) {
            *self = Schedule { signs: Some(signs), ..Schedule::new(self.interval) };
        }
        now >= self.due
    }

    /// Records the result of testing a service, such as a beacon node, and schedules the next test. `gaps` are the
    /// problems found. The test passes if `gaps` is empty, or if `Gap::is_inconclusive` is true for every gap.
    ///
    /// Returns true if the node's status should show this result.
    ///
    /// Restarting a service should not raise an alert. So if a service that has passed before merely gives no usable response, this returns
    /// false until `TRIES` tests in a row have failed.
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
