//! Tracks a host's relays, and schedules dials and reservation requests to them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use super::sightings::Sighting;
use crate::redial::Redial;
use crate::relay::RelayInfo;

/// The initial backoff between dials of a relay, and between reservation requests.
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
/// The maximum backoff for relay dials and reservation requests. A cluster may be halted until its relay is reachable again.
const MAX_BACKOFF: Duration = Duration::from_secs(15);
/// The shortest acceptable interval between renewals of this node's reservation at a circuit relay. libp2p renews a reservation after three
/// quarters of its lifetime, which the relay chooses. A relay that forces more frequent renewals is disconnected, because it wastes this
/// node's resources.
const SHORTEST_RENEWAL: Duration = Duration::from_secs(30);
/// How long a relay may be unreachable before a warning is logged.
const MISSING_FOR: Duration = Duration::from_secs(60);
/// How often the warning about an unreachable relay is repeated.
const REMIND_EVERY: Duration = Duration::from_secs(3600);

/// The connection and reservation state of a host's relays: the configured ones, and cluster peers that relay for others.
pub(crate) struct Relays {
    /// The current peer ID and addresses of each configured relay, keyed by its position in the configuration. A relay that is configured
    /// by URL appears once its lookup has succeeded.
    sources: BTreeMap<usize, RelayInfo>,
    /// The dial schedule for configured relays that are not connected.
    dials: Redial<PeerId>,
    connected: BTreeMap<PeerId, Connected>,
    /// When to next request a libp2p circuit relay reservation from each connected relay that has not granted one. Peers can reach this
    /// node through a relay only while it has a reservation there.
    requests: Redial<PeerId>,
    /// The libp2p listeners through which peers can reach this node via a relay, each with that relay's peer ID. A listener exists from
    /// when this node requests a reservation at the relay until the reservation is rejected or ends.
    listeners: Vec<(ListenerId, PeerId)>,
    /// When each relay last accepted or renewed this node's circuit relay reservation, which lets peers reach this node through that relay.
    accepted: BTreeMap<PeerId, Instant>,
    /// Addresses that are not dialled for a while, because a different node responds there.
    avoided: Vec<(Multiaddr, Instant)>,
    /// When to warn about each relay that is not connected.
    warnings: BTreeMap<PeerId, Instant>,
}

struct Connected {
    connection: ConnectionId,
    address: Multiaddr,
    failed_pings: u32,
    sighting: Option<Sighting>,
}

impl Relays {
    pub(crate) fn new(jitter_seed: u64) -> Relays {
        let schedule = || Redial::new(INITIAL_BACKOFF, MAX_BACKOFF, SHORTEST_RENEWAL, jitter_seed);
        Relays {
            sources: BTreeMap::new(),
            dials: schedule(),
            connected: BTreeMap::new(),
            requests: schedule(),
            listeners: Vec::new(),
            accepted: BTreeMap::new(),
            avoided: Vec::new(),
            warnings: BTreeMap::new(),
        }
    }

    /// Records the peer ID and addresses of the relay at position `source` in the configuration, and schedules a dial. This replaces the
    /// previous entry, because a relay's URL may return a different relay over time.
    pub(crate) fn learn(&mut self, source: usize, relay: RelayInfo, now: Instant) {
        self.dials.begin(relay.id, now);
        if !self.connected.contains_key(&relay.id) {
            self.warnings.entry(relay.id).or_insert(now + MISSING_FOR);
        }
        let before = self.sources.insert(source, relay).map(|before| before.id);
        if let Some(before) = before.filter(|id| !self.configured().contains(id)) {
            self.dials.forget(before);
            self.warnings.remove(&before);
        }
    }

    /// Returns true if a failed dial to this relay should be logged as a warning: first after `MISSING_FOR`, and then hourly.
    pub(crate) fn must_warn(&mut self, id: PeerId, now: Instant) -> bool {
        let due = self.warnings.get_mut(&id).filter(|due| **due <= now);
        due.map(|due| *due = now + REMIND_EVERY).is_some()
    }

    /// Returns the peer IDs of the configured relays. A relay that is configured by URL is included once its lookup has succeeded.
    pub(crate) fn configured(&self) -> BTreeSet<PeerId> {
        self.sources.values().map(|relay| relay.id).collect()
    }

