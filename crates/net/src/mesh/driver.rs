//! The task that owns the swarm. It dials peers, limits their connections, and tracks which peers are connected. What
//! it does with relays is in `relaying.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use libp2p::core::ConnectedPoint;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{ConnectionId, DialError, ListenError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, identify, ping, relay};
use qbft::PeerIndex;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::relays::Relays;
use super::swarm::{Behaviour, BehaviourEvent, ListeningSwarm};
use crate::address_book::{AddressBook, is_public};
use crate::config::{HostConfig, Purpose};
use crate::event::ConnectedPeers;
use crate::gate::UnknownPeer;
use crate::limits::Limits;
use crate::metrics::{self, Metrics};
use crate::redial::Redial;
use crate::relay::Queries;
use crate::roster::Roster;
use crate::unreachable::UnreachablePeers;

pub(crate) struct Driver {
    pub(super) swarm: Swarm<Behaviour>,
    pub(super) roster: Arc<Roster>,
    pub(super) limits: Limits,
    pub(super) addresses: AddressBook,
    /// Dials to peers that have no direct connection.
    pub(super) redial: Redial<PeerIndex>,
    /// Dials through relays to peers that have no connection at all.
    pub(super) circuits: Redial<PeerIndex>,
    /// The running dials of peers. At most one on each route.
    dials: BTreeMap<ConnectionId, (PeerIndex, DialRoute)>,
    pub(super) relays: Relays,
    relay_answers: Queries,
    unreachable: UnreachablePeers,
    /// Live connections by peer, oldest first.
    pub(super) connections: BTreeMap<PeerIndex, Vec<Link>>,
    connected: watch::Sender<ConnectedPeers>,
    other_programs: mpsc::Sender<PeerIndex>,
    refused: Option<mpsc::Sender<PeerId>>,
    dial_requests: mpsc::Receiver<PeerIndex>,
    sessions: u64,
    purpose: Purpose,
    pub(super) metrics: Metrics,
}

/// One connection.
pub(super) struct Link {
    pub(super) id: ConnectionId,
    kind: metrics::Connection,
    pub(super) since: Instant,
    pub(super) failed_pings: u32,
    /// The peer's address on this connection.
    pub(super) remote: Multiaddr,
    /// Whether this node dialled it.
    pub(super) is_dialled: bool,
    /// Whether it runs through a relay.
    pub(super) is_relayed: bool,
    /// Whether the peer relays for others on it.
    pub(super) relays: bool,
}

/// How a peer is dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DialRoute {
    Direct,
    Relayed,
}

/// The longest pause between dials of one peer through relays.
const CIRCUIT_CAP: Duration = Duration::from_secs(15);

