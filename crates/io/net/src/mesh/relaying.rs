//! The part of the [`Driver`] that connects to peers through relays.

use std::collections::BTreeSet;
use std::time::Duration;

use libp2p::core::ConnectedPoint;
use libp2p::core::transport::ListenerId;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId, relay};
use qbft::PeerIndex;
use tokio::time::Instant;

use super::driver::{AVOID_FOR, DialRoute, Driver, HEAD_START};
use super::links::{Link, Route};
use super::relays::circuit;
use crate::metrics;
use crate::peer_name::peer_names;
use crate::relay::RelayInfo;

/// How long the node with the larger peer ID waits before dialling through relays. In Charon's protocol the node with the smaller ID dials
/// first, and simultaneous dials create two connections.
const LARGER_WAITS: Duration = Duration::from_secs(3);

impl Driver {
    /// Schedules dials to a peer through relays. A peer with no connection at all is dialled. A peer that is connected only through one
    /// relay is also dialled through a second relay, as a backup. If the first relay fails, messages can then switch over without waiting
    /// for a new dial.
    pub(super) fn schedule_circuits(&mut self, peer: PeerIndex, now: Instant) {
        let delay = if self.dials_circuits_first(peer) { HEAD_START } else { LARGER_WAITS };
        if self.connections.contains_key(&peer) {
            self.circuits.connected(peer, now);
        } else {
            self.circuits.disconnected(peer, now + delay);
        }
        let timely = self.links_of(peer).filter(|link| !link.is_late(now, &self.limits));
        let ways = timely.filter_map(Link::relay).collect::<BTreeSet<_>>().len();
        let is_relayed = self.connections.contains_key(&peer) && !self.is_direct(peer);
        if is_relayed && ways < 2 && self.serves_duties_with(peer) {
            self.spares.disconnected(peer, now + delay);
        } else {
            self.spares.connected(peer, now);
        }
        if ways == 0 {
            self.spares.hurry(peer, now);
        }
    }

    fn dials_circuits_first(&self, peer: PeerIndex) -> bool {
        self.members.id(peer).is_some_and(|id| *self.swarm.local_peer_id() < id)
    }

    /// Records the peer ID and addresses of a configured relay, once they have been parsed from its multiaddr or fetched from its URL.
    /// `source` is the relay's position in the configuration.
    pub(super) fn on_relay_known(&mut self, source: usize, relay: RelayInfo) {
        if relay.id == *self.swarm.local_peer_id() {
            return tracing::debug!("This node is configured as its own relay");
        }
        if let Some(peer) = self.members.peers.index(&relay.id) {
            // Peers relay for each other anyway.
            return self.addresses.add(peer, &relay.addresses);
        }
        self.relays.learn(source, relay, Instant::now());
        self.swarm.behaviour_mut().gate.allow_relays(self.relays.configured());
    }

    /// Starts the libp2p circuit relay work that is due: dials relays, asks them to accept connections for this node (a reservation), and
    /// dials peers through relays.
    pub(super) fn relay_due(&mut self, now: Instant) {
        let dials = self.relays.take_dials(now).into_iter();
        for (id, addresses) in dials.filter(|(_, addresses)| !addresses.is_empty()) {
            // The port that this node listens on is reused, because hole punching needs one that routers know.
            let options = DialOpts::peer_id(id).addresses(addresses).build();
            if let Err(error) = self.swarm.dial(options) {
                tracing::debug!(relay = %id, %error, "Unable to dial relay");
            }
        }
        for relay in self.relays.take_requests(now) {
            let Some(address) = self.relay_address(relay) else {
                self.relays.cancel_request(relay);
                continue;
            };
            match self.swarm.listen_on(circuit(relay, &address, None)) {
                Ok(listener) => self.relays.requested(relay, listener),
                Err(error) => tracing::debug!(%relay, %error, "Failed to request relay reservation"),
            }
        }
        for peer in self.circuits.take_due(now) {
            self.dial_circuits(peer, |_| true);
        }
        for peer in self.spares.take_due(now) {
            let used: BTreeSet<PeerId> = self.links_of(peer).filter_map(Link::relay).collect();
            self.dial_circuits(peer, |relay| !used.contains(relay));
        }
    }