    /// Returns when the next relay is due to be dialled or asked for a reservation. `None` if nothing is scheduled.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.dials.next().into_iter().chain(self.requests.next()).min()
    }

    /// Stops dialling `address` until `until`, because a node with the wrong peer ID responded there. A dial ends at the first address that
    /// responds, so this address would otherwise keep the relay's other addresses from being used.
    pub(crate) fn avoid(&mut self, address: &Multiaddr, until: Instant) {
        self.avoided.push((without_identities(address), until));
    }

    pub(crate) fn take_dials(&mut self, now: Instant) -> Vec<(PeerId, Vec<Multiaddr>)> {
        self.avoided.retain(|(_, until)| now < *until);
        let is_avoided = |address: &Multiaddr| self.avoided.iter().any(|(avoided, _)| avoided == address);
        let addresses = |id: PeerId| {
            let named = self.sources.values().filter(|relay| relay.id == id);
            let addresses = named.flat_map(|relay| relay.addresses.iter());
            (id, addresses.filter(|address| !is_avoided(address)).cloned().collect())
        };
        self.dials.take_due(now).into_iter().map(addresses).collect()
    }

    /// Records a new connection to a configured relay. Schedules a request for a circuit relay reservation, which lets peers reach this
    /// node through that relay.
    pub(crate) fn connected(
        &mut self,
        id: PeerId,
        connection: ConnectionId,
        address: Multiaddr,
        now: Instant,
    ) {
        self.dials.connected(id, now);
        self.warnings.remove(&id);
        self.connected.insert(id, Connected { connection, address, failed_pings: 0, sighting: None });
        self.reserve(id, now);
    }

    /// Records a closed connection. Returns true if it was the relay's current connection.
    pub(crate) fn disconnected(&mut self, id: PeerId, connection: ConnectionId, now: Instant) -> bool {
        let was_connected = self.connected.get(&id).is_some_and(|relay| relay.connection == connection);
        if was_connected {
            self.connected.remove(&id);
            if self.configured().contains(&id) {
                self.dials.disconnected(id, now);
                self.warnings.insert(id, now + MISSING_FOR);
            } else {
                self.dials.forget(id);
            }
        }
        was_connected
    }

    /// Records the result of a ping to a configured relay. Returns the number of consecutive failures.
    pub(crate) fn pinged(&mut self, id: PeerId, connection: ConnectionId, succeeded: bool) -> u32 {
        let Some(relay) = self.connected.get_mut(&id).filter(|relay| relay.connection == connection) else {
            return 0;
        };
        relay.failed_pings = if succeeded { 0 } else { relay.failed_pings + 1 };
        relay.failed_pings
    }

    /// Records this node's address as observed by a relay. Relays are dialled from the listen port, so the observed port shows the public
    /// port that the listen port maps to.
    pub(super) fn identified(&mut self, id: PeerId, observed: &Multiaddr) {
        if let Some(relay) = self.connected.get_mut(&id) {
            relay.sighting = relay.sighting.or(Sighting::new(observed, true));
        }
    }

    pub(super) fn sightings(&self) -> impl Iterator<Item = (PeerId, Sighting)> {
        self.connected.iter().filter_map(|(id, relay)| Some((*id, relay.sighting?)))
    }

    pub(crate) fn all_connected(&self) -> impl Iterator<Item = (PeerId, &Multiaddr)> {
        self.connected.iter().map(|(id, relay)| (*id, &relay.address))
    }

    /// Schedules a request for a circuit relay reservation at the connected relay `id`. Does nothing if a request is already scheduled, or
    /// the reservation has been granted.
    pub(crate) fn reserve(&mut self, id: PeerId, now: Instant) {
        self.requests.begin(id, now);
    }

    /// Returns the relays that should now be asked for a reservation, which lets peers reach this node through them. Also schedules the
    /// retries.
    pub(crate) fn take_requests(&mut self, now: Instant) -> Vec<PeerId> {
        let due = self.requests.take_due(now);
        due.into_iter().filter(|id| !self.listeners.iter().any(|(_, pending)| pending == id)).collect()
    }

    /// Cancels the reservation request to a relay that is no longer connected.
    pub(crate) fn cancel_request(&mut self, id: PeerId) {
        self.requests.forget(id);
        self.accepted.remove(&id);
    }

    pub(crate) fn requested(&mut self, id: PeerId, listener: ListenerId) {
        self.listeners.push((listener, id));
    }

    /// Records that the relay accepted or renewed a reservation.
    ///
    /// Returns false if a renewal came less than `SHORTEST_RENEWAL` after the previous one, and the caller should then disconnect. A relay
    /// can cause this by granting very short reservations, which only keeps the node busy.
    #[must_use]
    pub(crate) fn reserved(&mut self, id: PeerId, is_renewal: bool, now: Instant) -> bool {
        self.requests.connected(id, now);
        let before = self.accepted.insert(id, now);
        !is_renewal || before.is_none_or(|before| now >= before + SHORTEST_RENEWAL)
    }

    /// Handles a closed libp2p listener. If the listener was for a reservation at a relay, schedules a new reservation request and returns
    /// the relay's peer ID. Such a listener closes when the relay rejects or ends the reservation. Returns `None` for other listeners.
    pub(crate) fn listener_closed(&mut self, listener: ListenerId, now: Instant) -> Option<PeerId> {
        let position = self.listeners.iter().position(|(known, _)| *known == listener)?;
        let (_, id) = self.listeners.swap_remove(position);
        self.requests.disconnected(id, now);
        Some(id)
    }
}

