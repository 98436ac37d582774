//! The part of the [`Driver`] that discovers this node's addresses and announces them to its peers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use super::driver::Driver;
use super::sightings::{self, Sighting};
use crate::Exposure;
use crate::address::{
    Transport, for_others, ip_of, is_circuit, is_public, is_public_ip, once_each, socket_of, transport_of,
    with_twins,
};

/// The maximum number of its own addresses that this node announces. It leaves a peer room for the addresses that its
/// operator has configured.
const ANNOUNCED: usize = 12;

/// How often the addresses are re-announced while some peer has no direct connection. libp2p may send an announcement on a dead connection.
const RESEND_INTERVAL: Duration = Duration::from_secs(10);

/// How long to cache the check of which local IP addresses this node may announce to peers. The check uses the routing table, so that a
/// node behind a VPN does not reveal its real address.
const EXPOSURE_VALID_FOR: Duration = Duration::from_secs(5);

impl Driver {
    /// Returns the addresses at which responsive peers and relays observe this node, one per connection. If a peer or relay has several
    /// connections, its newest comes first.
    fn sightings(&self) -> Vec<(PeerId, Sighting)> {
        let now = Instant::now();
        let of_peer = |peer| {
            let timely = self.links_of(peer).rev().filter(move |link| !link.is_late(now, &self.limits));
            timely.filter_map(move |link| self.members.id(peer).zip(link.sighting))
        };
        self.members.peers.others().flat_map(of_peer).chain(self.relays.sightings()).collect()
    }

    /// The public IPv4 address at which most peers and relays see this node.
    pub(super) fn seen_at(&self) -> Option<Ipv4Addr> {
        sightings::public_ip(&self.sightings())
    }

    /// Updates the addresses that this node announces to its peers. By default, libp2p would also announce relayed addresses. Peers do not
    /// need those, and a relay could add any number of them.
    pub(super) fn announce_addresses(&mut self) {
        let listening: Vec<Multiaddr> =
            self.swarm.listeners().filter(|address| !is_circuit(address)).cloned().collect();
        let sockets: Vec<(Transport, SocketAddr)> = listening.iter().filter_map(socket_of).collect();
        let named = with_twins(&self.external, &listening);
        let mut found = self.mapping.borrow().addresses();
        found.extend(sightings::addresses(&self.sightings(), &sockets));
        found.extend(for_others(self.without_hidden(listening)));
        // An operator who names an address wants no other known. Housemates still need the private ones.
        if !named.is_empty() {
            let named_ips: Vec<IpAddr> = named.iter().filter_map(ip_of).collect();
            found.retain(|address| {
                ip_of(address).is_some_and(|ip| !is_public_ip(ip) || named_ips.contains(&ip))
            });
        }
        let mut wanted = once_each(named.into_iter().chain(found));
        wanted.truncate(ANNOUNCED);
        let before: Vec<Multiaddr> = self.swarm.external_addresses().cloned().collect();
        for address in before.iter().filter(|address| !wanted.contains(address)) {
            self.swarm.remove_external_address(address);
        }
        for address in wanted.into_iter().filter(|address| !before.contains(address)) {
            // Over TCP a hole needs both sides to dial at the same moment, which libp2p arranges. QUIC needs no such help.
            if is_public(&address) && transport_of(&address) == Transport::Tcp {
                self.swarm.behaviour_mut().hole_punching.offer(&address);
            }
            self.swarm.add_external_address(address);
            self.pushed = None;
        }
    }

    /// Removes from `listening` the public addresses that must stay secret, such as the home IP address of a machine that uses a VPN. A
    /// public address is kept only if outgoing traffic already reveals it, or the operator configured it.
    fn without_hidden(&mut self, mut listening: Vec<Multiaddr>) -> Vec<Multiaddr> {
        if !listening.iter().any(is_public) {
            return listening;
        }
        self.exposure.take_if(|(found, _)| found.elapsed() >= EXPOSURE_VALID_FOR);
        let (_, exposure) =
            self.exposure.get_or_insert_with(|| (Instant::now(), Exposure::of_listener(&self.listen)));
        listening.retain(|address| exposure.allows_address(address));
        listening
    }

    /// Sends this node's addresses to the connected peers in an identify push. Does so only if the current addresses have not been pushed
    /// yet, or every `RESEND_INTERVAL` while some peer has no direct connection.
    pub(super) fn push_addresses(&mut self) {
        let lacks_peer = || self.members.peers.others().any(|peer| !self.is_direct(peer));
        if self.pushed.is_none_or(|pushed| pushed.elapsed() >= RESEND_INTERVAL && lacks_peer()) {
            self.pushed = Some(Instant::now());
            let connected = self.connections.keys().filter_map(|peer| self.members.id(*peer));
            self.swarm.behaviour_mut().identify.push(connected);
        }
    }
}
