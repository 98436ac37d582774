//! The libp2p swarm: protocols and listeners.

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::num::NonZeroU32;
use std::time::Duration;

use futures::StreamExt;
use libp2p::core::upgrade::Version;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, SwarmBuilder, connection_limits, dcutr, identify, ping, relay};

use super::transport;
use crate::config::{HostConfig, Software};
use crate::error::Error;
use crate::handshakes::Handshakes;
use crate::lane::MAX_GUESTS;
use crate::limits::Limits;
use crate::metrics::Metrics;
use crate::relay::Contained;
use crate::roster::{key_pair, peer_id};
use crate::visitors::Visitors;
use crate::{containment, gate, streams};

/// Everything that happens on connections.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    pub(crate) gate: gate::Behaviour,
    limits: connection_limits::Behaviour,
    pub(crate) streams: streams::Behaviour,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
    relay_client: Contained<relay::client::Behaviour>,
    relay_server: Contained<relay::Behaviour>,
    hole_punching: Contained<dcutr::Behaviour>,
}

/// How often peers are asked to identify themselves again.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(300);

/// A swarm that listens.
pub(crate) struct ListeningSwarm {
    pub(crate) swarm: Swarm<Behaviour>,
    /// The addresses it listens on, with their real ports.
    pub(crate) listening: Vec<Multiaddr>,
    /// Events on the first listeners while the last ones were being opened.
    pub(crate) early: Vec<SwarmEvent<BehaviourEvent>>,
}

