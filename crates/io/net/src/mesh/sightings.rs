//! Infers this node's addresses behind its NAT from the addresses that peers and relays observe.
//!
//! Each peer and relay gets one vote, so a liar can add at most one TCP and one QUIC address. Configured addresses are never displaced.
//! Only public addresses count, so a liar cannot make anyone dial into a private network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use libp2p::{Multiaddr, PeerId};

use crate::address::{Transport, is_public_ip, socket_of};

/// Maximum number of observed addresses to use. A NAT that assigns a new port to each connection shows each peer a different address.
const ADDRESSES: usize = 6;

/// This node's public IPv4 address, as observed by the other end of a direct connection. Only IPv4 is recorded, because the node can read
/// its public IPv6 addresses from its own interfaces.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    transport: Transport,
    socket: SocketAddrV4,
    /// True if the connection's local port is this node's listen port. Only then does the port in `socket` show where NAT maps the listen
    /// port.
    is_own_port: bool,
}

impl Sighting {
    pub(super) fn new(observed: &Multiaddr, is_own_port: bool) -> Option<Sighting> {
        let (transport, SocketAddr::V4(socket)) = socket_of(observed)? else { return None };
        if is_public_ip((*socket.ip()).into()) {
            Some(Sighting { transport, socket, is_own_port })
        } else {
            None
        }
    }
}

/// Returns the likely public addresses of the `listening` sockets, the most often reported first.
///
/// `sightings` holds the addresses at which peers and relays see this node. For each transport, each of these observers votes for one pair
/// of IP address and port. Different ports count as different addresses.
///
/// The IP address is the observer's first in `sightings`. The port is the public port that the observer saw for the listening socket. If
/// the observer saw none, the local port is used, because most routers preserve port numbers.
pub(super) fn addresses(
    sightings: &[(PeerId, Sighting)],
    listening: &[(Transport, SocketAddr)],
) -> Vec<Multiaddr> {
    let mut voices = Vec::new();
    for transport in [Transport::Tcp, Transport::Quic] {
        let Some((_, own)) =
            listening.iter().find(|(it, own)| *it == transport && own.is_ipv4() && !own.ip().is_loopback())
        else {
            continue;
        };
        for (observer, ip) in first_of_each(sightings) {
            let shows_port =
                |it: &Sighting| it.is_own_port && it.transport == transport && *it.socket.ip() == ip;
            let exact = sightings.iter().find(|(by, sighting)| *by == observer && shows_port(sighting));
            voices.push(
                transport
                    .address((ip, exact.map_or(own.port(), |(_, sighting)| sighting.socket.port())).into()),
            );
        }
    }
    by_frequency(voices).into_iter().take(ADDRESSES).collect()
}

/// Returns this node's public IP address as reported by the most peers and relays, or `None` if there are no reports. Each of them gets one
/// vote.
pub(super) fn public_ip(sightings: &[(PeerId, Sighting)]) -> Option<Ipv4Addr> {
    by_frequency(first_of_each(sightings).map(|(_, ip)| ip)).first().copied()
}

fn first_of_each(sightings: &[(PeerId, Sighting)]) -> impl Iterator<Item = (PeerId, Ipv4Addr)> {
    let mut received = BTreeSet::new();
    sightings
        .iter()
        .filter(move |(by, _)| received.insert(*by))
        .map(|(by, sighting)| (*by, *sighting.socket.ip()))
}

fn by_frequency<T: Ord>(voices: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut counts = BTreeMap::<T, usize>::new();
    for voice in voices {
        *counts.entry(voice).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts.into_iter().map(|(voice, _)| voice).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What follows for a node on port 7, from observers with their sightings.
    fn seen(observers: &[&[(&str, bool)]]) -> Vec<String> {
        let mut sightings = Vec::new();
        for (id, reported) in observers.iter().map(|reported| (PeerId::random(), reported)) {
            let read = |(text, is_own_port): &(&str, bool)| {
                Sighting::new(&text.parse().expect("a multiaddr"), *is_own_port)
            };
            sightings.extend(reported.iter().filter_map(read).map(|sighting| (id, sighting)));
        }
        let listening = [Transport::Tcp, Transport::Quic]
            .map(|transport| (transport, SocketAddr::from(([10, 0, 0, 5], 7))));
        addresses(&sightings, &listening).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn an_outer_port_counts_only_if_it_leads_to_the_listening_one() {
        let dialled = ("/ip4/192.0.2.1/tcp/50000", false);
        assert_eq!(seen(&[&[dialled]]), ["/ip4/192.0.2.1/tcp/7", "/ip4/192.0.2.1/udp/7/quic-v1"]);
        let translated = "/ip4/192.0.2.1/udp/20000/quic-v1";
        assert_eq!(seen(&[&[dialled, (translated, true)]]), ["/ip4/192.0.2.1/tcp/7", translated]);
        let moved = ("/ip4/192.0.2.2/tcp/50000", false);
        assert_eq!(
            seen(&[&[moved, (translated, true)]]),
            ["/ip4/192.0.2.2/tcp/7", "/ip4/192.0.2.2/udp/7/quic-v1"]
        );
    }

    #[test]
    fn a_liar_has_one_voice_and_names_no_private_address() {
        let honest: &[_] = &[("/ip4/192.0.2.9/tcp/50000", false)];
        let lies =
            ["/ip4/192.0.2.1/tcp/1", "/ip4/192.0.2.2/tcp/2", "/ip4/192.0.2.3/tcp/3"].map(|lie| (lie, true));
        let expected = [
            "/ip4/192.0.2.9/tcp/7",
            "/ip4/192.0.2.9/udp/7/quic-v1",
            "/ip4/192.0.2.1/tcp/1",
            "/ip4/192.0.2.1/udp/7/quic-v1",
        ];
        assert_eq!(seen(&[&lies, honest, honest]), expected);
        let private =
            ["/ip4/127.0.0.1/tcp/1", "/ip4/169.254.0.1/tcp/1", "/ip4/10.0.0.1/tcp/1", "/dns/a.example/tcp/1"];
        assert_eq!(seen(&[&private.map(|lie| (lie, true))]), [""; 0]);
    }
}
