//! Sends queued messages. Each peer and message class has a task that drains its queue while the peer is connected. Small messages to
//! Phalanx nodes share a stream, and every other message gets its own.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{AsyncReadExt, AsyncWriteExt, FutureExt};
use libp2p::{PeerId, Stream};
use qbft::PeerIndex;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::class::{Class, Encoding};
use crate::event::ConnectedPeers;
use crate::frame::Frame;
use crate::limits::Limits;
use crate::metrics::Metrics;
use crate::outbox::{Outbox, QueuedMessage};
use crate::shared_stream::{Accepted, Outcome, SharedStream};
use crate::streams::{Control, OpenError, is_rejection};
use crate::ticket_lock::{LockTicket, TicketLock};

/// The maximum number of attempts to send a message. Retrying is safe, because peers ignore duplicates.
///
/// A Charon node that is still starting accepts connections, but rejects its own libp2p protocols as unsupported. So if a peer rejects the
/// Charon protocol that a message uses, this limit does not apply. The message is retried until it expires.
const ATTEMPTS: usize = 3;

/// The delay before resending a message to a peer that is still starting.
const STARTING_PEER_DELAY: Duration = Duration::from_millis(500);

/// Why a message was not sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error("cannot open a stream: {0}")]
    Open(#[from] OpenError),
    #[error("stream error: {0}")]
    Stream(#[from] io::Error),
    #[error("send timed out")]
    Timeout,
    #[error("sent, but the peer did not confirm it in time")]
    Unconfirmed,
}

impl SendError {
    /// Whether to retry the send on the same connection. A message that was sent but not confirmed in time is not retried, because it has
    /// probably arrived.
    fn is_worth_a_retry(&self, encoding: Encoding) -> bool {
        match self {
            // The stream was reset, or Charon has taken the peer's place so quickly that no new session began.
            SendError::Open(OpenError::Unsupported) => encoding == Encoding::Fast,
            SendError::Unconfirmed => false,
            _ => true,
        }
    }

    fn reason(&self) -> &'static str {
        match self {
            SendError::Unconfirmed => "unconfirmed",
            _ => "failed",
        }
    }
}

/// Sends one class of messages, such as consensus messages or partial signatures, to one peer.
#[derive(Clone)]
pub(crate) struct PeerSender {
    pub(crate) peer: PeerIndex,
    pub(crate) id: PeerId,
    pub(crate) name: String,
    pub(crate) class: Class,
    pub(crate) limits: Limits,
    pub(crate) outbox: Arc<Outbox>,
    /// Makes large messages in Charon's wire format go out one at a time, in the order in which they leave the send queue. In that format,
    /// every QBFT PREPARE and COMMIT message repeats the whole proposed value. If sent in parallel, the later messages would delay the
    /// proposal or arrive before it.
    pub(crate) write_order: TicketLock,
    pub(crate) control: Control,
    pub(crate) connected: watch::Receiver<ConnectedPeers>,
    pub(crate) dial_requests: mpsc::Sender<PeerIndex>,
    pub(crate) metrics: Metrics,
    pub(crate) shutdown: CancellationToken,
}

impl PeerSender {
    /// Sends until the host shuts down. Messages are sent in parallel up to the limit, so that a slow stream does not
    /// block others.
    pub(crate) async fn run(self) {
        let tasks = TaskTracker::new();
        let shutdown = self.shutdown.clone();
        shutdown.run_until_cancelled(self.empty_outbox(&tasks)).await;
        tasks.close();
        tasks.wait().await;
    }

    async fn empty_outbox(self, tasks: &TaskTracker) {
        let slots = Arc::new(Semaphore::new(self.limits.parallel_sends));
        let mut shared = SharedStream::default();
        loop {
            let slot = Arc::clone(&slots).acquire_owned().await.expect("the semaphore is never closed");
            let (message, session) = self.next_message(&mut shared).await;
            let encoding = shared.encoding();
            let Some(message) = self.write_shared(&mut shared, message).await else { continue };
            // Take the ticket here, because the spawned tasks run in any order.
            let ticket = self.ticket(&message, encoding);
            let sender = self.clone();
            tasks.spawn(async move {
                let shutdown = sender.shutdown.clone();
                shutdown.run_until_cancelled(sender.deliver(message, (session, encoding), ticket)).await;
                drop(slot);
            });
        }
    }

