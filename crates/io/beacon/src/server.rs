//! The validator API: the Beacon API that this node offers to its validator client.
//!
//! Duties and validators come from the beacon node, with each validator's public key replaced by that of this node's key share
//! (`duties.rs`, `validators.rs`). Attestation data, aggregates, contributions and blocks come from the [`Backend`] when the cluster has
//! decided on them (`attestations.rs`, `sync.rs`, `blocks.rs`, `payloads.rs`), and so do the combined selection proofs (`aggregators.rs`).
//! Queries and some submissions are forwarded to one beacon node (`proxy.rs`), subscriptions to all (`aggregators.rs`). `routes.rs` lists
//! all routes. Before routing, `admission.rs` rejects requests that no validator client would send.
//!
//! Each item of a submitted list is checked on its own (`batch.rs`).

mod admission;
mod aggregators;
mod api_error;
mod attestations;
mod backend;
mod batch;
mod blocks;
mod body_budget;
mod cached;
mod client_settings;
mod connections;
mod duties;
mod encoding;
mod events;
mod exits;
mod hosts;
mod listen;
mod liveness;
mod metrics;
mod node;
mod observe;
mod payloads;
mod proxy;
mod request;
mod routes;
mod shares;
mod sync;
mod tls;
mod validators;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use eth::Spec;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::client::Client;
use liveness::ClusterValidators;
use metrics::ServerMetrics;
use node::PolledResponses;

pub use api_error::ApiError;
pub use backend::{Backend, ClientSettings, ProposalRequest};
pub use hosts::{ForeignHost, HostCheck};
pub use listen::{is_serving_connection, serve};
pub use shares::Shares;
pub use tls::{Tls, TlsError, TlsFiles};

/// The server for the validator API: the Beacon API that a node offers to its validator client.
pub struct Server<B> {
    app: Arc<App<B>>,
}

pub(crate) struct App<B> {
    backend: B,
    client: Client,
    shares: Shares,
    spec: Spec,
    config: ServerConfig,
    metrics: ServerMetrics,
    polled_responses: PolledResponses,
    members: ClusterValidators,
}

impl<B: Backend> Server<B> {
    /// Creates the server and registers its metrics. It does not listen yet.
    pub fn new(
        config: ServerConfig,
        backend: B,
        client: Client,
        shares: Shares,
        spec: Spec,
        registry: &mut Registry,
    ) -> Server<B> {
        let metrics = ServerMetrics::register(registry);
        let polled_responses = PolledResponses::new(&spec, &metrics);
        let members = ClusterValidators::default();
        Server {
            app: Arc::new(App { backend, client, shares, spec, config, metrics, polled_responses, members }),
        }
    }

    /// Returns the API's `axum` router, which can handle requests in-process without listening on a port.
    pub fn router(&self) -> axum::Router {
        routes::router(self.app.clone())
    }

    /// Serves until `shutdown` is cancelled. Requests in flight then have a limited time to finish.
    ///
    /// # Errors
    /// Fails if the socket fails permanently.
    pub async fn serve(self, listener: TcpListener, shutdown: CancellationToken) -> io::Result<()> {
        listen::serve(listener, self.router(), &self.app.config, shutdown).await
    }
}

/// The validator API server's limits, TLS settings and version string.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The response to `GET /eth/v1/node/version`.
    ///
    /// It includes "Phalanx", so that operators and beacon nodes can see what they are talking to. It must also contain "charon", because
    /// Vouch's client library accepts a block with the cluster's RANDAO reveal only from a node with that word in its version.
    pub version: String,
    /// The TLS settings, or `None` to serve plain HTTP.
    pub tls: Option<Tls>,
    /// Which requests must name a local host while the node signs for all its validators itself. Otherwise only a browser's must, so that
    /// no duty depends on the check.
    pub host_check: HostCheck,
    /// The timeout for a TLS handshake. The connection already counts towards [`ServerConfig::connections_max`] during it.
    pub handshake_timeout: Duration,
    /// The overall timeout for a request, whatever the backend does.
    pub request_timeout: Duration,
    pub body_timeout: Duration,
    /// The maximum total size of the request bodies in memory, in bytes. Further requests are rejected with 503.
    pub bodies_max: usize,
    /// A connection is closed if the client reads nothing of its response for this long.
    pub write_timeout: Duration,
    /// A connection is closed if it is idle for this long, or takes longer to send its headers. This is well above a slot, because a client
    /// whose reused connection closes at the wrong moment misses a duty.
    pub idle_timeout: Duration,
    /// The maximum number of open connections. At the limit, a new connection replaces the one that has been idle longest, or waits if none
    /// is idle.
    pub connections_max: usize,
    /// How long running requests may continue after the shutdown has begun.
    pub drain_timeout: Duration,
}

impl Default for ServerConfig {
    fn default() -> Self {
        let arch = std::env::consts::ARCH;
        let os = std::env::consts::OS;
        ServerConfig {
            version: format!("phalanx/{}/{arch}-{os} (charon-compatible)", env!("CARGO_PKG_VERSION")),
            tls: None,
            host_check: HostCheck::Browsers,
            handshake_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_secs(24),
            body_timeout: Duration::from_secs(10),
            bodies_max: 256 << 20,
            write_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(120),
            connections_max: 1024,
            drain_timeout: Duration::from_secs(3),
        }
    }
}
