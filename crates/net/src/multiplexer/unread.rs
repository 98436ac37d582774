//! Counts what a peer has sent on its streams and nobody has read yet, over all its connections.
//!
//! The protocol lets the other side send 256 KiB on each new stream unasked, and the multiplexer does not tell how much it holds. So the
//! heads of its frames are read a second time here, on their way in.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};
use libp2p::PeerId;
use parking_lot::Mutex;

/// The text of the error that ends a connection. The layers of libp2p above keep only an error's text.
pub(crate) const EXCESS: &str = "the peer has sent more than this node may hold unread";

/// The bytes of a frame's head: version, type, two of flags, four of the stream's number, four of the length.
const HEAD: usize = 12;

/// The type of a frame with data, and the flag of one that opens a stream.
const DATA: u8 = 0;
const SYN: u8 = 1;

/// What it takes to keep a frame beside its data, here and in the multiplexer. Frames of one byte would otherwise cost nearly nothing.
const FRAME_OVERHEAD: usize = 160;

/// The allowance of each connected peer.
#[derive(Clone)]
pub(crate) struct Allowances {
    limit: usize,
    held: Arc<Mutex<BTreeMap<PeerId, Weak<AtomicUsize>>>>,
}

impl Allowances {
    pub(crate) fn new(limit: usize) -> Allowances {
        Allowances { limit, held: Arc::default() }
    }

    /// The allowance that all connections of the peer share, also those that are closing.
    pub(crate) fn of(&self, peer: PeerId) -> Allowance {
        let mut all = self.held.lock();
        all.retain(|_, held| held.strong_count() > 0);
        let held = all.get(&peer).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(peer, Arc::downgrade(&held));
        Allowance { limit: self.limit, held }
    }
}

/// How many unread bytes a peer may have, and has.
#[derive(Clone)]
pub(crate) struct Allowance {
    limit: usize,
    held: Arc<AtomicUsize>,
}

impl Allowance {
    /// An allowance that nothing else shares.
    pub(crate) fn of_its_own(limit: usize) -> Allowance {
        Allowance { limit, held: Arc::default() }
    }

    /// Counts so many bytes until the charge is dropped, even beyond the limit.
    pub(crate) fn charge(&self, bytes: usize) -> Charge {
        self.held.fetch_add(bytes, Ordering::Relaxed);
        Charge { bytes, held: Arc::clone(&self.held) }
    }

    fn is_exceeded(&self) -> bool {
        self.held.load(Ordering::Relaxed) > self.limit
    }
}

/// Bytes that count against an allowance.
pub(crate) struct Charge {
    bytes: usize,
    held: Arc<AtomicUsize>,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.held.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A frame with data. The multiplexer keeps all of it until its last byte is read.
struct Frame {
    unread: usize,
    _charge: Charge,
}

/// The frames that one connection holds.
#[derive(Clone, Default)]
pub(super) struct Frames(Arc<Mutex<Held>>);

#[derive(Default)]
struct Held {
    by_stream: BTreeMap<u32, VecDeque<Frame>>,
    /// Streams that their users have dropped. The multiplexer goes on filling them until it can write that they have ended.
    dropped: Vec<u32>,
    /// Whether the latest write had to wait.
    is_blocked: bool,
}

impl Frames {
    pub(super) fn count(&self, stream: yamux::Stream) -> Stream {
        let number = stream.id().val();
        self.0.lock().by_stream.entry(number).or_default();
        Stream { stream, account: Account { number, frames: self.clone() } }
    }

    /// Lets the multiplexer work. If it has come to rest with nothing left to write, it has let go of the streams that were dropped before.
    pub(super) fn during<T>(&self, work: impl FnOnce() -> Poll<T>) -> Poll<T> {
        let dropped = self.0.lock().dropped.len();
        let result = work();
        if dropped > 0 && result.is_pending() {
            let Held { by_stream, dropped: numbers, is_blocked } = &mut *self.0.lock();
            if !*is_blocked {
                numbers.drain(..dropped).for_each(|number| drop(by_stream.remove(&number)));
            }
        }
        result
    }
}

/// A stream whose unread frames are counted.
pub(crate) struct Stream {
    stream: yamux::Stream,
    /// It comes last, so that it is dropped after the stream.
    account: Account,
}

struct Account {
    number: u32,
    frames: Frames,
}

impl Account {
    fn note_read(&self, mut bytes: usize) {
        let mut held = self.frames.0.lock();
        let Some(frames) = held.by_stream.get_mut(&self.number) else { return };
        while let Some(frame) = frames.front_mut().filter(|_| bytes > 0) {
            let taken = bytes.min(frame.unread);
            (frame.unread, bytes) = (frame.unread - taken, bytes - taken);
            if frame.unread == 0 {
                frames.pop_front();
            }
        }
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.frames.0.lock().dropped.push(self.number);
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        self.account.note_read(count);
        Poll::Ready(Ok(count))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

/// The socket below the multiplexer. Reading fails when a frame would exceed the peer's allowance: to wait instead would also hold up the
/// votes behind that frame, and the rest of the messages that occupy the allowance.
pub(super) struct Metered<C> {
    socket: C,
    allowance: Allowance,
    frames: Frames,
    head: Vec<u8>,
    body: Option<Body>,
}

/// The data of a frame that is arriving.
struct Body {
    stream: u32,
    opens_stream: bool,
    missing: usize,
    frame: Frame,
}

impl<C> Metered<C> {
    pub(super) fn new(socket: C, allowance: Allowance, frames: Frames) -> Metered<C> {
        Metered { socket, allowance, frames, head: Vec::with_capacity(HEAD), body: None }
    }

    fn follow(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let wanted = self.body.as_ref().map_or(HEAD - self.head.len(), |body| body.missing);
            let (taken, rest) = bytes.split_at(wanted.min(bytes.len()));
            bytes = rest;
            match &mut self.body {
                Some(body) => body.missing -= taken.len(),
                None => self.head.extend_from_slice(taken),
            }
            if self.head.len() == HEAD {
                self.begin_body()?;
            } else if let Some(Body { stream, opens_stream, frame, .. }) =
                self.body.take_if(|body| body.missing == 0)
            {
                let by_stream = &mut self.frames.0.lock().by_stream;
                // The multiplexer discards data for a stream that it does not have.
                if opens_stream || by_stream.contains_key(&stream) {
                    by_stream.entry(stream).or_default().push_back(frame);
                }
            }
        }
        Ok(())
    }

    fn begin_body(&mut self) -> io::Result<()> {
        let number = |at: usize| u32::from_be_bytes([0, 1, 2, 3].map(|byte| self.head[at + byte]));
        let (stream, length) = (number(4), number(8) as usize);
        if self.head[1] == DATA && length > 0 {
            let frame = Frame {
                unread: length,
                _charge: self.allowance.charge(length.saturating_add(FRAME_OVERHEAD)),
            };
            if self.allowance.is_exceeded() {
                return Err(io::Error::other(EXCESS));
            }
            self.body = Some(Body { stream, opens_stream: self.head[3] & SYN != 0, missing: length, frame });
        }
        self.head.clear();
        Ok(())
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for Metered<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        Poll::Ready(self.follow(&buffer[..count]).map(|()| count))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for Metered<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.socket).poll_write(cx, bytes);
        self.frames.0.lock().is_blocked = written.is_pending();
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}