    /// Waits until the peer is connected and an unexpired message is queued. Returns the message and the peer's current session number,
    /// which changes when messages may have been lost, for example after a reconnect.
    async fn next_message(&self, shared: &mut SharedStream) -> (QueuedMessage, u64) {
        let mut connected = self.connected.clone();
        loop {
            let session = self.session(&connected.borrow_and_update());
            if let Some(session) = session {
                if shared.needs_offer(session) {
                    // An offer on a dead connection must not hold up the peer's next session.
                    let ended = connected.wait_for(|now| self.session(now) != Some(session));
                    tokio::select! {
                        result = self.offer_shared_stream() => self.requeue_messages(shared.offered(result)),
                        true = ended.map(|ended| ended.is_ok()) => continue,
                    }
                }
                let (message, expired) = self.outbox.pop(Instant::now());
                self.metrics.count_lost(&self.name, self.class, "expired", expired);
                if let Some(message) = message {
                    return (message, session);
                }
            } else if !self.outbox.is_empty() {
                // If the channel is full, a dial has been requested already.
                let _ = self.dial_requests.try_send(self.peer);
            }
            tokio::select! {
                () = self.outbox.arrived() => {}
                Ok(()) = connected.changed() => {}
                () = shared.offer_is_due(), if session.is_some() => {}
                () = shared.broken() => {}
            }
        }
    }

    /// Writes the message to `shared`, the long-lived stream that carries small messages to this peer. Returns the message if it needs a
    /// stream of its own instead.
    async fn write_shared(&self, shared: &mut SharedStream, message: QueuedMessage) -> Option<QueuedMessage> {
        if !message.outgoing.exists_in(shared.encoding()) {
            shared.withhold(message);
            return None;
        }
        let Some(frame) = message.outgoing.quick_frame(shared.encoding()) else { return Some(message) };
        let begun = Instant::now();
        match shared.write(message, &frame, self.limits.send_deadline).await {
            Outcome::NeedsItsOwn(message) => Some(message),
            Outcome::Written => {
                self.metrics.sent(&self.name, self.class, frame.len(), begun.elapsed());
                None
            }
        }
    }

    /// Requeues messages that may not have arrived.
    fn requeue_messages(&self, messages: impl IntoIterator<Item = QueuedMessage>) {
        for message in messages.into_iter().filter(|message| message.outgoing.is_repeated()) {
            let dropped = self.outbox.push(message, Instant::now());
            self.metrics.count_dropped(&self.name, self.class, dropped);
        }
    }

    /// Tries to open a long-lived stream that carries many messages. The negotiated protocol determines the encoding. Returns `None` if the
    /// peer only supports one stream per message.
    async fn offer_shared_stream(&self) -> Result<Option<Accepted>, OpenError> {
        let Some(shared) = self.class.shared_protocol() else { return Ok(None) };

        // The last protocol on offer counts as taken once the peer has refused the other. So Charon causes no error here, and even
        // `Unsupported` means only that the stream ended during the negotiation.
        let (protocol, stream) =
            self.control.open(self.id, vec![shared.clone(), self.class.protocol()]).await?;
        Ok((protocol == shared).then(|| (stream, self.metrics.stream(&self.name, self.class, "outbound"))))
    }

    /// Returns the message's place in the queue of large messages, which are written one at a time, or `None` if the message need not wait.
    ///
    /// Only Charon's wire format uses the queue. In that format each consensus vote repeats the whole proposed value. Without the queue,
    /// these large votes would compete with the proposal for bandwidth, and could arrive before it. In Phalanx's own format
    /// (`Encoding::Fast`), votes are too small to hold up a proposal, and a queue would only delay proposals behind other large messages.
    fn ticket(&self, message: &QueuedMessage, encoding: Encoding) -> Option<LockTicket> {
        self.write_order.ticket(if encoding == Encoding::Charon { message.outgoing.weight() } else { 0 })
    }

