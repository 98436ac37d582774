//! The monitoring endpoint: `/metrics`, `/livez` and `/readyz`. The node adds the pages of the dashboard.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use beacon::client::Client;
use beacon::server::ServerConfig;
use duty::Input;
use eth::Spec;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use setup::execution::ExecutionNode;
use store::clock::Clock;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::health::HealthChecks;
use crate::metrics::{Identity, Metrics};
use crate::open_files::OpenFiles;
use crate::status::{BeaconNode, Readiness, Status};

/// What the endpoint reports.
#[derive(Clone)]
pub(crate) struct Monitor {
    pub(crate) registry: Arc<Mutex<Registry>>,
    pub(crate) status: Arc<Status>,
    pub(crate) clock: Clock,
    pub(crate) spec: Arc<Spec>,
    pub(crate) metrics: Metrics,
    pub(crate) identity: Arc<Identity>,
    /// This node among the operators.
    pub(crate) me: PeerIndex,
    pub(crate) health: HealthChecks,
}

impl Monitor {
    /// Serves metrics, health and these pages until the shutdown.
    pub(crate) async fn serve(
        self,
        listener: TcpListener,
        pages: Router<Monitor>,
        shutdown: CancellationToken,
    ) {
        let monitor = self.clone();
        let checks = self.health.clone().run(Arc::clone(&self.identity), move || monitor.metrics_text());
        let ended = shutdown.clone();
        tokio::spawn(async move { ended.run_until_cancelled(checks).await });
        let router = Router::new()
            .route("/metrics", get(metrics))
            .route("/livez", get(|| async { "ok" }))
            .route("/readyz", get(readyz))
            .merge(pages)
            .with_state(self);
        if let Err(error) = serve(listener, router, shutdown).await {
            tracing::error!(topic = "monitor", %error, "the monitoring endpoint stopped");
        }
    }

    /// The metrics as they are now.
    fn metrics_text(&self) -> Option<String> {
        self.readiness();
        text(&self.registry.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn readiness(&self) -> Readiness {
        let now = self.clock.now();
        let readiness = self.status.readiness(now, &self.spec);
        self.metrics.ready(readiness as i64);
        self.metrics.unsigned(&self.status.unsigned(now, &self.spec));
        readiness
    }
}

/// Serves with limits, since anybody who reaches the address may connect.
async fn serve(listener: TcpListener, router: Router, shutdown: CancellationToken) -> std::io::Result<()> {
    let limits = ServerConfig {
        connections_max: OpenFiles::of_process().monitoring_connections(),
        bodies_max: 1 << 20,
        drain_timeout: Duration::from_secs(1),
        ..ServerConfig::default()
    };
    beacon::server::serve(listener, router, &limits, shutdown).await
}

async fn metrics(State(monitor): State<Monitor>) -> impl IntoResponse {
    page(monitor.metrics_text())
}

fn text(registry: &Registry) -> Option<String> {
    let mut text = String::new();
    encode(&mut text, registry).is_ok().then_some(text)
}

fn page(text: Option<String>) -> impl IntoResponse {
    let status = if text.is_some() { StatusCode::OK } else { StatusCode::INTERNAL_SERVER_ERROR };
    let text = text.unwrap_or_default();
    (status, [(header::CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text)
}

async fn readyz(State(monitor): State<Monitor>) -> (StatusCode, String) {
    let readiness = monitor.readiness();
    (status_code(readiness), monitor.status.explain(readiness, monitor.clock.now(), &monitor.spec))
}

fn status_code(readiness: Readiness) -> StatusCode {
    if readiness.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

/// The monitoring endpoint while the node waits for a beacon node: alive, but not ready.
pub(crate) struct StartupMonitor {
    ended: DropGuard,
    task: JoinHandle<()>,
}

impl StartupMonitor {
    /// Serves until `end` is called or this is dropped. If the listener cannot be duplicated, nothing is served.
    pub(crate) fn serve(listener: &TcpListener, registry: Registry) -> StartupMonitor {
        let registry = Arc::new(registry);
        let router = Router::new()
            .route("/metrics", get(move || async move { page(text(&registry)) }))
            .route("/livez", get(|| async { "ok" }))
            .route(
                "/readyz",
                get(|| async {
                    let down = Readiness::BeaconNodeDown;
                    (status_code(down), down.text())
                }),
            );
        StartupMonitor::start(listener, router)
    }

    fn start(listener: &TcpListener, router: Router) -> StartupMonitor {
        let ended = CancellationToken::new();
        let served = second_handle(listener).map(|listener| serve(listener, router, ended.clone()));
        let task = tokio::spawn(async move {
            if let Err(error) = async { served?.await }.await {
                tracing::warn!(
                    topic = "monitor", %error,
                    "cannot serve metrics and health"
                );
            }
        });
        StartupMonitor { ended: ended.drop_guard(), task }
    }

    /// Serves only metrics, for a program that is always alive and ready.
    pub(crate) fn metrics(listener: &TcpListener, registry: Registry) -> StartupMonitor {
        let registry = Arc::new(registry);
        let router = Router::new()
            .route("/metrics", get(move || async move { page(text(&registry)) }))
            .route("/livez", get(|| async { "ok" }))
            .route("/readyz", get(|| async { "ok" }));
        StartupMonitor::start(listener, router)
    }

    /// Stops serving. Open connections may delay it by a second.
    pub(crate) async fn end(self) {
        drop(self.ended);
        let _ = self.task.await;
    }
}

fn second_handle(listener: &TcpListener) -> std::io::Result<TcpListener> {
    use std::os::fd::AsFd;
    TcpListener::from_std(std::net::TcpListener::from(listener.as_fd().try_clone_to_owned()?))
}