/// Builds the swarm and waits until it listens.
pub(crate) async fn start(
    (host, software): (&HostConfig, Software<'_>),
    others: &[PeerId],
    streams: streams::Behaviour,
    metrics: &Metrics,
) -> Result<ListeningSwarm, Error> {
    let mut swarm = build((host, software), others, streams, metrics)?;
    let early = listen(&mut swarm, &host.listen).await?;
    // libp2p would announce the addresses behind relays too, which peers do not need and a relay could make too many.
    for address in swarm.listeners().cloned().collect::<Vec<_>>() {
        swarm.add_external_address(address);
    }
    for address in &host.external {
        swarm.add_external_address(address.clone());
    }
    let listening = swarm.listeners().cloned().collect();
    Ok(ListeningSwarm { swarm, listening, early })
}

/// Listens on these addresses. Returns what else happened in the meantime.
pub(crate) async fn listen<B: NetworkBehaviour>(
    swarm: &mut Swarm<B>,
    addresses: &[Multiaddr],
) -> Result<Vec<SwarmEvent<B::ToSwarm>>, Error> {
    // Check all ports before the first is opened: the check of an IPv6 port covers the same port of IPv4.
    addresses.iter().try_for_each(refuse_port_in_use)?;
    let mut listeners = Vec::new();
    for address in addresses {
        let listening = swarm.listen_on(address.clone());
        let failed = |error: libp2p::TransportError<_>| listen_error(address, &error.to_string());
        listeners.push((listening.map_err(failed)?, address.clone()));
    }
    wait_for_listeners(swarm, listeners).await
}

fn build(
    (host, software): (&HostConfig, Software<'_>),
    others: &[PeerId],
    streams: streams::Behaviour,
    metrics: &Metrics,
) -> Result<Swarm<Behaviour>, Error> {
    let limits = host.limits;
    let keys = key_pair(&host.key);
    let public_key = keys.public();
    let me = public_key.to_peer_id();
    let visitors = Visitors::default();
    let behaviour = |relay_client| Behaviour {
        gate: gate::Behaviour::new(others.iter().copied(), visitors.clone()),
        limits: connection_limits::Behaviour::new(
            connection_limits::ConnectionLimits::default()
                // Closing connections count too. A connection writes its pending data before it closes, which a peer
                // that does not read can delay, and a dead one for a quarter of an hour.
                .with_max_established_per_peer(u32::try_from(8 * limits.connections_per_peer).ok()),
        ),
        streams,
        identify: identify::Behaviour::new(
            identify::Config::new(software.purpose.protocol_version(), public_key.clone())
                .with_agent_version(format!("phalanx/{}", software.version))
                .with_interval(IDENTIFY_INTERVAL)
                // `start` and the driver choose which are announced.
                .with_hide_listen_addrs(true)
                // `AddressBook` keeps the addresses.
                .with_cache_size(0),
        ),
        ping: ping::Behaviour::new(
            ping::Config::new().with_interval(limits.ping_interval).with_timeout(limits.ping_timeout),
        ),
        relay_client: Contained(relay_client),
        relay_server: relay_server(me, others.len() + MAX_GUESTS, visitors),
        hole_punching: Contained(dcutr::Behaviour::new(me)),
    };
    let (circuits, relay_client) = relay::client::new(me);
    let peers = host.peers.iter().map(|peer| (peer_id(&peer.public_key), &peer.addresses[..]));
    let handshakes =
        Handshakes::new(peers.filter(|(id, _)| *id != me), &limits, metrics.dropped_handshakes.clone());
    let transports = transport::build(&keys, circuits, &handshakes, &limits)?;
    let Ok(builder) =
        SwarmBuilder::with_existing_identity(keys).with_tokio().with_other_transport(|_| transports);
    let Ok(builder) = builder.with_behaviour(|_| behaviour(relay_client));
    Ok(builder
        .with_swarm_config(|_| swarm_limits(containment::swarm_config(), &limits))
        .with_connection_timeout(limits.dial_deadline)
        .build())
}

/// Relays between peers of the cluster and guests of its lanes. The gate refuses everyone else except visitors.
///
/// Any node can help: two peers that both are connected to it may not reach each other. The limits leave room for a
/// cluster in which all others depend on this node, and end what one peer could use up.
fn relay_server(me: PeerId, others: usize, visitors: Visitors) -> Contained<relay::Behaviour> {
    let is_no_visitor = move |id: PeerId, _: &Multiaddr, _| !visitors.contains(&id);
    let config = relay::Config {
        max_reservations: 8 * others,
        max_reservations_per_peer: 4,
        reservation_duration: Duration::from_secs(3600),
        reservation_rate_limiters: vec![Box::new(is_no_visitor.clone())],
        max_circuits: 4 * others * others,
        max_circuits_per_peer: 4 * others,
        max_circuit_duration: Duration::from_secs(24 * 3600),
        max_circuit_bytes: 64 << 30,
        circuit_src_rate_limiters: vec![Box::new(is_no_visitor)],
    };
    let burst = NonZeroU32::new(60).expect("not zero");
    let config = config
        .reservation_rate_per_peer(burst, Duration::from_secs(1))
        .circuit_src_per_peer(burst, Duration::from_secs(1));
    let mut server = Contained(relay::Behaviour::new(me, config));
    // Peers know how they are connected to this node, so its identity is enough.
    server.enable(&[Protocol::P2p(me).into()]);
    server
}

fn swarm_limits(config: libp2p::swarm::Config, limits: &Limits) -> libp2p::swarm::Config {
    config
        .with_idle_connection_timeout(Duration::from_secs(3600))
        .with_max_negotiating_inbound_streams(limits.negotiating_streams)
        // A single protocol is negotiated together with the first data. This saves a round trip for each message.
        .with_substream_upgrade_protocol_override(Version::V1Lazy)
}

/// Checks that no other program uses the port. The transport's sockets share ports, so a second node on the same port
/// would start, but receive nothing.
fn refuse_port_in_use(address: &Multiaddr) -> Result<(), Error> {
    let mut parts = address.iter();
    let ip = match parts.next() {
        Some(Protocol::Ip4(ip)) => ip.into(),
        Some(Protocol::Ip6(ip)) => ip.into(),
        _ => return Ok(()),
    };
    let bound = match parts.next() {
        Some(Protocol::Tcp(port)) if port != 0 => TcpListener::bind(SocketAddr::new(ip, port)).map(drop),
        Some(Protocol::Udp(port)) if port != 0 => UdpSocket::bind(SocketAddr::new(ip, port)).map(drop),
        _ => return Ok(()),
    };
    match bound {
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {
            Err(Error::PortInUse { address: address.clone() })
        }
        Err(error) => Err(listen_error(address, &error.to_string())),
        Ok(()) => Ok(()),
    }
}

fn listen_error(address: &Multiaddr, reason: &str) -> Error {
    Error::Listen { address: address.clone(), reason: reason.to_owned() }
}

async fn wait_for_listeners<B: NetworkBehaviour>(
    swarm: &mut Swarm<B>,
    mut waiting: Vec<(libp2p::core::transport::ListenerId, Multiaddr)>,
) -> Result<Vec<SwarmEvent<B::ToSwarm>>, Error> {
    let mut early = Vec::new();
    while !waiting.is_empty() {
        match swarm.select_next_some().await {
            SwarmEvent::NewListenAddr { listener_id, .. } => waiting.retain(|(id, _)| *id != listener_id),
            SwarmEvent::ListenerClosed { listener_id, reason, .. } => {
                if let Some((_, address)) = waiting.iter().find(|(id, _)| *id == listener_id) {
                    let reason = reason.err().map_or_else(|| "closed".to_owned(), |error| error.to_string());
                    return Err(listen_error(address, &reason));
                }
            }
            other => early.push(other),
        }
    }
    Ok(early)
}
