//! Runs the [`retry`] policy against a real clock. The policy retries failed requests, and hedges slow ones by sending a copy in parallel.

use std::pin::pin;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use retry::{Next, RequestId, RetryPolicy, Try};
use tokio::time::{Instant, sleep_until};

/// The retry state of one endpoint (a signer or a beacon node): its pending requests and its retry budget.
#[derive(Debug)]
pub struct Retrier {
    rule: Mutex<retry::EndpointState>,
    started: Instant,
}

/// A handle for one request across all of its attempts. Dropping it ends the request.
#[derive(Debug)]
pub struct RetriedRequest<'a> {
    retrier: &'a Retrier,
    id: RequestId,
}

impl Default for Retrier {
    fn default() -> Retrier {
        Retrier { rule: Mutex::default(), started: Instant::now() }
    }
}

impl Retrier {
    /// Adds a request to this endpoint's pending requests, and returns the handle that times its retries according to `policy`. This sends
    /// nothing, so the caller must send the first attempt immediately.
    pub fn start(&self, policy: RetryPolicy) -> RetriedRequest<'_> {
        RetriedRequest { retrier: self, id: self.rule.lock().begin(policy, self.started.elapsed()) }
    }
}

impl RetriedRequest<'_> {
    /// Awaits the `main` attempt, and returns the first successful result. While `main` is slow, calls `hedge` to send parallel copies of
    /// the request, as the retry policy allows. Each attempt needs its own timeout.
    ///
    /// # Errors
    ///
    /// Returns the error of `main`, never that of a copy. But the server may have rejected `main` only because a copy arrived first. So if
    /// `may_concern_duplicate` is true for the error, the pending copies are awaited, and the call succeeds if one of them does.
    pub async fn send<T, E, F>(
        &self,
        main: impl Future<Output = Result<T, E>>,
        hedge: impl Fn() -> F,
        may_concern_duplicate: impl Fn(&E) -> bool,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let mut main = pin!(main);
        // A hedge stays open when the next one is sent, because it may only be slow. An overtaken one is cancelled, or hanging hedges
        // would fill all connections.
        let mut hedges = FuturesUnordered::<F>::new();
        let note_hedge_response =
            |_: &T| self.retrier.rule.lock().note_response(self.id, Try::Hedge, self.now());

        loop {
            tokio::select! {
                biased;
                result = &mut main => {
                    if result.as_ref().is_err_and(&may_concern_duplicate) {
                        while let Some(of_hedge) = hedges.next().await {
                            if of_hedge.is_ok() {
                                return of_hedge.inspect(note_hedge_response);
                            }
                        }
                    }
                    return result.inspect(|_| self.note_response());
                }
                Some(result) = hedges.next() => match result {
                    Ok(_) => return result.inspect(note_hedge_response),
                    Err(error) if may_concern_duplicate(&error) => self.retrier.rule.lock().note_rejected_hedge(self.id),
                    Err(_) => self.retrier.rule.lock().note_failed_hedge(self.id, self.now()),
                },
                next @ (Next::Send | Next::Replace) = self.wait_for(retry::EndpointState::next_hedge) => {
                    if next == Next::Replace {
                        hedges.clear();
                    }
                    hedges.push(hedge());
                }
            }
        }
    }

    /// Records that the endpoint has responded, which updates its latency estimate and retry budget. [`RetriedRequest::send`] does this
    /// automatically, so call this only if you send the attempts yourself.
    pub fn note_response(&self) {
        self.retrier.rule.lock().note_response(self.id, Try::Main, self.now());
    }

    /// Records a transient failure, and waits until the next attempt is due. Returns false if there will be no further attempt.
    pub async fn wait_for_next_try(&self, retry_after: Option<Duration>) -> bool {
        self.retrier.rule.lock().note_failure(self.id, retry_after, self.now());
        self.wait_for(retry::EndpointState::next_try).await != Next::Never
    }

    async fn wait_for(&self, next: fn(&mut retry::EndpointState, RequestId, Duration) -> Next) -> Next {
        loop {
            let next = next(&mut self.retrier.rule.lock(), self.id, self.now());
            match next {
                Next::WaitUntil(moment) => sleep_until(self.retrier.started + moment).await,
                decision => return decision,
            }
        }
    }

    fn now(&self) -> Duration {
        self.retrier.started.elapsed()
    }
}

impl Drop for RetriedRequest<'_> {
    fn drop(&mut self) {
        self.retrier.rule.lock().end(self.id);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use retry::{Backoff, Priority};
    use tokio::sync::Notify;

    use super::*;

    const POLICY: RetryPolicy = RetryPolicy {
        kind: "block",
        priority: Priority::Block,
        hedge_after: Duration::ZERO,
        backoff: Backoff::between_ms(1, 1),
        lifetime: Duration::from_secs(3_600),
    };

    #[tokio::test]
    async fn another_hedge_takes_the_place_of_one_that_has_failed() {
        let results = Mutex::new(vec![Ok(7), Err(503)]);
        let hedge = || async { results.lock().pop().expect("none follows the answer") };
        assert_eq!(
            Retrier::default().start(POLICY).send(std::future::pending(), hedge, |_| false).await,
            Ok(7)
        );
    }

    #[tokio::test]
    async fn a_slow_hedge_still_supplies_the_response_when_its_successor_is_refused() {
        let sent = AtomicUsize::new(0);
        let is_successor_refused = Notify::new();
        let hedge = || async {
            if sent.fetch_add(1, Ordering::Relaxed) == 0 {
                is_successor_refused.notified().await;
                return Ok(7);
            }
            is_successor_refused.notify_one();
            Err(412)
        };
        assert_eq!(
            Retrier::default().start(POLICY).send(std::future::pending(), hedge, |_| true).await,
            Ok(7)
        );
    }

    #[tokio::test]
    async fn a_hedge_supplies_a_response_but_never_a_failure_whichever_ends_first() {
        let cases = [(Ok(1), Err(2), Ok(1)), (Err(1), Ok(2), Ok(2)), (Err(1), Err(2), Err(1))];
        for (of_main, of_hedge, expected) in cases {
            for does_main_end_first in [false, true] {
                let is_hedge_sent = Notify::new();
                let has_main_ended = Notify::new();
                let main = async {
                    is_hedge_sent.notified().await;
                    has_main_ended.notify_one();
                    of_main
                };
                let sent = AtomicUsize::new(0);
                let hedge = || async {
                    // Further hedges follow at once, and are rejected as duplicates.
                    if sent.fetch_add(1, Ordering::Relaxed) > 0 {
                        return Err(3);
                    }
                    is_hedge_sent.notify_one();
                    if does_main_end_first {
                        has_main_ended.notified().await;
                    }
                    of_hedge
                };
                assert_eq!(Retrier::default().start(POLICY).send(main, hedge, |_| true).await, expected);
            }
        }
    }

    #[tokio::test]
    async fn an_overtaken_hedge_gives_its_connection_to_the_next_one() {
        let retrier = Retrier::default();
        let policy = RetryPolicy { priority: Priority::Usual, ..POLICY };
        let connection = tokio::sync::Mutex::new(());
        let sent = AtomicUsize::new(0);
        let hedge = || async {
            let _connection = connection.lock().await;
            if sent.fetch_add(1, Ordering::Relaxed) == 0 {
                retrier.start(policy).note_response();
                std::future::pending::<()>().await;
            }
            Ok::<_, ()>(7)
        };

        assert_eq!(retrier.start(policy).send(std::future::pending(), hedge, |_| false).await, Ok(7));
    }
}
