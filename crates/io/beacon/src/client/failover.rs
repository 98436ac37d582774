//! Sends a query to the endpoints in rank order, with failover and hedging. The best endpoint is queried first, and the next one if it
//! fails or is slow. The first good response wins. Aggregates are requested from all preferred endpoints at once.
//!
//! A request may keep running past its timeout. The next endpoint is then queried as if that request had failed. The late response is still
//! used if it is the first to arrive.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, sleep_until, timeout};

use super::Client;
use super::call::{ApiResponse, Call, Limits};
use super::endpoint::Endpoint;
use super::gather::gather;
use super::health::State;
use super::ranking::Order;
use super::read;
use super::reporting::now_s;
use crate::api::Syncing;
use crate::error::{EndpointFailure, Error, Problem};

/// A head that is at most this many slots old still counts as current, because that many consecutive slots may be empty.
const EMPTY_SLOTS: u64 = 4;

/// The maximum number of endpoints that work on one expensive request at the same time.
const HEAVY_AT_ONCE: usize = 2;

/// The result of querying several endpoints: the winning endpoint's position and response, or the failure of each queried endpoint.
type Outcome<T> = Result<(usize, T), Vec<EndpointFailure>>;

impl Client {
    /// Returns a clone of this client that records which endpoint's response it uses. Read the result with [`source`](Client::source).
    pub fn noting_source(&self) -> Client {
        Client { source: Some(Arc::default()), ..self.clone() }
    }

    /// Returns which endpoint served this client's first successful query, as an index into the configured list. Only a client created by
    /// [`noting_source`](Client::noting_source) records this. Returns `None` for other clients, or if no query has succeeded yet.
    pub fn source(&self) -> Option<u8> {
        self.source.as_ref()?.get().map(|position| u8::try_from(*position).unwrap_or(u8::MAX))
    }

    /// Queries the endpoints with failover, and returns the first valid response.
    ///
    /// # Errors
    /// [`Error::Failed`] with the problem of each queried endpoint.
    pub(crate) async fn first_response<T: Send>(
        &self,
        call: Call,
        read: impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync,
    ) -> Result<T, Error> {
        let order = if call.needs_head { self.order_by_head() } else { self.order() };
        let started = self.begin_request(&call);
        let outcome = self.race_endpoints(order, &call, &read).await;
        self.finish_request(outcome, &call, started)
    }

    /// Queries the endpoints in parallel, and returns the response that `worth` scores highest. After the first valid response, it waits at
    /// most `ClientConfig::grace` for the rest.
    ///
    /// Last-resort endpoints (`Ranking::reserve`) are queried only if the others fail or are overdue.
    ///
    /// # Errors
    /// [`Error::Failed`] with the problem of each queried endpoint.
    pub(crate) async fn best_response<T: Send>(
        &self,
        call: Call,
        read: impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync,
        worth: impl Fn(&T) -> usize + Send + Sync,
    ) -> Result<T, Error> {
        let Order { preferred, reserve } = self.order();
        let started = self.begin_request(&call);
        let of_preferred = Box::pin(self.best_response_of(&preferred, &call, &read, &worth));
        let of_reserve =
            Box::pin(self.race_endpoints(Order { preferred: Vec::new(), reserve }, &call, &read));
        let overdue_after = if self.outlasts_timeout(&call) { Some(call.timeout) } else { None };
        let outcome = or_reserve(of_preferred, overdue_after, of_reserve).await;
        self.finish_request(outcome, &call, started)
    }

