//! The node's clock, which counts time from genesis. It is set from the system time at startup and then advances with the monotonic clock,
//! so a jump in the system time does not disturb slot timing. Drift is corrected in small steps.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub use custody::EpochClock;
use duty::Time;
use eth::Spec;
use tokio::time::{Interval, MissedTickBehavior};

/// The most that one correction may move this clock. The limit keeps slot timing steady when the wall clock jumps.
const MAX_CORRECTION_NS: i64 = 50_000_000;

/// A warning is logged once `Clock`, the node's monotonic clock, differs from the system time by this many nanoseconds.
pub const WARN_DRIFT_NS: i64 = 100_000_000;

/// Waits for the next multiple of `period` on a schedule that the whole process shares, so that periodic tasks wake it up together.
pub fn next_tick(period: Duration) -> tokio::time::Sleep {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    next_tick_since(*ORIGIN, period)
}

pub(crate) fn next_tick_since(origin: Instant, period: Duration) -> tokio::time::Sleep {
    let now = tokio::time::Instant::now();
    let phase_ns = now.into_std().saturating_duration_since(origin).as_nanos() % period.as_nanos().max(1);
    tokio::time::sleep_until(now + (period - Duration::from_nanos_u128(phase_ns)))
}

/// A clock that measures the time since genesis. The clock is corrected towards wall time in small steps, in either direction, and each
/// correction applies to all clones.
#[derive(Clone, Debug)]
pub struct Clock {
    origin: Instant,
    /// The nanoseconds to add to the time elapsed since `self.origin` to get the time since genesis. Corrections to the clock adjust this
    /// offset.
    offset_ns: Arc<AtomicI64>,
    genesis_ns: i128,
}

impl Clock {
    /// Creates a clock for a chain with this genesis time, in Unix seconds.
    pub fn new(genesis_time_s: u64) -> Clock {
        let genesis_ns = i128::from(genesis_time_s) * 1_000_000_000;
        let clock = Clock { origin: Instant::now(), offset_ns: Arc::default(), genesis_ns };
        clock.offset_ns.store(clock.wall_ns_since_genesis(), Ordering::Relaxed);
        clock
    }

    pub fn now(&self) -> Time {
        self.at(Instant::now())
    }

    /// Converts an instant to the time since genesis.
    pub fn at(&self, instant: Instant) -> Time {
        let elapsed = instant.saturating_duration_since(self.origin).as_nanos();
        Time(
            self.offset_ns.load(Ordering::Relaxed).saturating_add(i64::try_from(elapsed).unwrap_or(i64::MAX)),
        )
    }

    /// Converts a time since genesis to an instant. A time in the past gives the current instant.
    pub fn instant(&self, time: Time) -> Instant {
        let ahead = time.0.saturating_sub(self.now().0).max(0);
        Instant::now() + Duration::from_nanos(ahead.unsigned_abs())
    }

    /// Waits until this time, in nanoseconds since genesis, even if the clock is set back meanwhile.
    pub async fn until(&self, time_ns: i64) {
        loop {
            let offset_ns = self.offset_ns.load(Ordering::Relaxed);
            tokio::time::sleep_until(self.instant(Time(time_ns)).into()).await;
            if self.offset_ns.load(Ordering::Relaxed) >= offset_ns {
                return;
            }
        }
    }

