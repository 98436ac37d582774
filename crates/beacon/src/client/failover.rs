//! Queries to the endpoints by their ranks. The best one is asked first and the next one when it fails or is slow, and the first good
//! answer wins. Aggregates are requested from all preferred endpoints at once.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};

use super::Client;
use super::call::{Answer, Call, Limits};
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
    pub(crate) async fn first<T: Send>(
        &self,
        call: Call,
        read: impl Fn(&Answer) -> Result<T, Problem> + Send + Sync,
    ) -> Result<T, Error> {
        let Order { preferred, reserve } = if call.needs_head { self.order_by_head() } else { self.order() };
        let started = self.begin(&call);
        let outcome = self.race(preferred, &call, &read).await;
        self.conclude(outcome, reserve, &call, &read, started).await
    }

    /// Returns the answer that is worth most among those that come within the grace time after the first.
    ///
    /// # Errors
    /// [`Error::Failed`] with the problem of each endpoint that was asked.
    pub(crate) async fn fullest<T: Send>(
        &self,
        call: Call,
        read: impl Fn(&Answer) -> Result<T, Problem> + Send + Sync,
        worth: impl Fn(&T) -> usize + Send + Sync,
    ) -> Result<T, Error> {
        let (Order { preferred, reserve }, started) = (self.order(), self.begin(&call));
        let is_awaited =
            |endpoint: &Endpoint| endpoint.state() == State::Healthy && !self.lacks_head(endpoint.position);
        let patience = |answers: &[Option<Result<T, Problem>>]| {
            let mut running = preferred.iter().zip(answers).filter(|(_, answer)| answer.is_none());
            if answers.iter().flatten().any(Result::is_ok) {
                let is_worth_waiting = running.any(|(endpoint, _)| is_awaited(endpoint));
                return Some(if is_worth_waiting { self.inner.config.grace } else { Duration::ZERO });
            }
            let is_denied = answers
                .iter()
                .flatten()
                .any(|answer| answer.as_ref().is_err_and(|problem| !problem.is_own_fault()));
            (is_denied && running.all(|(endpoint, _)| endpoint.is_silent())).then_some(Duration::ZERO)
        };
        let requests: Vec<_> =
            preferred.iter().map(|endpoint| self.attempt(endpoint, &call, &read)).collect();
        let answers = gather(requests, patience).await;
        let (mut values, mut failures) = (Vec::new(), Vec::new());
        for (endpoint, answer) in preferred.iter().zip(answers) {
            match answer {
                Some(Ok(value)) => values.push((endpoint.position, value)),
                Some(Err(problem)) => failures.push(endpoint.failure(problem)),
                None => {}
            }
        }
        let outcome = values.into_iter().min_by_key(|(_, value)| Reverse(worth(value))).ok_or(failures);
        self.conclude(outcome, reserve, &call, &read, started).await
    }

    fn begin(&self, call: &Call) -> Instant {
        self.inner.metrics.request(call.name);
        Instant::now()
    }

    /// Turns to the reserve, one endpoint after the other, as long as all that were asked have failed by their own fault.
    async fn conclude<T: Send>(
        &self,
        mut outcome: Outcome<T>,
        reserve: Vec<Arc<Endpoint>>,
        call: &Call,
        read: &(impl Fn(&Answer) -> Result<T, Problem> + Send + Sync),
        started: Instant,
    ) -> Result<T, Error> {
        for endpoint in reserve {
            let Err(failures) = &mut outcome else { break };
            if !failures.iter().all(|failure| failure.problem.is_own_fault()) {
                break;
            }
            match self.attempt(&endpoint, call, read).await {
                Ok(value) => outcome = Ok((endpoint.position, value)),
                Err(problem) => failures.push(endpoint.failure(problem)),
            }
        }
        self.count_finished(call.name, started, outcome.is_err());
        let (position, value) = outcome.map_err(|failures| Error::Failed { request: call.name, failures })?;
        self.source.iter().for_each(|source| _ = source.set(position));
        Ok(value)
    }

    async fn race<T: Send>(
        &self,
        preferred: Vec<Arc<Endpoint>>,
        call: &Call,
        read: &(impl Fn(&Answer) -> Result<T, Problem> + Send + Sync),
    ) -> Outcome<T> {
        let hedge_delay = call.hedge_delay.unwrap_or_else(|| {
            preferred[0].latencies.lock().hedge_delay(
                call.name,
                call.is_heavy(),
                self.inner.config.hedge_delay,
            )
        });
        let mut waiting = VecDeque::from(preferred);
        let mut asked: Vec<Arc<Endpoint>> = Vec::new();
        let mut running = FuturesUnordered::new();
        let mut failures = Vec::new();
        loop {
            // Beside an endpoint with the followed head, another one is asked only once it has announced that head too.
            let needs_head = call.needs_head && asked.iter().any(|endpoint| self.has_head(endpoint));
            if needs_head {
                waiting.make_contiguous().sort_by_cached_key(|endpoint| !self.has_head(endpoint));
            }
            if can_hedge(&waiting, &asked, call)
                && (!needs_head || self.has_head(&waiting[0]))
                && let Some(endpoint) = waiting.pop_front()
            {
                asked.push(endpoint.clone());
                running.push(async move {
                    let started = Instant::now();
                    let result = self.attempt(&endpoint, call, read).await;
                    (endpoint, started.elapsed(), result)
                });
            } else if running.is_empty() {
                return Err(failures);
            }
            tokio::select! {
                Some((endpoint, took, result)) = running.next() => match result {
                    Ok(value) => {
                        // Those that were asked earlier would have taken at least as long.
                        for earlier in asked.iter().take_while(|other| other.position != endpoint.position) {
                            earlier.latencies.lock().record(call.name, took);
                        }
                        endpoint.latencies.lock().record(call.name, took);
                        return Ok((endpoint.position, value));
                    }
                    Err(problem) => {
                        if !problem.is_own_fault() {
                            waiting.retain(|other| !other.is_silent());
                        }
                        asked.retain(|other| other.position != endpoint.position);
                        failures.push(endpoint.failure(problem));
                    }
                },
                () = sleep(hedge_delay), if can_hedge(&waiting, &asked, call) => {}
            }
        }
    }

    /// Sends the request to one endpoint, and updates the endpoint's health from the result.
    async fn attempt<T>(
        &self,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&Answer) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        let mut result = self.exchange(endpoint, call, read).await;
        if call.needs_sync && result.is_ok() && !self.is_known_in_sync(endpoint) {
            result = self.sync_status(endpoint).await.ok().as_ref().and_then(admission).map_or(result, Err);
        }
        self.note(endpoint, &result);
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
        let (endpoint, call) = (&self.inner.endpoints[position], self.sync_status_call());
        let started = self.begin(&call);
        let status = self.sync_status(endpoint).await;
        self.note(endpoint, &status);
        self.at(position).count_finished(call.name, started, status.is_err());
        status.map_err(|problem| Error::Failed {
            request: call.name,
            failures: vec![endpoint.failure(problem)],
        })
    }

    /// Requests the sync status, and remembers what it admits.
    async fn sync_status(&self, endpoint: &Endpoint) -> Result<Syncing, Problem> {
        let status =
            self.exchange(endpoint, &self.sync_status_call(), &|answer| self.read_sync_status(answer)).await;
        endpoint.health.lock().behind = status.as_ref().ok().and_then(admission);
        status
    }

    /// Decodes a sync status. Grandine says that it syncs, at a distance of 0, while it only loads old blocks. A beacon node that has
    /// not found its peers yet may say the same, so this machine's clock has to confirm the head.
    pub(super) fn read_sync_status(&self, answer: &Answer) -> Result<Syncing, Problem> {
        let mut status: Syncing = read::data(answer)?;
        let followed = self.inner.followed.read();
        if let Some(spec) = followed.as_ref().or(self.inner.config.chain.as_ref().map(|known| &known.spec)) {
            let present = now_s().saturating_sub(spec.genesis.genesis_time) * 1_000 / spec.slot_duration_ms;
            status.is_syncing &=
                status.sync_distance.0 > 0 || present.abs_diff(status.head_slot.0) > EMPTY_SLOTS;
        }
        Ok(status)
    }

    /// The same, but an endpoint that is not synced counts as failed, so that the next one is asked.
    pub(super) fn read_synced(&self, answer: &Answer) -> Result<Syncing, Problem> {
        let status = self.read_sync_status(answer)?;
        admission(&status).map_or(Ok(status), Err)
    }

    pub(super) fn sync_status_call(&self) -> Call {
        Call::get(&self.inner.config, "node_syncing", "/eth/v1/node/syncing", Limits::SMALL)
    }

    /// Sends the request to one endpoint of the right network, within the call's time limit.
    pub(crate) async fn exchange<T>(
        &self,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&Answer) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        self.exchange_within(call.timeout, endpoint, call, read).await
    }

    /// Like `exchange`, with another time limit.
    pub(crate) async fn exchange_within<T>(
        &self,
        limit: Duration,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&Answer) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        let exchange = async {
            endpoint.verify(&self.inner).await?;
            read(&endpoint.ask(call).await?)
        };
        timeout(limit, exchange).await.unwrap_or(Err(Problem::TimedOut(limit)))
    }
}

/// Whether the next waiting endpoint may be asked in addition to `asked`. An endpoint that is behind would quickly return an old answer,
/// so it is asked only when all synced ones have failed.
fn can_hedge(waiting: &VecDeque<Arc<Endpoint>>, asked: &[Arc<Endpoint>], call: &Call) -> bool {
    let is_behind = |endpoint: &Arc<Endpoint>| endpoint.state() == State::Syncing;
    waiting.front().is_some_and(|next| !is_behind(next) || asked.iter().all(is_behind))
        && (!call.is_heavy() || asked.len() < HEAVY_AT_ONCE)
}

/// The problem that a sync status admits.
fn admission(status: &Syncing) -> Option<Problem> {
    match status {
        Syncing { is_syncing: true, sync_distance, .. } => {
            Some(Problem::Syncing { distance: sync_distance.0 })
        }
        Syncing { el_offline: true, .. } | Syncing { is_optimistic: true, .. } => Some(Problem::NoExecution),
        _ => None,
    }
}
