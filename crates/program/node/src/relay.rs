//! Runs a P2P relay for the nodes of any cluster. The relay also serves its own addresses over HTTP, which is how nodes look them up.

use std::net::SocketAddr;

use axum::routing::get;
use axum::{Json, Router};
use beacon::server::{HostCheck, ServerConfig, serve};
use cluster::{Enr, NodeKey};
use diagnosis::Readiness;
use futures::future::BoxFuture;
pub use net::RelayLimits;
use net::{RelayHost, RelayHostConfig, peers};
use prometheus_client::registry::Registry;
use telemetry::monitor::Endpoint;
use tokio_util::sync::CancellationToken;

use crate::Error;
use crate::process::{OpenFiles, listen};

/// The operator's configuration of a P2P relay.
pub struct RelayOptions {
    pub key: NodeKey,
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    pub p2p_udp_addresses: Vec<SocketAddr>,
    /// The external addresses at which nodes reach the relay, if they differ from the listen addresses.
    pub p2p_external: Vec<String>,
    /// The listen address of the HTTP server that returns the relay's P2P addresses.
    pub http_address: SocketAddr,
    /// The listen address for metrics, or `None` to disable them.
    pub monitoring_address: Option<SocketAddr>,
    pub limits: RelayLimits,
}

/// Runs the relay until shutdown.
///
/// # Errors
/// Fails if a listen address cannot be bound.
#[inline(never)]
pub fn run(options: RelayOptions, shutdown: CancellationToken) -> BoxFuture<'static, Result<(), Error>> {
    // The box keeps its code in this crate.
    Box::pin(relay(options, shutdown))
}

async fn relay(options: RelayOptions, shutdown: CancellationToken) -> Result<(), Error> {
    let _vital = net::Vital::begin();
    let shutdown = shutdown.child_token();
    let files = OpenFiles::of_process();
    let connections = files.relay_connections(options.limits.connections);
    if connections < options.limits.connections {
        tracing::warn!(
            topic = "relay",
            connections,
            help = "raise it with `ulimit -n`",
            "Open file limit is too low for --p2p-max-connections"
        );
    }
    let web = listen("the relay's addresses", "--http-address", options.http_address).await?;
    let monitoring = match options.monitoring_address {
        Some(address) => Some(listen("monitoring", "--monitoring-address", address).await?),
        None => None,
    };
    let mut registry = Registry::default();
    let config = RelayHostConfig {
        listen: peers::listen(&options.p2p_tcp_addresses, &options.p2p_udp_addresses),
        external: peers::external(&options.p2p_external)?,
        limits: RelayLimits { connections, ..options.limits },
        version: env!("CARGO_PKG_VERSION").to_owned(),
        key: options.key.clone(),
    };
    let relay = RelayHost::start(config, &mut registry).await?;
    let addresses = relay.addresses();
    let key = options.key;
    tracing::info!(
        topic = "relay", http = web.local_addr().map(tracing::field::display).ok(), addresses = ?addresses.borrow().iter().map(ToString::to_string).collect::<Vec<_>>(),
        "Relay started"
    );
    let listed = addresses.clone();
    let list =
        move || async move { Json(listed.borrow().iter().map(ToString::to_string).collect::<Vec<_>>()) };
    let record = move || async move { record(&key, &addresses.borrow()).to_string() };
    let router = Router::new().route("/", get(list)).route("/enr", get(record));
    let monitor = monitoring.map(|listener| {
        Endpoint::start(
            listener,
            registry,
            Readiness::Ready,
            files.monitoring_connections(),
            HostCheck::Browsers,
            shutdown.clone(),
        )
    });
    // Keep the limits tight: responses are small, and anyone can send requests.
    let limits = ServerConfig {
        idle_timeout: std::time::Duration::from_secs(10),
        write_timeout: std::time::Duration::from_secs(10),
        bodies_max: 1 << 20,
        connections_max: files.api_connections(),
        ..ServerConfig::default()
    };
    let served = serve(web, router, &limits, shutdown.clone()).await;
    if let Err(error) = served {
        tracing::error!(topic = "relay", %error, "Relay HTTP server stopped");
    }
    shutdown.cancel();
    if let Some(monitor) = monitor {
        let _ = monitor.into_task().await;
    }
    relay.shutdown().await;
    Ok(())
}

/// Builds the relay's ENR from its first IPv4 TCP address.
fn record(key: &NodeKey, addresses: &[net::Multiaddr]) -> Enr {
    let (ip, port) = addresses.iter().find_map(net::ipv4_and_port).unzip();
    Enr::new(key, ip, port)
}