    fn dial_circuits(&mut self, peer: PeerIndex, is_wanted: impl Fn(&PeerId) -> bool) {
        let Some(id) = self.members.id(peer) else { return };
        let relays = self.usable_relays().into_iter().filter(|(relay, _)| *relay != id && is_wanted(relay));
        let circuits = relays.map(|(relay, address)| circuit(relay, &address, Some(id)));
        let now = Instant::now();
        let circuits = circuits.filter(|circuit| !self.addresses.is_avoided(peer, circuit, now)).collect();
        if let Err(error) = self.dial(peer, DialRoute::Relayed, circuits) {
            tracing::debug!(peer = self.members.name(peer), %error, "Unable to dial peer through relays");
        }
    }

    fn usable_relays(&self) -> Vec<(PeerId, Multiaddr)> {
        let configured = self.relays.all_connected().map(|(id, address)| (id, address.clone()));
        let peers = self.connections.iter().filter_map(|(peer, links)| {
            let link = links.all.iter().find(|link| link.relays)?;
            Some((self.members.id(*peer)?, link.remote.clone()))
        });
        configured.chain(peers).collect()
    }

    fn relay_address(&self, relay: PeerId) -> Option<Multiaddr> {
        self.usable_relays().into_iter().find(|(id, _)| *id == relay).map(|(_, address)| address)
    }

    /// Asks the peers that act as libp2p circuit relays to accept connections for this node (a reservation). Does nothing if all peers are
    /// connected directly, because none of them then needs a relay to reach this node.
    pub(super) fn reserve_at_peers(&mut self) {
        if self.members.all().into_iter().all(|peer| self.is_direct(peer)) {
            return;
        }
        let now = Instant::now();
        for (peer, _) in self.connections.iter().filter(|(_, links)| links.all.iter().any(|link| link.relays))
        {
            if let Some(id) = self.members.id(*peer) {
                self.relays.reserve(id, now);
            }
        }
    }

    /// Dials peers through relays without waiting out the current backoff. Called when a relay has become usable, because it may lead to
    /// peers that are disconnected or have no backup relay.
    pub(super) fn hurry_circuits(&mut self) {
        let now = Instant::now();
        for peer in self.circuits.absent().collect::<Vec<_>>() {
            self.hurry_circuit(peer, now);
        }
        // The node that meets the relay last is the one whose dial succeeds, whichever identity is smaller.
        for peer in self.spares.absent().collect::<Vec<_>>() {
            self.spares.forget(peer);
            self.spares.disconnected(peer, now);
        }
    }

    pub(super) fn hurry_circuit(&mut self, peer: PeerIndex, now: Instant) {
        if self.dials_circuits_first(peer) {
            self.circuits.hurry(peer, now);
        }
    }

    pub(super) fn on_relay_dial_failed(&mut self, id: PeerId, error: &DialError) {
        let now = Instant::now();
        if let DialError::WrongPeerId { address, .. } | DialError::LocalPeerId { address } = error {
            self.relays.avoid(address, now + AVOID_FOR);
        }
        if self.relays.must_warn(id, now) && !self.is_visiting() {
            let relay = relay_name(&id);
            let cause = cluster::text::shown(&error.to_string());
            tracing::warn!(topic = "p2p", relay, cause, "Relay unreachable");
        }
    }

