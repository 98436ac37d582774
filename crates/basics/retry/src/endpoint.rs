//! Tracks the open requests to one signer or beacon node, and decides when to retry or hedge each of them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::backoff::{Backoff, with_retry_after};
use crate::budget::{Budget, Priority};
use crate::queue::Queue;

/// How long to wait before checking again whether a request may be retried or hedged (duplicated while pending). The exact time cannot be
/// computed in advance, because it depends on the outcome of other requests to the same endpoint.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How many times a pending block request is resent on a timer. A block request is one that fetches, signs or publishes a block.
///
/// Other requests are resent only when they seem lost, but a block is too urgent to wait for such evidence.
///
/// For example, a signer normally gets the five copies one second apart, starting after 0.5 s. The last goes out at about the slot's
/// attestation deadline.
const TIMED_HEDGES: u32 = 5;

/// How many duplicates (hedges) of a pending request are spaced out by exponential backoff. If the first goes out after 1 s, the next two
/// go out after 3 s and 9 s. The spacing avoids overloading an endpoint that is slow but will still respond in time.
///
/// By the last of them, the request has waited so long that a merely slow endpoint would respond too late anyway. Only a new duplicate can
/// still help, so later duplicates skip this backoff. The other limits, such as the timeout and the retry budget, still apply.
const SPARSE_HEDGES: u32 = 3;

/// How long an endpoint counts as slow after a slow response to any kind of request.
///
/// A pending block request is normally resent at a fixed interval. If the endpoint takes longer than that interval to respond, the copies
/// only add to its backlog. So an endpoint that counts as slow gets the copies less often.
///
/// The duration spans two epochs, because a remote signer with one validator may get only one request per epoch from which to judge its
/// speed.
const SLOWNESS_LASTS: Duration = Duration::from_secs(800);

/// The parameters for retrying and hedging one request.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// The kind of request. Requests of one kind are assumed to take about equally long, and to wait in the same queue at the endpoint.
    pub kind: &'static str,
    /// How aggressively the request is retried. It also selects which of the endpoint's two retry quotas is charged: the one for block
    /// requests, or the one for all others.
    pub priority: Priority,
    /// The minimum time to wait before sending a hedged request.
    pub hedge_after: Duration,
    /// The delays between a failure and the next attempt.
    pub backoff: Backoff,
    /// How long after the first attempt the response is still useful.
    pub lifetime: Duration,
}

/// Identifies an open request. The methods of [`EndpointState`] panic if the request has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(u64);

/// Identifies a copy of a request: the main attempt or its hedge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Try {
    /// The original request, or a retry after a failure. A duplicate sent while this attempt is still pending is a `Hedge` instead.
    Main,
    /// A duplicate of the request, sent while the main attempt is still waiting for a response.
    Hedge,
}

/// The decision on whether to send a retry or a hedge. A hedge is a copy of a request that is still pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Send the retry or hedge (a duplicate of the pending request) now. Its cost has already been taken from the endpoint's retry budget.
    Send,
    /// Send a new duplicate of the pending request now, and cancel any earlier duplicates, which count as failed. The retry budget has
    /// already been charged. Keep the original request open, because it may still be queued at the endpoint.
    ///
    /// This is returned when the newest copy, whether the original or a duplicate, seems lost: the endpoint has already responded to a
    /// request that was sent later.
    Replace,
    /// Send nothing yet, and check again at this time. Like the `now` arguments, it is measured from an arbitrary fixed start.
    WaitUntil(Duration),
    /// Do not send the retry or hedged copy, now or later. Either it would come after the request's deadline, or the endpoint has confirmed
    /// that it already has the original request, so a copy cannot help.
    Never,
}

/// The retry state of one signer or beacon node. It holds the open requests, the retry budget, and the server's recent response times. The
/// response times help to estimate whether an unanswered request is still queued at the server, or was lost.
#[derive(Debug, Default)]
pub struct EndpointState {
    budget: Budget,
    queues: BTreeMap<&'static str, Queue>,
    requests: BTreeMap<RequestId, Request>,
    /// The total number of attempts sent, including hedges.
    tries: u64,
}

#[derive(Debug)]
struct Request {
    policy: RetryPolicy,
    until: Duration,
    main: Sent,
    hedge: Option<Sent>,
    /// True if the endpoint is known to have received this request, so that sending it again cannot help. The evidence is that the endpoint
    /// rejected a second copy as a duplicate, as a beacon node may do with a block that it already has.
    is_known_to_endpoint: bool,
    /// True if no other request with the same `RetryPolicy::kind` was in progress when this one started. Its response time then measures
    /// the endpoint's latency, without time spent queued behind such requests.
    was_alone: bool,
    failures: u32,
    /// How many duplicates (hedges) of this request were sent while it was waiting for a response.
    hedges: u32,
    /// When the backoff after the latest failure ends.
    backoff_until: Duration,
}

