//! Batches the multiplexer's frames into fewer writes.
//!
//! Yamux writes each frame's header and body separately, and flushes after each frame. A small message takes several frames, and so half a
//! dozen writes. Each write would be encrypted, sent and received on its own.
//!
//! This wrapper therefore buffers the writes and ignores Yamux's flushes. It flushes when a read would block instead. That is soon enough,
//! because Yamux always reads once it has nothing left to write.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::io::BufWriter;
use futures::{AsyncRead, AsyncWrite};

/// A connection that buffers writes, and flushes them when a read would block.
pub(super) struct Batched<C>(BufWriter<C>);

impl<C: AsyncWrite> Batched<C> {
    pub(super) fn new(connection: C) -> Batched<C> {
        Batched(BufWriter::new(connection))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> AsyncRead for Batched<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut self.0).poll_read(cx, buffer);
        if read.is_pending()
            && let Poll::Ready(Err(error)) = Pin::new(&mut self.0).poll_flush(cx)
        {
            return Poll::Ready(Err(error));
        }
        read
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Batched<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    /// Does nothing, so that several Yamux frames go out in one write. Instead, `poll_read` flushes the buffer whenever a read would block.
    /// That is soon enough, because Yamux always reads once it has nothing left to write.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;
    use futures::{AsyncReadExt, AsyncWriteExt, FutureExt};

    use super::*;

    /// Counts the writes that reach it, and has nothing to read.
    #[derive(Default)]
    struct Line {
        sent: Cursor<Vec<u8>>,
        writes: usize,
        is_flushed: bool,
    }

    impl AsyncRead for Line {
        fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<usize>> {
            Poll::Pending
        }
    }

    impl AsyncWrite for Line {
        fn poll_write(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            (self.writes, self.is_flushed) = (self.writes + 1, false);
            Pin::new(&mut self.sent).poll_write(cx, bytes)
        }

        fn poll_flush(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            self.is_flushed = true;
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            self.poll_flush(cx)
        }
    }

    fn line(batched: &Batched<Line>) -> (&[u8], usize, bool) {
        let line = batched.0.get_ref();
        (line.sent.get_ref(), line.writes, line.is_flushed)
    }

    #[test]
    fn what_was_written_leaves_together_when_the_reader_waits() {
        let mut batched = Batched::new(Line::default());
        for piece in [&b"head"[..], b"body", b"next"] {
            batched.write_all(piece).now_or_never().expect("there is room").expect("it takes all");
            batched.flush().now_or_never().expect("at once").expect("nothing fails");
        }
        assert_eq!(line(&batched), (&b""[..], 0, false));
        assert!(batched.read(&mut [0; 8]).now_or_never().is_none());
        assert_eq!(line(&batched), (&b"headbodynext"[..], 1, true));
    }

    #[test]
    fn nothing_is_lost_when_the_connection_closes() {
        let mut batched = Batched::new(Line::default());
        batched.write_all(b"last").now_or_never().expect("there is room").expect("it takes all");
        batched.close().now_or_never().expect("at once").expect("nothing fails");
        assert_eq!(line(&batched), (&b"last"[..], 1, true));
    }
}
