//! A public relay server, through which nodes of any cluster can connect. It is unaware of clusters, and does not read their messages.

#![expect(unreachable_code, reason = "libp2p's derive macro also converts events that cannot occur")]

mod address_limit;
mod metrics;

use std::num::NonZeroU32;
use std::time::Duration;

use cluster::NodeKey;
use futures::StreamExt;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, Swarm, SwarmBuilder, connection_limits, identify, noise, ping, relay, tcp, tls};
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::metrics::Metrics;
use crate::address::{for_others, with_twins};
use crate::containment;
use crate::error::Error;
use crate::listeners;
use crate::multiplexer::{Quota, Yamux};
use crate::peer_map::key_pair;
use crate::relay::Contained;

pub struct RelayHostConfig {
    pub key: NodeKey,
    pub listen: Vec<Multiaddr>,
    /// The relay's public addresses, if they differ from the listen addresses.
    pub external: Vec<Multiaddr>,
    pub limits: RelayLimits,
    pub version: String,
}

#[derive(Clone, Copy, Debug)]
pub struct RelayLimits {
    /// Maximum number of connections in total.
    pub connections: u32,
    /// Maximum connections from one IPv4 address or IPv6 network.
    pub connections_per_address: usize,
    /// Maximum concurrent reservations, and thus nodes that are reachable through the relay.
    pub reservations: usize,
    /// Maximum concurrent circuits in total.
    pub circuits: usize,
    /// Maximum concurrent circuits per node.
    pub circuits_per_node: usize,
    /// Bytes that a circuit carries, in both directions together, before it is closed.
    pub circuit_bytes: u64,
    /// How long a circuit stays open.
    pub circuit_time: Duration,
    /// The sustained rate limit per IP address, applied separately to reservation requests and circuit requests.
    pub requests_per_minute: u32,
}

impl Default for RelayLimits {
    fn default() -> RelayLimits {
        RelayLimits {
            connections: 4096,
            connections_per_address: 32,
            reservations: 2048,
            circuits: 4096,
            circuits_per_node: 32,
            circuit_bytes: 32 << 20,
            circuit_time: Duration::from_secs(3600),
            requests_per_minute: 120,
        }
    }
}

#[derive(NetworkBehaviour)]
struct Behaviour {
    address_limit: address_limit::Behaviour,
    limits: connection_limits::Behaviour,
    relay: Contained<relay::Behaviour>,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
}

/// The maximum number of streams on one node's connection to this relay. Each of the node's relayed circuits takes one stream, and a node
/// may have 32 circuits by default. The remaining streams are for requests to the relay itself.
const STREAMS_PER_CONNECTION: usize = 64;
/// Maximum inbound streams per connection that are still negotiating their protocol.
const NEGOTIATING_STREAMS: usize = 8;
/// Maximum inbound connections that are still in their handshake.
const PENDING_CONNECTIONS: u32 = 512;
/// How long this relay keeps an idle connection from a node open.
const IDLE: Duration = Duration::from_secs(30);
/// How long a node's circuit relay reservation lasts, during which its peers can reach it through this relay. Nodes renew their
/// reservations before they expire.
const RESERVATION: Duration = Duration::from_secs(3600);

/// A running relay. It ends with [`RelayHost::shutdown`] or when it is dropped.
pub struct RelayHost {
    addresses: watch::Receiver<Vec<Multiaddr>>,
    task: Option<JoinHandle<()>>,
    shutdown: CancellationToken,
}

impl Drop for RelayHost {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

impl RelayHost {
    /// Starts the relay server.
    ///
    /// # Errors
    /// Fails if listening on an address fails.
    pub async fn start(config: RelayHostConfig, registry: &mut Registry) -> Result<RelayHost, Error> {
        let mut swarm = build_swarm(&config)?;
        let early = listeners::listen(&mut swarm, &config.listen).await?.early;
        let (published, addresses) = watch::channel(Vec::new());
        let mut relaying = Relaying {
            swarm,
            listen: config.listen,
            external: config.external,
            published,
            metrics: Metrics::register(registry),
        };
        relaying.publish_addresses();
        for event in early {
            relaying.on_event(event);
        }
        let shutdown = CancellationToken::new();
        let task = tokio::spawn(relaying.run(shutdown.clone()));
        Ok(RelayHost { addresses, task: Some(task), shutdown })
    }

    /// Returns a watch on the addresses at which nodes can dial the relay, each including the relay's peer ID. The list is updated when the
    /// machine gains or loses an IP address that the relay listens on.
    pub fn addresses(&self) -> watch::Receiver<Vec<Multiaddr>> {
        self.addresses.clone()
    }

    pub async fn shutdown(mut self) {
        self.shutdown.cancel();
        if let Some(task) = self.task.take() {
            // It ends at once. A panic in it has been logged.
            let _ = task.await;
        }
    }
}

/// The state of the background task that drives the P2P relay's libp2p swarm.
struct Relaying {
    swarm: Swarm<Behaviour>,
    listen: Vec<Multiaddr>,
    external: Vec<Multiaddr>,
    published: watch::Sender<Vec<Multiaddr>>,
    metrics: Metrics,
}

impl Relaying {
    async fn run(mut self, shutdown: CancellationToken) {
        loop {
            tokio::select! {
                () = shutdown.cancelled() => break,
                event = self.swarm.select_next_some() => self.on_event(event),
            }
        }
    }

