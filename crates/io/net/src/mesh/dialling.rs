//! The part of the [`Driver`] that decides which peers to dial on which route, and dials them.
//!
//! Each peer is dialled over TCP until it has a TCP connection. QUIC is dialled only while at least one peer has no direct connection. QUIC
//! dials then go to all peers, because even a peer that is connected over TCP can report this node's external UDP port.
//!
//! QUIC dials use the node's listen port, so each one punches a hole in the local NAT for the peer's own dials. Two nodes behind NATs can
//! thus connect without a third party.

use std::time::Duration;

use libp2p::Multiaddr;
use libp2p::swarm::DialError;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use qbft::PeerIndex;
use tokio::time::Instant;

use super::driver::{AVOID_FOR, Dial, DialRoute, Driver, HEAD_START};
use super::links::Route;
use crate::address::{Transport, is_circuit, transport_of};

/// How long to wait for a pending TCP dial before dialling the same peer again, during the fast redials after startup
/// (`Limits::eager_start`). Otherwise one unresponsive address would block redials until the dial times out.
const EAGER_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum concurrent dials to one peer, counted separately for TCP, QUIC and relays. Beyond that, a new address has to wait.
const PARALLEL_DIALS: usize = 3;

impl Driver {
    fn has_route(&self, peer: PeerIndex, transport: Transport) -> bool {
        self.links_of(peer).any(|link| link.route == Route::Direct(transport))
    }

    pub(super) fn is_direct(&self, peer: PeerIndex) -> bool {
        self.links_of(peer).any(|link| !link.is_relayed())
    }

    /// Decides from the current connections which peers need dialling over TCP, QUIC or relays. Starts or stops the redial timers
    /// accordingly.
    pub(super) fn schedule_dials(&mut self) {
        let now = Instant::now();
        let lacks_peer = self.members.peers.others().any(|peer| !self.is_direct(peer));
        for peer in self.members.all() {
            if self.has_route(peer, Transport::Tcp) {
                self.tcp.connected(peer, now);
            } else {
                self.tcp.disconnected(peer, now);
            }
            // A peer that is connected over TCP is dialled too, because it can report which UDP port the router has assigned to this node.
            if self.has_route(peer, Transport::Quic) {
                self.quic.connected(peer, now);
            } else if lacks_peer || !self.is_direct(peer) {
                self.quic.disconnected(peer, now + HEAD_START);
            } else {
                self.quic.forget(peer);
            }
            self.schedule_circuits(peer, now);
        }
        self.reserve_at_peers();
    }

    pub(super) fn dial_soon(&mut self, peer: PeerIndex) {
        let now = Instant::now();
        self.tcp.hurry(peer, now);
        self.quic.hurry(peer, now + HEAD_START);
    }

    pub(super) fn next_dial(&self) -> Option<Instant> {
        [self.tcp.next(), self.quic.next(), self.circuits.next(), self.spares.next(), self.relays.next()]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn dial_due(&mut self) {
        let now = Instant::now();
        for (transport, due) in
            [(Transport::Tcp, self.tcp.take_due(now)), (Transport::Quic, self.quic.take_due(now))]
        {
            for peer in due {
                let addresses = self.addresses.dialable(peer, transport, now);
                let route = DialRoute::Direct(transport);
                match self.dial(peer, route, addresses.clone()) {
                    Ok(()) => {}
                    Err(DialError::NoAddresses) if self.explains_outage(peer, route) => {
                        self.unreachable.only_own_addresses(peer, &addresses)
                    }
                    Err(error) => {
                        tracing::debug!(peer = self.members.name(peer), %error, "Unable to dial peer")
                    }
                }
            }
        }
        self.relay_due(now);
    }

    /// Dials the peer at these addresses, unless they are already being dialled.
    pub(super) fn dial(
        &mut self,
        peer: PeerIndex,
        route: DialRoute,
        addresses: Vec<Multiaddr>,
    ) -> Result<(), DialError> {
        let is_skip_on_timeout = self.is_eager() && route == DialRoute::Direct(Transport::Tcp);
        let is_running = |dial: &&Dial| {
            (dial.peer, dial.route) == (peer, route)
                && (!is_skip_on_timeout || dial.since.elapsed() < EAGER_TIMEOUT)
        };
        let running: Vec<&Dial> = self.dials.values().filter(is_running).collect();
        let has_new_address =
            addresses.iter().any(|address| running.iter().all(|dial| !dial.addresses.contains(address)));
        if !has_new_address || running.len() >= PARALLEL_DIALS {
            return Ok(());
        }
        let Some(id) = self.members.id(peer) else { return Ok(()) };
        // The peer may still have an old connection that takes long to close, so connections do not count.
        let mut options = DialOpts::peer_id(id).condition(PeerCondition::Always).addresses(addresses.clone());
        // Two TCP dials between the listening ports would become one connection, on which both sides begin the handshake.
        if route != DialRoute::Direct(Transport::Quic) {
            options = options.allocate_new_port();
        }
        let options = options.build();
        let connection = options.connection_id();
        self.swarm.dial(options)?;
        self.dials.insert(connection, Dial { peer, route, addresses, since: Instant::now() });
        Ok(())
    }

    /// Returns true if a dial failure on this route is worth reporting to the operator. That holds for every route except direct QUIC,
    /// which just times out without a cause. A QUIC failure is reported only if the peer has no other kind of address.
    fn explains_outage(&self, peer: PeerIndex, route: DialRoute) -> bool {
        route != DialRoute::Direct(Transport::Quic)
            || self.addresses.of(peer).iter().all(|address| transport_of(address) == Transport::Quic)
    }

    /// Handles a failed dial. `dial` is `None` if libp2p's hole punching started it.
    pub(super) fn on_dial_failed(&mut self, peer: PeerIndex, dial: Option<Dial>, error: &DialError) {
        let Some(dial) = dial else { return };
        if self.explains_outage(peer, dial.route) {
            self.unreachable.dial_failed(peer, error);
        }
        // The swarm uses the first address that responds, so another node's address would shadow the others and has to be avoided. Peers do
        // announce such addresses, for instance their loopback address, and a relay may connect this node to anyone.
        if let DialError::WrongPeerId { address, .. } | DialError::LocalPeerId { address } = error
            && (is_circuit(address) || dial.addresses.len() > 1)
        {
            self.addresses.avoid(peer, address, Instant::now() + AVOID_FOR);
            self.addresses.doubt(peer);
        }
    }
}
