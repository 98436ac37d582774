//! The connection gate (docs/protocol/wire.md 2.2). It allows only these connections:
//!
//! - To and from the cluster's peers.
//! - To and from *guests*: outsiders in a task that is in progress, such as a joining operator in a key ceremony.
//! - From *visitors*: known peer IDs that may connect briefly, to ask whether their cluster lock has been replaced.
//! - To configured relays.
//!
//! The check runs after the security handshake has authenticated the peer.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv6Addr};
use std::task::{Context, Poll};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm, dummy,
};
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::visitors::Visitors;

/// The error for a connection that is denied because this peer ID is not allowed.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{0} is not a peer of this cluster")]
pub(crate) struct UnknownPeer(pub(crate) PeerId);

pub(crate) struct Behaviour {
    allowed: BTreeSet<PeerId>,
    pub(crate) visitors: Visitors,
    /// Relays that this node may dial. They are not allowed to dial in, and have no reason to.
    relays: BTreeSet<PeerId>,
}

impl Behaviour {
    pub(crate) fn new(allowed: impl IntoIterator<Item = PeerId>, visitors: Visitors) -> Behaviour {
        let allowed = allowed.into_iter().collect();
        Behaviour { allowed, visitors, relays: BTreeSet::new() }
    }

    pub(crate) fn allow(&mut self, guest: PeerId) {
        self.allowed.insert(guest);
    }

    pub(crate) fn forbid(&mut self, guest: &PeerId) {
        self.allowed.remove(guest);
    }

    /// Allows dials to these relays, and to no others.
    pub(crate) fn allow_relays(&mut self, relays: BTreeSet<PeerId>) {
        self.relays = relays;
    }

    fn admit(&self, peer: PeerId) -> Result<dummy::ConnectionHandler, ConnectionDenied> {
        if self.allowed.contains(&peer) {
            Ok(dummy::ConnectionHandler)
        } else {
            Err(ConnectionDenied::new(UnknownPeer(peer)))
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_established_inbound_connection(
        &mut self,
        _connection: ConnectionId,
        peer: PeerId,
        _local: &Multiaddr,
        _remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if self.visitors.admit(&peer, Instant::now()) {
            return Ok(dummy::ConnectionHandler);
        }
        self.admit(peer)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _connection: ConnectionId,
        peer: PeerId,
        _remote: &Multiaddr,
        _role: Endpoint,
        _port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if self.relays.contains(&peer) {
            return Ok(dummy::ConnectionHandler);
        }
        self.admit(peer)
    }

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

/// Returns the IP address under which a connection is counted for limits. IPv6 addresses are truncated to their /64 prefix, because one
/// machine may own all of it.
pub(crate) fn ip(part: Protocol<'_>) -> Option<IpAddr> {
    match part {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into()),
        _ => None,
    }
}
