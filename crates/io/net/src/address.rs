//! Helpers for multiaddrs: their transport, their socket address, and from where they are reachable.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Transport {
    Tcp,
    Quic,
}

impl Transport {
    pub(crate) fn address(self, socket: SocketAddr) -> Multiaddr {
        let host = Multiaddr::from(socket.ip());
        match self {
            Transport::Tcp => host.with(Protocol::Tcp(socket.port())),
            Transport::Quic => host.with(Protocol::Udp(socket.port())).with(Protocol::QuicV1),
        }
    }
}

pub fn tcp_address(socket: SocketAddr) -> Multiaddr {
    Transport::Tcp.address(socket)
}

/// Returns an address's transport. For a relayed address, this is the transport used to reach the relay.
pub(crate) fn transport_of(address: &Multiaddr) -> Transport {
    if address.iter().any(|part| part == Protocol::QuicV1) { Transport::Quic } else { Transport::Tcp }
}

pub(crate) fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    match address.iter().next()? {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.into()),
        _ => None,
    }
}

/// Returns the transport and socket address of a direct multiaddr, or `None` if it has a host name.
pub(crate) fn socket_of(address: &Multiaddr) -> Option<(Transport, SocketAddr)> {
    if !is_dialable(address) {
        return None;
    }
    let (Protocol::Tcp(port) | Protocol::Udp(port)) = address.iter().nth(1)? else {
        return None;
    };
    Some((transport_of(address), SocketAddr::new(ip_of(address)?, port)))
}

/// The IPv4 address and the port of a TCP socket's multiaddr.
pub fn ipv4_and_port(address: &Multiaddr) -> Option<(Ipv4Addr, u16)> {
    match socket_of(address)? {
        (Transport::Tcp, SocketAddr::V4(socket)) => Some((*socket.ip(), socket.port())),
        _ => None,
    }
}

/// Returns the QUIC address with the same host and port as a TCP address. Returns `None` for any other kind of address. Also returns `None`
/// for a loopback address, where QUIC is not needed because there is no NAT to traverse.
pub(crate) fn quic_twin(address: &Multiaddr) -> Option<Multiaddr> {
    if !is_dialable(address) || is_loopback(address) {
        return None;
    }
    let mut parts = address.iter();
    let host = parts.next()?;
    let Protocol::Tcp(port) = parts.next()? else { return None };
    Some(Multiaddr::from(host).with(Protocol::Udp(port)).with(Protocol::QuicV1))
}

/// Returns the relay's peer ID in a circuit address, or `None` for a direct address.
pub(crate) fn relay_of(address: &Multiaddr) -> Option<PeerId> {
    let mut pairs = address.iter().zip(address.iter().skip(1));
    pairs.find_map(
        |pair| if let (Protocol::P2p(relay), Protocol::P2pCircuit) = pair { Some(relay) } else { None },
    )
}

pub(crate) fn is_circuit(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Returns true for a direct TCP or QUIC address, with or without a trailing peer ID.
pub fn is_dialable(address: &Multiaddr) -> bool {
    let mut parts = address.iter();
    let host = matches!(
        parts.next(),
        Some(Protocol::Ip4(_) | Protocol::Ip6(_) | Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_))
    );
    let transport = match parts.next() {
        Some(Protocol::Tcp(_)) => true,
        Some(Protocol::Udp(_)) => matches!(parts.next(), Some(Protocol::QuicV1)),
        _ => false,
    };
    let mut rest = parts.skip_while(|part| matches!(part, Protocol::P2p(_)));
    host && transport && rest.next().is_none()
}

pub(crate) fn is_loopback(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(|ip| ip.is_loopback())
}

/// Returns true if the multiaddr has a public IP address, as opposed to a local or private one.
pub(crate) fn is_public(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(is_public_ip)
}

/// The IPv4 ranges that are not publicly routable, from IANA's special-purpose address registry. The documentation and benchmarking ranges
/// are omitted on purpose: no home network uses them, and test networks use them as public addresses.
const NOT_PUBLIC: [(Ipv4Addr, u32); 10] = [
    (Ipv4Addr::new(0, 0, 0, 0), 8),
    (Ipv4Addr::new(10, 0, 0, 0), 8),
    // A provider's NAT, and Tailscale.
    (Ipv4Addr::new(100, 64, 0, 0), 10),
    (Ipv4Addr::new(127, 0, 0, 0), 8),
    (Ipv4Addr::new(169, 254, 0, 0), 16),
    (Ipv4Addr::new(172, 16, 0, 0), 12),
    // DS-Lite and 464XLAT.
    (Ipv4Addr::new(192, 0, 0, 0), 24),
    // The deprecated 6to4 relay range.
    (Ipv4Addr::new(192, 88, 99, 0), 24),
    (Ipv4Addr::new(192, 168, 0, 0), 16),
    // Multicast, the reserved rest, and broadcast.
    (Ipv4Addr::new(224, 0, 0, 0), 3),
];