    async fn best_response_of<T: Send>(
        &self,
        preferred: &[Arc<Endpoint>],
        call: &Call,
        read: &(impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync),
        worth: &(impl Fn(&T) -> usize + Send + Sync),
    ) -> Outcome<T> {
        let is_awaited =
            |endpoint: &Endpoint| endpoint.state() == State::Healthy && !self.lacks_head(endpoint.position);
        let timeout = |responses: &[Option<Result<T, Problem>>]| {
            let mut running = preferred.iter().zip(responses).filter(|(_, response)| response.is_none());
            if responses.iter().flatten().any(Result::is_ok) {
                let is_worth_waiting = running.any(|(endpoint, _)| is_awaited(endpoint));
                return Some(if is_worth_waiting { self.inner.config.grace } else { Duration::ZERO });
            }
            let is_denied = responses
                .iter()
                .flatten()
                .any(|response| response.as_ref().is_err_and(|problem| !problem.is_own_fault()));
            let are_all_silent = running.all(|(endpoint, _)| endpoint.is_silent());
            if !is_denied {
                return None;
            }
            Some(if are_all_silent { Duration::ZERO } else { call.timeout })
        };
        let requests: Vec<_> =
            preferred.iter().map(|endpoint| self.try_endpoint(endpoint, call, read)).collect();
        let responses = gather(requests, timeout).await;
        let mut values = Vec::new();
        let mut failures = Vec::new();
        for (endpoint, response) in preferred.iter().zip(responses) {
            match response {
                Some(Ok(value)) => values.push((endpoint.position, value)),
                Some(Err(problem)) => failures.push(endpoint.failure(problem)),
                None => {}
            }
        }
        values.into_iter().min_by_key(|(_, value)| Reverse(worth(value))).ok_or(failures)
    }

    fn begin_request(&self, call: &Call) -> Instant {
        self.inner.metrics.request(call.name);
        Instant::now()
    }

    fn finish_request<T>(&self, outcome: Outcome<T>, call: &Call, started: Instant) -> Result<T, Error> {
        self.count_finished(call.name, started, outcome.is_err());
        let (position, value) = outcome.map_err(|failures| Error::Failed { request: call.name, failures })?;
        if let Some(source) = &self.source {
            let _ = source.set(position);
        }
        Ok(value)
    }

    /// Races the endpoints in `order.preferred`, and returns the first valid response.
    ///
    /// If they all fail or time out, tries the last-resort endpoints in `order.reserve` one at a time. These are only meant to replace
    /// broken endpoints. So once any endpoint has given a legitimate negative response, such as "not found", no further last-resort
    /// endpoint is tried.
    async fn race_endpoints<T: Send>(
        &self,
        order: Order,
        call: &Call,
        read: &(impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync),
    ) -> Outcome<T> {
        let hedge_delay = self.hedge_delay(order.preferred.first(), call);
        let outlasts_timeout = self.outlasts_timeout(call);
        let mut waiting = VecDeque::from(order.preferred);
        let mut reserve = VecDeque::from(order.reserve);
        let mut in_flight: Vec<InFlight> = Vec::new();
        let mut running = FuturesUnordered::new();
        let mut failures = Vec::new();
        loop {
            if in_flight.is_empty() && waiting.is_empty() {
                if !are_own_faults(&failures) {
                    return Err(failures);
                }
                waiting.extend(reserve.pop_front());
            }
            // While an endpoint with the followed head is in flight, hedge only to endpoints that have announced that head too.
            let needs_head = call.needs_head && in_flight.iter().any(|one| self.has_head(&one.endpoint));
            if needs_head {
                waiting.make_contiguous().sort_by_cached_key(|endpoint| !self.has_head(endpoint));
            }
            if can_hedge(&waiting, &in_flight, call)
                && (!needs_head || self.has_head(&waiting[0]))
                && let Some(endpoint) = waiting.pop_front()
            {
                let started = Instant::now();
                in_flight.push(InFlight { endpoint: endpoint.clone(), overdue_at: started + call.timeout });
                running.push(async move {
                    let result = self.try_endpoint(&endpoint, call, read).await;
                    (endpoint, started.elapsed(), result)
                });
            } else if running.is_empty() {
                return Err(failures);
            }
            let overdue_at =
                if outlasts_timeout { in_flight.first().map(|one| one.overdue_at) } else { None };
            tokio::select! {
                Some((endpoint, took, result)) = running.next() => match result {
                    Ok(value) => {
                        record_latency(&endpoint, &in_flight, call, took);
                        return Ok((endpoint.position, value));
                    }
                    Err(problem) => {
                        if !problem.is_own_fault() {
                            waiting.retain(|other| !other.is_silent());
                        }
                        in_flight.retain(|one| one.endpoint.position != endpoint.position);
                        failures.push(endpoint.failure(problem));
                    }
                },
                () = sleep(hedge_delay), if can_hedge(&waiting, &in_flight, call) => {}
                () = sleep_until(overdue_at.unwrap_or_else(Instant::now).into()), if overdue_at.is_some() => {
                    in_flight.remove(0);
                }
            }
        }
    }

