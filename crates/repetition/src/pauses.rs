//! How long a failed request waits for its next try.

use std::time::Duration;

/// The longest `Retry-After` that is respected.
const LONGEST_ASKED: Duration = Duration::from_secs(30);

/// The range of the pauses for one kind of request.
#[derive(Clone, Copy, Debug)]
pub struct Pauses {
    /// The pause after the first failure. No pause is shorter.
    pub shortest: Duration,
    /// The pause at which the doubling ends.
    pub longest: Duration,
}

impl Pauses {
    /// Pauses between these numbers of milliseconds.
    pub const fn between_ms(shortest: u64, longest: u64) -> Pauses {
        Pauses { shortest: Duration::from_millis(shortest), longest: Duration::from_millis(longest) }
    }

    /// The pause after a failure that so many others have preceded. The answer keeps its value for the time that is `left`.
    pub fn after(self, earlier_failures: u32, left: Duration) -> Duration {
        self.fit(self.shortest.saturating_mul(2_u32.saturating_pow(earlier_failures)), left)
    }

    /// Shortens a pause to a third of the time that is left, so that a party that recovers in time is also asked in time.
    pub fn fit(self, pause: Duration, left: Duration) -> Duration {
        pause.min(self.longest).min(left / 3).max(self.shortest)
    }
}

/// Lengthens a pause to what the party has `asked` for. If that would leave no further try, half of the time that is left has to do.
pub fn with_retry_after(pause: Duration, asked: Option<Duration>, left: Duration) -> Duration {
    let asked = asked.unwrap_or_default().min(LONGEST_ASKED);
    if asked < left { pause.max(asked) } else { pause.max(left / 2) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_and_then_shrink_with_the_time_that_is_left() {
        let pause = |(failures, left_ms)| {
            Pauses::between_ms(100, 4_000).after(failures, Duration::from_millis(left_ms)).as_millis()
        };
        assert_eq!(
            [(0, 60_000), (2, 60_000), (99, 60_000), (99, 1_500), (99, 0)].map(pause),
            [100, 400, 4_000, 500, 100]
        );
    }

    #[test]
    fn a_party_gets_the_pause_that_it_asks_for_unless_that_ends_all_tries() {
        let seconds = Duration::from_secs;
        let pause =
            |(asked, left)| with_retry_after(seconds(1), Some(seconds(asked)), seconds(left)).as_secs();
        assert_eq!([(0, 8), (5, 8), (8, 8), (9, 8), (86_400, 999)].map(pause), [1, 5, 4, 4, 30]);
    }
}
