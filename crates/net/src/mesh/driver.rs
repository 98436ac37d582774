//! The task that owns the swarm. It dials peers, limits their connections, and tracks which peers are connected. What
//! it does with relays is in `relaying.rs`, and with lanes in `carrying.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use libp2p::core::ConnectedPoint;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{ConnectionId, DialError, ListenError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, identify, ping, relay};
use qbft::PeerIndex;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::members::Members;
use super::relays::Relays;
use super::swarm::{Behaviour, BehaviourEvent, ListeningSwarm};
use crate::address_book::{AddressBook, is_public};
use crate::config::{HostConfig, Purpose, runs_cluster};
use crate::event::ConnectedPeers;
use crate::gate::UnknownPeer;
use crate::lane::{Opening, Request};
use crate::limits::Limits;
use crate::metrics::{self, Metrics};
use crate::redial::Redial;
use crate::relay::Queries;
use crate::roster::Roster;
use crate::unreachable::UnreachablePeers;

pub(crate) struct Driver {
    pub(super) swarm: Swarm<Behaviour>,
    pub(super) members: Members,
    pub(super) limits: Limits,
    pub(super) addresses: AddressBook,
    /// Dials to peers that have no direct connection.
    pub(super) redial: Redial<PeerIndex>,
    /// Dials through relays to peers that have no connection at all.
    pub(super) circuits: Redial<PeerIndex>,
    /// The running dials of peers. At most one on each route, except after the start.
    pub(super) dials: BTreeMap<ConnectionId, Dial>,
    /// The end of [`Limits::eager_start`].
    eager_until: Instant,
    pub(super) relays: Relays,
    relay_answers: Queries,
    unreachable: UnreachablePeers,
    /// Live connections by peer, oldest first.
    pub(super) connections: BTreeMap<PeerIndex, Vec<Link>>,
    /// The sessions of the connected peers and guests.
    pub(super) sessions: ConnectedPeers,
    last_session: u64,
    pub(super) told: Told,
    pub(super) lanes: Vec<Opening>,
    pub(super) lane_ends: FuturesUnordered<WaitForCancellationFutureOwned>,
    lane_requests: mpsc::Receiver<Request>,
    /// When to disconnect the guests that have no lane any more.
    pub(super) departures: BTreeMap<PeerIndex, Instant>,
    refused: Option<mpsc::Sender<PeerId>>,
    dial_requests: mpsc::Receiver<PeerIndex>,
    purpose: Purpose,
    pub(super) metrics: Metrics,
    /// What is counted of guests. Nobody reads it.
    guest_metrics: Metrics,
}

/// What the driver tells its host. [`Mesh`](super::Mesh) has the other ends.
pub(super) struct Told {
    pub(super) connected: watch::Sender<ConnectedPeers>,
    pub(super) other_programs: mpsc::Sender<PeerIndex>,
    pub(super) other_shares: watch::Sender<BTreeSet<PeerIndex>>,
}

pub(super) struct Dial {
    pub(super) peer: PeerIndex,
    route: DialRoute,
    since: Instant,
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
    /// Whether the peer has announced a purpose that fits this host.
    is_identified: bool,
}

/// How a peer is dialled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DialRoute {
    Direct,
    Relayed,
}

/// The longest pause between dials of one peer through relays.
const CIRCUIT_CAP: Duration = Duration::from_secs(15);

/// While a host is eager: the longest pause between direct dials of a peer.
const EAGER_PAUSE: Duration = Duration::from_millis(100);
/// How long the pauses between dials through relays stay at the first one. It is shorter, because relays limit their rate.
const EAGER_CIRCUITS_FOR: Duration = Duration::from_secs(3);
/// How long an address is then avoided at which another program answers. The right one is about to replace it.
const EAGER_AVOID_FOR: Duration = Duration::from_millis(200);
/// How long a direct dial then holds up the next. One silent address makes a dial last until its deadline.
const EAGER_PATIENCE: Duration = Duration::from_millis(500);