    fn hedge_delay(&self, first: Option<&Arc<Endpoint>>, call: &Call) -> Duration {
        let longest = self.inner.config.hedge_delay;
        match (call.hedge_delay, first) {
            (Some(delay), _) => delay,
            (None, Some(first)) => first.latencies.lock().hedge_delay(call.name, call.is_heavy(), longest),
            (None, None) => longest,
        }
    }

    /// Sends the request to one endpoint, and updates the endpoint's health from the result.
    async fn try_endpoint<T>(
        &self,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&ApiResponse) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        let mut result = self.exchange(endpoint, call, read).await;
        if call.needs_sync && result.is_ok() && !self.is_known_in_sync(endpoint) {
            // A syncing beacon node may have responded from an old state, so discard its response.
            let status = self.sync_status(endpoint).await;
            if let Ok(status) = status
                && let Some(problem) = sync_problem(&status)
            {
                result = Err(problem);
            }
        }
        self.update_health(endpoint, &result);
        result
    }

    /// Whether the endpoint can be assumed to be synced, without requesting its sync status now. Both of these must hold:
    ///
    /// - It is not known to be failing or behind.
    /// - Its sync status is polled in the background, or it is the primary (first configured) endpoint.
    fn is_known_in_sync(&self, endpoint: &Endpoint) -> bool {
        let is_polled = self.is_watched() && !self.is_idle(endpoint.position);
        endpoint.state() == State::Healthy && (is_polled || endpoint.position == 0)
    }

    /// Fetches the sync status of the endpoint at this position, and returns it even if the endpoint is not synced.
    ///
    /// # Errors
    /// The endpoint does not respond.
    pub async fn syncing_at(&self, position: usize) -> Result<Syncing, Error> {
        let endpoint = &self.inner.endpoints[position];
        let call = self.sync_status_call();
        let started = self.begin_request(&call);
        let status = self.sync_status(endpoint).await;
        self.update_health(endpoint, &status);
        self.at(position).count_finished(call.name, started, status.is_err());
        status.map_err(|problem| Error::Failed {
            request: call.name,
            failures: vec![endpoint.failure(problem)],
        })
    }

    async fn sync_status(&self, endpoint: &Endpoint) -> Result<Syncing, Problem> {
        let status = self
            .exchange(endpoint, &self.sync_status_call(), &|response| self.read_sync_status(response))
            .await;
        endpoint.health.lock().behind = status.as_ref().ok().and_then(sync_problem);
        status
    }

    /// Decodes a sync status. Grandine reports that it is syncing, at distance 0, while it is only backfilling old blocks. A beacon node
    /// without peers may report the same, so this counts as synced only if the head is current by the local clock.
    pub(super) fn read_sync_status(&self, response: &ApiResponse) -> Result<Syncing, Problem> {
        let mut status: Syncing = read::data(response)?;
        let followed = self.inner.followed.read();
        if let Some(spec) = followed.as_ref().or(self.inner.config.chain.as_ref().map(|known| &known.spec)) {
            let present = now_s().saturating_sub(spec.genesis.genesis_time) * 1_000 / spec.slot_duration_ms;
            status.is_syncing &=
                status.sync_distance.0 > 0 || present.abs_diff(status.head_slot.0) > EMPTY_SLOTS;
        }
        Ok(status)
    }

    /// Decodes a sync status. An endpoint that is not synced counts as failed, so that the next one is queried.
    pub(super) fn read_synced(&self, response: &ApiResponse) -> Result<Syncing, Problem> {
        let status = self.read_sync_status(response)?;
        sync_problem(&status).map_or(Ok(status), Err)
    }

    pub(super) fn sync_status_call(&self) -> Call {
        Call::get(&self.inner.config, "node_syncing", "/eth/v1/node/syncing", Limits::SMALL)
    }
}

