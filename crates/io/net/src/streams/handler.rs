//! The libp2p `ConnectionHandler` for `streams::Behaviour`. It negotiates the inbound and outbound streams of one connection.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use libp2p::core::upgrade::{InboundUpgrade, OutboundUpgrade, UpgradeInfo};
use libp2p::swarm::handler::{
    ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound, StreamUpgradeError,
};
use libp2p::swarm::{ConnectionHandler, ConnectionHandlerEvent, StreamProtocol, SubstreamProtocol};
use libp2p::{PeerId, Stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::subprotocols::{self, Subprotocols};
use super::{Inbound, OpenError, OpenRequest, Slot, TrafficRecorder};

type Event = ConnectionHandlerEvent<Offer, OpenRequest, Infallible>;

pub(crate) struct Handler {
    peer: PeerId,
    protocols: Arc<[StreamProtocol]>,
    slots: Arc<Semaphore>,
    subprotocols: Subprotocols,
    inbound: mpsc::Sender<Inbound>,
    traffic: TrafficRecorder,
    /// Timeout for an inbound stream to negotiate its protocol and be accepted.
    ///
    /// This node limits how many streams each peer may have open. A stream above that limit waits for a free slot, and the wait counts
    /// towards this timeout.
    inbound_timeout: Duration,
    outbound_timeout: Duration,
    /// Stream requests that have not been passed to the libp2p connection yet. Each poll of the handler passes on one request.
    requests: VecDeque<OpenRequest>,
    waker: Option<Waker>,
}

impl Handler {
    pub(crate) fn new(
        (peer, traffic): (PeerId, TrafficRecorder),
        protocols: Arc<[StreamProtocol]>,
        slots: Arc<Semaphore>,
        subprotocols: Subprotocols,
        inbound: mpsc::Sender<Inbound>,
        inbound_timeout: Duration,
        outbound_timeout: Duration,
    ) -> Handler {
        let requests = VecDeque::new();
        let waker = None;
        Handler {
            peer,
            protocols,
            slots,
            subprotocols,
            inbound,
            traffic,
            inbound_timeout,
            outbound_timeout,
            requests,
            waker,
        }
    }

    fn hand_over(&mut self, (protocol, stream, slot): (StreamProtocol, Stream, OwnedSemaphorePermit)) {
        let slot = Slot { _own: slot, _of_all_subprotocols: None };
        let inbound =
            Inbound { peer: self.peer, protocol, stream, slot, traffic: Some(self.traffic.clone()) };
        // The channel has an entry for each slot, so this fails only when the host shuts down.
        if self.inbound.try_send(inbound).is_err() {
            tracing::debug!(peer = %self.peer, "Stream refused: shutting down");
        }
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = OpenRequest;
    type ToBehaviour = Infallible;
    type InboundProtocol = Accept;
    type OutboundProtocol = Offer;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = OpenRequest;

    fn listen_protocol(&self) -> SubstreamProtocol<Accept> {
        let accept = Accept {
            peer: self.peer,
            protocols: Arc::clone(&self.protocols),
            slots: Arc::clone(&self.slots),
            subprotocols: self.subprotocols.clone(),
        };
        SubstreamProtocol::new(accept, ()).with_timeout(self.inbound_timeout)
    }

    /// Connections to cluster peers are permanent.
    fn connection_keep_alive(&self) -> bool {
        true
    }

    fn on_behaviour_event(&mut self, open: OpenRequest) {
        self.requests.push_back(open);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        while let Some(open) = self.requests.pop_front() {
            if open.reply.is_closed() {
                continue;
            }
            let offer = Offer(open.protocols.clone());
            let protocol = SubstreamProtocol::new(offer, open).with_timeout(self.outbound_timeout);
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        self.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Accept, Offer, (), OpenRequest>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol: Some(protocol),
                ..
            }) => {
                self.hand_over(protocol);
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol, info }) => {
                // If the caller has given up, the stream is dropped, which resets it.
                let _ = info.reply.send(Ok(protocol));
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { info, error }) => {
                let _ = info.reply.send(Err(open_error(&error)));
            }
            _ => {}
        }
    }
}

fn open_error(error: &StreamUpgradeError<Infallible>) -> OpenError {
    match error {
        StreamUpgradeError::Timeout => OpenError::Timeout,
        StreamUpgradeError::NegotiationFailed => OpenError::Unsupported,
        StreamUpgradeError::Io(_) => OpenError::ConnectionClosed,
        StreamUpgradeError::Apply(never) => match *never {},
    }
}

/// Accepts an inbound stream with any supported protocol, as a libp2p `InboundUpgrade`. Waits while the peer is at its limit of open
/// streams. Streams for another task that uses the node's connections, such as a key ceremony, go to `Subprotocols::accept` instead, which
/// has its own limits.
pub(crate) struct Accept {
    peer: PeerId,
    subprotocols: Subprotocols,
    protocols: Arc<[StreamProtocol]>,
    slots: Arc<Semaphore>,
}

impl UpgradeInfo for Accept {
    type Info = StreamProtocol;
    type InfoIter = Vec<StreamProtocol>;

    fn protocol_info(&self) -> Vec<StreamProtocol> {
        self.protocols.to_vec()
    }
}

impl InboundUpgrade<Stream> for Accept {
    type Output = Option<(StreamProtocol, Stream, OwnedSemaphorePermit)>;
    type Error = std::io::Error;
    type Future = BoxFuture<'static, Result<Self::Output, Self::Error>>;

    fn upgrade_inbound(self, stream: Stream, protocol: StreamProtocol) -> Self::Future {
        if protocol == subprotocols::PROTOCOL {
            return self
                .subprotocols
                .accept(self.peer, stream)
                .map(|accepted| accepted.map(|()| None))
                .boxed();
        }
        let slot = self.slots.acquire_owned();
        slot.map(|slot| Ok(Some((protocol, stream, slot.map_err(std::io::Error::other)?)))).boxed()
    }
}

/// The outbound stream upgrade, which offers protocols in order of preference.
pub(crate) struct Offer(Vec<StreamProtocol>);

impl UpgradeInfo for Offer {
    type Info = StreamProtocol;
    type InfoIter = Vec<StreamProtocol>;

    fn protocol_info(&self) -> Vec<StreamProtocol> {
        self.0.clone()
    }
}

impl OutboundUpgrade<Stream> for Offer {
    type Output = (StreamProtocol, Stream);
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Infallible>>;

    fn upgrade_outbound(self, stream: Stream, protocol: StreamProtocol) -> Self::Future {
        ready(Ok((protocol, stream)))
    }
}
