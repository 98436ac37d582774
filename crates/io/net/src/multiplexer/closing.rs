//! Ends the waits on a stream when this node closes its connection.
//!
//! Yamux wakes the streams of a connection that breaks or that the other side closes, but not of one that is closed here. A sender would
//! not learn that its messages may be lost, and a receiver would keep one of the peer's slots for ever.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// Wakes one task when the connection is closed.
pub(super) struct ClosingWatch(Pin<Box<WaitForCancellationFutureOwned>>);

impl ClosingWatch {
    pub(super) fn new(closing: &CancellationToken) -> ClosingWatch {
        ClosingWatch(Box::pin(closing.clone().cancelled_owned()))
    }

    /// Passes on the result of a read or write. If that has to wait, it fails as soon as the connection is closed.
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
