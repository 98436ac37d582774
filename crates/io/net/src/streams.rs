//! The libp2p behaviour for streams. It opens streams in parallel, and never drops an inbound one.
//!
//! A dropped stream would lose the message that it carries, which could be a consensus message. So if a peer is at its limit of open
//! streams ([`StreamSlots`]), its new stream waits until another one closes. Meanwhile, the multiplexer applies backpressure to the peer.

mod handler;
mod subprotocols;
mod traffic;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::core::upgrade::NegotiationError;
use libp2p::swarm::behaviour::FromSwarm;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, NetworkBehaviour, NotifyHandler, StreamProtocol, THandler,
    THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, Stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::containment::contained;
use crate::limits::Limits;
pub(crate) use handler::Handler;
use subprotocols::{Opener, Subprotocols};
pub(crate) use traffic::{Arrivals, Traffic, TrafficRecorder};

/// A stream that a peer opened, with the semaphore permit that counts it towards the peer's limit on open streams.
pub(crate) struct Inbound {
    pub(crate) peer: PeerId,
    pub(crate) protocol: StreamProtocol,
    pub(crate) stream: Stream,
    /// The semaphore permit that counts this stream towards the peer's limit on open streams. Keep it until the stream is done.
    pub(crate) slot: Slot,
    /// Records when messages arrive, which shows that the connection is alive so that it needs fewer pings. `None` for the streams of a
    /// task that borrows the node's connections, such as a key ceremony, because its messages are too irregular for that.
    pub(crate) traffic: Option<TrafficRecorder>,
}

/// A permit for one of the limited number of streams that a peer may have open to this node.
pub(crate) struct Slot {
    _own: OwnedSemaphorePermit,
    _of_all_subprotocols: Option<OwnedSemaphorePermit>,
}

/// Why a stream could not be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("the peer is not connected")]
    NotConnected,
    #[error("the connection closed while the stream was opening")]
    ConnectionClosed,
    #[error("the peer supports none of the offered protocols")]
    Unsupported,
    #[error("protocol negotiation timed out")]
    Timeout,
    #[error("the peer has too many open streams on this channel")]
    Busy,
}

/// Whether a stream failed because the peer does not speak its protocol.
pub(crate) fn is_rejection(error: &std::io::Error) -> bool {
    let cause = error.get_ref().and_then(|inner| inner.downcast_ref::<NegotiationError>());
    matches!(cause, Some(NegotiationError::Failed))
}

/// A request to open a stream, with the protocols in the order they are offered.
#[derive(Debug)]
pub(crate) struct OpenRequest {
    pub(crate) protocols: Vec<StreamProtocol>,
    /// Whether the stream may use a *recovery link* if the peer has no regular connection. A recovery link connects two nodes whose key
    /// shares differ because one missed a resharing. Its streams only serve to tell the outdated node that its shares have been replaced.
    pub(crate) uses_recovery_link: bool,
    pub(crate) reply: oneshot::Sender<Result<(StreamProtocol, Stream), OpenError>>,
}

#[derive(Clone)]
pub(crate) struct Control {
    requests: mpsc::Sender<(PeerId, OpenRequest)>,
    subprotocol: Option<Arc<Opener>>,
    has_recovery_links: bool,
}

impl Control {
    /// Returns a `Control` that opens streams to `peers` for the subprotocol `name`. `deadline` is how long a peer has to accept a stream.
    ///
    /// A subprotocol lets a task such as a key ceremony use the node's existing connections. Each of the task's streams starts by sending
    /// `name`, so that the peer can route the stream to its own instance of that task.
    pub(crate) fn in_subprotocol(
        &self,
        name: &str,
        peers: impl Iterator<Item = PeerId>,
        deadline: Duration,
    ) -> Control {
        Control { subprotocol: Some(Arc::new(Opener::new(name, peers, deadline))), ..self.clone() }
    }

