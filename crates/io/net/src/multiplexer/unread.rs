//! Counts the bytes that a peer has sent but that this node has not read from its streams yet, so that their memory use can be limited.
//!
//! Yamux lets the remote side send 256 KiB on each new stream up front, and does not expose how much it has buffered. So this module parses
//! the incoming frame headers itself, before Yamux gets them.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::closing::ClosingWatch;
use super::quota::{Quota, Share, Slot};

/// The size of a Yamux frame header: version (1 byte), type (1), flags (2), stream ID (4) and length (4).
const HEAD: usize = 12;

/// The value of the type byte in a Yamux frame header that marks a data frame. `SYN`, below, is the header flag that opens a stream.
const DATA: u8 = 0;
const SYN: u8 = 1;

/// A Yamux stream whose received data counts against the limit on bytes buffered for its peer, until the data is read. If the stream is
/// reset because the peer exceeds that limit, all further I/O fails.
pub(crate) struct Stream {
    slot: Slot,
    quota: Quota,
    key: u64,
    /// Wakes the reading task when the connection is closed. `writer` does the same for the writing task, which may be a different one.
    reader: ClosingWatch,
    writer: ClosingWatch,
}

impl Stream {
    pub(super) fn new(
        stream: yamux::Stream,
        share: &Share,
        closing: &CancellationToken,
        is_inbound: bool,
    ) -> Stream {
        let number = stream.id().val();
        let slot = Arc::new(Mutex::new(Some(stream)));
        let key = share.open(number, Arc::clone(&slot), is_inbound);
        Stream {
            slot,
            quota: share.quota.clone(),
            key,
            reader: ClosingWatch::new(closing),
            writer: ClosingWatch::new(closing),
        }
    }

    fn poll<T>(
        &self,
        poll: impl FnOnce(Pin<&mut yamux::Stream>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        match self.slot.lock().as_mut() {
            Some(stream) => poll(Pin::new(stream)),
            None => Poll::Ready(Err(io::Error::new(
                io::ErrorKind::ConnectionReset,
                "the peer has too many unread bytes",
            ))),
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.quota.end(self.key);
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let polled = self.poll(|stream| stream.poll_read(cx, buffer));
        let count = ready!(self.reader.guard(cx, polled))?;
        self.quota.note_read(self.key, count);
        Poll::Ready(Ok(count))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = self.poll(|stream| stream.poll_write(cx, bytes));
        self.writer.guard(cx, polled)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_flush(cx))
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_close(cx))
    }
}

/// Wraps the socket below the multiplexer to count incoming frames. It does not start reading a frame while the peer exceeds its quota.
pub(super) struct Metered<C> {
    socket: C,
    share: Arc<Share>,
    /// The header of the Yamux frame that is being received. The header is incomplete while `arrived`, the number of bytes received of this
    /// frame, is below `HEAD`.
    head: [u8; HEAD],
    arrived: usize,
}

impl<C> Metered<C> {
    pub(super) fn new(socket: C, share: Arc<Share>) -> Metered<C> {
        Metered { socket, share, head: [0; HEAD], arrived: 0 }
    }

    fn number(&self, at: usize) -> u32 {
        u32::from_be_bytes([0, 1, 2, 3].map(|byte| self.head[at + byte]))
    }

    /// Returns how many more bytes are needed to complete the header of the incoming Yamux frame. Once the header is complete, returns how
    /// many are needed to complete the frame's data.
    fn missing(&self) -> usize {
        let data = if self.arrived >= HEAD && self.head[1] == DATA { self.number(8) as usize } else { 0 };
        data.saturating_add(HEAD) - self.arrived
    }

    fn note(&mut self, bytes: &[u8]) {
        if self.arrived < HEAD {
            self.head[self.arrived..][..bytes.len()].copy_from_slice(bytes);
        }
        self.arrived += bytes.len();
        if self.missing() == 0 {
            self.share.note_frame(self.number(4), self.head[3] & SYN != 0, self.arrived - HEAD);
            self.arrived = 0;
        }
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for Metered<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        if self.arrived == 0 && self.share.poll_room(cx).is_pending() {
            return Poll::Pending;
        }
        let wanted = self.missing().min(buffer.len());
        let count = ready!(Pin::new(&mut self.socket).poll_read(cx, &mut buffer[..wanted]))?;
        self.note(&buffer[..count]);
        Poll::Ready(Ok(count))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Metered<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(cx, bytes);
        self.share.note_write(written.is_pending());
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}
