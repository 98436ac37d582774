//! The health of an endpoint, which determines the order in which endpoints are asked.

use std::time::{Duration, Instant};

/// First pause before a failing endpoint is checked again.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// After this time in good health, the pauses start from the first one again.
const RESET_AFTER: Duration = Duration::from_secs(300);

/// An endpoint's health. It only affects the order: an unhealthy endpoint is still asked when all others have failed.
#[derive(Debug)]
pub(crate) struct Health {
    state: State,
    /// When the state last changed.
    since: Instant,
    /// When an unhealthy endpoint is checked next.
    probe_at: Instant,
    pause: Duration,
    /// How often it has returned from failing.
    recoveries: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Healthy,
    Syncing,
    Failing,
    WrongNetwork,
}

impl Health {
    pub(crate) fn new(now: Instant) -> Self {
        Health { state: State::Healthy, since: now, probe_at: now, pause: FIRST_PAUSE, recoveries: 0 }
    }

    pub(crate) fn state(&self) -> State {
        self.state
    }

    pub(crate) fn recoveries(&self) -> u64 {
        self.recoveries
    }

    /// Sets the state. Returns whether it has changed.
    pub(crate) fn set(&mut self, state: State, now: Instant) -> bool {
        if self.state == state {
            return false;
        }
        if self.state == State::Healthy {
            if now.duration_since(self.since) >= RESET_AFTER {
                self.pause = FIRST_PAUSE;
            }
            self.probe_at = now + self.pause;
        }
        self.recoveries += u64::from(self.state == State::Failing);
        (self.state, self.since) = (state, now);
        true
    }

    /// Whether a check is due. If so, the next pause doubles, up to `pause_max`. The pause stays long if the endpoint
    /// soon fails again, so that an endpoint that is fast for some requests and slow for others is not asked first
    /// again and again.
    pub(crate) fn take_probe(&mut self, now: Instant, pause_max: Duration) -> bool {
        if self.state == State::Healthy || now < self.probe_at {
            return false;
        }
        self.pause = (self.pause * 2).min(pause_max);
        self.probe_at = now + self.pause;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_endpoint_is_checked_with_growing_pauses() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let longest = Duration::from_secs(4);
        let mut health = Health::new(start);
        assert!(!health.take_probe(at(9), longest), "a healthy endpoint is not checked");
        assert!(health.set(State::Failing, at(10)));
        assert!(!health.set(State::Failing, at(10)), "no change");
        assert!(!health.take_probe(at(10), longest));
        assert!(health.take_probe(at(11), longest), "after one second");
        assert!(!health.take_probe(at(12), longest));
        assert!(health.take_probe(at(13), longest), "two more");
        assert!(health.take_probe(at(17), longest), "four more");
        assert!(health.take_probe(at(21), longest), "never more than the longest pause");

        assert!(health.set(State::Healthy, at(22)));
        health.set(State::Failing, at(23));
        assert!(!health.take_probe(at(26), longest), "it failed again soon, so the pause stays long");
        assert!(health.take_probe(at(27), longest));
        health.set(State::Healthy, at(30));
        health.set(State::Failing, at(330));
        assert!(health.take_probe(at(331), longest), "five healthy minutes reset the pause");
        assert_eq!(health.recoveries(), 2, "the third failure has not ended");
    }
}
