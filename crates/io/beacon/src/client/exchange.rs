//! Sends one request to one endpoint, and enforces its time limit. If needed, retries the request in a fallback form, such as an older path
//! or JSON instead of SSZ (docs/protocol/beacon-requests.md).
//!
//! When the chain does not finalize, all beacon nodes tend to be slow at once. If each slow request were cancelled and resent, none would
//! get a response, and the load would grow.
//!
//! So a request with `Call::is_retried` is not cancelled at its timeout. It only becomes *overdue*, and any retry runs alongside it. An
//! overdue request is cancelled at the deadline set with `Client::until`, or after one slot if there is none.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Client;
use super::call::{ApiResponse, Call};
use super::endpoint::Endpoint;
use crate::error::Problem;

impl Client {
    /// Returns a clone of this client whose slow requests may keep running until `deadline`.
    ///
    /// This affects only the requests that `retries_queries` or `retries_submissions` in the config covers. Such a request keeps running
    /// after its normal timeout, by default until one slot after it was sent. `deadline` replaces that default, but never shortens the
    /// normal timeout.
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

    /// Whether `call` keeps running after `call.timeout`, because a late response is still useful. This requires both of the following:
    ///
    /// - `call.is_retried` is set.
    /// - The client's deadline is later than the timeout. The deadline is set with `Client::until`, and defaults to one slot from now.
    pub(super) fn outlasts_timeout(&self, call: &Call) -> bool {
        self.time_limit(call) > call.timeout
    }

    /// Sends the request to one endpoint, after verifying that it is on the right chain, and decodes the response with `read`.
    ///
    /// Some requests have a second form (`call.plainer_form`), such as an older API path or JSON instead of SSZ. The form that last worked
    /// at this endpoint is tried first. If it fails, the other may be tried, because the beacon node may have been updated.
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

    /// Sends the request once, decodes the response with `read`, and cancels the request after `limit`. Unlike `exchange`, this never
    /// retries, not even with JSON instead of SSZ or with an older API path.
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

    /// Verifies that the endpoint is on the cluster's chain, and sends the request.
    ///
    /// The inner future is large. It is boxed because each caller's future would otherwise embed it several times.
    async fn send(&self, endpoint: &Endpoint, call: &Call) -> Result<ApiResponse, Problem> {
        Box::pin(async {
            endpoint.verify(&self.inner).await?;
            endpoint.send(call).await
        })
        .await
    }
}
