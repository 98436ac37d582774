//! The delays between retries.

use std::ops::Add;
use std::time::Duration;

/// The longest `Retry-After` that is respected.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);

/// Exponential backoff: delays that double with each failure, up to a limit. They are durations, or numbers of slots.
#[derive(Clone, Copy, Debug)]
pub struct Backoff<T = Duration> {
    /// The delay after the first failure.
    pub shortest: T,
    /// The maximum delay. Twice this value must fit into `T`.
    pub longest: T,
    failures: u32,
}

impl<T: Copy + Ord + Add<Output = T>> Backoff<T> {
    /// Creates a backoff that starts at `shortest` and doubles up to `longest`.
    pub const fn new(shortest: T, longest: T) -> Backoff<T> {
        Backoff { shortest, longest, failures: 0 }
    }

    /// Returns the delay after a failure that follows `earlier_failures` earlier ones.
    pub fn delay(self, earlier_failures: u32) -> T {
        let first = self.shortest.min(self.longest);
        (0..earlier_failures.min(u64::BITS)).fold(first, |delay, _| (delay + delay).min(self.longest))
    }

    /// Records a failure, and returns how long to wait before the next attempt.
    pub fn next_delay(&mut self) -> T {
        let delay = self.delay(self.failures);
        self.failures = self.failures.saturating_add(1);
        delay
    }

    /// Returns to the shortest delay. Call this after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

impl Backoff {
    /// Creates a backoff from its shortest and longest delays in milliseconds.
    pub const fn between_ms(shortest: u64, longest: u64) -> Backoff {
        Backoff::new(Duration::from_millis(shortest), Duration::from_millis(longest))
    }

    /// Returns how long to wait before retrying a request that has a deadline. `left` is the time until that deadline.
    ///
    /// The delay starts at the backoff's shortest delay, and doubles for each of the `earlier_failures`, up to the longest. It is then
    /// capped at a third of `left`, but never falls below the shortest delay.
    pub fn after(self, earlier_failures: u32, left: Duration) -> Duration {
        self.fit(self.delay(earlier_failures), left)
    }

    /// Shortens a retry `delay` to at most a third of the time `left` until the deadline. Otherwise one long delay could use up the
    /// remaining time, and an endpoint that recovers would get no retry.
    ///
    /// The result stays between the backoff's shortest and longest delay, even if the shortest is more than a third of `left`.
    pub fn fit(self, delay: Duration, left: Duration) -> Duration {
        delay.min(self.longest).min(left / 3).max(self.shortest)
    }
}

/// Returns the delay before a retry, taking the endpoint's `Retry-After` header (`requested`) into account.
///
/// The result is the longer of `delay` and `requested`, with `requested` capped at `MAX_RETRY_AFTER`. But waiting as requested might use up
/// all of `left`, the time until the request's deadline. The result is then the longer of `delay` and half of `left`.
pub fn with_retry_after(delay: Duration, requested: Option<Duration>, left: Duration) -> Duration {
    let requested = requested.unwrap_or_default().min(MAX_RETRY_AFTER);
    if requested < left { delay.max(requested) } else { delay.max(left / 2) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_longest_and_start_over_after_a_reset() {
        let mut backoff = Backoff::new(1, 6);
        assert_eq!([(); 5].map(|()| backoff.next_delay()), [1, 2, 4, 6, 6]);
        assert_eq!(backoff.delay(u32::MAX), 6);

        backoff.reset();
        assert_eq!([(); 2].map(|()| backoff.next_delay()), [1, 2]);
    }

    #[test]
    fn delays_double_and_then_shrink_with_the_time_that_is_left() {
        let delay = |(failures, left_ms)| {
            Backoff::between_ms(100, 4_000).after(failures, Duration::from_millis(left_ms)).as_millis()
        };
        assert_eq!(
            [(0, 60_000), (2, 60_000), (99, 60_000), (99, 1_500), (99, 0)].map(delay),
            [100, 400, 4_000, 500, 100]
        );
    }

    #[test]
    fn an_endpoint_gets_the_delay_that_it_requests_unless_that_ends_all_tries() {
        let seconds = Duration::from_secs;
        let delay = |(requested, left)| {
            with_retry_after(seconds(1), Some(seconds(requested)), seconds(left)).as_secs()
        };
        assert_eq!([(0, 8), (5, 8), (8, 8), (9, 8), (86_400, 999)].map(delay), [1, 5, 4, 4, 30]);
    }
}
