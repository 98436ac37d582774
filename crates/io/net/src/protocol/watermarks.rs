//! The rollback check (docs/protocol/rollback-check.md), which detects an outdated slashing DB. A node queries its Phalanx peers for the
//! highest epochs and slot that they have seen it sign.
//!
//! The response goes back on the query's own stream. If an operator runs two nodes with the same peer ID, a new stream could reach the one
//! that did not ask. The stream stays open for the next query.

use bytes::Bytes;
use duty::{WatermarkQuery, WatermarkReply};
use libp2p::Stream;
use parking_lot::Mutex;
use qbft::PeerIndex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use wire::phalanx;

use super::request::{RequestError, Requester, decode_response};
use crate::class::Class;
use crate::decode::Decoder;
use crate::event::{Event, WatermarkResponder};
use crate::fault::PeerFault;
use crate::frame::{Frame, Received};
use crate::send::SendError;
use crate::streams::OpenError;

const MAX_PENDING: usize = 8;

/// Why a peer gave no valid response when asked for the highest epochs and slot (the watermarks) that it has seen this node sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WatermarkQueryError {
    /// The peer does not support Phalanx's protocol for asking what it has seen this node sign, for example because it runs Charon.
    #[error("the peer does not support {}", Class::Watermarks.id())]
    Unsupported,
    /// The query timed out, the response was invalid, the connection failed, or too many queries to this peer were pending. The first two
    /// cases count as the peer's fault, and are also reported as an `Event::Fault`.
    #[error("the peer did not respond")]
    Failed,
}

/// Handles a peer's query for the highest epochs and slot that this node has seen that peer sign. Passes the query on as an
/// `Event::WatermarkQuery`, and writes the resulting reply to `stream`.
pub(crate) async fn receive(
    decoder: &Decoder,
    from: PeerIndex,
    Received { bytes, reserved }: Received,
    stream: &mut Stream,
) -> Result<(), PeerFault> {
    let class = Class::Watermarks;
    let query = decoder.decode(from, class, bytes, |_, bytes| phalanx::decode_watermark_query(bytes)).await?;
    let query = query.map_err(|reject| PeerFault::Message { class, reject })?;
    let (responder, response) = oneshot::channel();
    let event = Event::WatermarkQuery { from, query, responder: WatermarkResponder(responder) };
    decoder.event_queues.send(from, class, event, Some(reserved)).await;
    if let Ok(reply) = response.await {
        // A write fails only when the peer is gone.
        let _ = Frame::new(&phalanx::encode_watermark_reply(&reply)).write(stream).await;
    }
    Ok(())
}

pub(crate) struct WatermarkClient {
    requester: Requester,
    slots: Semaphore,
    /// The stream of the previous query, with the number of the peer's session then.
    idle: Mutex<Option<(Option<u64>, Stream)>>,
}

impl WatermarkClient {
    pub(crate) fn new(requester: Requester) -> WatermarkClient {
        WatermarkClient { requester, slots: Semaphore::new(MAX_PENDING), idle: Mutex::default() }
    }

    pub(crate) async fn query(
        &self,
        query: &WatermarkQuery,
        session: Option<u64>,
    ) -> Result<WatermarkReply, WatermarkQueryError> {
        let Ok(_slot) = self.slots.try_acquire() else { return Err(WatermarkQueryError::Failed) };
        let requester = &self.requester;
        let response = timeout(requester.limits.send_deadline, self.request(query, session)).await;
        match response.unwrap_or(Err(RequestError::Peer(PeerFault::Stalled(Class::Watermarks)))) {
            Ok(reply) => Ok(reply),
            Err(RequestError::Peer(fault)) => {
                requester.event_queues.report(requester.peer, fault);
                Err(WatermarkQueryError::Failed)
            }
            Err(RequestError::Network(SendError::Open(OpenError::Unsupported))) => {
                Err(WatermarkQueryError::Unsupported)
            }
            Err(RequestError::Network(error)) => {
                tracing::debug!(peer = requester.name, %error, "Peer did not respond to the startup slashing protection check");
                Err(WatermarkQueryError::Failed)
            }
        }
    }

    async fn request(
        &self,
        query: &WatermarkQuery,
        session: Option<u64>,
    ) -> Result<WatermarkReply, RequestError> {
        let response = self.exchange(Frame::new(&phalanx::encode_watermark_query(query)), session).await?;
        decode_response(Class::Watermarks, || phalanx::decode_watermark_reply(&response))
    }

    /// A stream is reused only after a whole response, so no response can be taken for that of a later query.
    async fn exchange(&self, request: Frame, session: Option<u64>) -> Result<Bytes, RequestError> {
        let requester = &self.requester;

        let idle = self.idle.lock().take().filter(|(opened_in, _)| *opened_in == session);
        if let Some((_, mut stream)) = idle {
            match requester.exchange(&mut stream, &request).await {
                // Its connection has been closed since.
                Err(RequestError::Network(_)) => {}
                response => return response.inspect(|_| *self.idle.lock() = Some((session, stream))),
            }
        }

        let (_, mut stream) = requester.open(vec![Class::Watermarks.protocol()]).await?;
        requester
            .exchange(&mut stream, &request)
            .await
            .inspect(|_| *self.idle.lock() = Some((session, stream)))
    }
}
