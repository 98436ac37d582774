//! What a party's answers show of its queue for one kind of request. A signer's database, for example, delays only slashable messages.

use std::time::Duration;

/// While a party answers nothing, only one request in each of these pauses gets a companion. That one tells a dead connection from a
/// stalled party.
const MIN_PROBE_INTERVAL: Duration = Duration::from_secs(1);
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(12);

/// The first of those pauses lasts as long as so many answers, so that the companions add little to a stalled party's work.
const RESPONSES_PER_PROBE_INTERVAL: u32 = 30;

/// After an endpoint has lost a request, a silence more likely means further losses than a stall. So many pauses then do not double.
const STEADY_INTERVALS_AFTER_LOSS: u32 = 8;

#[derive(Debug, Default)]
pub(crate) struct Queue {
    pub(crate) last_response_at: Duration,
    /// The longest wait for the next answer, since the queue was last empty.
    pub(crate) longest_gap: Duration,
    /// No companion goes into the silence before this moment.
    pub(crate) next_hedge_at: Duration,
    /// The pause after the next companion. `None` until an answer has shown how quick the party is.
    probe_interval: Option<Duration>,
    /// How many more of those pauses stay at their length.
    steady_intervals: u32,
    /// While requests fail, they take turns, and the next try comes at this moment.
    pub(crate) next_try_at: Option<Duration>,
}

impl Queue {
    pub(crate) fn note_response(&mut self, sent_at: Duration, was_alone: bool, now: Duration) {
        let gap = now.saturating_sub(sent_at.max(self.last_response_at));
        // A request that was sent later may have ended a moment earlier, so the gap alone would understate the party's time.
        self.longest_gap = if was_alone { now.saturating_sub(sent_at) } else { gap.max(self.longest_gap) };
        self.last_response_at = now;
        self.next_hedge_at = now;
        self.probe_interval = Some(MIN_PROBE_INTERVAL.max(self.longest_gap * RESPONSES_PER_PROBE_INTERVAL));
        self.next_try_at = None;
    }

    /// Notes that a hedge got the response while the original request was still pending.
    pub(crate) fn note_lost_request(&mut self) {
        self.steady_intervals = STEADY_INTERVALS_AFTER_LOSS;
    }

    pub(crate) fn note_hedge(&mut self, now: Duration) {
        let delay = self.probe_interval.unwrap_or(Duration::MAX).min(MAX_PROBE_INTERVAL);
        self.next_hedge_at = now + delay;

        match self.steady_intervals.checked_sub(1) {
            Some(left) => self.steady_intervals = left,
            None => self.probe_interval = Some(2 * delay),
        }
    }
}
