//! Token bucket rate limiting for each peer and message class.
//!
//! Honest peers stay below the limit. Only a flooding peer's own messages are delayed.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use qbft::PeerIndex;
use tokio::time::Instant;

/// A token bucket that limits the rate of one kind of message from one peer, such as consensus messages or partial signatures.
pub(crate) struct RateLimiter {
    per_second: u32,
    burst: u32,
    /// The time at which the bucket is full again.
    full_at: Instant,
}

/// A message takes one token from the rate limiter's bucket, plus one more for every full multiple of this many bytes in its size.
const BYTES_PER_TOKEN: usize = 64 << 10;

impl RateLimiter {
    /// Creates a full bucket of `burst` tokens that refills at `per_second` tokens per second.
    pub(crate) fn new(per_second: u32, burst: u32, now: Instant) -> RateLimiter {
        RateLimiter { per_second: per_second.max(1), burst, full_at: now }
    }

    /// Takes the tokens for a message of `bytes` bytes: one, plus one for each full `BYTES_PER_TOKEN`. Returns how long the message has to
    /// wait before it may be handled.
    pub(crate) fn take(&mut self, bytes: usize, now: Instant) -> Duration {
        let cost = 1 + u32::try_from(bytes / BYTES_PER_TOKEN).unwrap_or(u32::MAX - 1);
        self.full_at = self.full_at.max(now) + self.worth(cost);
        (self.full_at - now).saturating_sub(self.worth(self.burst))
    }

    fn worth(&self, tokens: u32) -> Duration {
        Duration::from_secs(u64::from(tokens)) / self.per_second
    }
}

/// One token bucket per peer, shared by all of its streams.
pub(crate) struct RateLimiters(BTreeMap<PeerIndex, Mutex<RateLimiter>>);

impl RateLimiters {
    pub(crate) fn new(peers: impl Iterator<Item = PeerIndex>, per_second: u32, burst: u32) -> RateLimiters {
        let now = Instant::now();
        RateLimiters(peers.map(|peer| (peer, Mutex::new(RateLimiter::new(per_second, burst, now)))).collect())
    }

    /// Waits until a message of `bytes` may be handled.
    pub(crate) async fn wait(&self, peer: PeerIndex, bytes: usize) {
        let Some(rate) = self.0.get(&peer) else { return };
        let delay = rate.lock().take(bytes, Instant::now());
        wait(delay).await;
    }
}

/// Sleeps for `delay`, but skips the timer if that is zero. Even a zero-length sleep would cost each message a millisecond or two.
pub(crate) async fn wait(delay: Duration) {
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn no_message_within_the_rate_waits_for_a_timer() {
        assert!(wait(Duration::ZERO).now_or_never().is_some());
        assert!(wait(Duration::from_millis(1)).now_or_never().is_none());
    }

    #[test]
    fn a_burst_passes_at_once_and_the_rest_at_the_rate() {
        let now = Instant::now();
        let mut rate = RateLimiter::new(10, 5, now);
        let waits: Vec<_> = (0..7).map(|_| rate.take(100, now).as_millis()).collect();
        assert_eq!(waits, [0, 0, 0, 0, 0, 100, 200]);
    }

    #[test]
    fn the_bucket_refills_and_never_overflows() {
        let now = Instant::now();
        let mut rate = RateLimiter::new(10, 5, now);
        let at_once = (0..5).all(|_| rate.take(100, now).is_zero());
        assert!(at_once);
        assert_eq!(
            rate.take(100, now + Duration::from_millis(100)),
            Duration::ZERO,
            "one token has come back"
        );
        let later = now + Duration::from_secs(3600);
        let waits: Vec<_> = (0..6).map(|_| rate.take(100, later).as_millis()).collect();
        assert_eq!(waits, [0, 0, 0, 0, 0, 100], "an hour makes no larger burst");
    }

    #[test]
    fn large_messages_cost_more() {
        let now = Instant::now();
        let mut rate = RateLimiter::new(10, 5, now);
        assert_eq!(rate.take(32 << 20, now).as_millis(), 50_800, "513 tokens of which 5 were there");
    }
}
