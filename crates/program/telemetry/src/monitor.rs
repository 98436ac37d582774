//! The monitoring endpoint: `/metrics`, `/livez` and `/readyz`. The node adds the pages of the dashboard.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Query, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::map_request;
use axum::response::IntoResponse;
use axum::routing::get;
use beacon::Client;
use beacon::server::{HostCheck, ServerConfig};
use diagnosis::explanation::readiness_text;
use diagnosis::status::Finding;
use diagnosis::status::Verdict;
use diagnosis::{Facts, Identity, NodeStatus, Observations, Readiness};
use eth::Spec;
use eth::{Epoch, Slot};
use parking_lot::{Mutex, MutexGuard};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use serde::Deserialize;
use store::clock::Clock;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::health::HealthChecks;
use crate::metrics::{Detail, Metrics, StatusMetrics};
use crate::starting;

/// For how many epochs a one-off failure, such as a missed block, keeps the `phalanx_losing` gauge set.
const LOSING_EPOCHS: u64 = 3;

/// The HTTP server at the monitoring address. It starts before the node has connected to a beacon node, so `/metrics`, `/livez` and
/// `/readyz` are available during startup. The dashboard is added once the node is running.
pub struct Endpoint {
    pages: Arc<Mutex<Router>>,
    begin: starting::Begin,
    shutdown: CancellationToken,
    task: JoinHandle<()>,
}

impl Endpoint {
    /// Serves these metrics and this readiness until shutdown. The number of connections is limited, since anybody who can reach the
    /// address may connect.
    pub fn start(
        listener: TcpListener,
        registry: Registry,
        readiness: Readiness,
        connections_max: usize,
        host_check: HostCheck,
        shutdown: CancellationToken,
    ) -> Endpoint {
        let registry = Arc::new(registry);
        let begin = starting::Begin::default();
        let first = starting::routes(readiness, &begin)
            .route("/metrics", get(move || async move { page(encoded(&registry)) }))
            .route("/livez", get(|| async { "ok" }))
            .route("/readyz", get(move || async move { (status_code(readiness), readiness.text()) }));
        let pages = Arc::new(Mutex::new(first));
        let current = Arc::clone(&pages);
        let forward = move |request: Request| current.lock().clone().oneshot(request);
        let admit = move |request: Request| async move {
            host_check
                .check(&request)
                .map(|()| request)
                .map_err(|error| (StatusCode::FORBIDDEN, error.to_string()))
        };
        let router = Router::new().fallback_service(tower::service_fn(forward)).layer(map_request(admit));
        let limits = ServerConfig {
            connections_max,
            bodies_max: 1 << 20,
            drain_timeout: Duration::from_secs(1),
            ..ServerConfig::default()
        };
        let ended = shutdown.clone();
        let task = tokio::spawn(async move {
            if let Err(error) = beacon::server::serve(listener, router, &limits, ended).await {
                tracing::error!(topic = "monitor", %error, "the monitoring endpoint stopped");
            }
        });
        Endpoint { pages, begin, shutdown, task }
    }

    /// Makes the node's startup page show when it will begin attesting. Use this if the node is ready, but its new key shares may not sign
    /// until `time`, in Unix seconds.
    pub fn show_begin(&self, time: u64) {
        *self.begin.lock() = Some(cluster::utc_time(time));
    }

    /// Spawns a task that runs the node's health checks periodically until shutdown. The checks read the metrics from `monitor`, the peer
    /// connections from `host` and the beacon nodes' state from `client`. `wants_builders` says whether the node requests blocks from
    /// builders.
    pub fn check_health(&self, monitor: Monitor, host: net::Host, client: Client, wants_builders: bool) {
        let health = monitor.health.clone();
        let read = move || monitor.metrics.read(monitor.readiness(), &host, &client, wants_builders);
        tokio::spawn(self.shutdown.clone().run_until_cancelled_owned(health.run(read)));
    }

    /// Makes the endpoint serve the running node's metrics and readiness, along with the additional `pages`. These replace the placeholder
    /// pages that the endpoint serves while the node starts.
    pub fn show(&self, monitor: Monitor, pages: Router<Monitor>) {
        *self.pages.lock() = Router::new()
            .route("/metrics", get(metrics))
            .route("/livez", get(|| async { "ok" }))
            .route("/readyz", get(readyz))
            .merge(pages)
            .with_state(monitor);
    }

    /// Returns the server's task, which ends after shutdown. Open connections may delay that by a second.
    pub fn into_task(self) -> JoinHandle<()> {
        self.task
    }
}

#[derive(Clone, Default)]
pub struct NodeData {
    /// The latest observed state of this node, its peers and its beacon nodes, from which the node's status is diagnosed.
    pub observations: Arc<Mutex<Observations>>,
    pub earnings: Arc<earnings::Latest>,
}

/// A handle to the running node's state, which the monitoring endpoint, the dashboard and the alerts report on.
#[derive(Clone)]
pub struct Monitor {
    registry: Arc<Registry>,
    pub(crate) node: NodeData,
    pub(crate) clock: Clock,
    pub(crate) spec: Arc<Spec>,
    metrics: Metrics,
    status_metrics: StatusMetrics,
    pub(crate) identity: Arc<Identity>,
    pub(crate) me: PeerIndex,
    health: HealthChecks,
}