pub fn is_public_ip(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let is_in = |(network, bits): &(Ipv4Addr, u32)| {
                (ip.to_bits() ^ network.to_bits()).leading_zeros() >= *bits
            };
            !NOT_PUBLIC.iter().any(is_in)
        }
        IpAddr::V6(ip) => (0x2000..0x4000).contains(&ip.segments()[0]) && !is_of_protocol(ip),
    }
}

/// Returns true for `2001::/23` (IETF protocol assignments, including Teredo) and `2002::/16` (6to4). Teredo and 6to4 addresses embed the
/// public IPv4 address of the machine's network.
fn is_of_protocol(ip: Ipv6Addr) -> bool {
    matches!(ip.segments(), [0x2001, 0..0x200, ..] | [0x2002, ..])
}

/// Returns true if other machines could use `ip` to reach this one. Loopback, link-local and IPv6 transition addresses do not qualify.
pub fn is_known_elsewhere(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        // Every machine with DS-Lite or 464XLAT has the same address of 192.0.0.0/24.
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local() && !ip.octets().starts_with(&[192, 0, 0]),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local() && !is_of_protocol(ip),
    }
}

/// Selects the listen addresses that other machines can use, or the loopback ones if there are none. Public addresses come first, because
/// peers keep only the first few.
pub(crate) fn for_others(listening: impl IntoIterator<Item = Multiaddr>) -> Vec<Multiaddr> {
    let (mut shared, local): (Vec<_>, Vec<_>) =
        listening.into_iter().partition(|address| ip_of(address).is_some_and(is_known_elsewhere));
    shared.sort_by_key(|address| (!is_public(address), transport_of(address), ip_of(address)));
    if shared.is_empty() { local.into_iter().filter(is_loopback).collect() } else { shared }
}

/// Returns the configured external addresses, plus their QUIC equivalents if the host listens for QUIC.
pub(crate) fn with_twins(external: &[Multiaddr], listening: &[Multiaddr]) -> Vec<Multiaddr> {
    let has_quic = listening.iter().any(|address| transport_of(address) == Transport::Quic);
    let mut addresses = external.to_vec();
    if has_quic {
        addresses.extend(external.iter().filter_map(quic_twin));
    }
    addresses
}

/// Removes duplicate addresses, preserving the order.
pub(crate) fn once_each(addresses: impl IntoIterator<Item = Multiaddr>) -> Vec<Multiaddr> {
    let mut seen = std::collections::HashSet::new();
    addresses.into_iter().filter(|address| seen.insert(address.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn others_are_sent_public_addresses_first_and_loopback_only_if_there_is_nothing_else() {
        let reported = |listening: &[&str]| -> Vec<String> {
            for_others(listening.iter().map(|text| text.parse().expect("a multiaddr")))
                .iter()
                .map(ToString::to_string)
                .collect()
        };
        let [local, link, private, public] =
            ["/ip4/127.0.0.1/tcp/1", "/ip6/fe80::1/tcp/1", "/ip4/10.0.0.1/tcp/1", "/ip6/2001:db8::1/tcp/1"];
        assert_eq!(reported(&[local, link, private, public]), [public, private]);
        assert_eq!(reported(&[link, local]), [local]);
    }

    #[test]
    fn private_networks_are_not_outside() {
        for (address, expected) in [
            ("/ip4/192.0.2.7/tcp/3610", true),
            ("/ip6/2001:db8::1/udp/3610/quic-v1", true),
            ("/ip4/127.0.0.1/tcp/1", false),
            ("/ip4/10.1.2.3/tcp/1", false),
            ("/ip4/172.17.0.2/tcp/1", false),
            ("/ip4/192.168.0.2/tcp/1", false),
            ("/ip4/169.254.0.2/tcp/1", false),
            ("/ip4/100.64.0.2/tcp/1", false),
            ("/ip4/239.255.255.250/udp/1/quic-v1", false),
            ("/ip4/0.0.0.0/tcp/1", false),
            ("/ip4/100.128.0.1/tcp/1", true),
            ("/ip4/192.0.0.2/tcp/1", false),
            ("/ip4/192.88.99.1/tcp/1", false),
            ("/ip4/255.255.255.255/tcp/1", false),
            ("/ip6/64:ff9b::1/tcp/1", false),
            ("/ip6/2001::1/tcp/1", false),
            ("/ip6/2002:a00:1::1/tcp/1", false),
            ("/ip6/fec0::1/tcp/1", false),
            ("/ip6/::1/tcp/1", false),
            ("/ip6/fd00::1/tcp/1", false),
            ("/ip6/fe80::1/tcp/1", false),
            ("/ip6/::ffff:10.0.0.1/tcp/1", false),
            ("/dns/example.org/tcp/1", false),
        ] {
            assert_eq!(is_public(&address.parse().expect("a multiaddr")), expected, "{address}");
        }
    }
}