    /// Updates the relay's advertised addresses, which are included in reservations and served to nodes on request.
    fn publish_addresses(&mut self) {
        let listening: Vec<Multiaddr> = self.swarm.listeners().cloned().collect();
        let addresses = if self.external.is_empty() {
            let exposure = crate::Exposure::of_listener(&self.listen);
            for_others(listening.into_iter().filter(|address| exposure.allows_address(address)))
        } else {
            with_twins(&self.external, &listening)
        };
        self.swarm.behaviour_mut().relay.enable(&addresses);
        let id = *self.swarm.local_peer_id();
        let addresses = addresses.into_iter().map(|address| address.with(Protocol::P2p(id)));
        self.published.send_replace(addresses.collect());
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        let metrics = &mut self.metrics;
        match event {
            SwarmEvent::NewListenAddr { address, .. } => {
                tracing::info!(topic = "relay", %address, "Listening");
                self.publish_addresses();
            }
            SwarmEvent::ExpiredListenAddr { .. } => self.publish_addresses(),
            SwarmEvent::ConnectionEstablished { .. } => {
                metrics.connections.inc();
                metrics.connections_made.inc();
            }
            SwarmEvent::ConnectionClosed { .. } => {
                metrics.connections.dec();
            }
            SwarmEvent::IncomingConnectionError { error, .. } => {
                tracing::debug!(%error, "Connection refused");
                metrics.refuse("connection");
            }
            SwarmEvent::ListenerError { error, .. } => tracing::warn!(%error, "Listener error"),
            SwarmEvent::ListenerClosed { reason: Err(error), .. } => {
                tracing::error!(%error, "Listener closed")
            }
            SwarmEvent::Behaviour(BehaviourEvent::Relay(event)) => metrics.on_relay_event(&event),
            _ => {}
        }
    }
}

fn build_swarm(config: &RelayHostConfig) -> Result<Swarm<Behaviour>, Error> {
    let limits = config.limits;
    let transport = |error: &dyn std::fmt::Display| Error::Transport(error.to_string());
    // A relay holds what slow receivers have not taken yet, which only the windows of its few streams bound.
    let muxer = || Yamux { streams: STREAMS_PER_CONNECTION, unread: Quota::of_its_own(usize::MAX) };
    let keys = key_pair(&config.key);
    let public_key = keys.public();
    let version = config.version.clone();
    let relay = relay::Behaviour::new(public_key.to_peer_id(), relay_config(&limits));
    let behaviour = Behaviour {
        address_limit: address_limit::Behaviour::new(limits.connections_per_address),
        limits: connection_limits::Behaviour::new(
            connection_limits::ConnectionLimits::default()
                .with_max_pending_incoming(Some(PENDING_CONNECTIONS))
                .with_max_established_incoming(Some(limits.connections))
                .with_max_established_per_peer(Some(8)),
        ),
        relay: Contained(relay),
        identify: identify::Behaviour::new(
            identify::Config::new("phalanx/1/relay".to_owned(), public_key)
                .with_agent_version(format!("phalanx/{version}"))
                // A VPN may hide some of the addresses that are listened on. Reservations name the others.
                .with_hide_listen_addrs(true)
                .with_cache_size(0),
        ),
        ping: ping::Behaviour::default(),
    };
    let builder = SwarmBuilder::with_existing_identity(keys)
        .with_tokio()
        .with_tcp(tcp::Config::default(), (tls::Config::new, noise::Config::new), muxer)
        .map_err(|error| transport(&error))?
        .with_quic()
        .with_behaviour(|_| behaviour)
        .map_err(|error| transport(&error))?;
    let swarm_limits = |_| {
        containment::swarm_config()
            .with_idle_connection_timeout(IDLE)
            .with_max_negotiating_inbound_streams(NEGOTIATING_STREAMS)
    };
    Ok(builder.with_swarm_config(swarm_limits).build())
}

fn relay_config(limits: &RelayLimits) -> relay::Config {
    let burst = NonZeroU32::new(limits.requests_per_minute.max(1)).expect("at least one");
    let interval = Duration::from_secs(60) / burst.get();
    relay::Config {
        max_reservations: limits.reservations,
        max_reservations_per_peer: 4,
        reservation_duration: RESERVATION,
        reservation_rate_limiters: Vec::new(),
        max_circuits: limits.circuits,
        max_circuits_per_peer: limits.circuits_per_node,
        max_circuit_duration: limits.circuit_time,
        max_circuit_bytes: limits.circuit_bytes,
        circuit_src_rate_limiters: Vec::new(),
    }
    .reservation_rate_per_ip(burst, interval)
    .circuit_src_per_ip(burst, interval)
}
