//! A Yamux multiplexer for libp2p connections that limits how much unread data the remote side may send.
//!
//! libp2p's own adapter cannot set that limit, and lets one connection's receive windows grow to 1 GiB.

mod closing;
mod quota;
mod unread;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures::future::{Ready, ok};
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use tokio_util::sync::CancellationToken;
use yamux::{ConnectionError, Mode};

use self::quota::Share;
pub(crate) use self::quota::{Quota, Quotas, Window};
use self::unread::{Metered, Stream};

/// The number of bytes by which all of a connection's receive windows together may grow. Each stream's window starts at 256 KiB.
///
/// 8 MiB is enough for 500 Mbit/s at a 130 ms round trip. It also stays well within the default limit of 16 MiB on the data buffered for
/// one peer (`Limits::unread_per_peer`).
const WINDOW_GROWTH: usize = 8 << 20;

/// Maximum number of inbound streams that libp2p has not accepted yet. Further ones are reset.
const BACKLOG: usize = 256;

/// The upgrade that turns a secured connection into a multiplexed [`Connection`].
#[derive(Clone)]
pub(crate) struct Yamux {
    /// Maximum number of concurrently open streams.
    pub(crate) streams: usize,
    /// The limit on bytes that have arrived from the remote peer, but that this process has not yet read from their streams.
    pub(crate) unread: Quota,
}

/// A Yamux connection whose unread bytes count against the peer's quota.
pub(crate) struct Connection<C> {
    yamux: yamux::Connection<Metered<C>>,
    share: Arc<Share>,
    backlog: VecDeque<Stream>,
    taker: Option<Waker>,
    /// Notifies the streams when this node closes the connection.
    closing: CancellationToken,
}

impl Yamux {
    fn over<C: AsyncRead + AsyncWrite + Unpin>(self, socket: C, mode: Mode) -> Connection<C> {
        let mut config = yamux::Config::default();
        config.set_max_num_streams(self.streams);
        let first_windows = self.streams * yamux::DEFAULT_CREDIT as usize;
        config.set_max_connection_receive_window(Some(first_windows + WINDOW_GROWTH));
        let share = Arc::new(self.unread.connect());
        Connection {
            yamux: yamux::Connection::new(Metered::new(socket, Arc::clone(&share)), config, mode),
            share,
            backlog: VecDeque::new(),
            taker: None,
            closing: CancellationToken::new(),
        }
    }
}

impl UpgradeInfo for Yamux {
    type Info = &'static str;
    type InfoIter = [&'static str; 1];

    fn protocol_info(&self) -> Self::InfoIter {
        ["/yamux/1.0.0"]
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> InboundConnectionUpgrade<C> for Yamux {
    type Output = Connection<C>;
    type Error = Infallible;
    type Future = Ready<Result<Connection<C>, Infallible>>;

    fn upgrade_inbound(self, socket: C, _: &'static str) -> Self::Future {
        ok(self.over(socket, Mode::Server))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> OutboundConnectionUpgrade<C> for Yamux {
    type Output = Connection<C>;
    type Error = Infallible;
    type Future = Ready<Result<Connection<C>, Infallible>>;

    fn upgrade_outbound(self, socket: C, _: &'static str) -> Self::Future {
        ok(self.over(socket, Mode::Client))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> Connection<C> {
    /// Reads and writes frames for all streams, until the socket would block or the remote side opens a stream.
    fn exchange_frames(&mut self, cx: &mut Context<'_>) -> Result<(), ConnectionError> {
        let Poll::Ready(opened) = self.share.during(|| self.yamux.poll_next_inbound(cx)) else {
            return Ok(());
        };
        let opened = opened.unwrap_or(Err(ConnectionError::Closed))?;
        let stream = Stream::new(opened, &self.share, &self.closing, true);
        if self.backlog.len() < BACKLOG {
            self.backlog.push_back(stream);
            if let Some(taker) = self.taker.take() {
                taker.wake();
            }
        }
        // More frames may be waiting, and the socket wakes nobody for them.
        cx.waker().wake_by_ref();
        Ok(())
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> StreamMuxer for Connection<C> {
    type Substream = Stream;
    type Error = ConnectionError;

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        self.exchange_frames(cx)?;
        Poll::Pending
    }

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        if self.backlog.is_empty() {
            self.exchange_frames(cx)?;
        }
        let Some(stream) = self.backlog.pop_front() else {
            self.taker = Some(cx.waker().clone());
            return Poll::Pending;
        };
        self.taker = None;
        Poll::Ready(Ok(stream))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, ConnectionError>> {
        self.yamux
            .poll_new_outbound(cx)
            .map_ok(|stream| Stream::new(stream, &self.share, &self.closing, false))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        self.closing.cancel();
        self.yamux.poll_close(cx)
    }
}

#[cfg(test)]
mod tests;
