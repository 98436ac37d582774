//! One request to one endpoint: its forms, and for how long it is waited for (docs/protocol/beacon-requests.md).
//!
//! Beacon nodes are slow together when the chain does not finalize. A request that is cancelled and repeated then never gets an answer,
//! and adds to the load. So a *pursued* request goes on until its answer is useless. After its timeout it is only *overdue*.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Client;
use super::call::{ApiResponse, Call};
use super::endpoint::Endpoint;
use crate::error::Problem;

impl Client {
    /// The same client, for requests whose answers become useless at this moment. Without one, an answer is of use for a slot.
    pub fn until(&self, deadline: Instant) -> Client {
        Client { deadline: Some(deadline), ..self.clone() }
    }

    /// After this time from now the request is cancelled.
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

    /// Whether the request would go on after its timeout.
    pub(super) fn outlasts_timeout(&self, call: &Call) -> bool {
        self.time_limit(call) > call.timeout
    }

    /// Sends the request to one endpoint of the right network, and reads the answer.
    ///
    /// Of two forms, the one that has worked last comes first. The other follows a failure, because the beacon node may be updated.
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
        match self.request_with_retries(endpoint, first).await.and_then(|response| read(&response)) {
            Err(problem) if form.may_avoid(&problem, took_plainer) => {}
            result => return result,
        }
        let value = read(&self.request_with_retries(endpoint, second).await?)?;
        endpoint.note_form(call.name, !took_plainer);
        Ok(value)
    }

    /// Sends the request once, in its own form, and cancels it after this time.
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

    /// The future is boxed because it is large, and its callers would hold several copies.
    async fn send(&self, endpoint: &Endpoint, call: &Call) -> Result<ApiResponse, Problem> {
        Box::pin(async {
            endpoint.verify(&self.inner).await?;
            endpoint.send(call).await
        })
        .await
    }
}
