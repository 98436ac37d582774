//! Queries with failover: the healthiest endpoint is asked first and the next one when it fails or is slow. The first
//! good answer wins.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};

use super::Client;
use super::call::{Answer, Call, Limits};
use super::endpoint::Endpoint;
use super::health::State;
use super::read;
use crate::api::Syncing;
use crate::error::{Error, Problem};

/// The positions of the endpoints that were the first to give an answer, and the first to give one that was second best.
#[derive(Default)]
pub(super) struct Source {
    best: OnceLock<usize>,
    second_best: OnceLock<usize>,
}

impl Client {
    /// The same client, which notes for [`source`](Client::source) the endpoint that answers.
    pub fn noting_source(&self) -> Client {
        Client { inner: Arc::clone(&self.inner), source: Some(Arc::default()) }
    }

    /// The position of the endpoint whose answer was the first to be used since [`noting_source`](Client::noting_source). The
    /// fallbacks come after the other endpoints.
    pub fn source(&self) -> Option<u8> {
        let source = self.source.as_ref()?;
        source
            .best
            .get()
            .or(source.second_best.get())
            .map(|position| u8::try_from(*position).unwrap_or(u8::MAX))
    }

    /// Returns the first valid answer of an endpoint.
    ///
    /// # Errors
    /// [`Error::Failed`] with the problem of each endpoint.
    pub(crate) async fn first<T: Send>(
        &self,
        call: Call,
        read: impl Fn(&Answer) -> Result<T, Problem> + Send + Sync,
    ) -> Result<T, Error> {
        let started = Instant::now();
        self.inner.metrics.request(call.name);
        let result = self.race(&call, &read).await;
        self.inner.metrics.finished(call.name, started.elapsed(), result.is_err());
        result
    }

