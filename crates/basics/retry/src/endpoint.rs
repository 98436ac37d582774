//! The open requests to one signer or beacon node, and when each is repeated.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::backoff::{Backoff, with_retry_after};
use crate::budget::{Budget, Priority};
use crate::queue::Queue;

/// A request that waits for what happens to other requests looks again after this time.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// How many of a block's hedges need no evidence of a loss. At a signer, the last of them goes out when the attestations are due.
const TIMED_HEDGES: u32 = 5;

/// For how long a slow response counts. A signer with a single validator gets a request in each epoch.
const SLOWNESS_LASTS: Duration = Duration::from_secs(800);

/// How one request is pursued.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// Requests of one kind take about the same time, and share a queue.
    pub kind: &'static str,
    /// What the loss of the answer costs.
    pub priority: Priority,
    /// No companion is sent before this time has passed.
    pub hedge_after: Duration,
    /// The pauses after failures.
    pub backoff: Backoff,
    /// For how long the answer keeps its value.
    pub lifetime: Duration,
}

/// Names an open request. The methods of [`EndpointState`] panic if it has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(u64);

/// One of the two copies of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Try {
    /// The first try, or a fresh one after a failure.
    Main,
    /// The copy that goes beside an unanswered one.
    Hedge,
}

/// Whether to send a repetition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Send it now. The budget has paid for it.
    Send,
    /// Like `Send`, and cancel the request's earlier hedged copies, which count as failed.
    Replace,
    /// Ask the rule again at this moment.
    WaitUntil(Duration),
    /// Send none.
    Never,
}

/// One signer or beacon node.
#[derive(Debug, Default)]
pub struct EndpointState {
    budget: Budget,
    queues: BTreeMap<&'static str, Queue>,
    requests: BTreeMap<RequestId, Request>,
    /// How many tries were sent.
    tries: u64,
}

#[derive(Debug)]
struct Request {
    policy: RetryPolicy,
    until: Duration,
    main: Sent,
    hedge: Option<Sent>,
    /// Whether the party has shown that it has the main try.
    is_known_to_endpoint: bool,
    /// Whether it has found no open request of its kind.
    was_alone: bool,
    failures: u32,
    /// How many hedged copies were sent.
    hedges: u32,
    /// The end of the pause after the latest failure.
    backoff_until: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    at: Duration,
    /// Its place among all tries.
    number: u64,
    /// When a request of its kind that was sent later was first answered.
    overtaken_at: Option<Duration>,
}

impl Sent {
    fn new(at: Duration, number: u64) -> Sent {
        Sent { at, number, overtaken_at: None }
    }
}

impl EndpointState {
    /// Notes that a request is sent for the first time. It is open until [`EndpointState::end`].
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

    /// Whether to hedge a pending request now.
    ///
    /// While the endpoint works through earlier requests, this one is in its queue, and a hedge would only lengthen that. The latest copy
    /// counts as lost if a later request has overtaken it, or if the responses have stopped. A block has no time for such evidence, so its
    /// first hedges go out on a timer.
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
                ((latest.at.max(queue.last_response_at) + timeout).max(queue.next_hedge_at), Next::Send)
            }
        };
        let is_first = request.failures == 0 && request.hedges == 0;
        if now < due.max(request.backoff_until) || !self.budget.spend(priority, is_first, now) {
            return Next::WaitUntil(now + LOOK_AGAIN);
        }

        self.tries += 1;
        request.hedge = Some(Sent::new(now, self.tries));
        request.hedges += 1;
        if next == Next::Send {
            queue.note_hedge(now);
        }
        next
    }

    /// When a block's next hedge is due. `None` for other requests, and once the timed hedges are used up.
    ///
    /// The interval is fixed, unless the endpoint has lately needed longer than that for a response. It would then fall further behind with
    /// each copy, and delay the attestations.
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
            return Some(latest.at + 2 * latest.at.saturating_sub(request.main.at));
        }
        Some(latest.at + interval)
    }

    /// Notes that the companion was refused as a duplicate. The party has the main try then, so no further companion can help.
    pub fn note_rejected_hedge(&mut self, id: RequestId) {
        self.requests.get_mut(&id).expect("the request is open").is_known_to_endpoint = true;
    }

    /// Notes that a try has brought the answer.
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
            queue.note_lost_request();
        }

        let of_kind = self.requests.values_mut().filter(|other| other.policy.kind == kind);
        let copies = of_kind.flat_map(|other| std::iter::once(&mut other.main).chain(&mut other.hedge));
        for earlier in copies.filter(|copy| copy.number < sent.number) {
            earlier.overtaken_at.get_or_insert(now);
        }
    }

    /// Notes that the main try has failed in a way that may pass. The party may have named a pause.
    pub fn note_failure(&mut self, id: RequestId, retry_after: Option<Duration>, now: Duration) {
        let request = self.requests.get_mut(&id).expect("the request is open");
        let queue = self.queues.entry(request.policy.kind).or_default();
        let left = request.until.saturating_sub(now);

        let delay = request.policy.backoff.after(request.failures, left);
        let requested = match request.policy.priority {
            // The block would be lost by the end of any pause that a party can name.
            Priority::Block => None,
            // A duty loses value long before its answer is useless.
            Priority::Usual => retry_after.map(|requested| requested.min(left / 2)),
        };
        request.backoff_until = now + with_retry_after(delay, requested, left);
        request.failures += 1;
        queue.next_try_at.get_or_insert(now);
    }

    /// Notes that the companion has failed in a way that may pass. It is in no queue then, so another can take its place after a pause.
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

    /// Whether a failed request is tried afresh now.
    ///
    /// While all requests of a kind fail, one try in each pause shows as much as many. So the budget outlasts a party's restart.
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
            return Next::WaitUntil(now + LOOK_AGAIN);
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

    /// Forgets a request, with or without an answer.
    pub fn end(&mut self, id: RequestId) {
        self.requests.remove(&id);
    }
}
