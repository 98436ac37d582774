//! The order in which endpoints are queried. The caller sets the ranking. The client's only change is to move an endpoint down if its last
//! request failed.

use std::sync::Arc;

use super::Client;
use super::config::ClientConfig;
use super::endpoint::Endpoint;
use super::health::State;

/// The order of preference among the endpoints, best first. Each is identified by its position in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ranking {
    /// The endpoints that are normally queried.
    pub preferred: Vec<usize>,
    /// The last-resort endpoints. They are queried only after all preferred ones have failed through their own fault. Not having the
    /// requested data is not a fault.
    pub reserve: Vec<usize>,
    /// The last-resort endpoints (see `reserve`) that are on the other side of a chain split. They still get submissions. Queries skip
    /// them, unless the caller picks that endpoint explicitly.
    pub contradicted: Vec<usize>,
    /// Whether the spare endpoints are in use like the others, instead of being idle.
    pub needs_spares: bool,
}

impl Ranking {
    /// Returns the initial ranking, in the configured order. The rate-limited spare endpoints go into `reserve`, and are queried only when
    /// the others fail.
    pub(super) fn configured(config: &ClientConfig) -> Ranking {
        let spare = first_spare(config);
        Ranking {
            preferred: (0..spare).collect(),
            reserve: (spare..config.endpoints.len()).collect(),
            contradicted: Vec::new(),
            needs_spares: false,
        }
    }

    fn is_idle(&self, position: usize, config: &ClientConfig) -> bool {
        position >= first_spare(config) && !self.needs_spares
    }
}

pub(super) fn first_spare(config: &ClientConfig) -> usize {
    config.endpoints.len().saturating_sub(config.spares).max(1)
}

/// The endpoints to try for one request, in order. There is always at least one preferred endpoint.
pub(super) struct Order {
    pub(super) preferred: Vec<Arc<Endpoint>>,
    pub(super) reserve: Vec<Arc<Endpoint>>,
}

impl Client {
    /// Returns a clone of this client that is pinned to the endpoint at this position in [`Client::endpoints`]. The clone sends queries,
    /// event subscriptions and fee recipient updates only to that endpoint.
    pub fn at(&self, position: usize) -> Client {
        Client { only: Some(position), ..self.clone() }
    }

    /// Sets the order in which endpoints are queried. `ranking.preferred` must not be empty, and together with `ranking.reserve` it must
    /// list each endpoint exactly once. Otherwise the ranking is ignored.
    pub fn rank(&self, ranking: Ranking) {
        let mut named = [ranking.preferred.as_slice(), &ranking.reserve].concat();
        named.sort_unstable();
        if !ranking.preferred.is_empty() && named.into_iter().eq(0..self.inner.endpoints.len()) {
            if ranking.needs_spares {
                self.recheck_idle_spares();
            }
            self.inner.ranking.send_replace(ranking);
            self.show_use_of_first();
        }
    }

    /// Makes the client verify the chain of each unused spare endpoint again before its next request. A spare gets no requests while the
    /// other endpoints work, so nothing else would reveal that it has missed a fork.
    pub fn recheck_idle_spares(&self) {
        let idle = self.inner.endpoints.iter().filter(|endpoint| self.is_idle(endpoint.position));
        for spare in idle {
            spare.forget_network();
        }
    }

    /// Returns the endpoints' indices in the configured list, sorted in the current query order. Endpoints that are on another fork come
    /// last.
    pub fn positions(&self) -> Vec<usize> {
        let mut positions: Vec<usize> = self.ranked().iter().map(|endpoint| endpoint.position).collect();
        let rest = self.receivers().into_iter().map(|endpoint| endpoint.position);
        positions.extend(rest.filter(|at| !positions.contains(at)).collect::<Vec<_>>());
        positions
    }

    /// Whether the endpoint is a spare that is not currently in use.
    pub fn is_idle(&self, position: usize) -> bool {
        self.inner.ranking.borrow().is_idle(position, &self.inner.config)
    }

    /// Waits until the spare endpoint at `position` is taken out of use (if `is_idle` is true) or put into use (if false). See
    /// [`Client::is_idle`].
    pub async fn until_idle_is(&self, position: usize, is_idle: bool) {
        self.until_ranked(|ranking| ranking.is_idle(position, &self.inner.config) == is_idle).await;
    }

    /// Waits until the endpoint is no longer preferred. Never returns if the client has only this endpoint.
    pub(super) async fn until_demoted(&self, position: usize) {
        self.until_ranked(|ranking| self.only.is_none() && !ranking.preferred.contains(&position)).await;
    }

    async fn until_ranked(&self, condition: impl FnMut(&Ranking) -> bool) {
        // The sender lives as long as this client.
        let _ = self.inner.ranking.subscribe().wait_for(condition).await;
    }

    pub(super) fn order(&self) -> Order {
        let by_health = |positions: &[usize]| {
            let mut endpoints: Vec<_> =
                positions.iter().map(|at| self.inner.endpoints[*at].clone()).collect();
            endpoints.sort_by_cached_key(|endpoint| endpoint.state());
            endpoints
        };
        if let Some(only) = self.only {
            return Order { preferred: by_health(&[only]), reserve: Vec::new() };
        }
        let ranking = self.inner.ranking.borrow();
        let mut reserve = by_health(&ranking.reserve);
        reserve.retain(|endpoint| !ranking.contradicted.contains(&endpoint.position));
        Order { preferred: by_health(&ranking.preferred), reserve }
    }

    /// Returns the endpoints in query order, excluding those on another fork.
    pub(crate) fn ranked(&self) -> Vec<Arc<Endpoint>> {
        let Order { preferred, reserve } = self.order();
        [preferred, reserve].concat()
    }

    /// Returns the endpoints that submissions are sent to, in the configured order. This is all endpoints, unless `at` has restricted this
    /// client to one.
    pub(super) fn receivers(&self) -> Vec<Arc<Endpoint>> {
        let is_meant = |endpoint: &&Arc<Endpoint>| self.only.is_none_or(|only| only == endpoint.position);
        self.inner.endpoints.iter().filter(is_meant).cloned().collect()
    }

    /// Returns the positions of the endpoints that decide whether a publication has succeeded. These are the endpoints in
    /// `Ranking::preferred` that have the chain head, or all of them if none has it. An endpoint without the head may accept a block that
    /// it cannot verify.
    pub(super) fn authoritative_endpoints(&self) -> Vec<usize> {
        let preferred = self.order().preferred.into_iter().map(|endpoint| endpoint.position);
        let (behind, current): (Vec<_>, Vec<_>) = preferred.partition(|at| self.lacks_head(*at));
        if current.is_empty() { behind } else { current }
    }

    /// Updates the metric that shows whether a fallback is used instead of the first configured endpoint.
    ///
    /// The metric is set while the first endpoint is not in `Ranking::preferred`. If the caller polls the endpoints itself (see
    /// `set_watched`), only the ranking counts, so one failed request does not trigger alerts on the metric. Otherwise the metric is also
    /// set while the first endpoint is unhealthy.
    pub(super) fn show_use_of_first(&self) {
        let is_failing = !self.is_watched() && self.inner.endpoints[0].state() != State::Healthy;
        let is_demoted = !self.inner.ranking.borrow().preferred.contains(&0);
        self.inner.metrics.set_using_fallback(self.has_several() && (is_demoted || is_failing));
    }
}
