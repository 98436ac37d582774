//! Supports the old name of Charon's priority protocol, `charon/priority/2.0.0`, which libp2p rejects because it has no leading slash.
//! Charon up to v1.11.0-rc1 has no other name for that protocol.
//!
//! A wrapper around the multiplexer rewrites the name's first byte: libp2p sees `/`, and the wire has `c`. In both directions, a stream
//! starts with the same header line followed by a protocol name, so that byte is at a fixed offset.
//!
//! **When this file can go.** Charon v1.11.0-rc2 is the first release that also has the name with a slash, and prefers it. Once Phalanx
//! drops support for v1.11.0-rc1 and earlier, which includes all of v1.10, remove the renaming together with `OLD_PRIORITIES`
//! (docs/protocol/wire.md 2.3).

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::future::MapOk;
use futures::{AsyncRead, AsyncWrite, TryFutureExt};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};

use super::batched::Batched;
use crate::class::OLD_PRIORITIES;
use crate::multiplexer::{Connection, Window, Yamux};

/// The stream offset of the protocol name's first byte. It follows a length byte, the 19 bytes of `/multistream/1.0.0\n`, and the name's
/// length byte.
///
/// libp2p rejects the name `charon/priority/2.0.0` because it has no leading slash. So for that name, this byte is changed from `c` to `/`
/// when reading, and back to `c` when writing.
const PLACE: usize = 21;
/// The first byte of `charon/priority/2.0.0`, the old name of Charon's priority protocol. libp2p rejects names without a leading slash, so
/// this byte is replaced with `/` before libp2p reads the name.
const LETTER: u8 = b'c';

/// A Yamux upgrade that batches outgoing frames, and lets streams negotiate `charon/priority/2.0.0`. Older Charon releases use that
/// protocol name, which libp2p would reject because it has no leading slash.
#[derive(Clone)]
pub(super) struct Multiplexer(pub(super) Yamux);

/// A multiplexed connection that supports Charon's old protocol name, `charon/priority/2.0.0`.
///
/// libp2p rejects a name without a leading slash. So this wrapper replaces the name's first byte: the wire has `charon/priority/2.0.0`, and
/// libp2p sees `/haron/priority/2.0.0`. Replacing a byte instead of adding one keeps the name's length prefix valid.
pub(super) struct Muxer<M> {
    inner: M,
    /// Counts a QUIC connection against the peer's quota of buffered bytes, until dropped. The quota does not track QUIC's actual buffer
    /// use, so this reserves the worst case: the whole receive window. `None` for other transports.
    _window: Option<Window>,
}

impl<M> Muxer<M> {
    fn new(inner: M) -> Muxer<M> {
        Muxer { inner, _window: None }
    }

    pub(super) fn with_window(inner: M, window: Window) -> Muxer<M> {
        Muxer { inner, _window: Some(window) }
    }
}

/// A stream that lets libp2p negotiate `charon/priority/2.0.0`, although libp2p requires a leading slash. Reads overwrite the `c` with `/`,
/// which gives `/haron/priority/2.0.0` and keeps the length prefix valid. Writes restore the `c`.
pub(super) struct Substream<S> {
    inner: S,
    /// The number of bytes read from this stream, counted only until the first byte of the negotiated protocol name (at offset `PLACE`) has
    /// passed. The count locates that byte, so that the `c` of `charon/priority/2.0.0` can be overwritten with the `/` that libp2p
    /// requires.
    read: usize,
    written: usize,
}

impl UpgradeInfo for Multiplexer {
    type Info = &'static str;
    type InfoIter = [&'static str; 1];

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.protocol_info()
    }
}