impl Request {
    /// Returns when to send the next duplicate (hedge) of this pending request, using exponential backoff. The request's age triples from
    /// one duplicate to the next: for example, they go out 1, 3, 9 and 27 seconds after the original.
    ///
    /// The endpoint may have queued the request rather than lost it. It would then process every duplicate, so frequent ones would delay
    /// later requests.
    fn sparse_hedge_time(&self, latest: Sent) -> Duration {
        latest.at + 2 * latest.at.saturating_sub(self.main.at)
    }
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    at: Duration,
    /// The attempt's sequence number among all attempts to this endpoint.
    number: u64,
    /// When the endpoint first responded to a later request of the same kind, if it has.
    overtaken_at: Option<Duration>,
}

impl Sent {
    fn new(at: Duration, number: u64) -> Sent {
        Sent { at, number, overtaken_at: None }
    }
}

impl EndpointState {
    /// Records that a request is being sent for the first time. It stays open until [`EndpointState::end`].
    pub fn begin(&mut self, policy: RetryPolicy, now: Duration) -> RequestId {
        self.budget.note_request();
        self.tries += 1;

        let id = RequestId(self.tries);
        let request = Request {
            policy,
            until: now.saturating_add(policy.lifetime),
            main: Sent::new(now, self.tries),
            hedge: None,
            is_known_to_endpoint: false,
            was_alone: self.requests.values().rev().all(|other| other.policy.kind != policy.kind),
            failures: 0,
            hedges: 0,
            backoff_until: now,
        };
        self.requests.insert(id, request);
        id
    }

    /// Decides whether to send a duplicate (hedge) of the pending request `id` now.
    ///
    /// A duplicate is normally sent only if the latest attempt seems lost: a later request got its response first, or the endpoint has
    /// stopped responding. Otherwise the request is probably just queued, and a duplicate would lengthen the queue.
    ///
    /// Block requests are too urgent to wait for those signs, so their first duplicates are sent on a timer.
    pub fn next_hedge(&mut self, id: RequestId, now: Duration) -> Next {
        let timer = self.block_timer(&self.requests[&id], now);
        let request = self.requests.get_mut(&id).expect("the request is open");
        let queue = self.queues.entry(request.policy.kind).or_default();
        if now >= request.until || request.is_known_to_endpoint {
            return Next::Never;
        }

        let RetryPolicy { priority, hedge_after, .. } = request.policy;
        let latest = request.hedge.unwrap_or(request.main);
        let earliest = latest.at + hedge_after;
        if now < earliest {
            return Next::WaitUntil(earliest);
        }

        let timeout = hedge_after.max(queue.longest_gap * 3 / 2);
        let (due, next) = match (timer, latest.overtaken_at) {
            (Some(due), _) => (due, Next::Send),
            (None, Some(overtaken_at)) => (overtaken_at + timeout, Next::Replace),
            (None, None) => {
                let mut due = (latest.at.max(queue.last_response_at) + timeout).max(queue.next_hedge_at);
                if request.hedges < SPARSE_HEDGES && !queue.is_losing_requests(now) {
                    due = due.max(request.sparse_hedge_time(latest));
                }
                (due, Next::Send)
            }
        };
        let is_first = request.failures == 0 && request.hedges == 0;
        if now < due.max(request.backoff_until) || !self.budget.spend(priority, is_first, now) {
            return Next::WaitUntil(now + POLL_INTERVAL);
        }

        self.tries += 1;
        request.hedge = Some(Sent::new(now, self.tries));
        request.hedges += 1;
        if next == Next::Send {
            queue.note_hedge(now);
        }
        next
    }

    /// Returns when to send the next duplicate of a block request that is still waiting for a response. `None` for other requests, and once
    /// `TIMED_HEDGES` duplicates have been sent.
    ///
    /// Duplicates normally go out at a fixed interval. If a recent response took longer than that interval, they go out further and further
    /// apart. Frequent duplicates would add to a slow endpoint's backlog and delay attestations.
    fn block_timer(&self, request: &Request, now: Duration) -> Option<Duration> {
        let RetryPolicy { priority, hedge_after, .. } = request.policy;
        if priority != Priority::Block || request.hedges >= TIMED_HEDGES {
            return None;
        }
        let Some(latest) = request.hedge else { return Some(request.main.at + hedge_after) };

        let interval = 2 * hedge_after;
        let is_slow =
            |queue: &Queue| queue.longest_gap > interval && now < queue.last_response_at + SLOWNESS_LASTS;
        if self.queues.values().any(is_slow) {
            return Some(request.sparse_hedge_time(latest));
        }
        Some(latest.at + interval)
    }

