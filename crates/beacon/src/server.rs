//! The validator API: the Beacon API that this node offers to its validator client.
//!
//! Duties and validators come from the beacon node, with their keys replaced (`duties.rs`, `validators.rs`).
//! Attestation data, aggregates, contributions and blocks come from the [`Backend`] when the cluster has decided on
//! them (`attestations.rs`, `sync.rs`, `blocks.rs`, `payloads.rs`), and so do the
//! combined selection proofs (`aggregators.rs`). Queries and some submissions are forwarded to one beacon node (`proxy.rs`),
//! subscriptions to all (`aggregators.rs`). `routes.rs` lists all routes, and `admission.rs` says what is refused before.
//!
//! Each item of a submitted list is checked on its own (`batch.rs`).

mod admission;
mod aggregators;
mod answer;
mod api_error;
mod attestations;
mod backend;
mod batch;
mod blocks;
mod body_budget;
mod cached;
mod config;
mod connections;
mod duties;
mod events;
mod exits;
mod handshake;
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
mod unsupported;
mod validators;

use std::io;
use std::sync::Arc;

use eth::Spec;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::client::Client;
use liveness::ClusterValidators;
use metrics::ServerMetrics;
use node::PolledAnswers;

pub use api_error::ApiError;
pub use backend::{Backend, ProposalRequest};
pub use config::ServerConfig;
pub use listen::{is_serving_connection, serve};
pub use shares::Shares;
pub use tls::{Tls, TlsError, TlsFiles};

/// The validator API of one node.
pub struct Server<B> {
    app: Arc<App<B>>,
}

/// The state that all handlers share.
pub(crate) struct App<B> {
    backend: B,
    client: Client,
    shares: Shares,
    spec: Spec,
    config: ServerConfig,
    metrics: ServerMetrics,
    polled_answers: PolledAnswers,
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
        let (polled_answers, members) = (PolledAnswers::new(&spec, &metrics), ClusterValidators::default());
        Server {
            app: Arc::new(App { backend, client, shares, spec, config, metrics, polled_answers, members }),
        }
    }

    /// The routes, for use without a socket.
    pub fn router(&self) -> axum::Router {
        routes::router(self.app.clone())
    }

    /// Serves until `shutdown` is cancelled. Running requests then have a limited time to end.
    ///
    /// # Errors
    /// When the socket fails for good.
    pub async fn serve(self, listener: TcpListener, shutdown: CancellationToken) -> io::Result<()> {
        listen::serve(listener, self.router(), &self.app.config, shutdown).await
    }
}
