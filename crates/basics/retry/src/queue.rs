//! Uses a server's response times to estimate whether pending requests are still queued there or have been lost.
//!
//! Each kind of request is tracked separately, because a server can be slow for just one kind. For example, a remote signer's slashing
//! protection database delays only slashable messages.

use std::time::Duration;

/// The minimum interval between hedged (duplicate) requests to an endpoint that has stopped responding.
///
/// Only one request is hedged per interval, as a probe. If the copy gets a response, the original was lost, for example on a dead
/// connection. If not, the endpoint is probably stalled, and more copies would only add load.
const MIN_PROBE_INTERVAL: Duration = Duration::from_secs(1);
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(12);

/// When an endpoint stops responding, it is probed with duplicates of pending requests. The interval between probes starts at the
/// endpoint's last measured response time multiplied by this factor, and then backs off.
///
/// The factor is large, so that probes add little load to a stalled endpoint.
const RESPONSES_PER_PROBE_INTERVAL: u32 = 30;

/// How many times pending requests may be resent without backoff, after an endpoint has lost two requests within `LOSS_MEMORY`. A request
/// counts as lost if its resent copy gets a response first. Requests of one kind share the quota, and each further loss within
/// `LOSS_MEMORY` refills it.
///
/// Backoff protects an endpoint that is stalled. But if the endpoint keeps losing requests, a missing response more likely means another
/// loss, which a prompt copy can fix.
const STEADY_INTERVALS_AFTER_LOSS: u32 = 8;

/// How long to remember that an endpoint lost a request. A request counts as lost if its duplicate gets a response first.
///
/// One loss is ordinary. A second loss within this time suggests that more will follow, so the next few duplicates
/// (`STEADY_INTERVALS_AFTER_LOSS`) are sent without backoff.
///
/// The duration spans two epochs, because a remote signer with a single validator gets only one request per epoch.
const LOSS_MEMORY: Duration = Duration::from_secs(800);

#[derive(Debug, Default)]
pub(crate) struct Queue {
    pub(crate) last_response_at: Duration,
    /// The longest recent wait for the endpoint's next response, while requests of this kind were pending. The longer this gap, the later a
    /// pending request is resent.
    ///
    /// The value only grows, until a response arrives for a request that was sent while no other was pending. That request's response time
    /// then replaces the value.
    pub(crate) longest_gap: Duration,
    /// The earliest time for the next hedge (a duplicate of a pending request). Applies while the endpoint is not responding.
    pub(crate) next_hedge_at: Duration,
    /// The interval between probes. A probe is a copy of a pending request, sent to an endpoint that has stopped responding.
    ///
    /// Each response sets the interval to a multiple of the endpoint's response time. Each probe then doubles the interval, up to
    /// `MAX_PROBE_INTERVAL`, to spare a stalled endpoint. The doubling is suspended while the endpoint seems to be losing requests instead.
    ///
    /// `None` at first, when the response time is unknown. `MAX_PROBE_INTERVAL` is then used.
    probe_interval: Option<Duration>,
    /// How many more times this queue's pending requests may be resent at a steady interval, without exponential backoff.
    ///
    /// The field is set to `STEADY_INTERVALS_AFTER_LOSS` when the endpoint loses two requests within `LOSS_MEMORY`. The next missing
    /// response then probably means another lost request, not overload, so backing off would not help.
    steady_intervals: u32,
    /// When the endpoint was last found to have lost a request, measured from an arbitrary fixed start.
    ///
    /// A slow request may be sent a second time. If the second copy gets a response first, the original counts as lost.
    lost_at: Option<Duration>,
    /// The earliest time for the next retry. While requests of this kind are failing, they are retried one at a time.
    pub(crate) next_try_at: Option<Duration>,
}

impl Queue {
    pub(crate) fn note_response(&mut self, sent_at: Duration, was_alone: bool, now: Duration) {
        let gap = now.saturating_sub(sent_at.max(self.last_response_at));
        // A later request may have completed just before this one, so the gap alone would understate the endpoint's latency.
        self.longest_gap = if was_alone { now.saturating_sub(sent_at) } else { gap.max(self.longest_gap) };
        self.last_response_at = now;
        self.next_hedge_at = now;
        self.probe_interval = Some(MIN_PROBE_INTERVAL.max(self.longest_gap * RESPONSES_PER_PROBE_INTERVAL));
        self.next_try_at = None;
    }

    /// Records that a request seems to have been lost, for example on a dropped connection. The evidence is that a duplicate got a response
    /// while the original was still pending.
    pub(crate) fn note_lost_request(&mut self, now: Duration) {
        // A single loss is ordinary, such as a connection that a router has dropped.
        self.steady_intervals = if self.remembers_loss(now) { STEADY_INTERVALS_AFTER_LOSS } else { 0 };
        self.lost_at = Some(now);
    }

    fn remembers_loss(&self, now: Duration) -> bool {
        self.lost_at.is_some_and(|lost_at| now < lost_at + LOSS_MEMORY)
    }

    /// Whether the endpoint has recently lost several requests, so that a missing response more likely means another loss than a slow
    /// endpoint.
    pub(crate) fn is_losing_requests(&self, now: Duration) -> bool {
        self.steady_intervals > 0 && self.remembers_loss(now)
    }

    pub(crate) fn note_hedge(&mut self, now: Duration) {
        let delay = self.probe_interval.unwrap_or(Duration::MAX).min(MAX_PROBE_INTERVAL);
        self.next_hedge_at = now + delay;

        if self.is_losing_requests(now) {
            self.steady_intervals -= 1;
        } else {
            self.probe_interval = Some(2 * delay);
        }
    }
}