impl Driver {
    pub(crate) fn new(
        started: ListeningSwarm,
        (host, purpose): (&HostConfig, Purpose),
        roster: Arc<Roster>,
        (connected, other_programs): (watch::Sender<ConnectedPeers>, mpsc::Sender<PeerIndex>),
        (dial_requests, relay_answers): (mpsc::Receiver<PeerIndex>, Queries),
        metrics: Metrics,
    ) -> Driver {
        let limits = host.limits;
        let seed = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), host.me.0);
        let redial = Redial::new(limits.redial_first, limits.redial_cap, limits.same_session, seed);
        let circuits = Redial::new(limits.redial_first, CIRCUIT_CAP, limits.same_session, seed);
        let mut addresses = AddressBook::new(limits.addresses_per_peer);
        for peer in &host.peers {
            addresses.configure(peer.index, &peer.addresses);
        }
        let ListeningSwarm { swarm, early, .. } = started;
        let connections = BTreeMap::new();
        let mut driver = Driver {
            swarm,
            roster,
            limits,
            addresses,
            redial,
            circuits,
            dials: BTreeMap::new(),
            relays: Relays::new(seed),
            relay_answers,
            unreachable: UnreachablePeers::default(),
            connections,
            connected,
            other_programs,
            refused: host.refused.clone(),
            dial_requests,
            sessions: 0,
            purpose,
            metrics,
        };
        driver.mark_all_disconnected();
        for (source, relay) in std::mem::take(&mut driver.relay_answers.known) {
            driver.on_relay_known(source, relay);
        }
        early.into_iter().for_each(|event| driver.on_event(event));
        driver
    }

    fn mark_all_disconnected(&mut self) {
        for peer in self.roster.others().collect::<Vec<_>>() {
            self.mark_disconnected(peer);
            self.count_addresses(peer);
        }
    }

    fn mark_disconnected(&mut self, peer: PeerIndex) {
        let now = Instant::now();
        self.redial.disconnected(peer, now);
        self.circuits.disconnected(peer, now + self.circuit_delay(peer));
        self.reserve_at_peers();
        // Others always show their operator which peers are connected, so no warning is needed.
        if matches!(self.purpose, Purpose::Cluster(_)) {
            self.unreachable.disconnected(peer, now);
        }
    }

    fn warn_unreachable(&mut self) {
        for (peer, absent, cause) in self.unreachable.take_due(Instant::now()) {
            let (name, absent_s) = (self.roster.operator(peer), absent.as_secs());
            tracing::warn!(topic = "p2p", peer = name, index = %peer, absent_s, cause, "a peer cannot be reached");
        }
    }

    fn count_addresses(&self, peer: PeerIndex) {
        let label = metrics::Peer { peer: self.roster.name(peer).to_owned() };
        let known = i64::try_from(self.addresses.of(peer).len()).unwrap_or(i64::MAX);
        self.metrics.addresses.get_or_create(&label).set(known);
    }

    /// Drives the swarm until shutdown, then closes all connections.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) {
        loop {
            let due =
                [self.redial.next(), self.circuits.next(), self.relays.next()].into_iter().flatten().min();
            let word = self.unreachable.next();
            tokio::select! {
                () = shutdown.cancelled() => break,
                event = self.swarm.select_next_some() => self.on_event(event),
                Some(peer) = self.dial_requests.recv() => {
                    self.redial.hurry(peer, Instant::now());
                    self.hurry_circuit(peer, Instant::now());
                }
                Some((source, relay)) = self.relay_answers.answers.recv() => self.on_relay_known(source, relay),
                () = until(due) => self.dial_due(),
                () = until(word) => self.warn_unreachable(),
            }
        }
        self.close_all().await;
    }

    fn dial_due(&mut self) {
        let now = Instant::now();
        for peer in self.redial.take_due(now) {
            let addresses = self.addresses.dialable(peer, now);
            match self.dial(peer, DialRoute::Direct, addresses.clone()) {
                Ok(()) => {}
                Err(DialError::NoAddresses) => self.unreachable.only_own_addresses(peer, &addresses),
                Err(error) => tracing::debug!(peer = self.roster.name(peer), %error, "cannot dial"),
            }
        }
        self.relay_due(now);
    }

    /// Dials the peer at these addresses, unless it is being dialled on this route.
    pub(super) fn dial(
        &mut self,
        peer: PeerIndex,
        route: DialRoute,
        addresses: Vec<Multiaddr>,
    ) -> Result<(), DialError> {
        let is_running = self.dials.values().any(|running| *running == (peer, route));
        let Some(id) = self.roster.id(peer).filter(|_| !is_running && !addresses.is_empty()) else {
            return Ok(());
        };
        // The peer may still have an old connection that takes long to close, so connections do not count.
        let options = DialOpts::peer_id(id).condition(PeerCondition::Always).addresses(addresses);
        let options = options.allocate_new_port().build();
        let connection = options.connection_id();
        self.swarm.dial(options)?;
        self.dials.insert(connection, (peer, route));
        Ok(())
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.dials.remove(&connection_id);
                self.on_connected(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, cause, .. } => {
                tracing::debug!(%peer_id, ?cause, "connection closed");
                self.on_closed(peer_id, connection_id);
            }
            SwarmEvent::IncomingConnectionError {
                error: ListenError::Denied { cause },
                send_back_addr,
                ..
            } => {
                if let Some(stranger) = cause.downcast_ref::<UnknownPeer>() {
                    tracing::debug!(from = %send_back_addr, %stranger, "connection refused");
                    self.metrics.strangers.inc();
                    if let Some(refused) = &self.refused {
                        // Whoever means it connects again.
                        let _ = refused.try_send(stranger.0);
                    }
                } else {
                    tracing::debug!(from = %send_back_addr, %cause, "connection refused");
                }
            }
            SwarmEvent::OutgoingConnectionError { peer_id, error, connection_id, .. } => {
                self.dials.remove(&connection_id);
                tracing::debug!(?peer_id, %error, "dial failed");
                if let Some(id) = peer_id {
                    match self.roster.index(&id) {
                        Some(peer) => self.on_dial_failed(peer, &error),
                        None => self.on_relay_dial_failed(id, &error),
                    }
                }
            }
            SwarmEvent::NewListenAddr { address, .. } if !is_circuit(&address) => {
                self.swarm.add_external_address(address);
            }
            SwarmEvent::ExpiredListenAddr { address, .. } if !is_circuit(&address) => {
                self.swarm.remove_external_address(&address);
            }
            SwarmEvent::ListenerError { error, .. } => tracing::warn!(%error, "listener"),
            SwarmEvent::ListenerClosed { listener_id, reason, .. } => {
                if !self.on_listener_closed(listener_id)
                    && let Err(error) = reason
                {
                    tracing::error!(%error, "listener closed");
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::RelayClient(event)) => self.on_relay_event(&event),
            SwarmEvent::Behaviour(BehaviourEvent::HolePunching(event)) => {
                tracing::debug!(peer = %event.remote_peer_id, result = ?event.result, "direct connection tried");
            }
            SwarmEvent::Behaviour(BehaviourEvent::Ping(event)) => self.on_ping(&event),
            SwarmEvent::Behaviour(BehaviourEvent::Identify(identify::Event::Received {
                peer_id,
                connection_id,
                info,
            })) => {
                self.on_identified(peer_id, connection_id, &info);
            }
            _ => {}
        }
    }

    fn on_dial_failed(&mut self, peer: PeerIndex, error: &DialError) {
        self.unreachable.dial_failed(peer, error);
        // The swarm uses the first address that answers. An address of another node would hide the others, so it is
        // avoided. Peers announce such addresses, for instance that of their loopback interface, and a relay may
        // connect this node with anyone.
        if let DialError::WrongPeerId { address, .. } | DialError::LocalPeerId { address } = error {
            let now = Instant::now();
            if is_circuit(address) || self.addresses.dialable(peer, now).len() > 1 {
                self.addresses.avoid(peer, address, now + AVOID_FOR);
            }
        }
    }

    fn on_connected(&mut self, id: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        let Some(peer) = self.roster.index(&id) else {
            return self.on_relay_connected(id, connection, endpoint);
        };
        let name = self.roster.name(peer);
        let is_relayed = endpoint.is_relayed();
        let r#type = if is_relayed { "relay" } else { "direct" };
        let kind = metrics::Connection { peer: name.to_owned(), r#type, protocol: transport(endpoint) };
        self.metrics.connections.get_or_create(&kind).inc();
        self.metrics.connections_made.get_or_create(&metrics::Peer { peer: name.to_owned() }).inc();
        let now = Instant::now();
        if !is_relayed {
            self.redial.connected(peer, now);
        }
        self.circuits.connected(peer, now);
        let absent_s = self.unreachable.connected(peer, now).map(|absent| absent.as_secs());
        let links = self.connections.entry(peer).or_default();
        let has_reconnected = links.iter().all(|link| link.since + self.limits.same_session <= now);
        let (remote, is_dialled) = (endpoint.get_remote_address().clone(), endpoint.is_dialer());
        // A peer that is also connected through a relay may have got here by hole punching.
        if !is_relayed && !is_dialled && is_public(&remote) && links.iter().all(|link| !link.is_relayed) {
            self.metrics.reachability.set(1);
        }
        let link = Link {
            id: connection,
            kind,
            since: now,
            failed_pings: 0,
            remote,
            is_dialled,
            is_relayed,
            relays: false,
        };
        links.push(link);
        let superfluous = links.len().saturating_sub(self.limits.connections_per_peer);
        // Close those through relays first, then the oldest: if the peer has restarted, its old connections are dead.
        let mut in_order: Vec<&Link> = links.iter().collect();
        in_order.sort_by_key(|link| !link.is_relayed);
        let old: Vec<ConnectionId> = in_order.iter().take(superfluous).map(|link| link.id).collect();
        if has_reconnected {
            let address = endpoint.get_remote_address();
            tracing::info!(topic = "p2p", peer = self.roster.operator(peer), index = %peer, %address, absent_s, "peer connected");
            self.begin_session(peer);
        }
        old.into_iter().for_each(|connection| self.close(&id, connection));
    }

    /// Messages sent before may be lost. With a new session number, senders retry, and the engine repeats what is still
    /// needed.
    fn begin_session(&mut self, peer: PeerIndex) {
        self.sessions += 1;
        let session = self.sessions;
        self.connected.send_modify(|here| {
            here.insert(peer, session);
        });
    }

    fn on_closed(&mut self, id: PeerId, connection: ConnectionId) {
        let Some(peer) = self.roster.index(&id) else { return self.on_relay_closed(id, connection) };
        let Some(links) = self.connections.get_mut(&peer) else { return };
        for link in links.extract_if(.., |link| link.id == connection) {
            self.metrics.connections.get_or_create(&link.kind).dec();
        }
        if !links.is_empty() && links.iter().all(|link| link.is_relayed) {
            self.redial.disconnected(peer, Instant::now());
            self.reserve_at_peers();
        } else if links.is_empty() {
            self.connections.remove(&peer);
            self.mark_disconnected(peer);
            let label = metrics::Peer { peer: self.roster.name(peer).to_owned() };
            self.metrics.ping_success.get_or_create(&label).set(0);
            tracing::info!(topic = "p2p", peer = self.roster.operator(peer), index = %peer, "peer disconnected");
            self.connected.send_modify(|here| {
                here.remove(&peer);
            });
        }
    }

    fn on_ping(&mut self, event: &ping::Event) {
        let Some(peer) = self.roster.index(&event.peer) else {
            return self.on_relay_ping(event.peer, event.connection, event.result.is_ok());
        };
        let label = metrics::Peer { peer: self.roster.name(peer).to_owned() };
        let links = self.connections.get_mut(&peer).into_iter().flatten();
        let Some(link) = links.into_iter().find(|link| link.id == event.connection) else { return };
        match &event.result {
            Ok(round_trip) => {
                self.metrics.pinged(&label, *round_trip);
                link.failed_pings = 0;
                self.close_replaced_circuits(&event.peer, peer);
                self.renew_circuit(peer);
            }
            Err(ping::Failure::Unsupported) => {}
            Err(error) => {
                tracing::debug!(peer = label.peer, %error, "ping failed");
                self.metrics.ping_success.get_or_create(&label).set(0);
                self.metrics.ping_errors.get_or_create(&label).inc();
                link.failed_pings += 1;
                if link.failed_pings >= self.limits.ping_failures {
                    self.close(&event.peer, event.connection);
                    // Another connection works, but messages may have been sent on this one.
                    if self.connections.contains_key(&peer) {
                        self.begin_session(peer);
                    }
                }
            }
        }
    }

    fn on_identified(&mut self, id: PeerId, connection: ConnectionId, info: &identify::Info) {
        let Some(peer) = self.roster.index(&id) else { return };
        if self.purpose.differs_from(&info.protocol_version) {
            self.avoid_other_program(peer, connection);
            self.close(&id, connection);
            return;
        }
        tracing::debug!(peer = self.roster.name(peer), agent = info.agent_version, "peer identified");
        self.addresses.learn(peer, &info.listen_addrs);
        self.count_addresses(peer);
        let links = self.connections.get_mut(&peer).into_iter().flatten();
        let link = links.into_iter().find(|link| link.id == connection);
        match link {
            Some(link) if !link.is_relayed => {
                link.relays = info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
                self.reserve_at_peers();
                self.hurry_circuits();
            }
            // Its addresses may lead to a direct connection.
            _ => self.redial.hurry(peer, Instant::now()),
        }
    }

    /// The operator runs several programs with one key, and this connection leads to the wrong one. Disconnect, or each
    /// side mistakes the other for a cluster member.
    fn avoid_other_program(&mut self, peer: PeerIndex, connection: ConnectionId) {
        let links = self.connections.get(&peer).into_iter().flatten();
        let address =
            links.into_iter().find(|link| link.id == connection && link.is_dialled && !link.is_relayed);
        let address = address.map(|link| link.remote.clone());
        if let Some(address) = address {
            let name = self.roster.operator(peer);
            tracing::info!(peer = name, %address, "another program of this operator answers there; trying other addresses");
            self.addresses.avoid(peer, &address, Instant::now() + AVOID_FOR);
        }
        // Only a ceremony reads this channel.
        let _ = self.other_programs.try_send(peer);
    }

    /// Closes the connection and treats it as closed at once, because a dead connection can take long to close.
    pub(super) fn close(&mut self, id: &PeerId, connection: ConnectionId) {
        self.swarm.close_connection(connection);
        self.swarm.behaviour_mut().streams.forget(id, connection);
        self.on_closed(*id, connection);
    }

    async fn close_all(&mut self) {
        let ids: Vec<PeerId> = self.swarm.connected_peers().copied().collect();
        for id in ids {
            // An error means that the peer has disconnected in the meantime.
            let _ = self.swarm.disconnect_peer_id(id);
        }
        let grace = tokio::time::sleep(CLOSING_GRACE);
        tokio::pin!(grace);
        while self.swarm.connected_peers().next().is_some() {
            tokio::select! {
                () = &mut grace => return,
                event = self.swarm.select_next_some() => self.on_event(event),
            }
        }
    }
}

/// How long an address is avoided that leads to another program or node. The right one may listen there later.
pub(super) const AVOID_FOR: Duration = Duration::from_secs(60);

/// How long connections may take to close at shutdown.
const CLOSING_GRACE: Duration = Duration::from_secs(1);

/// Whether the address is behind a relay.
fn is_circuit(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// The transport of a connection, or that of its way to the relay.
fn transport(endpoint: &ConnectedPoint) -> &'static str {
    let address = match endpoint {
        ConnectedPoint::Dialer { address, .. } => address,
        ConnectedPoint::Listener { local_addr, .. } => local_addr,
    };
    if address.iter().any(|part| part == Protocol::QuicV1) { "quic" } else { "tcp" }
}

async fn until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}
