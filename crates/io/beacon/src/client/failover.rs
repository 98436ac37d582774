//! Queries to the endpoints by their ranks. The best one is asked first and the next one when it fails or is slow, and the first good
//! answer wins. Aggregates are requested from all preferred endpoints at once. For the choice of the next endpoint, an overdue request
//! counts as failed. Its answer still wins if it comes first.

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

/// So many slots in a row may lack a block, and the head before them still counts as current.
const EMPTY_SLOTS: u64 = 4;

/// At most so many endpoints work on a heavy request at a time.
const HEAVY_AT_ONCE: usize = 2;

/// The position of the endpoint whose answer is used, with that answer; or the problems of all that were asked.
type Outcome<T> = Result<(usize, T), Vec<EndpointFailure>>;

impl Client {
    /// The same client, which notes for [`source`](Client::source) the endpoint that answers.
    pub fn noting_source(&self) -> Client {
        Client { source: Some(Arc::default()), ..self.clone() }
    }

    /// The position of the endpoint whose answer was the first to be used since [`noting_source`](Client::noting_source).
    pub fn source(&self) -> Option<u8> {
        self.source.as_ref()?.get().map(|position| u8::try_from(*position).unwrap_or(u8::MAX))
    }

    /// Returns the first valid answer of an endpoint.
    ///
    /// # Errors
    /// [`Error::Failed`] with the problem of each endpoint that was asked.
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

    /// Returns the answer that is worth most among those that come within the grace time after the first.
    ///
    /// # Errors
    /// [`Error::Failed`] with the problem of each endpoint that was asked.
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

    /// Asks the preferred endpoints. Then it turns to the reserve, one endpoint after the other, as long as all that were asked are
    /// overdue or have failed by their own fault.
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
            // Beside an endpoint with the followed head, another one is asked only once it has announced that head too.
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
            // A syncing beacon node may have answered from an old state, so its answer does not count.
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

    /// False also for an endpoint that nobody polls, unless it is the first.
    fn is_known_in_sync(&self, endpoint: &Endpoint) -> bool {
        let is_polled = self.is_watched() && !self.is_idle(endpoint.position);
        endpoint.state() == State::Healthy && (is_polled || endpoint.position == 0)
    }

    /// The sync status of the endpoint at this position, whatever it says.
    ///
    /// # Errors
    /// When the endpoint does not answer.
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

    /// Requests the sync status, and remembers whether the endpoint is behind.
    async fn sync_status(&self, endpoint: &Endpoint) -> Result<Syncing, Problem> {
        let status = self
            .exchange(endpoint, &self.sync_status_call(), &|response| self.read_sync_status(response))
            .await;
        endpoint.health.lock().behind = status.as_ref().ok().and_then(sync_problem);
        status
    }

    /// Decodes a sync status. Grandine says that it syncs, at a distance of 0, while it only loads old blocks. A beacon node that has
    /// not found its peers yet may say the same, so this machine's clock has to confirm the head.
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

    /// Decodes a sync status. An endpoint that is not synced counts as failed, so that the next one is asked.
    pub(super) fn read_synced(&self, response: &ApiResponse) -> Result<Syncing, Problem> {
        let status = self.read_sync_status(response)?;
        sync_problem(&status).map_or(Ok(status), Err)
    }

    pub(super) fn sync_status_call(&self) -> Call {
        Call::get(&self.inner.config, "node_syncing", "/eth/v1/node/syncing", Limits::SMALL)
    }
}

/// An endpoint whose request runs, and is not overdue.
struct InFlight {
    endpoint: Arc<Endpoint>,
    overdue_at: Instant,
}

/// The outcome of the preferred endpoints, or that of the reserve if they fail by their own fault or are overdue.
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

/// Records the time of the winning answer. The endpoints that were asked earlier would have taken at least as long.
fn record_latency(winner: &Endpoint, in_flight: &[InFlight], call: &Call, took: Duration) {
    let place = in_flight.iter().position(|one| one.endpoint.position == winner.position);
    for earlier in &in_flight[..place.unwrap_or(0)] {
        earlier.endpoint.latencies.lock().record(call.name, took);
    }
    winner.latencies.lock().record(call.name, took);
}

/// Whether the next waiting endpoint may be asked in addition to `in_flight`. An endpoint that is behind would quickly return an old answer,
/// so it is asked only when all synced ones have failed.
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
