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
    /// The endpoints to query first, best first. The caller of `Client::rank` chooses them, normally the beacon nodes in the best
    /// condition. Initially they are all configured endpoints except the spares.
    pub preferred: Vec<usize>,
    /// The last-resort endpoints. They are queried only if all preferred endpoints fail or time out. A response that says that the
    /// requested data was not found does not count as a failure, so it does not trigger this fallback.
    pub reserve: Vec<usize>,
    /// The endpoints that are on a different fork from this node's other beacon nodes. Each is also listed in `reserve`. They still get
    /// submissions, but no queries unless the caller selects one with `Client::at`.
    pub contradicted: Vec<usize>,
    /// Whether too few regular endpoints are healthy, so that the spares must be used too. Spares are rate-limited backup endpoints, and
    /// stay idle while this is false.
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

/// The beacon nodes to try for one request, in order: first those in `preferred`, and then the last-resort ones in `reserve`.
/// `Client::order` always returns at least one preferred beacon node.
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

    /// Sets the order in which endpoints are queried: first `ranking.preferred`, then `ranking.reserve` if those all fail.
    ///
    /// The ranking is ignored unless `preferred` is non-empty, and the two lists together contain each endpoint exactly once.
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

    /// Makes the client check the chain configuration of each idle spare (a rate-limited backup endpoint) again before next using it. A
    /// spare gets no requests while the other endpoints work, so nothing else would reveal that it was not upgraded for a hard fork.
    pub fn recheck_idle_spares(&self) {
        let idle = self.inner.endpoints.iter().filter(|endpoint| self.is_idle(endpoint.position));
        for spare in idle {
            spare.forget_network();
        }
    }

    /// Returns the endpoints' indices in the configured list, sorted in the current query order. Endpoints that are on a different branch
    /// of the chain from the others come last.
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

    /// Waits until the endpoint is no longer among those that are queried first (`Ranking::preferred`). Never returns if the client has
    /// only this endpoint.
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

    /// Returns the endpoints in the order in which they are queried: the preferred ones, then the last-resort ones. Endpoints that are on a
    /// different branch of the chain from the others are left out.
    pub(crate) fn ranked(&self) -> Vec<Arc<Endpoint>> {
        let Order { preferred, reserve } = self.order();
        [preferred, reserve].concat()
    }

    /// Returns the endpoints that submissions are sent to, in the configured order. This is all endpoints, unless this client was pinned to
    /// a single one with `Client::at`.
    pub(super) fn receivers(&self) -> Vec<Arc<Endpoint>> {
        let is_meant = |endpoint: &&Arc<Endpoint>| self.only.is_none_or(|only| only == endpoint.position);
        self.inner.endpoints.iter().filter(is_meant).cloned().collect()
    }

    /// Returns the positions of the endpoints whose responses decide whether a block or a payload was published successfully.
    ///
    /// These are the endpoints that are queried first (`Ranking::preferred`). Any that are known not to have this node's chain head are
    /// left out, because they may accept a block without being able to verify it. If that would leave none, all preferred endpoints count.
    pub(super) fn authoritative_endpoints(&self) -> Vec<usize> {
        let preferred = self.order().preferred.into_iter().map(|endpoint| endpoint.position);
        let (behind, current): (Vec<_>, Vec<_>) = preferred.partition(|at| self.lacks_head(*at));
        if current.is_empty() { behind } else { current }
    }

    /// Updates the gauge `app_eth2_using_fallback`, which is 1 while other endpoints are used instead of the first configured one. With a
    /// single endpoint, the gauge is always 0.
    ///
    /// The gauge is 1 if the first endpoint is not in `Ranking::preferred`.
    ///
    /// The gauge is also 1 if the first endpoint is unhealthy, but only until `set_watched` is called. After that call, a health monitor
    /// keeps the ranking up to date, and a single failed request should not trigger alerts.
    pub(super) fn show_use_of_first(&self) {
        let is_failing = !self.is_watched() && self.inner.endpoints[0].state() != State::Healthy;
        let is_demoted = !self.inner.ranking.borrow().preferred.contains(&0);
        self.inner.metrics.set_using_fallback(self.has_several() && (is_demoted || is_failing));
    }
}
