//! Sends a request to a peer, and reads the response from the same stream.

use std::io;

use bytes::Bytes;
use futures::AsyncWriteExt;
use libp2p::{PeerId, Stream, StreamProtocol};
use qbft::PeerIndex;
use tokio::time::Instant;
use wire::Reject;

use crate::class::Class;
use crate::containment::contain;
use crate::event::EventQueues;
use crate::fault::PeerFault;
use crate::frame::{self, Budget, Frame, FrameError};
use crate::limits::Limits;
use crate::metrics::Metrics;
use crate::send::{SendError, stream_error};
use crate::streams::Control;

/// Sends one kind of request (`Class`), such as peer info requests, to one peer, and reads the responses.
#[derive(Clone)]
pub(crate) struct Requester {
    pub(crate) peer: PeerIndex,
    pub(crate) id: PeerId,
    pub(crate) name: String,
    pub(crate) class: Class,
    pub(crate) limits: Limits,
    pub(crate) control: Control,
    pub(crate) event_queues: EventQueues,
    pub(crate) metrics: Metrics,
}

pub(crate) enum RequestError {
    Peer(PeerFault),
    /// The request did not reach the peer, or its response did not arrive.
    Network(SendError),
}

impl RequestError {
    /// Classifies an error while reading a response. A missing response is not a peer fault, because it has innocent causes:
    ///
    /// - The connection has closed.
    /// - The peer chose not to serve the request, and closed the stream.
    /// - The peer does not support the protocol. Negotiation does not wait for the peer, so this only shows on the first read.
    fn of_response(class: Class, error: FrameError) -> RequestError {
        match error {
            FrameError::Incomplete => stream_error(io::ErrorKind::UnexpectedEof.into()).into(),
            FrameError::Io(error) => stream_error(error).into(),
            error => RequestError::Peer(PeerFault::Frame { class, error }),
        }
    }
}

impl From<SendError> for RequestError {
    fn from(error: SendError) -> RequestError {
        RequestError::Network(error)
    }
}

impl Requester {
    /// Opens a stream, sends the request and reads the response. `request` is only called once the stream is open, because the message may
    /// contain a timestamp.
    pub(crate) async fn request(&self, request: impl FnOnce() -> Frame) -> Result<Bytes, RequestError> {
        let (_, stream) = self.open(vec![self.class.protocol()]).await?;
        self.send(stream, request).await
    }

    /// Opens a stream to the peer, using the first entry of `protocols` that the peer supports. Returns the chosen protocol and the stream.
    pub(crate) async fn open(
        &self,
        protocols: Vec<StreamProtocol>,
    ) -> Result<(StreamProtocol, Stream), RequestError> {
        Ok(self.control.open(self.id, protocols).await.map_err(SendError::from)?)
    }

    pub(crate) async fn send(
        &self,
        mut stream: Stream,
        request: impl FnOnce() -> Frame,
    ) -> Result<Bytes, RequestError> {
        let begun = Instant::now();
        let frame = request();
        frame.write(&mut stream).await.map_err(stream_error)?;
        stream.close().await.map_err(stream_error)?;
        self.read_response(&mut stream, &frame, begun).await
    }

    /// Like [`Requester::send`], but leaves the stream open for the next request.
    pub(crate) async fn exchange(&self, stream: &mut Stream, request: &Frame) -> Result<Bytes, RequestError> {
        let begun = Instant::now();
        request.write(stream).await.map_err(stream_error)?;
        self.read_response(stream, request, begun).await
    }

    async fn read_response(
        &self,
        stream: &mut Stream,
        request: &Frame,
        begun: Instant,
    ) -> Result<Bytes, RequestError> {
        let class = self.class;
        let _counted = self.metrics.stream(&self.name, class, "outbound");
        self.metrics.sent(&self.name, class, request.len(), begun.elapsed());

        let limit = class.frame_limit(&self.limits);
        let response = frame::read(stream, limit, &Budget::new(limit)).await;
        let response = response.map_err(|error| RequestError::of_response(class, error))?;
        self.metrics.received(&self.name, class, response.bytes.len());
        Ok(response.bytes)
    }
}

/// Decodes a peer's response. If the decoder rejects it or panics, that counts as the peer's fault.
pub(crate) fn decode_response<T>(
    class: Class,
    decode: impl FnOnce() -> Result<T, Reject>,
) -> Result<T, RequestError> {
    let decoded = contain(decode).ok_or(RequestError::Peer(PeerFault::BrokeDecoder(class)))?;
    decoded.map_err(|reject| RequestError::Peer(PeerFault::Message { class, reject }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_closes_under_a_request_is_no_fault_of_the_peer() {
        let is_fault =
            |error| matches!(RequestError::of_response(Class::PeerInfo, error), RequestError::Peer(_));
        let broke = FrameError::Io(io::ErrorKind::ConnectionReset.into());
        assert_eq!(
            [broke, FrameError::Incomplete, FrameError::BadLength].map(is_fault),
            [false, false, true]
        );
    }
}
