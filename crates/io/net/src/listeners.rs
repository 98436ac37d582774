//! Opens a host's listening sockets.
//!
//! A home network may be reachable only over IPv6, or only over UDP, and its operator cannot be expected to know that. So a TCP address
//! also opens QUIC on the same port, and a wildcard address opens both IP versions. These extra listeners are optional.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};

use futures::StreamExt;
use libp2p::core::transport::ListenerId;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, Swarm};

use crate::address::{Transport, socket_of};
use crate::error::Error;

/// The outcome of opening a host's listeners: the swarm events that still have to be processed, and the addresses that could not be bound.
pub(crate) struct Opened<E> {
    /// Swarm events that arrived while the remaining listeners were still being opened.
    pub(crate) early: Vec<SwarmEvent<E>>,
    /// The automatically added listen addresses (for QUIC or the other IP version) that were skipped because their port was in use.
    pub(crate) busy: Vec<Multiaddr>,
}

/// Listens on `addresses`, and also on these extra addresses where the machine allows it:
///
/// - Each non-loopback TCP address gets a QUIC listener on the same port.
/// - A wildcard TCP address gets TCP and QUIC listeners for both IPv4 and IPv6.
///
/// An extra address is skipped if `addresses` already has the same transport and IP version, on any port.
pub(crate) async fn listen<B: NetworkBehaviour>(
    swarm: &mut Swarm<B>,
    addresses: &[Multiaddr],
) -> Result<Opened<B::ToSwarm>, Error> {
    // Check all ports before the first is opened: the check of an IPv6 port covers the same port of IPv4.
    for address in addresses {
        try_port(address).map_err(|error| match error.kind() {
            io::ErrorKind::AddrInUse => Error::PortInUse { address: address.clone() },
            _ => listen_error(address, &error.to_string()),
        })?;
    }
    let mut free = Vec::new();
    let mut busy = Vec::new();
    for address in extras(addresses) {
        match try_port(&address) {
            Ok(()) => free.push(address),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => busy.push(address),
            Err(error) => {
                tracing::debug!(%address, %error, "Extra P2P address not available on this machine")
            }
        }
    }
    let mut listeners = Vec::new();
    for address in addresses {
        let listening = swarm.listen_on(address.clone());
        let failed = |error: libp2p::TransportError<_>| listen_error(address, &error.to_string());
        listeners.push((listening.map_err(failed)?, address.clone()));
    }
    let early = wait_for_listeners(swarm, listeners).await?;
    // Nothing waits for an extra: on a machine without an IPv6 address, its listener never reports one.
    for address in free {
        if let Err(error) = swarm.listen_on(address.clone()) {
            tracing::debug!(%address, %error, "Skipping extra P2P address");
        }
    }
    Ok(Opened { early, busy })
}

/// Returns the QUIC and dual-stack variants of the configured listen addresses. Skips any combination of IP version and transport that the
/// operator has already configured.
pub(crate) fn extras(configured: &[Multiaddr]) -> Vec<Multiaddr> {
    let configured: Vec<(Transport, SocketAddr)> = configured.iter().filter_map(socket_of).collect();
    let mut extras = Vec::new();
    for (_, socket) in configured
        .iter()
        .filter(|(transport, socket)| *transport == Transport::Tcp && !socket.ip().is_loopback())
    {
        let hosts: &[IpAddr] = if socket.ip().is_unspecified() {
            &[Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]
        } else {
            &[socket.ip()]
        };
        for (transport, host) in [Transport::Tcp, Transport::Quic]
            .into_iter()
            .flat_map(|it| hosts.iter().map(move |host| (it, host)))
        {
            let is_configured =
                configured.iter().any(|(other, own)| (*other, own.is_ipv4()) == (transport, host.is_ipv4()));
            let extra = transport.address(SocketAddr::new(*host, socket.port()));
            if !is_configured && !extras.contains(&extra) {
                extras.push(extra);
            }
        }
    }
    extras
}

/// Checks that no other program uses the port. The transport's TCP sockets allow port reuse, so a second node on the same port would start,
/// but receive nothing.
pub(crate) fn try_port(address: &Multiaddr) -> io::Result<()> {
    match socket_of(address).filter(|(_, socket)| socket.port() != 0) {
        Some((Transport::Tcp, socket)) => TcpListener::bind(socket).map(drop),
        Some((Transport::Quic, socket)) => UdpSocket::bind(socket).map(drop),
        None => Ok(()),
    }
}

fn listen_error(address: &Multiaddr, reason: &str) -> Error {
    Error::Listen { address: address.clone(), reason: reason.to_owned() }
}

async fn wait_for_listeners<B: NetworkBehaviour>(
    swarm: &mut Swarm<B>,
    mut waiting: Vec<(ListenerId, Multiaddr)>,
) -> Result<Vec<SwarmEvent<B::ToSwarm>>, Error> {
    let mut early = Vec::new();
    while !waiting.is_empty() {
        match swarm.select_next_some().await {
            SwarmEvent::NewListenAddr { listener_id, .. } => waiting.retain(|(id, _)| *id != listener_id),
            SwarmEvent::ListenerClosed { listener_id, reason, .. } => {
                if let Some((_, address)) = waiting.iter().find(|(id, _)| *id == listener_id) {
                    let reason = reason.err().map_or_else(|| "closed".to_owned(), |error| error.to_string());
                    return Err(listen_error(address, &reason));
                }
            }
            other => early.push(other),
        }
    }
    Ok(early)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extras_of(configured: &[&str]) -> Vec<String> {
        let configured: Vec<Multiaddr> =
            configured.iter().map(|text| text.parse().expect("a multiaddr")).collect();
        extras(&configured).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn an_address_for_all_interfaces_opens_both_ip_versions_and_both_transports() {
        let quic = ["/ip4/0.0.0.0/udp/7/quic-v1", "/ip6/::/udp/7/quic-v1"];
        assert_eq!(extras_of(&["/ip4/0.0.0.0/tcp/7"]), ["/ip6/::/tcp/7", quic[0], quic[1]]);
        assert_eq!(extras_of(&["/ip6/::/tcp/7"]), ["/ip4/0.0.0.0/tcp/7", quic[0], quic[1]]);
        assert_eq!(extras_of(&["/ip4/0.0.0.0/tcp/7", "/ip6/::/tcp/7"]), quic);
    }

    #[test]
    fn what_the_operator_names_is_not_widened() {
        assert_eq!(extras_of(&["/ip4/10.0.0.5/tcp/7"]), ["/ip4/10.0.0.5/udp/7/quic-v1"]);
        assert_eq!(extras_of(&["/ip4/10.0.0.5/tcp/7", "/ip4/10.0.0.5/udp/8/quic-v1"]), [""; 0]);
        assert_eq!(extras_of(&["/ip4/127.0.0.1/tcp/7", "/ip6/::1/tcp/7"]), [""; 0]);
        assert_eq!(extras_of(&["/ip4/0.0.0.0/udp/7/quic-v1"]), [""; 0]);
    }
}
