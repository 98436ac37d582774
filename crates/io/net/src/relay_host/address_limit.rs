//! Limits the connections from one address.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::task::{Context, Poll};

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm, dummy,
};
use libp2p::{Multiaddr, PeerId};

use crate::gate::ip;

/// The error for a connection from an IP address that has reached its connection limit.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("too many connections from this address")]
pub(crate) struct AddressFull;

/// Limits inbound connections per IP address, counting each from before its handshake until it closes. An IPv6 network counts as one
/// address.
pub(crate) struct Behaviour {
    limit: usize,
    open: BTreeMap<ConnectionId, IpAddr>,
    count: BTreeMap<IpAddr, usize>,
}

impl Behaviour {
    pub(crate) fn new(limit: usize) -> Behaviour {
        Behaviour { limit, open: BTreeMap::new(), count: BTreeMap::new() }
    }

    fn end(&mut self, connection: ConnectionId) {
        let Some(address) = self.open.remove(&connection) else { return };
        let Some(count) = self.count.get_mut(&address) else { return };
        *count -= 1;
        if *count == 0 {
            self.count.remove(&address);
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        connection: ConnectionId,
        _local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        let Some(address) = remote.iter().find_map(ip) else { return Ok(()) };
        let count = self.count.entry(address).or_default();
        if *count >= self.limit {
            return Err(ConnectionDenied::new(AddressFull));
        }
        *count += 1;
        self.open.insert(connection, address);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ListenFailure(failure) => self.end(failure.connection_id),
            FromSwarm::ConnectionClosed(closed) => self.end(closed.connection_id),
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}
