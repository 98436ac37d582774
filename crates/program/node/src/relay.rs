//! A relay for the nodes of any cluster: it serves its addresses over HTTP, as nodes ask for them.

use std::net::SocketAddr;

use axum::routing::get;
use axum::{Json, Router};
use beacon::server::{ServerConfig, serve};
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

/// What an operator configures.
pub struct RelayOptions {
    /// The relay's identity.
    pub key: NodeKey,
    /// The addresses to listen on over TCP.
    pub p2p_tcp_addresses: Vec<SocketAddr>,
    /// The addresses to listen on over QUIC.
    pub p2p_udp_addresses: Vec<SocketAddr>,
    /// The addresses under which nodes reach the relay, where they differ.
    pub p2p_external: Vec<String>,
    /// Where to serve the relay's addresses.
    pub http_address: SocketAddr,
    /// Where to serve metrics; `None`: nowhere.
    pub monitoring_address: Option<SocketAddr>,
    /// What the relay gives to others.
    pub limits: RelayLimits,
}

/// Relays until the shutdown.
///
/// # Errors
/// When an address cannot be listened on.
#[inline(never)]
pub fn run(options: RelayOptions, shutdown: CancellationToken) -> BoxFuture<'static, Result<(), Error>> {
    // The box keeps its code in this crate, which is optimised.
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
            shutdown.clone(),
        )
    });
    // The answers are short, and strangers ask.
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

/// The relay's record, with its first address of IPv4 and TCP.
fn record(key: &NodeKey, addresses: &[net::Multiaddr]) -> Enr {
    let (ip, port) = addresses.iter().find_map(net::ipv4_and_port).unzip();
    Enr::new(key, ip, port)
}