    /// Sets whether this `Control` may open streams on a *recovery link*, if the peer has no regular connection.
    ///
    /// A recovery link is a connection between two nodes, one of which has missed a resharing. Such a link must not carry duty traffic.
    /// Enable this option only for the protocol that helps the outdated node catch up.
    pub(crate) fn with_recovery_links(self, has_recovery_links: bool) -> Control {
        Control { has_recovery_links, ..self }
    }

    /// Opens a stream to a connected peer, offering `protocols` in order.
    ///
    /// If `protocols` has only one entry, the call does not wait for the peer to accept it, which saves a round trip. A rejection then only
    /// shows up when the stream is read.
    ///
    /// However, if this `Control` was created by `in_subprotocol`, the call always waits for the peer to accept or reject the stream.
    pub(crate) async fn open(
        &self,
        peer: PeerId,
        protocols: Vec<StreamProtocol>,
    ) -> Result<(StreamProtocol, Stream), OpenError> {
        match &self.subprotocol {
            // Boxed, so that the tasks that send for duties stay small.
            Some(subprotocol) => Box::pin(subprotocol.open(self, peer, protocols)).await,
            None => self.negotiate(peer, protocols).await,
        }
    }

    async fn negotiate(
        &self,
        peer: PeerId,
        protocols: Vec<StreamProtocol>,
    ) -> Result<(StreamProtocol, Stream), OpenError> {
        let (reply, response) = oneshot::channel();
        self.requests
            .send((peer, OpenRequest { protocols, uses_recovery_link: self.has_recovery_links, reply }))
            .await
            .map_err(|_| OpenError::NotConnected)?;
        response.await.unwrap_or(Err(OpenError::ConnectionClosed))
    }
}

/// Serves each stream in its own task until shutdown, and then waits for the tasks.
pub(crate) async fn serve<F: Future<Output = ()> + Send + 'static>(
    mut streams: mpsc::Receiver<Inbound>,
    shutdown: CancellationToken,
    serve: impl Fn(Inbound) -> F,
) {
    let tasks = TaskTracker::new();
    while let Some(Some(inbound)) = shutdown.run_until_cancelled(streams.recv()).await {
        let serving = serve(inbound);
        let shutdown = shutdown.clone();
        tasks.spawn(contained(async move { shutdown.run_until_cancelled(serving).await }));
    }
    tasks.close();
    tasks.wait().await;
}

/// Limits the inbound streams of each peer over all its connections.
#[derive(Clone)]
pub(crate) struct StreamSlots(Arc<BTreeMap<PeerId, Arc<Semaphore>>>);

impl StreamSlots {
    pub(crate) fn new(peers: impl IntoIterator<Item = PeerId>, streams_per_peer: usize) -> StreamSlots {
        let semaphores = peers.into_iter().map(|peer| (peer, Arc::new(Semaphore::new(streams_per_peer))));
        StreamSlots(Arc::new(semaphores.collect()))
    }

    fn of(&self, peer: &PeerId) -> Arc<Semaphore> {
        // Guests and relays have no slots outside subprotocols.
        self.0.get(peer).cloned().unwrap_or_else(|| Arc::new(Semaphore::new(0)))
    }
}

/// The libp2p `NetworkBehaviour` that opens outbound streams and accepts inbound streams on all connections.
pub(crate) struct Behaviour {
    protocols: Arc<[StreamProtocol]>,
    limits: Limits,
    slots: StreamSlots,
    subprotocols: Subprotocols,
    inbound: mpsc::Sender<Inbound>,
    requests: mpsc::Receiver<(PeerId, OpenRequest)>,
    /// The connection on which streams to each peer are opened.
    chosen: BTreeMap<PeerId, ConnectionId>,
    /// Each peer's *recovery link*: a connection to a node whose set of key shares is older or newer than this node's. The link serves only
    /// to let the outdated node learn that it has missed a resharing.
    ///
    /// The same peer ID can also have a normal connection, if its operator runs both an old and a new node.
    recovery_links: BTreeMap<PeerId, ConnectionId>,
    pub(crate) traffic: Traffic,
}

