//! The libp2p swarm: its protocols and their limits.

#![expect(unreachable_code, reason = "libp2p's derive macro also converts events that cannot occur")]

use std::num::{NonZeroU8, NonZeroU32};
use std::time::Duration;

use libp2p::core::upgrade::Version;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::NetworkBehaviour;
use libp2p::{Multiaddr, PeerId, Swarm, SwarmBuilder, connection_limits, dcutr, identify, ping, relay};

use super::{pings, transport};
use crate::config::{HostConfig, Software};
use crate::error::Error;
use crate::handshakes::Handshakes;
use crate::limits::Limits;
use crate::listeners::{Opened, listen};
use crate::metrics::Metrics;
use crate::peer_map::{key_pair, peer_id};
use crate::relay::Contained;
use crate::subprotocol::MAX_GUESTS;
use crate::visitors::Visitors;
use crate::{containment, gate, streams};

/// The swarm's combined network behaviour: all libp2p protocols that run on its connections.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    pub(crate) gate: gate::Behaviour,
    limits: connection_limits::Behaviour,
    pub(crate) streams: streams::Behaviour,
    pub(super) identify: identify::Behaviour,
    pub(super) ping: pings::Behaviour,
    relay_client: Contained<relay::client::Behaviour>,
    relay_server: Contained<relay::Behaviour>,
    pub(super) hole_punching: Contained<dcutr::Behaviour>,
}

const IDENTIFY_INTERVAL: Duration = Duration::from_secs(300);

pub(crate) struct ListeningSwarm {
    pub(crate) swarm: Swarm<Behaviour>,
    /// The listen addresses, with the ports that were actually bound.
    pub(crate) listening: Vec<Multiaddr>,
    pub(crate) opened: Opened<BehaviourEvent>,
}

/// Builds the swarm and waits until it listens.
pub(crate) async fn start(
    (host, software): (&HostConfig, Software<'_>),
    others: &[PeerId],
    streams: streams::Behaviour,
    metrics: &Metrics,
) -> Result<ListeningSwarm, Error> {
    let mut swarm = build_swarm((host, software), others, streams, metrics)?;
    let opened = listen(&mut swarm, &host.listen).await?;
    let listening = swarm.listeners().cloned().collect();
    Ok(ListeningSwarm { swarm, listening, opened })
}

fn build_swarm(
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
                // The driver chooses which addresses are announced.
                .with_hide_listen_addrs(true)
                // `AddressBook` keeps the addresses.
                .with_cache_size(0),
        ),
        ping: pings::Behaviour::new(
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

/// Builds the circuit relay server. Every node runs one, because some of its peers may be unable to reach each other directly.
///
/// The relay serves any connected node except `visitors`. Those are outsiders that may only connect briefly, to ask whether their cluster
/// lock has been replaced. Unknown nodes never get this far, because the connection gate rejects them.
///
/// The limits on reservations and circuits are high enough for all `others` peers to depend on this relay. They also cap what a single peer
/// can use.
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
        // A silent address must not keep the others of a dial waiting.
        .with_dial_concurrency_factor(NonZeroU8::MAX)
        .with_max_negotiating_inbound_streams(limits.negotiating_streams)
        // A single protocol is negotiated together with the first data. This saves a round trip for each message.
        .with_substream_upgrade_protocol_override(Version::V1Lazy)
}
