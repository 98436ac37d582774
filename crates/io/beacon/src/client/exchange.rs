//! Sends one request to one endpoint, and enforces its deadline. If needed, retries it in a fallback form, such as an older path or JSON
//! instead of SSZ (docs/protocol/beacon-requests.md).
//!
//! When the chain does not finalize, all beacon nodes tend to be slow at once. A request that is cancelled and resent would then never get
//! a response, and would add to the load. So if `Call::is_retried` is set, the timeout only marks the request as *overdue*. The request
//! keeps running until its response is no longer useful.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Client;
use super::call::{ApiResponse, Call};
use super::endpoint::Endpoint;
use crate::error::Problem;

impl Client {
    /// Returns a clone of this client for requests whose responses become useless at `deadline`. Without a deadline, a response stays
    /// useful for one slot.
    pub fn until(&self, deadline: Instant) -> Client {
        Client { deadline: Some(deadline), ..self.clone() }
    }

    /// Returns how long the request may run, from now, before it is cancelled.
    pub(super) fn time_limit(&self, call: &Call) -> Duration {
        if !call.is_retried {
            return call.timeout;
        }
        let left = match self.deadline {
            Some(deadline) => deadline.saturating_duration_since(Instant::now()),
            None => self.slot_duration(),
        };
        // The limit appears in messages, which need no fractions of a millisecond.
        let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        Duration::from_millis(left_ms).max(call.timeout)
    }

    /// Whether `call` keeps running after its timeout, instead of being cancelled. This requires `is_retried`, which makes the timeout
    /// trigger a retry in parallel. The deadline for a useful response must also be later than the timeout.
    pub(super) fn outlasts_timeout(&self, call: &Call) -> bool {
        self.time_limit(call) > call.timeout
    }

    /// Sends the request to one endpoint, after verifying its network, and decodes the response.
    ///
    /// If the request has a fallback form, the form that worked last is tried first. The other is tried after a failure, because the beacon
    /// node may have been updated.
    pub(crate) async fn exchange<T>(
        &self,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        let Some(form) = &call.plainer_form else {
            return read(&self.request_with_retries(endpoint, call).await?);
        };
        let plainer = form.of(call);
        let took_plainer = endpoint.takes_plainer_form(call.name, form.preferred_for());
        let (first, second) = if took_plainer { (&plainer, call) } else { (call, &plainer) };

        let result = self.request_with_retries(endpoint, first).await.and_then(|response| read(&response));
        let rate_limits =
            endpoint.count_rate_limits(call.name, result.as_ref().is_err_and(Problem::is_rate_limit));
        match result {
            Err(problem) if form.may_avoid(&problem, took_plainer, rate_limits) => {}
            result => return result,
        }

        let value = read(&self.request_with_retries(endpoint, second).await?)?;
        endpoint.note_form(call.name, !took_plainer);
        Ok(value)
    }

    /// Sends the request once, without trying its fallback form, and cancels it after `limit`.
    pub(crate) async fn exchange_within<T>(
        &self,
        limit: Duration,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        read(&self.send_within(limit, endpoint, call).await?)
    }

    async fn request_with_retries(&self, endpoint: &Endpoint, call: &Call) -> Result<ApiResponse, Problem> {
        let limit = self.time_limit(call);
        if limit <= call.timeout {
            return self.send_within(limit, endpoint, call).await;
        }

        let started = Instant::now();
        let main = async {
            let mut request = pin!(self.send_within(limit, endpoint, call));
            if let Ok(result) = timeout(call.timeout, &mut request).await {
                return result;
            }
            if self.has_several() {
                endpoint.health.lock().note_overdue(started.into_std(), call.timeout);
            }
            request.await
        };

        // A failure goes to the caller, who has other endpoints to try first.
        let retried = endpoint.retrier.start(call.retry_policy(limit));
        retried.send(main, || self.send_within(limit, endpoint, call), |_| false).await
    }

    async fn send_within(
        &self,
        limit: Duration,
        endpoint: &Endpoint,
        call: &Call,
    ) -> Result<ApiResponse, Problem> {
        endpoint.await_first_lookup().await;
        timeout(limit, self.send(endpoint, call)).await.unwrap_or(Err(Problem::TimedOut(limit)))
    }

    /// Verifies the endpoint's network, and sends the request. The future is boxed because it is large, and its callers would hold several
    /// copies.
    async fn send(&self, endpoint: &Endpoint, call: &Call) -> Result<ApiResponse, Problem> {
        Box::pin(async {
            endpoint.verify(&self.inner).await?;
            endpoint.send(call).await
        })
        .await
    }
}