impl Monitor {
    /// Creates the monitor, and adds its own metrics to the registry. Call this once all parts of the node have registered theirs.
    pub fn new(
        mut registry: Registry,
        metrics: Metrics,
        node: NodeData,
        clock: Clock,
        spec: Arc<Spec>,
        identity: Identity,
        me: PeerIndex,
    ) -> Monitor {
        let health = HealthChecks::register(&mut registry);
        let status_metrics = StatusMetrics::register(&mut registry);
        Monitor {
            status_metrics,
            registry: Arc::new(registry),
            node,
            clock,
            spec,
            metrics,
            identity: Arc::new(identity),
            me,
            health,
        }
    }

    /// Returns a snapshot of the state of this node and its cluster, from which `diagnose` derives the problems to report.
    pub(crate) fn facts(&self) -> Facts {
        Facts::gather(&self.identity, self.me.0.into(), &self.observed(), self.clock.now(), &self.spec)
    }

    /// Locks the latest observed state of this node, its peers and its beacon nodes. The code that runs duties records its events there, so
    /// it is blocked while the guard is held.
    pub(crate) fn observed(&self) -> MutexGuard<'_, Observations> {
        self.node.observations.lock()
    }

    /// Returns the node's current readiness, and updates the time-dependent gauges.
    fn readiness(&self) -> Readiness {
        let now = self.clock.now();
        let readiness = self.observed().readiness(now, &self.spec);
        let unsigned = self.observed().unsigned(now, &self.spec);
        self.metrics.ready(readiness as i64);
        self.metrics.unsigned(&unsigned);
        readiness
    }
}

#[derive(Deserialize)]
struct Scrape {
    /// Asks for a series per validator.
    #[serde(default)]
    validators: bool,
}

async fn metrics(State(monitor): State<Monitor>, Query(scrape): Query<Scrape>) -> impl IntoResponse {
    let Monitor { identity, me, clock, spec, .. } = &monitor;
    monitor.readiness();
    let status = NodeStatus::of(identity, me.0.into(), &monitor.observed(), clock.now(), spec);

    let recent = spec.first_slot(Epoch(status.epoch.saturating_sub(LOSING_EPOCHS)));
    show_losses(&status.verdict, recent, &monitor.metrics);
    monitor.status_metrics.show_status(&status, spec);
    if let Some(summary) = monitor.node.earnings.summary() {
        monitor.status_metrics.show_earnings(&summary);
    }

    let detail = if scrape.validators { Detail::PerValidator } else { Detail::Sums };
    page(monitor.metrics.encode(&monitor.registry, detail))
}

/// Sets the `phalanx_losing` gauge for each cause of lost rewards: 1 if `verdict` has a problem with that cause, and otherwise 0. Called
/// before each scrape, so all gauges exist from the first scrape on.
///
/// Some problems are past failures, such as a missed block. A past failure stays in `verdict` until it is fixed or dismissed, so Prometheus
/// could repeat its alert for months. Failures from before the slot `recent` are therefore ignored.
pub(crate) fn show_losses(verdict: &Verdict, recent: Slot, metrics: &Metrics) {
    let is_present = |finding: &&Finding| finding.failed_slot.is_none_or(|slot| slot >= recent);
    for what in diagnosis::losses::names() {
        metrics.losing(
            what,
            verdict.problems.iter().filter(is_present).any(|finding| finding.key.name() == what),
        );
    }
}

fn encoded(registry: &Registry) -> Result<String, std::fmt::Error> {
    let mut text = String::new();
    encode(&mut text, registry).map(|()| text)
}

fn page(encoded: Result<String, std::fmt::Error>) -> impl IntoResponse {
    let (status, text) = match encoded {
        Ok(text) => (StatusCode::OK, text),
        Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, String::new()),
    };
    (status, [(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text)
}

async fn readyz(State(monitor): State<Monitor>) -> (StatusCode, String) {
    let facts = monitor.facts();
    (status_code(facts.readiness), readiness_text(&facts))
}

fn status_code(readiness: Readiness) -> StatusCode {
    if readiness.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Version};

    use super::*;

    #[tokio::test]
    async fn the_endpoint_is_alive_from_the_start_and_shows_the_node_once_it_runs() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let (address, shutdown) = (listener.local_addr().expect("it is bound"), CancellationToken::new());
        let endpoint = Endpoint::start(
            listener,
            Registry::default(),
            Readiness::BeaconNodeDown,
            8,
            HostCheck::AllClients,
            shutdown.clone(),
        );
        let fetch = async |path| https::web::get_at(address, path, 1 << 20).await;
        assert_eq!(fetch("/livez").await.expect("it is alive"), b"ok");
        assert!(fetch("/readyz").await.expect_err("it is not ready").to_string().contains("503"));
        assert!(fetch("/more").await.expect_err("there is no such page yet").to_string().contains("404"));

        let genesis_time = store::clock::unix_now();
        let genesis = Genesis {
            genesis_time,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0, 0, 0, 1]),
        };
        let spec = Arc::new(Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu));
        let (mut registry, identity) = (Registry::default(), Identity::default());
        let (metrics, status) = (Metrics::register(&mut registry, &identity, 0), NodeData::default());
        let monitor =
            Monitor::new(registry, metrics, status, Clock::new(genesis_time), spec, identity, PeerIndex(0));
        endpoint.show(monitor, Router::new().route("/more", get(|| async { "more" })));
        assert_eq!(fetch("/readyz").await.expect("it is ready"), b"ok");
        assert_eq!(fetch("/more").await.expect("the page is there"), b"more");

        shutdown.cancel();
        endpoint.into_task().await.expect("it ends");
    }
}