/// Builds the circuit address of `peer` behind a relay. If `peer` is `None`, builds this node's listen address at that relay.
pub(crate) fn circuit(relay: PeerId, address: &Multiaddr, peer: Option<PeerId>) -> Multiaddr {
    let place = without_identities(address).with(Protocol::P2p(relay)).with(Protocol::P2pCircuit);
    peer.into_iter().fold(place, |circuit, peer| circuit.with(Protocol::P2p(peer)))
}

fn without_identities(address: &Multiaddr) -> Multiaddr {
    address.iter().take_while(|part| !matches!(part, Protocol::P2p(_))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn relay(id: PeerId, port: u16) -> RelayInfo {
        RelayInfo { id, addresses: vec![format!("/ip4/10.0.0.1/tcp/{port}").parse().expect("an address")] }
    }

    fn place() -> Multiaddr {
        "/ip4/10.0.0.1/tcp/1".parse().expect("an address")
    }

    #[test]
    fn a_relay_that_moves_is_dialled_at_its_new_address() {
        let (mut relays, now, id) = (Relays::new(1), Instant::now(), PeerId::random());
        relays.learn(0, relay(id, 1), now);
        relays.learn(0, relay(id, 2), now);
        assert_eq!(relays.take_dials(now), [(id, relay(id, 2).addresses)]);
        assert!(relays.take_dials(now).is_empty());
    }

    #[test]
    fn a_relay_that_no_source_names_any_more_is_not_dialled_again() {
        let (mut relays, now) = (Relays::new(1), Instant::now());
        let (old, new) = (PeerId::random(), PeerId::random());
        relays.learn(0, relay(old, 1), now);
        let connection = ConnectionId::new_unchecked(1);
        relays.connected(old, connection, place(), now);
        relays.learn(0, relay(new, 1), now);
        assert_eq!(relays.configured(), [new].into());
        assert!(relays.disconnected(old, connection, now));
        let dialled: Vec<PeerId> = relays.take_dials(now).into_iter().map(|(id, _)| id).collect();
        assert_eq!(dialled, [new]);
    }

    #[test]
    fn an_address_where_someone_else_responds_does_not_hide_the_others() {
        let (mut relays, now, id) = (Relays::new(1), Instant::now(), PeerId::random());
        relays.learn(0, relay(id, 1), now);
        relays.learn(1, relay(id, 2), now);
        relays.avoid(&relay(id, 1).addresses[0].clone().with(Protocol::P2p(id)), now + MAX_BACKOFF);
        assert_eq!(relays.take_dials(now), [(id, relay(id, 2).addresses)]);
        assert_eq!(relays.take_dials(now + MAX_BACKOFF)[0].1.len(), 2);
    }

    #[test]
    fn a_missing_relay_is_logged_after_a_minute_and_then_hourly() {
        let (mut relays, now, id) = (Relays::new(1), Instant::now(), PeerId::random());
        relays.learn(0, relay(id, 1), now);
        let warned = (0..7_300).filter(|second| relays.must_warn(id, now + Duration::from_secs(*second)));
        assert_eq!(warned.collect::<Vec<u64>>(), [60, 3_660, 7_260]);
        relays.connected(id, ConnectionId::new_unchecked(1), place(), now);
        assert!(!relays.must_warn(id, now + 3 * REMIND_EVERY));
    }

    #[test]
    fn one_request_at_a_time_and_a_refused_one_is_repeated_with_backoff() {
        let (mut relays, mut now, id) = (Relays::new(1), Instant::now(), PeerId::random());
        relays.reserve(id, now);
        let mut delays = Vec::new();
        for _ in 0..12 {
            assert_eq!(relays.take_requests(now), [id]);
            let listener = ListenerId::next();
            relays.requested(id, listener);
            let next = relays.next().expect("it will be repeated");
            assert!(relays.take_requests(next).is_empty(), "the first one is still pending");
            assert_eq!(relays.listener_closed(listener, next), Some(id));
            let next = relays.next().expect("it will be repeated");
            delays.push(next - now);
            now = next;
        }
        assert!(delays[0] <= 3 * INITIAL_BACKOFF && delays[11] > MAX_BACKOFF / 2, "{delays:?}");
    }

    #[test]
    fn a_relay_that_has_reservations_renewed_too_often_is_noticed() {
        let (mut relays, now, id) = (Relays::new(1), Instant::now(), PeerId::random());
        relays.reserve(id, now);
        assert!(relays.reserved(id, false, now));
        assert!(relays.reserved(id, true, now + SHORTEST_RENEWAL));
        assert!(!relays.reserved(id, true, now + SHORTEST_RENEWAL + Duration::from_secs(1)));
    }

    #[test]
    fn a_circuit_has_the_relay_between_its_address_and_the_peer() {
        let (relay, peer) = (PeerId::random(), PeerId::random());
        let dialled = place().with(Protocol::P2p(relay));
        let expected = format!("{}/p2p/{relay}/p2p-circuit/p2p/{peer}", place());
        assert_eq!(circuit(relay, &dialled, Some(peer)).to_string(), expected);
        assert_eq!(
            circuit(relay, &place(), None).to_string(),
            format!("{}/p2p/{relay}/p2p-circuit", place())
        );
    }
}
