//! One stream for many small messages to a Phalanx node. To open and close one for each message costs both sides more than the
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

/// The largest frame on a shared stream, in bytes. Larger ones have streams of their own, so that they hold up no others.
pub(crate) const LARGEST: usize = 16 << 10;

/// The last messages are kept so long after they were written. Pings find out sooner that a connection is dead.
const KEPT: Duration = Duration::from_secs(20);

/// The most messages that are kept.
const KEPT_MESSAGES: usize = 4096;

/// The pause before the next stream, if one could not be opened or has broken. Statuses must go on before the peer misses two.
const REOPEN_DELAY: Duration = Duration::from_millis(500);

/// The stream to one peer for one message class.
#[derive(Default)]
pub(crate) struct SharedStream {
    /// The peer's session that the other fields are about.
    session: Option<u64>,
    /// `None` until the peer has answered an offer in this session.
    encoding: Option<Encoding>,
    /// `None` while each message needs a stream of its own.
    open: Option<Open>,
    /// When to offer a stream. `None` while one is open, or if the peer wants none.
    offer_at: Option<Instant>,
    /// What was written last, oldest first. If the stream breaks, it may not have arrived.
    written: VecDeque<(Instant, QueuedMessage)>,
}

/// A stream that the peer has accepted, and its dialect.
pub(crate) type Accepted = (Encoding, Stream, StreamGuard);

struct Open {
    stream: Stream,
    _counted: StreamGuard,
}

impl SharedStream {
    /// Whether to offer the peer a stream now. Another program may answer in a new session, so nothing is known of it then.
    pub(crate) fn needs_offer(&mut self, session: u64) -> bool {
        if self.session != Some(session) {
            self.session = Some(session);
            self.encoding = None;
            self.open = None;
            self.offer_at = Some(Instant::now());
        }
        self.offer_at.is_some_and(|at| at <= Instant::now())
    }

    /// Waits until the next offer is due, which may be never.
    pub(crate) fn offer_is_due(&self) -> impl Future<Output = ()> + use<> {
        let at = self.offer_at;
        async move {
            match at {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        }
    }

    /// Takes the result of an offer. Returns the messages that may not have arrived before.
    pub(crate) fn offered(&mut self, result: Result<Option<Accepted>, OpenError>) -> Vec<QueuedMessage> {
        self.offer_at = None;
        match result {
            Ok(Some((encoding, stream, counted))) => {
                self.encoding = Some(encoding);
                self.open = Some(Open { stream, _counted: counted });
            }
            Ok(None) => self.encoding = Some(Encoding::Charon),
            // This says nothing of the peer. If it got no statuses for the rest of the session, it would keep to the old protocol.
            Err(_) => self.offer_at = Some(Instant::now() + REOPEN_DELAY),
        }
        self.written.drain(..).map(|(_, message)| message).collect()
    }

    /// The dialect in which to send now. Until the peer has answered, it is the one that every peer reads.
    pub(crate) fn encoding(&self) -> Encoding {
        self.encoding.unwrap_or(Encoding::Charon)
    }

    /// Drops a message that does not exist in that dialect, or keeps it for the next offer if the peer has not answered yet.
    pub(crate) fn withhold(&mut self, message: QueuedMessage) {
        if self.encoding.is_none() {
            self.keep(message, Instant::now());
        }
    }

    /// Writes the frame of a small message.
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

    /// Waits until the stream breaks, and then gives it up.
    ///
    /// A connection can end while another one keeps the session alive. Without this wait, only the next write would show the loss.
    pub(crate) async fn broken(&mut self) {
        let Some(open) = &mut self.open else { return std::future::pending().await };
        // The peer never writes to a shared stream, so a read returns only when the stream has ended.
        let _ = open.stream.read(&mut [0]).await;
        self.give_up();
    }

    /// Drops the broken stream and plans the next offer. The written messages are repeated only after that offer.
    ///
    /// If the peer is stopping, its session ends within the pause, and its next session gets the messages. Repeated at once, they would
    /// reach only the process that stops.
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

/// What became of a message.
pub(crate) enum Outcome {
    Written,
    /// The message is large, no shared stream is open, or the stream broke under the message.
    NeedsItsOwn(QueuedMessage),
}