    /// Sends the message on its own stream. `ticket`, if given, is the message's place in the queue of large messages, which are written
    /// one at a time. The ticket is released once the message is written or abandoned.
    ///
    /// If the session with the peer ends, the message is requeued, because the peer may use another encoding in the next session.
    async fn deliver(
        &self,
        message: QueuedMessage,
        (session, mut encoding): (u64, Encoding),
        mut ticket: Option<LockTicket>,
    ) {
        let has_ended = || self.session(&self.connected.borrow()) != Some(session);
        for attempt in 1.. {
            let Some(frame) = message.outgoing.frame(encoding).await else { return };
            if let Some(ticket) = &mut ticket
                && timeout_at(message.expires, ticket.acquire()).await.is_err()
            {
                return self.metrics.count_lost(&self.name, self.class, "expired", 1);
            }
            if has_ended() {
                return self.requeue_messages([message]);
            }
            let begun = Instant::now();
            let deadline = message.expires.min(begun + self.limits.send_deadline);
            let Err(error) = self.send_frame(&frame, encoding, &mut ticket, deadline).await else {
                return self.metrics.sent(&self.name, self.class, frame.len(), begun.elapsed());
            };
            tracing::debug!(peer = self.name, topic = self.class.name(), attempt, %error, "Send failed");
            if has_ended() {
                return self.requeue_messages([message]);
            }
            let Some(delay) = self.retry_delay(&error, encoding, attempt, message.expires) else {
                return self.metrics.count_lost(&self.name, self.class, error.reason(), 1);
            };
            if matches!(error, SendError::Open(OpenError::Unsupported))
                && message.outgoing.exists_in(Encoding::Charon)
            {
                encoding = Encoding::Charon;
            }
            tokio::time::sleep(delay).await;
            // An unwritten message keeps its ticket. One that was written without success needs a new one.
            ticket = ticket.or_else(|| self.ticket(&message, encoding));
        }
    }

    /// Returns the delay before the next attempt to send a message, or `None` to give up.
    fn retry_delay(
        &self,
        error: &SendError,
        encoding: Encoding,
        attempt: usize,
        expires: Instant,
    ) -> Option<Duration> {
        if Instant::now() >= expires {
            return None;
        }
        // While Charon starts, it accepts connections but refuses its own protocols. It then lacks the messages that a peer sends on
        // connecting, and nothing would send them again.
        let is_refused = matches!(error, SendError::Open(OpenError::Unsupported));
        let is_charons_protocol = encoding == Encoding::Charon && self.class != Class::Registrations;
        if is_refused && is_charons_protocol {
            return Some(STARTING_PEER_DELAY);
        }
        if attempt < ATTEMPTS && error.is_worth_a_retry(encoding) {
            return Some(RETRY_DELAY);
        }
        None
    }

    fn session(&self, connected: &ConnectedPeers) -> Option<u64> {
        connected.get(&self.peer).copied()
    }

    async fn send_frame(
        &self,
        frame: &Frame,
        encoding: Encoding,
        ticket: &mut Option<LockTicket>,
        deadline: Instant,
    ) -> Result<(), SendError> {
        let opening = self.control.open(self.id, vec![self.class.protocol_in(encoding)]);
        let (_, mut stream) = timeout_at(deadline, opening).await.map_err(|_| SendError::Timeout)??;
        let _counted = self.metrics.stream(&self.name, self.class, "outbound");
        let writing = async {
            frame.write(&mut stream).await?;
            stream.close().await
        };
        timeout_at(deadline, writing).await.map_err(|_| SendError::Timeout)?.map_err(stream_error)?;
        // The next large message need not wait for the confirmation.
        drop(ticket.take());
        timeout_at(deadline, read_to_end(&mut stream)).await.unwrap_or(Err(SendError::Unconfirmed))
    }
}

/// The delay before a failed send is retried (docs/protocol/wire.md 2.4).
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Waits until the peer closes the stream, which confirms that it has read the message.
///
/// Dropping the stream earlier could reset it before the peer has read the message. The first read also completes the
/// protocol negotiation, which was sent together with the message.
pub(crate) async fn read_to_end(stream: &mut Stream) -> Result<(), SendError> {
    let mut ignored = [0; 64];
    while stream.read(&mut ignored).await.map_err(stream_error)? > 0 {}
    Ok(())
}

pub(crate) fn stream_error(error: io::Error) -> SendError {
    if is_rejection(&error) { SendError::Open(OpenError::Unsupported) } else { SendError::Stream(error) }
}