type Wrapped<F, M> = MapOk<F, fn(M) -> Muxer<M>>;

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for Multiplexer {
    type Output = Muxer<Connection<Batched<C>>>;
    type Error = Infallible;
    type Future = Wrapped<<Yamux as InboundConnectionUpgrade<Batched<C>>>::Future, Connection<Batched<C>>>;

    fn upgrade_inbound(self, connection: C, info: &'static str) -> Self::Future {
        self.0.upgrade_inbound(Batched::new(connection), info).map_ok(Muxer::new as fn(_) -> _)
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for Multiplexer {
    type Output = Muxer<Connection<Batched<C>>>;
    type Error = Infallible;
    type Future = Wrapped<<Yamux as OutboundConnectionUpgrade<Batched<C>>>::Future, Connection<Batched<C>>>;

    fn upgrade_outbound(self, connection: C, info: &'static str) -> Self::Future {
        self.0.upgrade_outbound(Batched::new(connection), info).map_ok(Muxer::new as fn(_) -> _)
    }
}

impl<M: StreamMuxer<Substream: Unpin> + Unpin> StreamMuxer for Muxer<M> {
    type Substream = Substream<M::Substream>;
    type Error = M::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Self::Substream, M::Error>> {
        Pin::new(&mut self.inner).poll_inbound(cx).map_ok(Substream::new)
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Self::Substream, M::Error>> {
        Pin::new(&mut self.inner).poll_outbound(cx).map_ok(Substream::new)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), M::Error>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, M::Error>> {
        Pin::new(&mut self.inner).poll(cx)
    }
}

impl<S> Substream<S> {
    fn new(inner: S) -> Substream<S> {
        Substream { inner, read: 0, written: 0 }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Substream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.inner).poll_read(cx, buffer))?;
        if let Some(place) = PLACE.checked_sub(self.read) {
            // Names that begin with another letter are not known here, with or without a slash.
            if let Some(letter) = buffer[..count].get_mut(place).filter(|letter| **letter == LETTER) {
                *letter = b'/';
            }
            self.read += count;
        }
        Poll::Ready(Ok(count))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Substream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Some(place) = PLACE.checked_sub(self.written) else {
            return Pin::new(&mut self.inner).poll_write(cx, bytes);
        };
        // libp2p writes a name in one piece, and the rest of it again when not all was taken.
        let names_it = bytes.get(place..).is_some_and(|name| name.starts_with(OLD_PRIORITIES.as_bytes()));
        let count = if names_it {
            let mut changed = bytes.to_vec();
            changed[place] = LETTER;
            ready!(Pin::new(&mut self.inner).poll_write(cx, &changed))?
        } else {
            ready!(Pin::new(&mut self.inner).poll_write(cx, bytes))?
        };
        self.written += count;
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use futures::io::Cursor;
    use futures::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const OPENING: &[u8] = b"\x13/multistream/1.0.0\n";

    fn stream(name: &str) -> Vec<u8> {
        let length = u8::try_from(name.len() + 1).expect("a short name");
        [OPENING, &[length], name.as_bytes(), b"\ncharon"].concat()
    }

    /// What libp2p reads when this arrives in pieces of that size.
    fn read(arrived: &[u8], piece: usize) -> Vec<u8> {
        let mut substream = Substream::new(Cursor::new(arrived));
        let (mut all, mut buffer) = (Vec::new(), vec![0; piece]);
        loop {
            let count = block_on(substream.read(&mut buffer)).expect("a slice can be read");
            if count == 0 {
                return all;
            }
            all.extend(&buffer[..count]);
        }
    }

    #[test]
    fn the_old_name_is_changed_in_both_directions() {
        let (outside, inside) = (stream("charon/priority/2.0.0"), stream(OLD_PRIORITIES));
        assert_eq!(outside.len(), inside.len());
        for piece in [1, 7, 20, 21, 22, 100] {
            assert_eq!(read(&outside, piece), inside, "in pieces of {piece}");
        }
        // With the opening and without it, as the two sides write.
        for first in [OPENING.len(), inside.len()] {
            let mut substream = Substream::new(Cursor::new(Vec::new()));
            block_on(substream.write_all(&inside[..first])).expect("a vector takes all");
            block_on(substream.write_all(&inside[first..])).expect("a vector takes all");
            assert_eq!(substream.inner.into_inner(), outside);
        }
    }

    #[test]
    fn other_streams_stay_as_they_are() {
        for name in ["/charon/priority/2.0.0", "/charon/peerinfo/2.0.0", "/ipfs/ping/1.0.0", "/h", "na"] {
            let bytes = stream(name);
            assert_eq!(read(&bytes, 64), bytes, "{name}");
            let mut substream = Substream::new(Cursor::new(Vec::new()));
            block_on(substream.write_all(&bytes)).expect("a vector takes all");
            assert_eq!(substream.inner.into_inner(), bytes, "{name}");
        }
    }
}
