//! A beacon node's health condition, which changes only on repeated evidence so that it does not flap.

/// How many consecutive slots without a problem an unhealthy beacon node needs to count as healthy again. It needs more if it has failed
/// again soon after an earlier recovery.
const FIRST_PROBATION: u32 = 2;

/// The maximum number of consecutive good slots that a beacon node needs to count as healthy again. The number needed doubles each time the
/// beacon node fails again after a recovery.
const LONGEST_PROBATION: u32 = 32;

/// After this many consecutive healthy slots, a beacon node's earlier failures are forgotten. If it fails again, it then needs only the
/// minimum number of slots without a problem (`FIRST_PROBATION`) to count as healthy.
const FORGIVEN_AFTER: u32 = 64;

/// For how many slots in a row an unhealthy beacon node must show the same new problem before its reported `Condition` changes. For
/// example, a beacon node that is reported as `Syncing` becomes `Down` once it has been down for this many slots.
const OTHER_PROBLEM_AFTER: u32 = 3;

/// A beacon node's observed health, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// The beacon node shows no problem.
    #[default]
    Healthy,
    /// The beacon node is configured as a spare, for use only when others fail. It is not being queried, because another one is healthy.
    Idle,
    Syncing,
    /// The beacon node's head is at least two slots behind other beacon nodes or the peers, whatever sync status it reports.
    Behind,
    /// The beacon node responds, but returns no attestation data, or none for the heads that it announces.
    Unreliable,
    /// The execution client is offline, or has not verified the beacon node's head.
    NoExecution,
    /// The beacon node's checkpoints or blocks differ from those that this node's other beacon nodes confirm.
    OtherFork,
    /// The beacon node does not respond.
    Down,
}

impl Condition {
    /// All beacon node health conditions, from best to worst.
    pub const ALL: [Condition; 8] = [
        Condition::Healthy,
        Condition::Idle,
        Condition::Syncing,
        Condition::Behind,
        Condition::Unreliable,
        Condition::NoExecution,
        Condition::OtherFork,
        Condition::Down,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Condition::Healthy => "healthy",
            Condition::Idle => "idle",
            Condition::Syncing => "syncing",
            Condition::Behind => "behind",
            Condition::Unreliable => "unreliable",
            Condition::NoExecution => "no_execution",
            Condition::OtherFork => "other_fork",
            Condition::Down => "down",
        }
    }
}

/// A beacon node's health, such as healthy, syncing or down, smoothed over several slots so that it does not flap.
#[derive(Clone, Copy, Debug)]
pub(super) struct Steady {
    pub(super) condition: Condition,
    /// The beacon node's condition in the latest slot, before debouncing.
    pub(super) seen: Condition,
    /// For how many slots in a row the observed condition, `seen`, has stayed the same.
    streak: u32,
    /// One bit for each of the last four slots, set if the beacon node was not healthy in that slot.
    unhealthy_slots: u8,
    probation: u32,
    has_recovered: bool,
}

impl Steady {
    pub(super) fn new(condition: Condition) -> Steady {
        Steady {
            condition,
            seen: condition,
            streak: 0,
            unhealthy_slots: 0,
            probation: FIRST_PROBATION,
            has_recovered: false,
        }
    }

    /// Records the beacon node's health in one slot. The smoothed health, `condition`, changes only on repeated evidence:
    ///
    /// - From healthy to unhealthy: after problems in two of the last four slots.
    /// - Back to healthy: after two healthy slots in a row. That number (`probation`) doubles, up to 32, each time the beacon node fails
    ///   again soon after recovering.
    /// - From one problem to another: after three slots in a row with the new problem.
    pub(super) fn observe(&mut self, seen: Condition) {
        self.streak = if seen == self.seen { self.streak.saturating_add(1) } else { 1 };
        self.seen = seen;
        self.unhealthy_slots = (self.unhealthy_slots << 1 | u8::from(seen != Condition::Healthy)) & 0b1111;
        match (self.condition, seen) {
            (Condition::Healthy, Condition::Healthy) if self.streak >= FORGIVEN_AFTER => {
                self.probation = FIRST_PROBATION;
                self.has_recovered = false;
            }
            (Condition::Healthy, Condition::Healthy) => {}
            (Condition::Healthy, _) if self.unhealthy_slots.count_ones() >= 2 => {
                if self.has_recovered {
                    self.probation = (2 * self.probation).min(LONGEST_PROBATION);
                }
                self.condition = seen;
            }
            (Condition::Healthy, _) => {}
            (_, Condition::Healthy) if self.streak >= self.probation => {
                self.condition = seen;
                self.unhealthy_slots = 0;
                self.has_recovered = true;
            }
            (_, Condition::Healthy) => {}
            _ if self.streak >= OTHER_PROBLEM_AFTER => self.condition = seen,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Condition::{Behind, Down, Healthy};
    use super::*;

    /// The changes of the condition, each with the number of the observation that has caused it.
    fn changes(observations: impl IntoIterator<Item = Condition>) -> Vec<(usize, Condition)> {
        let mut steady = Steady::new(Healthy);
        let change = |(number, seen)| {
            let before = steady.condition;
            steady.observe(seen);
            (steady.condition != before).then_some((number, steady.condition))
        };
        observations.into_iter().enumerate().filter_map(change).collect()
    }

    fn repeated(pattern: &[Condition], slots: usize) -> impl Iterator<Item = Condition> {
        pattern.iter().copied().cycle().take(slots)
    }

    #[test]
    fn a_problem_counts_in_two_of_four_slots_and_ends_after_two_good_ones() {
        assert_eq!(changes(repeated(&[Down, Healthy, Healthy, Healthy], 100)), []);
        assert_eq!(changes([Down, Healthy, Healthy, Down, Healthy, Healthy]), [(3, Down), (5, Healthy)]);
    }

    #[test]
    fn another_problem_replaces_the_first_after_three_slots_in_a_row() {
        assert_eq!(changes(repeated(&[Down, Down, Behind, Behind], 100)), [(1, Down)]);
        assert_eq!(changes([Down, Down, Behind, Behind, Behind]), [(1, Down), (4, Behind)]);
    }

    #[test]
    fn flapping_at_any_pace_causes_few_changes() {
        for (bad, good) in (1..6).flat_map(|bad| (1..32).map(move |good| (bad, good))) {
            let pattern = [vec![Down; bad], vec![Healthy; good]].concat();
            let changes = changes(repeated(&pattern, 2_000));
            assert!(changes.len() <= 9, "{bad} bad and {good} good slots: {changes:?}");
        }
    }

    #[test]
    fn relapses_are_forgiven_after_a_long_healthy_time() {
        let recovery_after = |healthy| {
            let outage = |healthy| [vec![Down; 2], vec![Healthy; healthy]].concat();
            let changes = changes([outage(healthy), outage(10)].concat());
            changes[3].0 - changes[2].0
        };
        assert_eq!([recovery_after(10), recovery_after(64)], [4, 2]);
    }
}