    async fn race<T: Send>(
        &self,
        call: &Call,
        read: &(impl Fn(&Answer) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Error> {
        let mut waiting = self.ranked().into_iter().peekable();
        let mut asked: Vec<Arc<Endpoint>> = Vec::new();
        let mut running = FuturesUnordered::new();
        let mut failures = Vec::new();
        loop {
            if let Some(endpoint) = waiting.next_if(|next| can_hedge(next, &asked)) {
                asked.push(endpoint.clone());
                running.push(async move {
                    let result = self.attempt(&endpoint, call, read).await;
                    (endpoint, result)
                });
            } else if running.is_empty() {
                return Err(Error::Failed { request: call.name, failures });
            }
            // Ask the next endpoint only when one fails or the hedge delay is over.
            let hedge_delay =
                call.hedge_delay.filter(|_| waiting.peek().is_some_and(|next| can_hedge(next, &asked)));
            tokio::select! {
                Some((endpoint, result)) = running.next() => match result {
                    Ok(value) => {
                        self.record_winner(&endpoint, &asked, call);
                        self.source.iter().for_each(|source| _ = source.best.set(endpoint.position));
                        return Ok(value);
                    }
                    Err(problem) => {
                        if problem == Problem::SecondBest {
                            self.source.iter().for_each(|source| _ = source.second_best.set(endpoint.position));
                        }
                        asked.retain(|other| other.position != endpoint.position);
                        failures.push(endpoint.failure(problem));
                    }
                },
                () = elapsed(hedge_delay) => {}
            }
        }
    }

    /// Sends the request to one endpoint, and updates the endpoint's health from the result.
    pub(crate) async fn attempt<T>(
        &self,
        endpoint: &Endpoint,
        call: &Call,
        read: &(impl Fn(&Answer) -> Result<T, Problem> + Send + Sync),
    ) -> Result<T, Problem> {
        let mut result = self.exchange(endpoint, call, read).await;
        if call.needs_sync && result.is_ok() {
            result = self.refuse_if_behind(endpoint).await.and(result);
        }
        self.note(endpoint, &result);
        result
    }

    /// Fails if the endpoint says that it is behind. The health of a fallback may be out of date, because it is seldom asked.
    async fn refuse_if_behind(&self, endpoint: &Endpoint) -> Result<(), Problem> {
        if endpoint.position == 0 && endpoint.state() == State::Healthy {
            return Ok(());
        }
        match self.exchange(endpoint, &self.sync_status_call(), &in_sync).await {
            Err(problem) if problem.is_behind() => Err(problem),
            _ => Ok(()),
        }
    }

    fn sync_status_call(&self) -> Call {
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

    /// Marks the endpoints as failing that were asked before the winner and have not answered. The winner is then asked
    /// first.
    fn record_winner(&self, winner: &Endpoint, asked: &[Arc<Endpoint>], call: &Call) {
        self.inner.metrics.answered_by(winner.position);
        for slow in asked.iter().take_while(|endpoint| endpoint.position != winner.position) {
            self.set_state(
                slow,
                State::Failing,
                Some(&Problem::TimedOut(call.hedge_delay.unwrap_or(call.timeout))),
            );
        }
    }

    /// All endpoints in the order in which to ask them, unhealthy ones last.
    pub(crate) fn ranked(&self) -> Vec<Arc<Endpoint>> {
        self.probe_unhealthy();
        let mut endpoints = self.inner.endpoints.clone();
        endpoints.sort_by_key(|endpoint| (endpoint.state(), endpoint.position));
        endpoints
    }

    /// Checks unhealthy endpoints again in the background, if they are due.
    fn probe_unhealthy(&self) {
        for endpoint in &self.inner.endpoints {
            if endpoint.take_probe(&self.inner.config) {
                let (client, endpoint) = (self.clone(), endpoint.clone());
                tokio::spawn(async move { client.probe(&endpoint).await });
            }
        }
    }

    async fn probe(&self, endpoint: &Endpoint) {
        if self.attempt(endpoint, &self.sync_status_call(), &in_sync).await.is_ok() {
            self.set_state(endpoint, State::Healthy, None);
        }
    }
}

impl Client {
    /// Updates the endpoint's health from the result of a request.
    pub(crate) fn note<T>(&self, endpoint: &Endpoint, result: &Result<T, Problem>) {
        // After these problems another beacon node may answer at the address. A slow or busy one is still the same, and
        // checking its network again would add load.
        let may_be_another = |problem: &Problem| match problem {
            Problem::Unreachable(_) | Problem::Broke(_) => true,
            // A proxy sends these when its beacon node is down.
            Problem::Status { code, .. } => (502..=504).contains(code),
            other => other.is_other_chain(),
        };
        if result.as_ref().is_err_and(may_be_another) {
            endpoint.forget_network();
        }
        let state = match result {
            Ok(_) if endpoint.state() == State::Syncing => return,
            Ok(_) => State::Healthy,
            Err(problem) if problem.is_behind() => State::Syncing,
            Err(problem) if problem.is_other_chain() => State::WrongNetwork,
            Err(problem) if problem.is_endpoints_fault() => State::Failing,
            Err(_) => return,
        };
        self.set_state(endpoint, state, result.as_ref().err());
    }

    /// Updates the endpoint's health from the result of a submission. Success does not make it healthy: it may still be
    /// slow or behind.
    pub(crate) fn note_submission<T>(&self, endpoint: &Endpoint, result: &Result<T, Problem>) {
        if result.is_err() && endpoint.state() == State::Healthy {
            self.note(endpoint, result);
        }
    }

    /// Whether the endpoint is behind while another one is healthy.
    pub(crate) fn is_behind_others(&self, endpoint: &Endpoint) -> bool {
        let is_well = |other: &Arc<Endpoint>| other.state() == State::Healthy;
        endpoint.state() == State::Syncing && self.inner.endpoints.iter().any(is_well)
    }

    pub(crate) fn set_state(&self, endpoint: &Endpoint, state: State, why: Option<&Problem>) {
        if !endpoint.set_state(state) {
            return;
        }
        match why {
            None => tracing::info!(endpoint = endpoint.name(), "Beacon node is healthy again"),
            Some(problem) => tracing::warn!(endpoint = endpoint.name(), "Beacon node {problem}"),
        }
    }
}

/// Whether `next` may be asked in addition to `asked`. An endpoint that is behind would quickly return an old answer,
/// so it is asked only when all synced ones have failed.
fn can_hedge(next: &Endpoint, asked: &[Arc<Endpoint>]) -> bool {
    let is_behind = |endpoint: &Endpoint| endpoint.state() == State::Syncing;
    !is_behind(next) || asked.iter().all(|endpoint| is_behind(endpoint))
}

async fn elapsed(hedge_delay: Option<Duration>) {
    match hedge_delay {
        Some(hedge_delay) => sleep(hedge_delay).await,
        None => std::future::pending().await,
    }
}

/// Decodes a sync status. An endpoint that is not synced counts as failed, so that the next one is asked.
pub(crate) fn in_sync(answer: &Answer) -> Result<Syncing, Problem> {
    let syncing: Syncing = read::data(answer)?;
    match syncing {
        Syncing { is_syncing: true, sync_distance, .. } => {
            Err(Problem::Syncing { distance: sync_distance.0 })
        }
        Syncing { el_offline: true, .. } | Syncing { is_optimistic: true, .. } => Err(Problem::NoExecution),
        _ => Ok(syncing),
    }
}
