//! A shared stream carries many small messages to a Phalanx node. Opening and closing a stream for each would cost both sides more than the
//! message itself (docs/protocol/shared-streams.md).

use std::collections::VecDeque;
use std::time::Duration;

use futures::AsyncReadExt;
use libp2p::Stream;
use tokio::time::{Instant, timeout};

use crate::class::Encoding;
use crate::frame::Frame;
use crate::metrics::StreamGuard;
use crate::outbox::QueuedMessage;
use crate::streams::OpenError;

/// The maximum size in bytes of a frame on a shared stream, which is a long-lived stream that carries many small messages to one peer.
/// Larger frames get their own streams, so that they do not delay other messages.
pub(crate) const LARGEST: usize = 16 << 10;

/// How long written messages are kept for resending. Pings detect a dead connection sooner than this.
const KEPT: Duration = Duration::from_secs(20);

/// Maximum number of written messages that are kept for resending.
const KEPT_MESSAGES: usize = 4096;

/// The delay before reopening the long-lived stream to a peer, after it broke or could not be opened. It must be short, because the stream
/// carries a status message every second. A peer that misses two in a row considers this node absent.
const REOPEN_DELAY: Duration = Duration::from_millis(500);

/// The state of a long-lived stream that carries many small messages, to avoid opening a stream for each. There is one per peer and message
/// class, such as consensus messages or partial signatures.
#[derive(Default)]
pub(crate) struct SharedStream {
    /// The peer's session number, which changes when the peer reconnects. The other fields are only valid for this session.
    session: Option<u64>,
    /// The wire format that the peer accepts. It follows from the protocol ID that is negotiated when this node tries to open this stream.
    /// `None` until such a negotiation has completed, and again after the peer reconnects.
    encoding: Option<Encoding>,
    /// The long-lived stream that carries small messages to the peer, if it is open. While this is `None`, each message needs its own
    /// stream.
    open: Option<Open>,
    /// When to next try to open the long-lived stream that small messages to this peer share. `None` if it is already open, or if the peer
    /// does not support it and needs a new stream for each message.
    offer_at: Option<Instant>,
    /// Recently written messages, oldest first. They are resent if the stream breaks, because they may not have arrived.
    written: VecDeque<(Instant, QueuedMessage)>,
}

/// A newly opened long-lived stream for small messages to a peer. The tuple holds the negotiated wire format, the stream, and a guard that
/// counts it in the open-streams metric until dropped.
pub(crate) type Accepted = (Stream, StreamGuard);

struct Open {
    stream: Stream,
    _counted: StreamGuard,
}

impl SharedStream {
    /// Returns true if it is time to try opening this long-lived stream to the peer.
    ///
    /// `session` is a number that changes when the peer reconnects. A change discards the open stream and the negotiated wire format,
    /// because the peer may now run different software.
    pub(crate) fn needs_offer(&mut self, session: u64) -> bool {
        if self.session != Some(session) {
            self.session = Some(session);
            self.encoding = None;
            self.open = None;
            self.offer_at = Some(Instant::now());
        }
        self.offer_at.is_some_and(|at| at <= Instant::now())
    }

    /// Waits until the next attempt to open this long-lived stream to the peer is due. Never completes if no attempt is scheduled.
    pub(crate) fn offer_is_due(&self) -> impl Future<Output = ()> + use<> {
        let at = self.offer_at;
        async move {
            match at {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        }
    }

    /// Records the result of an attempt to open the long-lived stream that carries many small messages to the peer. `Ok(None)` means that
    /// the peer needs a new stream for each message. An error schedules another attempt.
    ///
    /// Whatever the result, returns the messages that were recently written to the previous stream. The caller must resend them, because
    /// they may have been lost when that stream broke.
    pub(crate) fn offered(&mut self, result: Result<Option<Accepted>, OpenError>) -> Vec<QueuedMessage> {
        self.offer_at = None;
        match result {
            Ok(Some((stream, counted))) => {
                self.encoding = Some(Encoding::Fast);
                self.open = Some(Open { stream, _counted: counted });
            }
            Ok(None) => self.encoding = Some(Encoding::Charon),
            // This says nothing of the peer. If it got no statuses for the rest of the session, it would keep to the old protocol.
            Err(_) => self.offer_at = Some(Instant::now() + REOPEN_DELAY),
        }
        self.written.drain(..).map(|(_, message)| message).collect()
    }

    /// Returns the wire format for messages to this peer, which is negotiated when this stream is opened. Until then, returns the format of
    /// Charon, which every peer supports.
    pub(crate) fn encoding(&self) -> Encoding {
        self.encoding.unwrap_or(Encoding::Charon)
    }

    /// Keeps or drops a message that cannot be sent now, because Charon's wire format cannot represent it.
    ///
    /// Until a format has been negotiated with the peer, Charon's is assumed. The peer may yet turn out to accept Phalanx's format, so the
    /// message is kept until after the next attempt to negotiate. If the negotiation has already settled on Charon's format, the message is
    /// dropped.
    pub(crate) fn withhold(&mut self, message: QueuedMessage) {
        if self.encoding.is_none() {
            self.keep(message, Instant::now());
        }
    }

    /// Writes a message's frame to the long-lived stream that small messages share. Returns `Outcome::NeedsItsOwn` if the frame is too
    /// large, the stream is not open, or the write fails or exceeds `deadline`. The caller must then open a separate stream for the
    /// message.
    pub(crate) async fn write(
        &mut self,
        message: QueuedMessage,
        frame: &Frame,
        deadline: Duration,
    ) -> Outcome {
        if frame.len() > LARGEST {
            return Outcome::NeedsItsOwn(message);
        }
        let Some(open) = &mut self.open else {
            return Outcome::NeedsItsOwn(message);
        };
        let begun = Instant::now();
        if matches!(timeout(deadline, frame.write(&mut open.stream)).await, Ok(Ok(()))) {
            self.keep(message, begun);
            return Outcome::Written;
        }
        self.give_up();
        self.keep(message.clone(), Instant::now());
        Outcome::NeedsItsOwn(message)
    }

    /// Waits until the stream breaks, and then discards it.
    ///
    /// The stream's connection can close while the peer stays connected through another one. This method detects that case, which would
    /// otherwise go unnoticed until the next write.
    pub(crate) async fn broken(&mut self) {
        let Some(open) = &mut self.open else { return std::future::pending().await };
        // The peer never writes to a shared stream, so a read returns only when the stream has ended.
        let _ = open.stream.read(&mut [0]).await;
        self.give_up();
    }

    /// Drops the broken stream, and schedules an attempt to reopen it after `REOPEN_DELAY`. Messages that were written to the broken stream
    /// are only resent after that attempt.
    ///
    /// The delay matters if the peer is shutting down. Messages resent immediately would only reach the exiting process. With the delay,
    /// the peer disconnects first, and gets the messages when it reconnects.
    fn give_up(&mut self) {
        self.open = None;
        self.offer_at = Some(Instant::now() + REOPEN_DELAY);
    }

    fn keep(&mut self, message: QueuedMessage, now: Instant) {
        if message.outgoing.is_repeated() {
            self.written.push_back((now, message));
        }
        while self.written.len() > KEPT_MESSAGES
            || self.written.front().is_some_and(|(written, _)| *written + KEPT < now)
        {
            self.written.pop_front();
        }
    }
}

/// The result of trying to write a message to a `SharedStream`, the long-lived stream that carries small messages to a peer.
pub(crate) enum Outcome {
    Written,
    /// The message needs its own stream: it is too large, no shared stream is open, or the stream broke during the write.
    NeedsItsOwn(QueuedMessage),
}
