//! Detects when the machine is too busy for the slot duration, and finds the missed duties that this explains.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use eth::Slot;

/// The machine counts as overloaded in a slot if a CPU scheduling delay of the nodes or the devnet exceeds the slot duration divided by
/// this number.
const TOLERATED_PART: u32 = 4;
/// Mainnet's slot duration, in milliseconds.
///
/// After an overloaded run, the devnet suggests longer slots, based on the measured CPU delays. That estimate is capped at this value. The
/// suggestion is still at least twice the current slot duration, even if that exceeds the cap.
const REAL_SLOT_MS: u64 = 12_000;

/// The CPU scheduling delays measured in one slot, both for the cluster's node processes and for the devnet process that runs them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Delay {
    /// How long a node was runnable but waiting for a CPU, taking each node's longest-waiting thread and averaging over the nodes. Zero if
    /// the OS does not report it.
    pub(super) waited: Duration,
    /// How far the devnet's main loop overslept its timer for the end of the slot. Zero if the loop did not sleep.
    pub(super) late: Duration,
}

impl Delay {
    fn longest(self) -> Duration {
        self.waited.max(self.late)
    }

    /// Returns true if the machine was overloaded in this slot: the nodes waited for a CPU, or the devnet woke up late, by more than a
    /// quarter (`1 / TOLERATED_PART`) of the slot duration.
    pub(super) fn overloads(self, slot_ms: u64) -> bool {
        self.longest() > Duration::from_millis(slot_ms) / TOLERATED_PART
    }
}

/// Measures how long the threads of some processes wait for a CPU. Only works on Linux.
#[derive(Default)]
pub(super) struct WaitMeter {
    /// How long each thread had waited for a CPU since the thread started, as of the last reading. In nanoseconds, keyed by thread ID.
    waited_ns: BTreeMap<u32, u64>,
}

impl WaitMeter {
    /// Returns how long the processes with these IDs waited for a CPU since the last call, averaged over the processes.
    pub(super) fn read(&mut self, processes: &[u32]) -> Duration {
        self.advance(processes.iter().map(|process| threads(*process).collect()).collect())
    }

    /// Stores a new reading, and returns how long the processes have waited for a CPU since the previous one. `processes` maps each
    /// process's thread IDs to their cumulative wait in nanoseconds.
    ///
    /// A process's wait is that of its longest-waiting thread. The result is the mean of these waits. A new thread is measured from its
    /// start.
    fn advance(&mut self, processes: Vec<BTreeMap<u32, u64>>) -> Duration {
        let since = |(thread, now): (&u32, &u64)| {
            now.saturating_sub(self.waited_ns.get(thread).copied().unwrap_or(0))
        };
        let sum: u64 = processes.iter().filter_map(|threads| threads.iter().map(since).max()).sum();
        let average = sum.checked_div(processes.len() as u64).unwrap_or(0);
        self.waited_ns = processes.into_iter().flatten().collect();
        Duration::from_nanos(average)
    }
}

/// Returns the thread IDs of a process and its children, each with the total time that the thread has waited for a CPU, in nanoseconds.
/// Children are included because a node runs as a parent process that holds the keys (the keeper) and a sandboxed child.
fn threads(process: u32) -> impl Iterator<Item = (u32, u64)> {
    let processes = store::usage::with_children(process).into_iter();
    let entries =
        processes.flat_map(|process| std::fs::read_dir(format!("/proc/{process}/task"))).flatten().flatten();
    entries.filter_map(|thread| {
        let statistics = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        Some((thread.file_name().to_str()?.parse().ok()?, waited_ns(&statistics)?))
    })
}

/// Parses the CPU wait from a thread's `schedstat`, whose fields are nanoseconds running, nanoseconds waiting, and the number of time
/// slices.
fn waited_ns(schedstat: &str) -> Option<u64> {
    schedstat.split_whitespace().nth(1)?.parse().ok()
}

/// The devnet run's configuration, used to choose what to recommend when the machine is too busy, such as longer slots or a release build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Setting {
    pub(super) slot_ms: u64,
    /// Whether the run uses the devnet's built-in mock chain instead of external beacon nodes. Only then can a larger `--slot-ms` be
    /// recommended to reduce the load.
    pub(super) is_embedded: bool,
    pub(super) is_optimised: bool,
}

/// A diagnosis that duties were missed while the machine was measurably too busy. `Display` prints one line with advice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Overload {
    setting: Setting,
    /// The overloaded slots and the slot after each, whose duties start while the nodes are still catching up.
    affected: BTreeSet<Slot>,
    /// The number of duties that were missed in an overloaded slot or in the slot right after one. The following slot counts because the
    /// nodes are still catching up then.
    pub(super) missed: u64,
    worst: Delay,
}

impl Overload {
    /// Diagnoses overload from each slot's measured delay and missed duty count. Returns `None` unless duties were missed in an overloaded
    /// slot or the slot after one.
    pub(super) fn find(
        setting: Setting,
        delays: &BTreeMap<Slot, Delay>,
        missed: &BTreeMap<Slot, u64>,
    ) -> Option<Overload> {
        let overloaded = || delays.iter().filter(|(_, delay)| delay.overloads(setting.slot_ms));
        let worst = overloaded().map(|(_, delay)| *delay).max_by_key(|delay| delay.longest())?;
        let affected: BTreeSet<Slot> = overloaded().flat_map(|(slot, _)| [*slot, Slot(slot.0 + 1)]).collect();
        let missed = affected.iter().filter_map(|slot| missed.get(slot)).sum();
        (missed > 0).then_some(Overload { setting, affected, missed, worst })
    }