impl Driver {
    pub(super) fn new(
        started: ListeningSwarm,
        (host, purpose): (&HostConfig, Purpose),
        roster: Arc<Roster>,
        told: Told,
        (dial_requests, lane_requests, relay_answers): (
            mpsc::Receiver<PeerIndex>,
            mpsc::Receiver<Request>,
            Queries,
        ),
        metrics: Metrics,
    ) -> Driver {
        let limits = host.limits;
        let seed = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), host.me.0);
        let redial = Redial::new(limits.redial_first, limits.redial_cap, limits.same_session, seed);
        let circuits = Redial::new(limits.redial_first, CIRCUIT_CAP, limits.same_session, seed);
        let eager_for =
            if matches!(purpose, Purpose::Cluster(_)) { limits.eager_start } else { Duration::ZERO };
        let eager_until = Instant::now() + eager_for;
        let mut addresses = AddressBook::new(limits.addresses_per_peer);
        for peer in &host.peers {
            addresses.configure(peer.index, &peer.addresses);
        }
        let ListeningSwarm { swarm, early, .. } = started;
        let connections = BTreeMap::new();
        let mut driver = Driver {
            swarm,
            members: Members::new(roster),
            limits,
            addresses,
            redial: redial.eager(eager_until, EAGER_PAUSE),
            circuits: circuits.eager(Instant::now() + eager_for.min(EAGER_CIRCUITS_FOR), limits.redial_first),
            eager_until,
            dials: BTreeMap::new(),
            relays: Relays::new(seed),
            relay_answers,
            unreachable: UnreachablePeers::default(),
            connections,
            told,
            lanes: Vec::new(),
            departures: BTreeMap::new(),
            lane_ends: FuturesUnordered::new(),
            lane_requests,
            refused: host.refused.clone(),
            dial_requests,
            sessions: ConnectedPeers::new(),
            last_session: 0,
            purpose,
            metrics,
            guest_metrics: Metrics::register(&mut Default::default()),
        };
        driver.mark_all_disconnected();
        for (source, relay) in std::mem::take(&mut driver.relay_answers.known) {
            driver.on_relay_known(source, relay);
        }
        early.into_iter().for_each(|event| driver.on_event(event));
        driver
    }

    fn mark_all_disconnected(&mut self) {
        for peer in self.members.peers.others().collect::<Vec<_>>() {
            self.mark_disconnected(peer);
            self.count_addresses(peer);
        }
    }

    pub(super) fn is_visiting(&self) -> bool {
        self.purpose == Purpose::Visit
    }

    fn is_eager(&self) -> bool {
        Instant::now() < self.eager_until
    }

    fn metrics_of(&self, peer: PeerIndex) -> &Metrics {
        if self.members.is_guest(peer) { &self.guest_metrics } else { &self.metrics }
    }

    pub(super) fn mark_disconnected(&mut self, peer: PeerIndex) {
        let now = Instant::now();
        self.redial.disconnected(peer, now);
        self.circuits.disconnected(peer, now + self.circuit_delay(peer));
        self.reserve_at_peers();
        // Others always show their operator which peers are connected, so no warning is needed.
        if matches!(self.purpose, Purpose::Cluster(_)) && !self.members.is_guest(peer) {
            self.unreachable.disconnected(peer, now);
        }
    }

    fn warn_unreachable(&mut self) {
        for (peer, absent, cause) in self.unreachable.take_due(Instant::now()) {
            let (name, absent_s) = (self.members.peers.operator(peer), absent.as_secs());
            tracing::warn!(topic = "p2p", peer = name, index = %peer, absent_s, cause, "a peer cannot be reached");
        }
    }

    fn count_addresses(&self, peer: PeerIndex) {
        let label = metrics::Peer { peer: self.members.name(peer).to_owned() };
        let known = i64::try_from(self.addresses.of(peer).len()).unwrap_or(i64::MAX);
        self.metrics_of(peer).addresses.get_or_create(&label).set(known);
    }

    /// Drives the swarm until shutdown, then closes all connections.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) {
        loop {
            let due =
                [self.redial.next(), self.circuits.next(), self.relays.next()].into_iter().flatten().min();
            let (word, departure) = (self.unreachable.next(), self.departures.values().min().copied());
            let visit = self.visitors().next_end();
            tokio::select! {
                () = shutdown.cancelled() => break,
                event = self.swarm.select_next_some() => self.on_event(event),
                Some(peer) = self.dial_requests.recv() => {
                    self.redial.hurry(peer, Instant::now());
                    self.hurry_circuit(peer, Instant::now());
                }
                Some(request) = self.lane_requests.recv() => self.on_request(request),
                Some(()) = self.lane_ends.next() => self.close_lanes(),
                Some((source, relay)) = self.relay_answers.answers.recv() => self.on_relay_known(source, relay),
                () = until(due) => self.dial_due(),
                () = until(departure) => self.remove_guests(),
                () = until(visit) => self.end_visits(None),
                () = until(word) => self.warn_unreachable(),
            }
        }
        self.close_all().await;
        self.sessions.clear();
        self.show_sessions();
    }

    fn dial_due(&mut self) {
        let now = Instant::now();
        for peer in self.redial.take_due(now) {
            let addresses = self.addresses.dialable(peer, now);
            match self.dial(peer, DialRoute::Direct, addresses.clone()) {
                Ok(()) => {}
                Err(DialError::NoAddresses) => self.unreachable.only_own_addresses(peer, &addresses),
                Err(error) => tracing::debug!(peer = self.members.name(peer), %error, "cannot dial"),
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
        let is_impatient = self.is_eager() && route == DialRoute::Direct;
        let mut running = self.dials.values().filter(|dial| (dial.peer, dial.route) == (peer, route));
        let is_running = running.any(|dial| !is_impatient || dial.since.elapsed() < EAGER_PATIENCE);
        let Some(id) = self.members.id(peer).filter(|_| !is_running && !addresses.is_empty()) else {
            return Ok(());
        };
        // The peer may still have an old connection that takes long to close, so connections do not count.
        let options = DialOpts::peer_id(id).condition(PeerCondition::Always).addresses(addresses);
        let options = options.allocate_new_port().build();
        let connection = options.connection_id();
        self.swarm.dial(options)?;
        self.dials.insert(connection, Dial { peer, route, since: Instant::now() });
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
                    match self.members.index(&id) {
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
        let Some(peer) = self.members.index(&id) else {
            if self.visitors().contains(&id) {
                return self.end_visits(self.visitors().connected(&id, connection, Instant::now()));
            }
            return self.on_relay_connected(id, connection, endpoint);
        };
        let name = self.members.name(peer);
        let is_relayed = endpoint.is_relayed();
        let r#type = if is_relayed { "relay" } else { "direct" };
        let kind = metrics::Connection { peer: name.to_owned(), r#type, protocol: transport(endpoint) };
        self.metrics_of(peer).connections.get_or_create(&kind).inc();
        self.metrics_of(peer).connections_made.get_or_create(&metrics::Peer { peer: name.to_owned() }).inc();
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
            is_identified: false,
        };
        links.push(link);
        let superfluous = links.len().saturating_sub(self.limits.connections_per_peer);
        // Close those through relays first, then the oldest: if the peer has restarted, its old connections are dead.
        let mut in_order: Vec<&Link> = links.iter().collect();
        in_order.sort_by_key(|link| !link.is_relayed);
        let old: Vec<ConnectionId> = in_order.iter().take(superfluous).map(|link| link.id).collect();
        // A peer that had other key shares counts as connected only when it has announced the same.
        if has_reconnected && !self.told.other_shares.borrow().contains(&peer) {
            self.welcome(peer, endpoint.get_remote_address(), absent_s);
        }
        old.into_iter().for_each(|connection| self.close(&id, connection));
    }

    fn welcome(&mut self, peer: PeerIndex, address: &Multiaddr, absent_s: Option<u64>) {
        if self.members.is_guest(peer) || self.is_visiting() {
            tracing::debug!(%address, "guest connected");
        } else {
            tracing::info!(topic = "p2p", peer = self.members.peers.operator(peer), index = %peer, %address, absent_s, "peer connected");
        }
        self.begin_session(peer);
    }

    /// Messages sent before may be lost. With a new session number, senders retry, and the engine repeats what is still
    /// needed.
    fn begin_session(&mut self, peer: PeerIndex) {
        self.last_session += 1;
        self.sessions.insert(peer, self.last_session);
        self.show_sessions();
    }

    fn on_closed(&mut self, id: PeerId, connection: ConnectionId) {
        let Some(peer) = self.members.index(&id) else { return self.on_relay_closed(id, connection) };
        let metrics = self.metrics_of(peer).clone();
        let Some(links) = self.connections.get_mut(&peer) else { return };
        for link in links.extract_if(.., |link| link.id == connection) {
            metrics.connections.get_or_create(&link.kind).dec();
        }
        if !links.is_empty() && links.iter().all(|link| link.is_relayed) {
            self.redial.disconnected(peer, Instant::now());
            self.reserve_at_peers();
        } else if links.is_empty() {
            self.connections.remove(&peer);
            self.mark_disconnected(peer);
            let label = metrics::Peer { peer: self.members.name(peer).to_owned() };
            metrics.ping_success.get_or_create(&label).set(0);
            if self.sessions.remove(&peer).is_some() && !self.members.is_guest(peer) && !self.is_visiting() {
                tracing::info!(topic = "p2p", peer = self.members.peers.operator(peer), index = %peer, "peer disconnected");
            }
            self.show_sessions();
        }
    }

    fn on_ping(&mut self, event: &ping::Event) {
        let Some(peer) = self.members.index(&event.peer) else {
            return self.on_relay_ping(event.peer, event.connection, event.result.is_ok());
        };
        let label = metrics::Peer { peer: self.members.name(peer).to_owned() };
        let metrics = if self.members.is_guest(peer) { &self.guest_metrics } else { &self.metrics };
        let links = self.connections.get_mut(&peer).into_iter().flatten();
        let Some(link) = links.into_iter().find(|link| link.id == event.connection) else { return };
        match &event.result {
            Ok(round_trip) => {
                metrics.pinged(&label, *round_trip);
                link.failed_pings = 0;
                self.close_replaced_circuits(&event.peer, peer);
                self.renew_circuit(peer);
            }
            Err(ping::Failure::Unsupported) => {}
            Err(error) => {
                tracing::debug!(peer = label.peer, %error, "ping failed");
                metrics.ping_success.get_or_create(&label).set(0);
                metrics.ping_errors.get_or_create(&label).inc();
                link.failed_pings += 1;
                if link.failed_pings >= self.limits.ping_failures {
                    self.close(&event.peer, event.connection);
                    // Another connection works, but messages may have been sent on this one.
                    if self.sessions.contains_key(&peer) {
                        self.begin_session(peer);
                    }
                }
            }
        }
    }

    fn on_identified(&mut self, id: PeerId, connection: ConnectionId, info: &identify::Info) {
        let Some(peer) = self.members.index(&id) else { return };
        let is_guest = self.members.is_guest(peer);
        if !is_guest && self.purpose.differs_from(&info.protocol_version) {
            self.avoid_other_program(peer, connection);
            self.note_other_shares(peer, &info.protocol_version);
            self.close(&id, connection);
            return;
        }
        tracing::debug!(peer = self.members.name(peer), agent = info.agent_version, "peer identified");
        self.addresses.learn(peer, &info.listen_addrs);
        self.count_addresses(peer);
        let links = self.connections.get_mut(&peer).into_iter().flatten();
        let Some(link) = links.into_iter().find(|link| link.id == connection) else {
            return self.redial.hurry(peer, Instant::now());
        };
        link.is_identified = true;
        // The cluster's messages do not depend on a guest.
        link.relays = !link.is_relayed && !is_guest && info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
        let (is_relayed, address) = (link.is_relayed, link.remote.clone());
        if self.told.other_shares.send_if_modified(|peers| peers.remove(&peer)) {
            self.welcome(peer, &address, None);
        }
        if is_relayed {
            // Its addresses may lead to a direct connection.
            self.redial.hurry(peer, Instant::now());
        } else {
            self.reserve_at_peers();
            self.hurry_circuits();
        }
    }

    /// An operator may run the nodes of old and new key shares side by side. Then the one with this node's shares counts.
    fn note_other_shares(&mut self, peer: PeerIndex, protocol_version: &str) {
        let is_here = self.connections.get(&peer).into_iter().flatten().any(|link| link.is_identified);
        if matches!(self.purpose, Purpose::Cluster(_)) && runs_cluster(protocol_version) && !is_here {
            self.told.other_shares.send_if_modified(|peers| peers.insert(peer));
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
            let name = self.members.peers.operator(peer);
            let avoid_for = if self.is_eager() {
                EAGER_AVOID_FOR
            } else {
                tracing::info!(peer = name, %address, "another program of this operator answers there; trying other addresses");
                AVOID_FOR
            };
            self.addresses.avoid(peer, &address, Instant::now() + avoid_for);
        }
        // Only a ceremony reads this channel.
        let _ = self.told.other_programs.try_send(peer);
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