/// An endpoint whose request is still running and has not exceeded its timeout.
struct InFlight {
    endpoint: Arc<Endpoint>,
    overdue_at: Instant,
}

/// Awaits `preferred`, the request to the preferred endpoints, and falls back to `reserve`, the request to the last-resort endpoints.
/// `reserve` starts in two cases:
///
/// - `preferred` takes longer than `overdue_after`. Both requests then run in parallel.
/// - `preferred` fails because all its endpoints are faulty.
///
/// An endpoint that merely lacks the requested data is not faulty. If `preferred` fails with such a response, its errors are returned
/// without waiting for `reserve`.
async fn or_reserve<T>(
    preferred: impl Future<Output = Outcome<T>>,
    overdue_after: Option<Duration>,
    reserve: impl Future<Output = Outcome<T>>,
) -> Outcome<T> {
    let mut preferred = pin!(preferred);
    let mut reserve = pin!(reserve);
    let in_time = match overdue_after {
        Some(limit) => timeout(limit, &mut preferred).await.ok(),
        None => Some(preferred.as_mut().await),
    };
    let first = match in_time {
        Some(outcome) => Either::Left(outcome),
        None => match select(preferred.as_mut(), reserve.as_mut()).await {
            Either::Left((outcome, _)) => Either::Left(outcome),
            Either::Right((outcome, _)) => Either::Right(outcome),
        },
    };
    match first {
        Either::Left(Err(failures)) if are_own_faults(&failures) => {
            reserve.await.map_err(|of_reserve| [failures, of_reserve].concat())
        }
        Either::Right(Err(of_reserve)) => preferred.await.map_err(|failures| [failures, of_reserve].concat()),
        Either::Left(outcome) | Either::Right(outcome) => outcome,
    }
}

fn are_own_faults(failures: &[EndpointFailure]) -> bool {
    failures.iter().all(|failure| failure.problem.is_own_fault())
}

/// Records a latency sample after one request went to several endpoints, and `winner` was the first to succeed.
///
/// Endpoints that were queried before `winner` and have not responded yet get the same sample. Their real latency is unknown, but is at
/// least `took`.
fn record_latency(winner: &Endpoint, in_flight: &[InFlight], call: &Call, took: Duration) {
    let place = in_flight.iter().position(|one| one.endpoint.position == winner.position);
    for earlier in &in_flight[..place.unwrap_or(0)] {
        earlier.endpoint.latencies.lock().record(call.name, took);
    }
    winner.latencies.lock().record(call.name, took);
}

/// Whether the next waiting endpoint may be queried in addition to `in_flight`. An endpoint that is behind would quickly return stale data,
/// so it is queried only when all synced ones have failed.
fn can_hedge(waiting: &VecDeque<Arc<Endpoint>>, in_flight: &[InFlight], call: &Call) -> bool {
    let is_behind = |endpoint: &Endpoint| endpoint.state() == State::Syncing;
    waiting
        .front()
        .is_some_and(|next| !is_behind(next) || in_flight.iter().all(|one| is_behind(&one.endpoint)))
        && (!call.is_heavy() || in_flight.len() < HEAVY_AT_ONCE)
}

fn sync_problem(status: &Syncing) -> Option<Problem> {
    match status {
        Syncing { is_syncing: true, sync_distance, .. } => {
            Some(Problem::Syncing { distance: sync_distance.0 })
        }
        Syncing { el_offline: true, .. } | Syncing { is_optimistic: true, .. } => Some(Problem::NoExecution),
        _ => None,
    }
}