    /// Returns true if duties missed in this slot can be blamed on the machine being too busy. That holds for an overloaded slot and for
    /// the slot after one.
    pub(super) fn explains(&self, slot: Slot) -> bool {
        self.affected.contains(&slot)
    }

    /// Returns the slot duration to recommend, in milliseconds.
    ///
    /// The result is four times the run's worst CPU scheduling delay, rounded up to whole seconds and capped at mainnet's 12 seconds. If
    /// twice the current slot duration is longer than that, returns twice the current duration instead.
    fn advised_slot_ms(&self) -> u64 {
        let enough = (self.worst.longest() * TOLERATED_PART).as_millis().next_multiple_of(1000);
        u64::try_from(enough)
            .unwrap_or(u64::MAX)
            .min(REAL_SLOT_MS)
            .max(self.setting.slot_ms.saturating_mul(2))
    }
}

impl fmt::Display for Overload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Setting { slot_ms, is_embedded, is_optimised } = self.setting;
        let seconds = self.worst.longest().as_secs_f64();
        write!(f, "this machine is too busy for {slot_ms} ms slots: ")?;
        if self.worst.waited >= self.worst.late {
            write!(f, "a node waited {seconds:.1} s for CPU time in one slot")?;
        } else {
            write!(f, "the devnet woke up {seconds:.1} s late")?;
        }
        match self.missed {
            1 => write!(f, ", and 1 duty was missed. Use ")?,
            missed => write!(f, ", and {missed} duties were missed. Use ")?,
        }
        if is_embedded {
            write!(f, "--slot-ms {} or ", self.advised_slot_ms())?;
        }
        let build = if is_optimised { "" } else { "build with --release, " };
        write!(f, "fewer --validators, {build}or stop other programs")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTING: Setting = Setting { slot_ms: 2000, is_embedded: true, is_optimised: true };

    fn waited(ms: u64) -> Delay {
        Delay { waited: Duration::from_millis(ms), ..Delay::default() }
    }

    /// The overload of a run with a delay in slot 5.
    fn find(setting: Setting, delay: Delay, missed: &[(u64, u64)]) -> Option<Overload> {
        let missed = missed.iter().map(|(slot, count)| (Slot(*slot), *count)).collect();
        Overload::find(setting, &BTreeMap::from([(Slot(5), delay)]), &missed)
    }

    #[test]
    fn neither_missed_duties_nor_a_delay_alone_make_an_overload() {
        assert_eq!(find(SETTING, waited(500), &[(5, 100)]), None);
        assert_eq!(find(SETTING, waited(5000), &[]), None);
        assert!(find(SETTING, waited(501), &[(5, 1)]).is_some());
    }

    #[test]
    fn an_overload_explains_only_its_slot_and_the_next() {
        assert_eq!(find(SETTING, waited(900), &[(4, 1), (7, 1)]), None);
        let overload = find(SETTING, waited(900), &[(4, 1), (5, 2), (6, 4), (7, 8)]).expect("an overload");
        assert_eq!(overload.missed, 6);
        assert_eq!([4, 5, 6, 7].map(|slot| overload.explains(Slot(slot))), [false, true, true, false]);
    }

    #[test]
    fn the_advised_slots_grow_with_the_delay_up_to_those_of_real_chains() {
        let advised = |slot_ms, ms| {
            find(Setting { slot_ms, ..SETTING }, waited(ms), &[(5, 1)]).map(|found| found.advised_slot_ms())
        };
        assert_eq!([600, 1300, 60_000].map(|ms| advised(2000, ms)), [Some(4000), Some(6000), Some(12_000)]);
        assert_eq!(advised(12_000, 4000), Some(24_000));
    }

    #[test]
    fn the_line_names_the_measurement_and_the_fixes_that_apply() {
        let line = |setting, delay| find(setting, delay, &[(5, 57)]).expect("an overload").to_string();
        assert_eq!(
            line(SETTING, waited(1300)),
            "this machine is too busy for 2000 ms slots: a node waited 1.3 s for CPU time in one slot, and 57 duties were missed. Use \
             --slot-ms 6000 or fewer --validators, or stop other programs"
        );
        let late = Delay { late: Duration::from_millis(700), ..Delay::default() };
        assert_eq!(
            line(Setting { is_embedded: false, is_optimised: false, ..SETTING }, late),
            "this machine is too busy for 2000 ms slots: the devnet woke up 0.7 s late, and 57 duties were missed. Use fewer \
             --validators, build with --release, or stop other programs"
        );
    }

    #[test]
    fn waiting_is_counted_by_thread_and_averaged_over_processes() {
        assert_eq!((waited_ns("900 250 7\n"), waited_ns("900")), (Some(250), None));
        let mut meter = WaitMeter::default();
        meter.advance(vec![[(1, 100), (2, 5000)].into(), [(4, 0)].into()]);
        // Thread 2 has ended, and thread 3 is new.
        assert_eq!(
            meter.advance(vec![[(1, 400), (3, 250)].into(), [(4, 100)].into()]),
            Duration::from_nanos(200)
        );
        assert_eq!(meter.read(&[]), Duration::ZERO);
    }
}
