//! The task that owns the swarm. It tracks which peers are connected, and which connection carries each peer's messages. Its other parts
//! are in `dialling.rs`, `identifying.rs`, `announcing.rs`, `relaying.rs`, `carrying.rs`, `pinging.rs`, `recovery_links.rs` and
//! `snapshots.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use libp2p::core::ConnectedPoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{ConnectionId, ListenError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, identify};
use qbft::PeerIndex;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::links::{Link, Links, NewSession, RecoveryLink, Route};
use super::members::Members;
use super::relays::Relays;
use super::swarm::{Behaviour, BehaviourEvent, ListeningSwarm};
use crate::address::{Transport, is_circuit, is_public, relay_of, transport_of};
use crate::address_book::AddressBook;
use crate::config::{HostConfig, OtherShares, Purpose};
use crate::event::ConnectedPeers;
use crate::gate::UnknownPeer;
use crate::limits::Limits;
use crate::listeners::try_port;
use crate::mapping::Mapping;
use crate::metrics::{self, Metrics};
use crate::peer_map::PeerMap;
use crate::redial::Redial;
use crate::relay::Queries;
use crate::subprotocol::{Opening, Request};
use crate::unreachable::UnreachablePeers;

pub(crate) struct Driver {
    pub(super) swarm: Swarm<Behaviour>,
    pub(super) members: Members,
    pub(super) limits: Limits,
    pub(super) addresses: AddressBook,
    pub(super) external: Vec<Multiaddr>,
    pub(super) listen: Vec<Multiaddr>,
    /// A cached list of this machine's public IP addresses that may be announced to peers, with the time at which the list was made. Other
    /// public addresses, such as a home address behind a VPN, must stay secret.
    pub(super) exposure: Option<(Instant, crate::Exposure)>,
    pub(super) mapping: watch::Receiver<Mapping>,
    /// When this node last sent its addresses to the peers in a libp2p identify push. `None` means that a push is due, because there has
    /// been none yet or the node has a new address.
    pub(super) pushed: Option<Instant>,
    /// Optional extra listen addresses whose port was in use, and which are retried for a while.
    busy: Vec<Multiaddr>,
    started: Instant,
    /// When to next dial each peer directly over TCP.
    pub(super) tcp: Redial<PeerIndex>,
    pub(super) quic: Redial<PeerIndex>,
    /// When to next dial each disconnected peer through a libp2p circuit relay.
    pub(super) circuits: Redial<PeerIndex>,
    /// The dial schedule for backup connections. A peer that is connected only through one relay is also dialled through a second relay.
    pub(super) spares: Redial<PeerIndex>,
    pub(super) dials: BTreeMap<ConnectionId, Dial>,
    /// When the period of fast redials after startup ends. See [`Limits::eager_start`].
    eager_until: Instant,
    pub(super) relays: Relays,
    relay_responses: Queries,
    pub(super) unreachable: UnreachablePeers,
    /// The open connections to each peer. A peer without connections has no entry. A peer from outside the cluster, such as a joining
    /// operator, is listed under a temporary index that no cluster member uses.
    pub(super) connections: BTreeMap<PeerIndex, Links>,
    /// The session number of each connected peer and guest (a peer from outside the cluster). The number changes when a new session starts,
    /// for example after a reconnect.
    pub(super) sessions: ConnectedPeers,
    last_session: u64,
    /// Each peer's *recovery links*, oldest first. A recovery link is a connection to a node that the peer's operator runs with an older or
    /// newer set of key shares than this node's. Such a link carries no duty messages. It only lets the outdated node learn that its shares
    /// have been replaced.
    pub(super) recovery_links: BTreeMap<PeerIndex, Vec<RecoveryLink>>,
    pub(super) to_host: HostSenders,
    pub(super) subprotocols: Vec<Opening>,
    pub(super) subprotocol_ends: FuturesUnordered<WaitForCancellationFutureOwned>,
    subprotocol_requests: mpsc::Receiver<Request>,
    /// When to disconnect each peer from outside the cluster. Such a peer is admitted only for a specific purpose, such as a key ceremony,
    /// and gets an entry here once that is over.
    pub(super) departures: BTreeMap<PeerIndex, Instant>,
    refused: Option<mpsc::Sender<PeerId>>,
    dial_requests: mpsc::Receiver<PeerIndex>,
    pub(super) purpose: Purpose,
    pub(super) metrics: Metrics,
    /// Dummy metrics for guests (peers from outside the cluster). These metrics are never exported.
    guest_metrics: Metrics,
}

