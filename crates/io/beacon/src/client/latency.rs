//! Tracks an endpoint's latency for each kind of request, to decide when to send a hedged request to the next endpoint.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The number of latency samples that are kept for each kind of request.
const SAMPLES: usize = 40;

/// An endpoint's most recent response times, by kind of request.
#[derive(Debug, Default)]
pub(crate) struct Latencies {
    /// All recent latency samples of the endpoint, for each kind of request, newest first.
    ///
    /// Some samples are only lower bounds. A slow request is also sent to a second endpoint. If the second endpoint succeeds first, its
    /// latency is recorded for both endpoints.
    raced: BTreeMap<&'static str, VecDeque<Duration>>,
}

impl Latencies {
    pub(crate) fn record(&mut self, request: &'static str, took: Duration) {
        let samples = self.raced.entry(request).or_default();
        samples.push_front(took);
        samples.truncate(SAMPLES);
    }

    /// Returns how long to wait for this endpoint before also sending the request to another one. This is the endpoint's 95th percentile
    /// latency for that kind of request, clamped between a tenth of `longest` and `longest`.
    ///
    /// If the request is expensive to serve (`is_heavy`) and that latency exceeds `longest`, the delay is 1.5 times the latency instead.
    /// Otherwise such a slow request would go to two endpoints every time.
    pub(crate) fn hedge_delay(&self, request: &str, is_heavy: bool, longest: Duration) -> Duration {
        let Some(samples) = self.raced.get(request) else { return longest };
        let mut sorted: Vec<Duration> = samples.iter().copied().collect();
        sorted.sort_unstable();
        match sorted[(sorted.len() * 95).div_ceil(100) - 1] {
            usual if is_heavy && usual > longest => usual * 3 / 2,
            usual => usual.clamp(longest / 10, longest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delay_ms(samples_ms: &[u64], is_heavy: bool) -> u128 {
        let mut latencies = Latencies::default();
        latencies.record("other", Duration::from_secs(9));
        samples_ms.iter().for_each(|ms| latencies.record("asked", Duration::from_millis(*ms)));
        latencies.hedge_delay("asked", is_heavy, Duration::from_millis(500)).as_millis()
    }

    #[test]
    fn the_hedge_delay_is_the_recent_95th_percentile_within_its_bounds() {
        assert_eq!(
            [&[][..], &[2], &[120], &[3_000]].map(|samples| delay_ms(samples, false)),
            [500, 50, 120, 500]
        );
        assert_eq!(delay_ms(&[&[80; 38][..], &[400; 2]].concat(), false), 80);
        assert_eq!(delay_ms(&[&[80; 37][..], &[400; 3]].concat(), false), 400);
        assert_eq!(delay_ms(&[[400; 40], [80; 40]].concat(), false), 80, "old answers are forgotten");
    }

    #[test]
    fn a_heavy_request_that_takes_seconds_is_not_hedged_in_its_usual_time() {
        assert_eq!([delay_ms(&[120], true), delay_ms(&[3_000], true)], [120, 4_500]);
    }
}
