//! Sends ceremony messages. Each is retried until the peer reads it or disconnects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::AsyncWriteExt;
use libp2p::{Stream, StreamProtocol};
use parking_lot::Mutex;
use qbft::PeerIndex;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use wire::ceremony::{Channel, CharonVersion, IncomingMessage, OutgoingMessage, Subject};

use super::inbox::Inbox;
use super::peer_table::PeerTable;
use crate::frame::{self, Budget, Frame, FrameError};
use crate::peer_map::PeerMap;
use crate::send::{RETRY_DELAY, SendError, read_to_end, stream_error};
use crate::streams::Control;

/// Timeout for a peer to read a message and respond. Charon nodes take up to a minute (docs/protocol/wire.md 2.4).
const TIMEOUT: Duration = Duration::from_secs(62);
/// The maximum number of Pedersen DKG messages in flight to one peer. This is far below the peer's stream limit.
///
/// Each message is for one validator, and parallel messages may arrive in any order. A Charon peer needs the validators in order. So a
/// ceremony that may include Charon finishes each validator before it produces messages for the next.
const PARALLEL: usize = 32;
/// Maximum size, in bytes, of the response in which a peer returns its signature over one of this node's broadcasts.
const MAX_RESPONSE_BYTES: usize = 1 << 10;

#[derive(Clone)]
pub(crate) struct CeremonySender(Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) peer_map: Arc<PeerMap>,
    pub(crate) charon_version: CharonVersion,
    pub(crate) control: Control,
    pub(crate) peers: PeerTable,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) tasks: TaskTracker,
    pub(crate) shutdown: CancellationToken,
    /// The runtime for delivery tasks, stored because `send` may be called from a thread outside it.
    pub(crate) runtime: Handle,
    /// A cancellation token for the latest message to each peer, on each channel and about each `Subject` (what the message is about). A
    /// newer message with the same key cancels the delivery of the older one.
    pub(crate) in_flight: Mutex<BTreeMap<(PeerIndex, Channel, Subject), CancellationToken>>,
    /// For each peer, limits how many Pedersen DKG messages are in flight to it. These are sent once per validator
    /// ([`Subject::PerValidator`]), so there can be many.
    pub(crate) slots: BTreeMap<PeerIndex, Semaphore>,
}

pub(crate) fn slots() -> Semaphore {
    Semaphore::new(PARALLEL)
}

impl CeremonySender {
    pub(crate) fn new(shared: Shared) -> CeremonySender {
        CeremonySender(Arc::new(shared))
    }

    /// Sends a message in the background. Does nothing if the peer has not joined, because the ceremony resends the message when it does.
    pub(crate) fn send(&self, outgoing: OutgoingMessage) {
        let cancel = self.0.shutdown.child_token();
        // Per-validator messages are not replaced. Their number is bounded, because the ceremony waits for its peers' responses.
        if outgoing.subject != Subject::PerValidator {
            self.cancel_previous(&outgoing, cancel.clone());
        }
        let sender = self.clone();
        let delivery = async move { cancel.run_until_cancelled(sender.deliver(&outgoing)).await };
        self.0.tasks.spawn_on(delivery, &self.0.runtime);
    }

    /// Cancels the delivery of the previous message with the same recipient, message type (`channel`) and topic (`subject`) as `outgoing`.
    /// Stores `cancel`, so that the next such message can cancel `outgoing` in turn.
    fn cancel_previous(&self, outgoing: &OutgoingMessage, cancel: CancellationToken) {
        let subject = (outgoing.to, outgoing.channel, outgoing.subject);
        let mut in_flight = self.0.in_flight.lock();
        if let Some(before) = in_flight.insert(subject, cancel) {
            before.cancel();
        }
    }

    async fn deliver(&self, outgoing: &OutgoingMessage) {
        let mut peer_states = self.0.peers.watch();
        let session = self.0.peers.of(outgoing.to).session();
        if session.is_none() {
            return;
        }
        let gone =
            peer_states.wait_for(|all| all.get(&outgoing.to).is_none_or(|peer| peer.session() != session));
        tokio::select! {
            _ = gone => {}
            () = self.send_until_read(outgoing) => {}
        }
    }

    async fn send_until_read(&self, outgoing: &OutgoingMessage) {
        let _slot = self.acquire_slot(outgoing).await;
        while let Err(error) =
            timeout(TIMEOUT, self.try_send(outgoing)).await.unwrap_or(Err(SendError::Timeout))
        {
            let peer = self.0.peer_map.name(outgoing.to);
            tracing::debug!(peer, channel = ?outgoing.channel, %error, "Delivery failed, retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// For a message type that is sent once per validator, waits until the number in flight to the peer is below the limit `PARALLEL`. Hold
    /// the returned permit while sending. Returns `None` at once for other messages, which are not limited.
    async fn acquire_slot(&self, outgoing: &OutgoingMessage) -> Option<SemaphorePermit<'_>> {
        if outgoing.subject != Subject::PerValidator {
            return None;
        }
        let slots = self.0.slots.get(&outgoing.to)?;
        slots.acquire().await.ok()
    }

    async fn try_send(&self, outgoing: &OutgoingMessage) -> Result<(), SendError> {
        let id = self.0.peer_map.id(outgoing.to).expect("every peer with a session is an operator");
        let protocol = StreamProtocol::new(self.0.charon_version.protocol(outgoing.channel));
        let (_, mut stream) = self.0.control.open(id, vec![protocol]).await?;
        let frame = match outgoing.channel {
            Channel::Shares => Frame::secret(&outgoing.bytes),
            _ => Frame::new(&outgoing.bytes),
        };
        frame.write(&mut stream).await.map_err(stream_error)?;
        stream.close().await.map_err(stream_error)?;
        match outgoing.channel {
            Channel::Endorse => self.read_endorsement(outgoing.to, &mut stream).await,
            _ => read_to_end(&mut stream).await,
        }
    }

    async fn read_endorsement(&self, from: PeerIndex, stream: &mut Stream) -> Result<(), SendError> {
        let response = frame::read(stream, MAX_RESPONSE_BYTES, &Budget::new(MAX_RESPONSE_BYTES)).await;
        let response = response.map_err(|error| match error {
            FrameError::Io(error) => stream_error(error),
            other => SendError::Stream(std::io::Error::other(other)),
        })?;
        let incoming = IncomingMessage {
            from,
            channel: Channel::Endorsement,
            bytes: response.bytes.into(),
            request_id: None,
        };
        self.0.inbox.put(incoming, response.reserved);
        Ok(())
    }
}