    /// Records that the endpoint rejected a second copy (a hedge) of the pending request `id` as a duplicate. This shows that the endpoint
    /// received the original request, so further copies cannot help.
    pub fn note_rejected_hedge(&mut self, id: RequestId) {
        self.requests.get_mut(&id).expect("the request is open").is_known_to_endpoint = true;
    }

    /// Records that the endpoint responded to the request `id`. `by` says which copy of the request got the response: the main attempt, or
    /// a duplicate (hedge).
    pub fn note_response(&mut self, id: RequestId, by: Try, now: Duration) {
        let request = &self.requests[&id];
        let RetryPolicy { kind, priority, .. } = request.policy;
        let sent = match (by, request.hedge) {
            (Try::Hedge, Some(hedge)) => hedge,
            _ => request.main,
        };
        let useful_hedges = if by == Try::Hedge { request.hedges } else { 0 };
        self.budget.refund(priority, request.failures + useful_hedges);
        let queue = self.queues.entry(kind).or_default();
        queue.note_response(sent.at, request.was_alone, now);
        if by == Try::Hedge {
            queue.note_lost_request(now);
        }

        let of_kind = self.requests.values_mut().filter(|other| other.policy.kind == kind);
        let copies = of_kind.flat_map(|other| std::iter::once(&mut other.main).chain(&mut other.hedge));
        for earlier in copies.filter(|copy| copy.number < sent.number) {
            earlier.overtaken_at.get_or_insert(now);
        }
    }

    /// Records a transient failure of the request's first attempt or of a retry, and starts the backoff. `retry_after` is the delay that
    /// the endpoint requested, if any. If a duplicate of a pending request fails, use `note_failed_hedge` instead.
    pub fn note_failure(&mut self, id: RequestId, retry_after: Option<Duration>, now: Duration) {
        let request = self.requests.get_mut(&id).expect("the request is open");
        let queue = self.queues.entry(request.policy.kind).or_default();
        let left = request.until.saturating_sub(now);

        let delay = request.policy.backoff.after(request.failures, left);
        let requested = match request.policy.priority {
            // Any `Retry-After` that an endpoint can send is long enough to miss the block.
            Priority::Block => None,
            // A duty loses value long before its response becomes useless.
            Priority::Usual => retry_after.map(|requested| requested.min(left / 2)),
        };
        request.backoff_until = now + with_retry_after(delay, requested, left);
        request.failures += 1;
        queue.next_try_at.get_or_insert(now);
    }

    /// Records that the duplicate (hedge) of a pending request failed with a transient error. The signer or beacon node is no longer
    /// working on that duplicate, so another may be sent after a backoff.
    pub fn note_failed_hedge(&mut self, id: RequestId, now: Duration) {
        let request = self.requests.get_mut(&id).expect("the request is open");
        let queue = self.queues.entry(request.policy.kind).or_default();

        let delay = request
            .policy
            .backoff
            .fit(now.saturating_sub(request.main.at), request.until.saturating_sub(now));
        request.backoff_until = now + delay;
        request.hedge = None;
        queue.next_hedge_at = request.backoff_until;
    }

    /// Decides whether to retry a failed request now.
    ///
    /// While all requests with the same `RetryPolicy::kind` are failing, only one of them is retried per interval, which is enough to
    /// detect a recovery. This keeps them from using up the endpoint's retry quota while it restarts.
    pub fn next_try(&mut self, id: RequestId, now: Duration) -> Next {
        let request = self.requests.get_mut(&id).expect("the request is open");
        let queue = self.queues.entry(request.policy.kind).or_default();
        if request.backoff_until.max(now) >= request.until {
            return Next::Never;
        }
        if now < request.backoff_until {
            return Next::WaitUntil(request.backoff_until);
        }

        let RetryPolicy { priority, backoff, lifetime, .. } = request.policy;
        let has_turn = priority == Priority::Block || queue.next_try_at.is_none_or(|at| at <= now);
        if !has_turn || !self.budget.spend(priority, request.failures == 1, now) {
            return Next::WaitUntil(now + POLL_INTERVAL);
        }

        if let Some(next_try_at) = &mut queue.next_try_at {
            let left = request.until - now;
            *next_try_at = now + backoff.fit(lifetime.saturating_sub(left) / 2, left);
        }
        self.tries += 1;
        request.main = Sent::new(now, self.tries);
        request.hedge = None;
        request.is_known_to_endpoint = false;
        Next::Send
    }

    /// Removes a request, whether or not it got a response.
    pub fn end(&mut self, id: RequestId) {
        self.requests.remove(&id);
    }
}