/// The channels on which `Driver`, the task that owns the swarm, reports the state of its peers to the node or key ceremony.
/// [`Mesh`](super::Mesh) has the receiving ends.
pub(super) struct HostSenders {
    pub(super) connected: watch::Sender<ConnectedPeers>,
    pub(super) other_programs: mpsc::Sender<PeerIndex>,
    pub(super) other_shares: watch::Sender<OtherShares>,
}

pub(super) struct Dial {
    pub(super) peer: PeerIndex,
    pub(super) route: DialRoute,
    pub(super) addresses: Vec<Multiaddr>,
    pub(super) since: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DialRoute {
    Direct(Transport),
    Relayed,
}

/// Maximum backoff between relayed dials of one peer.
const CIRCUIT_CAP: Duration = Duration::from_secs(15);

/// Maximum backoff between direct dials of a peer just after startup, when the node redials quickly. `Limits::eager_start` sets the length
/// of that period.
const EAGER_DIAL_INTERVAL: Duration = Duration::from_millis(100);
/// For this long after startup, failed dials through relays are retried at a short, fixed interval instead of with exponential backoff. The
/// same period for direct dials (`Limits::eager_start`) is longer, because they are not subject to a relay's rate limits.
const EAGER_CIRCUITS_FOR: Duration = Duration::from_secs(3);

/// How long a dial over TCP may take before QUIC and relays are tried.
pub(super) const HEAD_START: Duration = Duration::from_millis(250);

/// The interval of the driver's periodic work, such as checking for connections with overdue pings.
const TICK: Duration = Duration::from_millis(500);

/// How long to keep retrying an automatically added listen address (QUIC or dual-stack) whose port was in use. A libp2p host that this
/// process has just stopped keeps its UDP port until its connections have drained.
const BUSY_FOR: Duration = Duration::from_secs(10);

impl Driver {
    pub(super) fn new(
        started: ListeningSwarm,
        (host, purpose): (&HostConfig, Purpose),
        peer_map: Arc<PeerMap>,
        to_host: HostSenders,
        (dial_requests, subprotocol_requests, relay_responses): (
            mpsc::Receiver<PeerIndex>,
            mpsc::Receiver<Request>,
            Queries,
        ),
        metrics: Metrics,
    ) -> Driver {
        let limits = host.limits;
        let seed = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), host.me.0);
        let redial = || Redial::new(limits.redial_first, limits.redial_cap, limits.same_session, seed);
        let circuits = || Redial::new(limits.redial_first, CIRCUIT_CAP, limits.same_session, seed);
        let eager_for =
            if matches!(purpose, Purpose::Cluster(_)) { limits.eager_start } else { Duration::ZERO };
        let eager_until = Instant::now() + eager_for;
        let mut addresses = AddressBook::new(limits.addresses_per_peer);
        for peer in &host.peers {
            addresses.configure(peer.index, &peer.addresses);
        }
        let ListeningSwarm { swarm, opened, .. } = started;
        let connections = BTreeMap::new();
        let mut driver = Driver {
            swarm,
            members: Members::new(peer_map),
            limits,
            addresses,
            external: host.external.clone(),
            listen: host.listen.clone(),
            exposure: None,
            mapping: watch::channel(Mapping::None).1,
            pushed: None,
            busy: opened.busy,
            started: Instant::now(),
            tcp: redial().eager(eager_until, EAGER_DIAL_INTERVAL),
            quic: redial().eager(eager_until, EAGER_DIAL_INTERVAL),
            spares: circuits(),
            circuits: circuits()
                .eager(Instant::now() + eager_for.min(EAGER_CIRCUITS_FOR), limits.redial_first),
            eager_until,
            dials: BTreeMap::new(),
            relays: Relays::new(seed),
            relay_responses,
            unreachable: UnreachablePeers::default(),
            connections,
            to_host,
            subprotocols: Vec::new(),
            departures: BTreeMap::new(),
            subprotocol_ends: FuturesUnordered::new(),
            subprotocol_requests,
            refused: host.refused.clone(),
            dial_requests,
            sessions: ConnectedPeers::new(),
            last_session: 0,
            recovery_links: BTreeMap::new(),
            purpose,
            metrics,
            guest_metrics: Metrics::register(&mut Default::default()),
        };
        driver.mark_all_disconnected();
        for (source, relay) in std::mem::take(&mut driver.relay_responses.known) {
            driver.on_relay_known(source, relay);
        }
        driver.announce_addresses();
        driver.push_addresses();
        for event in opened.early {
            driver.on_event(event);
        }
        driver
    }

    fn mark_all_disconnected(&mut self) {
        for peer in self.members.peers.others().collect::<Vec<_>>() {
            self.mark_disconnected(peer);
            self.count_addresses(peer);
        }
        self.schedule_dials();
    }

    pub(super) fn is_visiting(&self) -> bool {
        self.purpose == Purpose::Visit
    }

    pub(super) fn links_of(&self, peer: PeerIndex) -> impl DoubleEndedIterator<Item = &Link> {
        self.connections.get(&peer).into_iter().flat_map(|links| &links.all)
    }

    pub(super) fn link_mut(&mut self, peer: PeerIndex, connection: ConnectionId) -> Option<&mut Link> {
        self.connections.get_mut(&peer)?.get_mut(connection)
    }

    pub(super) fn is_eager(&self) -> bool {
        Instant::now() < self.eager_until
    }

    pub(super) fn metrics_of(&self, peer: PeerIndex) -> &Metrics {
        if self.members.is_guest(peer) { &self.guest_metrics } else { &self.metrics }
    }

    pub(super) fn serves_duties_with(&self, peer: PeerIndex) -> bool {
        matches!(self.purpose, Purpose::Cluster(_)) && !self.members.is_guest(peer)
    }

    fn mark_disconnected(&mut self, peer: PeerIndex) {
        // Ceremonies and other hosts always show their operator which peers are connected, so no warning is needed.
        if self.serves_duties_with(peer) {
            self.unreachable.disconnected(peer, Instant::now());
        }
    }

    fn warn_unreachable(&mut self) {
        for (peer, absent, cause) in self.unreachable.take_due(Instant::now()) {
            let name = self.members.peers.operator(peer);
            let absent_s = absent.as_secs();
            tracing::warn!(topic = "p2p", peer = name, index = %peer, absent_s, cause, "Peer unreachable");
        }
    }

    pub(super) fn count_addresses(&self, peer: PeerIndex) {
        let label = metrics::Peer { peer: self.members.name(peer).to_owned() };
        let known = i64::try_from(self.addresses.of(peer).len()).unwrap_or(i64::MAX);
        self.metrics_of(peer).addresses.get_or_create(&label).set(known);
    }

    /// Drives the swarm until shutdown, then closes all connections.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) {
        let traffic = self.swarm.behaviour().streams.traffic.clone();
        let mut ticked = Instant::now() - TICK;
        loop {
            let tick = self.next_tick(ticked);
            let due = self.next_dial();
            let warning = self.unreachable.next();
            let departure = self.departures.values().min().copied();
            let visit = self.visitors().next_end();
            tokio::select! {
                () = shutdown.cancelled() => break,
                event = self.swarm.select_next_some() => self.on_event(event),
                Some(peer) = self.dial_requests.recv() => {
                    self.dial_soon(peer);
                    self.hurry_circuit(peer, Instant::now());
                }
                Some(request) = self.subprotocol_requests.recv() => self.on_request(request),
                Some(()) = self.subprotocol_ends.next() => self.close_subprotocols(),
                Some((source, relay)) = self.relay_responses.responses.recv() => self.on_relay_known(source, relay),
                () = tokio::time::sleep_until(tick) => {
                    ticked = Instant::now();
                    self.on_tick();
                }
                () = traffic.pause_ended() => {
                    ticked = Instant::now();
                    self.on_tick();
                }
                () = until(due) => self.dial_due(),
                () = until(departure) => self.remove_guests(),
                () = until(visit) => self.end_visits(None),
                () = until(warning) => self.warn_unreachable(),
            }
        }
        self.close_all().await;
        self.sessions.clear();
        self.recovery_links.clear();
        self.show_sessions();
    }

    /// While all peers pause between their statuses and no ping is out, nothing can be overdue before the first pause has ended.
    fn next_tick(&self, ticked: Instant) -> Instant {
        let is_settled = self.members.all().into_iter().all(|peer| self.connections.contains_key(&peer))
            && self.busy.is_empty()
            && self.pushed.is_some();
        let pause_ends =
            self.connections.values().map(|links| links.pause_end().filter(|_| links.are_pings_held()));
        let first_end = pause_ends.min().flatten().filter(|_| is_settled);
        first_end.map_or(ticked, |end| end.max(ticked)) + TICK
    }

    fn on_tick(&mut self) {
        let arrivals = self.swarm.behaviour().streams.traffic.take();
        for peer in self.members.all() {
            self.pace_pings(peer, &arrivals);
            self.choose_connection(peer);
        }
        self.expire_recovery_links();
        self.schedule_dials();
        self.announce_addresses();
        self.push_addresses();
        self.metrics.reachability.set(self.is_reached_from_outside().into());
        for address in std::mem::take(&mut self.busy) {
            if try_port(&address).is_ok() && self.swarm.listen_on(address.clone()).is_ok() {
                continue;
            }
            if self.started.elapsed() < BUSY_FOR {
                self.busy.push(address);
            } else {
                tracing::warn!(topic = "p2p", %address, "P2P port already in use, not listening on this address");
            }
        }
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.dials.remove(&connection_id);
                self.on_connected(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, cause, .. } => {
                tracing::debug!(%peer_id, ?cause, "Connection closed");
                self.on_closed(peer_id, connection_id);
            }
            SwarmEvent::IncomingConnectionError {
                error: ListenError::Denied { cause },
                send_back_addr,
                ..
            } => {
                if let Some(stranger) = cause.downcast_ref::<UnknownPeer>() {
                    tracing::debug!(from = %send_back_addr, %stranger, "Connection refused");
                    self.metrics.strangers.inc();
                    if let Some(refused) = &self.refused {
                        // A full channel loses this report, but the refused peer causes another when it dials again.
                        let _ = refused.try_send(stranger.0);
                    }
                } else {
                    tracing::debug!(from = %send_back_addr, %cause, "Connection refused");
                }
            }
            SwarmEvent::OutgoingConnectionError { peer_id, error, connection_id, .. } => {
                let dial = self.dials.remove(&connection_id);
                tracing::debug!(?peer_id, %error, "Dial failed");
                if let Some(id) = peer_id {
                    match self.members.index(&id) {
                        Some(peer) => self.on_dial_failed(peer, dial, &error),
                        None => self.on_relay_dial_failed(id, &error),
                    }
                }
            }
            SwarmEvent::NewListenAddr { address, .. } | SwarmEvent::ExpiredListenAddr { address, .. }
                if !is_circuit(&address) =>
            {
                self.announce_addresses()
            }
            SwarmEvent::ListenerError { error, .. } => tracing::warn!(%error, "Listener error"),
            SwarmEvent::ListenerClosed { listener_id, reason, .. } => {
                if !self.on_listener_closed(listener_id)
                    && let Err(error) = reason
                {
                    tracing::error!(%error, "Listener closed");
                }
            }
            SwarmEvent::Behaviour(BehaviourEvent::RelayClient(event)) => self.on_relay_event(&event),
            SwarmEvent::Behaviour(BehaviourEvent::HolePunching(event)) => {
                tracing::debug!(peer = %event.remote_peer_id, result = ?event.result, "Attempted direct connection");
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

    fn on_connected(&mut self, id: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        let Some(peer) = self.members.index(&id) else {
            if self.visitors().contains(&id) {
                return self.end_visits(self.visitors().connected(&id, connection, Instant::now()));
            }
            return self.on_relay_connected(id, connection, endpoint);
        };
        let now = Instant::now();
        let mut link = Link::new(
            connection,
            route(endpoint),
            endpoint.get_remote_address().clone(),
            endpoint.is_dialer(),
            now,
        );
        link.is_own_port = !matches!(endpoint, ConnectedPoint::Dialer { port_use: PortUse::New, .. });
        let label = self.label(peer);
        let metrics = self.metrics_of(peer);
        metrics.connections.get_or_create(&connection_labels(&label, &link)).inc();
        metrics.connections_made.get_or_create(&label).inc();
        // A peer that is also connected through a relay may have got here by hole punching, and so may any peer over QUIC.
        let is_inbound_tcp = link.route == Route::Direct(Transport::Tcp) && !link.is_dialled;
        link.shows_open_port =
            is_inbound_tcp && is_public(&link.remote) && !self.links_of(peer).any(Link::is_relayed);
        self.connections.entry(peer).or_default().all.push(link);
        self.choose_connection(peer);
        self.schedule_dials();
        for superfluous in self.connections[&peer].superfluous(now, &self.limits) {
            self.close_connection(&id, superfluous);
        }
    }

    pub(super) fn label(&self, peer: PeerIndex) -> metrics::Peer {
        metrics::Peer { peer: self.members.name(peer).to_owned() }
    }

    /// Chooses the connection on which to send messages to the peer. If earlier messages may have been lost, also increases a counter for
    /// that peer, its session number. This node's sending tasks watch the counter, and retry their messages when it changes.
    pub(super) fn choose_connection(&mut self, peer: PeerIndex) {
        let Some(id) = self.members.id(peer) else { return };
        let Some(links) = self.connections.get_mut(&peer) else { return };
        let now = Instant::now();
        let new_session = links.choose(now, &self.limits);
        let Some((connection, address)) = links.chosen().map(|link| (link.id, link.remote.clone())) else {
            return;
        };
        self.swarm.behaviour_mut().streams.choose(id, Some(connection));
        let Some(why) = new_session else { return };
        let absent_s = self.unreachable.connected(peer, now).map(|absent| absent.as_secs());
        // A peer that had other key shares counts as connected only when it has announced the same.
        if self.to_host.other_shares.borrow().instead.contains_key(&peer) {
            return;
        }
        if why == NewSession::Stuck || self.members.is_guest(peer) || self.is_visiting() {
            tracing::debug!(peer = self.members.name(peer), %address, ?why, "Session started");
        } else {
            tracing::info!(topic = "p2p", peer = self.members.peers.operator(peer), index = %peer, %address, absent_s, "Peer connected");
        }
        let session = self.next_session();
        self.sessions.insert(peer, session);
        self.show_sessions();
    }

    pub(super) fn next_session(&mut self) -> u64 {
        self.last_session += 1;
        self.last_session
    }

    fn on_closed(&mut self, id: PeerId, connection: ConnectionId) {
        let Some(peer) = self.members.index(&id) else { return self.on_relay_closed(id, connection) };
        self.close_recovery_link(peer, connection);
        self.remove_link(peer, id, connection);
    }

    /// Removes `connection` from this node's list of connections to the peer, so that no more cluster messages are sent on it.
    pub(super) fn remove_link(&mut self, peer: PeerIndex, id: PeerId, connection: ConnectionId) {
        let Some(link) = self.connections.get_mut(&peer).and_then(|links| links.remove(connection)) else {
            return;
        };
        let label = self.label(peer);
        self.metrics_of(peer).connections.get_or_create(&connection_labels(&label, &link)).dec();
        if self.links_of(peer).next().is_none() {
            self.connections.remove(&peer);
            self.swarm.behaviour_mut().streams.choose(id, None);
            self.mark_disconnected(peer);
            self.metrics_of(peer).ping_success.get_or_create(&label).set(0);
            let had_session = self.sessions.remove(&peer).is_some();
            // A running node logs this itself, with the number of nodes that remain.
            let is_logged_by_node = self.serves_duties_with(peer);
            if had_session && !is_logged_by_node && !self.members.is_guest(peer) && !self.is_visiting() {
                tracing::info!(topic = "p2p", peer = self.members.peers.operator(peer), index = %peer, "Peer disconnected");
            }
            self.show_sessions();
        }
        self.choose_connection(peer);
        self.schedule_dials();
    }

    /// Closes the connection and treats it as closed at once, because a dead connection can take long to close.
    pub(super) fn close_connection(&mut self, id: &PeerId, connection: ConnectionId) {
        self.swarm.close_connection(connection);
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

/// How long to avoid an address that led to another program or node. The right node may listen there later.
pub(super) const AVOID_FOR: Duration = Duration::from_secs(60);

/// How long connections may take to close at shutdown.
const CLOSING_GRACE: Duration = Duration::from_secs(1);

/// Returns a connection's route and transport. For a relayed connection, that is the transport used to reach the relay.
fn route(endpoint: &ConnectedPoint) -> (Route, Transport) {
    let address = match endpoint {
        ConnectedPoint::Dialer { address, .. } => address,
        ConnectedPoint::Listener { local_addr, .. } => local_addr,
    };
    let transport = transport_of(address);
    (relay_of(address).map_or(Route::Direct(transport), Route::Through), transport)
}

fn connection_labels(peer: &metrics::Peer, link: &Link) -> metrics::Connection {
    let r#type = if link.is_relayed() { "relay" } else { "direct" };
    metrics::Connection {
        peer: peer.peer.clone(),
        r#type,
        protocol: if link.transport == Transport::Quic { "quic" } else { "tcp" },
    }
}

async fn until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}