    /// Handles a new connection to a standalone relay server, as opposed to a cluster node that also relays. Closes the connection if that
    /// relay is no longer configured.
    pub(super) fn on_relay_connected(
        &mut self,
        id: PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
    ) {
        if !self.relays.configured().contains(&id) {
            // It was a relay or a guest when the gate admitted it.
            self.swarm.close_connection(connection);
            return;
        }
        let address = endpoint.get_remote_address().clone();
        if !self.is_visiting() {
            tracing::info!(topic = "p2p", relay = relay_name(&id), %address, "Relay connected");
        }
        self.relays.connected(id, connection, address, Instant::now());
        self.metrics.relay_connections.get_or_create(&metrics::Peer { peer: relay_name(&id) }).set(1);
        self.hurry_circuits();
    }

    pub(super) fn on_relay_closed(&mut self, id: PeerId, connection: ConnectionId) {
        if self.relays.disconnected(id, connection, Instant::now()) && !self.is_visiting() {
            tracing::info!(topic = "p2p", relay = relay_name(&id), "Relay disconnected");
            self.metrics.relay_connections.get_or_create(&metrics::Peer { peer: relay_name(&id) }).set(0);
        }
    }

    pub(super) fn on_relay_ping(&mut self, id: PeerId, connection: ConnectionId, succeeded: bool) {
        if self.relays.pinged(id, connection, succeeded) >= self.limits.ping_failures {
            self.swarm.close_connection(connection);
            self.on_relay_closed(id, connection);
        }
    }

    pub(super) fn on_relay_event(&mut self, event: &relay::client::Event) {
        let relay::client::Event::ReservationReqAccepted { relay_peer_id: id, renewal, .. } = event else {
            return;
        };
        tracing::debug!(relay = %id, renewal, "Relay reservation accepted");
        if !self.relays.reserved(*id, *renewal, Instant::now()) {
            tracing::debug!(relay = %id, "Relay reservations expire immediately, disconnecting");
            // An error means that it has disconnected in the meantime.
            let _ = self.swarm.disconnect_peer_id(*id);
        }
    }

    /// Handles a closed listener. Returns true if it belonged to a relay reservation.
    pub(super) fn on_listener_closed(&mut self, listener: ListenerId) -> bool {
        let relay = self.relays.listener_closed(listener, Instant::now());
        if let Some(relay) = relay {
            tracing::debug!(%relay, "Relay reservation ended");
        }
        relay.is_some()
    }

    /// Redials the peer through each relay whose circuit will soon expire. Only the node that dialled the old circuit does this.
    pub(super) fn renew_circuits(&mut self, peer: PeerIndex) {
        let newest = |relay: &PeerId| self.links_of(peer).rfind(|link| link.route == Route::Through(*relay));
        let ends_soon = |link: &Link| link.is_dialled && link.since.elapsed() >= self.limits.circuit_renewal;
        let due =
            self.links_of(peer).filter_map(Link::relay).filter(|relay| newest(relay).is_some_and(ends_soon));
        let due: BTreeSet<PeerId> = due.collect();
        if !due.is_empty() && !self.is_direct(peer) {
            self.dial_circuits(peer, |relay| due.contains(relay));
        }
    }

    /// Closes a peer's relayed connections once it has had a direct one for a while. The delay lets messages in flight arrive.
    pub(super) fn close_replaced_circuits(&mut self, id: &PeerId, peer: PeerIndex) {
        let Some(links) = self.connections.get(&peer).map(|links| &links.all) else { return };
        let settled = Instant::now().checked_sub(self.limits.circuit_overlap);
        let is_settled = |since: Instant| settled.is_some_and(|settled| since <= settled);
        let is_timely = |link: &Link| !link.is_late(Instant::now(), &self.limits);
        if links.iter().any(|link| !link.is_relayed() && is_timely(link) && is_settled(link.since)) {
            let circuits = links.iter().filter(|link| link.is_relayed() && is_settled(link.since));
            for connection in circuits.map(|link| link.id).collect::<Vec<_>>() {
                self.close_connection(id, connection);
            }
        }
    }
}

pub(super) fn relay_name(id: &PeerId) -> String {
    peer_names(&[*id]).remove(0)
}
