//! Keeps a panic in a libp2p behaviour from stopping the host.

use std::task::{Context, Poll};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::behaviour::{ExternalAddrConfirmed, NewExternalAddrCandidate};
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm,
};
use libp2p::{Multiaddr, PeerId, dcutr, relay};

use crate::containment::contain;

/// Wraps a libp2p relay behaviour, so that a panic while handling a connection event loses only that event.
///
/// libp2p's relay panics when a connection's events arrive in an unexpected order. The remote side can cause that: a client by renewing its
/// reservation just as it expires, or a relay by accepting a reservation and disconnecting. These panics occur before any state changes, so
/// the behaviour can continue.
///
/// The wrapper also stops the behaviour from adding or removing the swarm's external addresses. Phalanx's own event loop decides which
/// addresses are announced to peers.
pub(crate) struct Contained<B>(pub(crate) B);

impl Contained<relay::Behaviour> {
    /// Enables the relay server. It needs `addresses` because every reservation must contain one of the relay's addresses.
    pub(crate) fn enable(&mut self, addresses: &[Multiaddr]) {
        self.0.set_status(Some(relay::Status::Enable));
        for addr in addresses {
            self.0.on_swarm_event(FromSwarm::ExternalAddrConfirmed(ExternalAddrConfirmed { addr }));
        }
    }
}

impl Contained<dcutr::Behaviour> {
    /// Adds a candidate address for hole punching on future relayed connections.
    pub(crate) fn offer(&mut self, addr: &Multiaddr) {
        self.0.on_swarm_event(FromSwarm::NewExternalAddrCandidate(NewExternalAddrCandidate { addr }));
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for Contained<B> {
    type ConnectionHandler = B::ConnectionHandler;
    type ToSwarm = B::ToSwarm;

    fn handle_pending_inbound_connection(
        &mut self,
        connection: ConnectionId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        self.0.handle_pending_inbound_connection(connection, local, remote)
    }

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_inbound_connection(connection, peer, local, remote)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        self.0.handle_pending_outbound_connection(connection, peer, addresses, role)
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_outbound_connection(connection, peer, remote, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        let is_address = matches!(
            event,
            FromSwarm::ExternalAddrConfirmed(_)
                | FromSwarm::ExternalAddrExpired(_)
                | FromSwarm::NewExternalAddrCandidate(_)
        );
        if !is_address {
            self.0.on_swarm_event(event);
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        if contain(|| self.0.on_connection_handler_event(peer, connection, event)).is_none() {
            tracing::debug!(%peer, "Dropped an event on a relayed connection");
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        loop {
            match self.0.poll(cx) {
                Poll::Ready(ToSwarm::ExternalAddrConfirmed(_) | ToSwarm::ExternalAddrExpired(_)) => {}
                other => return other,
            }
        }
    }
}