    /// Returns a timer that fires at once, and from then on together with the node's heartbeats, so that it wakes the process no more often.
    /// `period` should divide the slot.
    pub fn on_heartbeats(&self, period: Duration, spec: &Spec) -> Interval {
        let since_beat_ns = i128::from(self.now().0) - i128::from(duty::heartbeat_ns(spec));
        let elapsed = Duration::from_nanos_u128(
            since_beat_ns.rem_euclid(period.as_nanos().cast_signed()).unsigned_abs(),
        );

        let now = tokio::time::Instant::now();
        let mut ticks = tokio::time::interval_at(now.checked_sub(elapsed).unwrap_or(now), period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        ticks
    }

    /// Moves the clock towards the system time by at most `MAX_CORRECTION_NS`. Returns the drift before the correction, in nanoseconds:
    /// positive if this clock was behind, and negative if it was ahead.
    ///
    /// A drift of `drift_limit_ns` or more in either direction is not corrected, because it is unclear which clock is wrong.
    pub fn correct(&self, drift_limit_ns: i64) -> i64 {
        let drift = self.behind_ns();
        if drift.abs() < drift_limit_ns {
            self.offset_ns.fetch_add(drift.clamp(-MAX_CORRECTION_NS, MAX_CORRECTION_NS), Ordering::Relaxed);
        }
        drift
    }

    /// Moves this clock forward by `by_ns` in one step, but never beyond wall time. This clock runs on a monotonic timer, so it falls
    /// behind if the system time jumps forward.
    pub fn catch_up(&self, by_ns: i64) {
        let capped_ns = by_ns.min(self.behind_ns());
        // Ignore a negative step.
        let step_ns = capped_ns.max(0);
        self.offset_ns.fetch_add(step_ns, Ordering::Relaxed);
    }

    /// Returns how far this monotonic `Clock` is behind the system's wall time, in nanoseconds. The result is negative if it is ahead.
    pub fn behind_ns(&self) -> i64 {
        self.wall_ns_since_genesis().saturating_sub(self.now().0)
    }

    /// Returns the nanoseconds since the chain's genesis, according to the system clock.
    fn wall_ns_since_genesis(&self) -> i64 {
        let unix_time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(unix_time.as_nanos() as i128 - self.genesis_ns).unwrap_or(i64::MAX)
    }
}

/// Returns this machine's time, in Unix seconds.
pub fn unix_now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ticks_coincide_however_far_apart_their_tasks_began() {
        let day = Duration::from_secs(86_400);
        let first = next_tick(day).deadline();

        next_tick(Duration::from_millis(1)).await;
        assert_eq!([next_tick(day).deadline(), next_tick(day / 2).deadline() + day / 2], [first; 2]);
    }

    #[test]
    fn a_clock_counts_from_genesis() {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
        let clock = Clock::new(wall - 100);
        let now = clock.now();
        assert!((100_000_000_000..102_000_000_000).contains(&now.0), "{now:?}");
        assert!(clock.now() >= now);
        assert!(Clock::new(wall + 100).now().0 < 0, "before genesis time is negative");
    }

    #[test]
    fn a_clock_catches_up_at_most_with_wall_time_and_never_goes_back() {
        let clock = Clock::new(0);
        clock.offset_ns.fetch_sub(3_600_000_000_000, Ordering::Relaxed);
        clock.catch_up(i64::MAX);
        assert!(clock.behind_ns().abs() < 60_000_000_000);
        let offset_ns = clock.offset_ns.fetch_add(3_600_000_000_000, Ordering::Relaxed);
        clock.catch_up(1);
        assert_eq!(clock.offset_ns.load(Ordering::Relaxed), offset_ns + 3_600_000_000_000);
    }

    #[tokio::test]
    async fn a_wait_does_not_end_early_if_the_clock_is_set_back() {
        let clock = Clock::new(0);
        let end_ns = clock.now().0 + 10_000_000;
        let set_back = async { clock.offset_ns.fetch_sub(MAX_CORRECTION_NS, Ordering::Relaxed) };
        tokio::join!(biased; clock.until(end_ns), set_back);
        assert!(clock.now().0 >= end_ns);
    }

    #[test]
    fn a_correction_is_limited_and_affects_all_clones() {
        let clock = Clock::new(0);
        clock.offset_ns.fetch_sub(1_000_000_000, Ordering::Relaxed);
        let before = clock.now();
        let drift = clock.clone().correct(2_000_000_000);
        assert!(drift >= 999_000_000, "{drift}");
        let moved = clock.now().0 - before.0;
        assert!((MAX_CORRECTION_NS..MAX_CORRECTION_NS + 500_000_000).contains(&moved), "{moved}");
        let before = clock.offset_ns.load(Ordering::Relaxed);
        clock.correct(1_000);
        assert_eq!(clock.offset_ns.load(Ordering::Relaxed), before, "one of the two is wrong");
    }
}
