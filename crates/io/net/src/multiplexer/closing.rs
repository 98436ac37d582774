//! Fails a stream's pending reads and writes when this node closes the connection.
//!
//! Yamux wakes the streams of a connection that breaks or is closed remotely, but not of one that is closed locally. Without this, a sender
//! would not learn that its messages may be lost, and a receiver would hold one of the peer's stream slots forever.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

pub(super) struct ClosingWatch(Pin<Box<WaitForCancellationFutureOwned>>);

impl ClosingWatch {
    pub(super) fn new(closing: &CancellationToken) -> ClosingWatch {
        ClosingWatch(Box::pin(closing.clone().cancelled_owned()))
    }

    /// Makes a pending read or write fail once this node closes the connection. Call this with the result of each poll.
    ///
    /// A ready result is returned unchanged. A pending result becomes an error if the connection is closed. Otherwise the result stays
    /// pending, and closing the connection will wake the task.
    pub(super) fn guard<T>(
        &mut self,
        cx: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            return polled;
        }
        ready!(self.0.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, "connection closed by this node")))
    }
}