/// Capacity of the queue of requests to open streams. The swarm task handles them in every iteration of its loop.
const OPEN_REQUESTS: usize = 256;

impl Behaviour {
    /// Creates a behaviour that serves `protocols` to `peers`. Also returns a `Control` for opening streams, and a receiver of inbound
    /// streams.
    pub(crate) fn new(
        protocols: Vec<StreamProtocol>,
        peers: &[PeerId],
        limits: Limits,
    ) -> (Behaviour, Control, mpsc::Receiver<Inbound>) {
        let slots = StreamSlots::new(peers.iter().copied(), limits.streams_per_peer);
        // One entry per slot, so that sending to it never fails.
        let (inbound, receiver) = mpsc::channel(peers.len().max(1) * limits.streams_per_peer);
        let (sender, requests) = mpsc::channel(OPEN_REQUESTS);
        let behaviour = Behaviour {
            protocols: protocols.into_iter().chain([subprotocols::PROTOCOL]).collect(),
            subprotocols: Subprotocols::default(),
            limits,
            slots,
            inbound,
            requests,
            chosen: BTreeMap::new(),
            recovery_links: BTreeMap::new(),
            traffic: Traffic::default(),
        };
        (behaviour, Control { requests: sender, subprotocol: None, has_recovery_links: false }, receiver)
    }

    pub(crate) fn subprotocols(&self) -> &Subprotocols {
        &self.subprotocols
    }

    fn handler(&self, peer: PeerId, connection: ConnectionId) -> Handler {
        // Guests and relays outside the cluster are connected too. They can only request a subprotocol, which checks its own peer list.
        let protocols = if self.slots.0.contains_key(&peer) {
            Arc::clone(&self.protocols)
        } else {
            Arc::new([subprotocols::PROTOCOL])
        };
        Handler::new(
            (peer, self.traffic.on(connection)),
            protocols,
            self.slots.of(&peer),
            self.subprotocols.clone(),
            self.inbound.clone(),
            self.limits.receive_deadline,
            self.limits.send_deadline,
        )
    }

    /// Sets the connection on which new streams to the peer are opened. `None` clears it.
    pub(crate) fn choose(&mut self, peer: PeerId, connection: Option<ConnectionId>) {
        match connection {
            Some(connection) => self.chosen.insert(peer, connection),
            None => self.chosen.remove(&peer),
        };
    }

    /// Sets the connection to use as the peer's *recovery link*. `None` clears the choice.
    ///
    /// A recovery link connects two nodes from before and after a resharing. It serves only to let the outdated node learn from the other
    /// node that its key shares have been replaced.
    pub(crate) fn choose_recovery_link(&mut self, peer: PeerId, connection: Option<ConnectionId>) {
        match connection {
            Some(connection) => self.recovery_links.insert(peer, connection),
            None => self.recovery_links.remove(&peer),
        };
    }

    fn connection_for(&self, peer: &PeerId, open: &OpenRequest) -> Option<ConnectionId> {
        match self.chosen.get(peer) {
            None if open.uses_recovery_link => self.recovery_links.get(peer).copied(),
            chosen => chosen.copied(),
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = std::convert::Infallible;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _local: &Multiaddr,
        _remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler(peer, connection))
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _remote: &Multiaddr,
        _role: Endpoint,
        _port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler(peer, connection))
    }

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        while let Poll::Ready(Some((peer, open))) = self.requests.poll_recv(cx) {
            match self.connection_for(&peer, &open) {
                Some(connection) => {
                    let handler = NotifyHandler::One(connection);
                    return Poll::Ready(ToSwarm::NotifyHandler { peer_id: peer, handler, event: open });
                }
                // Sending fails only when the caller has given up.
                None => {
                    let _ = open.reply.send(Err(OpenError::NotConnected));
                }
            }
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests;
