//! Per-peer quotas on received but unread bytes, across all streams and connections.
//!
//! When a peer exceeds its quota, its stream with the most unread bytes is reset. The connection stays open, because the peer may only be
//! relaying someone else's traffic. Just pausing reads would also delay the consensus messages on the connection's other streams.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use libp2p::PeerId;
use parking_lot::Mutex;

/// The bytes charged to a peer's quota of unread data for each buffered Yamux frame, in addition to its payload. This covers the frame's
/// memory overhead. Without it, one-byte frames would count as almost free.
const FRAME_OVERHEAD: usize = 160;

/// A shared handle to a Yamux stream. It becomes `None` when the stream's user drops it, or when it is reset.
pub(super) type Slot = Arc<Mutex<Option<yamux::Stream>>>;

/// Tracks, for each connected peer, how many bytes have arrived from it that this node has not read yet. Every peer has the same limit (its
/// quota), shared by all its connections.
#[derive(Clone)]
pub(crate) struct Quotas {
    limit: usize,
    all: Arc<Mutex<BTreeMap<PeerId, Weak<Mutex<Account>>>>>,
}

impl Quotas {
    pub(crate) fn new(limit: usize) -> Quotas {
        Quotas { limit, all: Arc::default() }
    }

    /// Returns the quota that all of the peer's connections share, including those that are closing.
    pub(crate) fn of(&self, peer: PeerId) -> Quota {
        let mut all = self.all.lock();
        all.retain(|_, account| account.strong_count() > 0);
        let new =
            || Arc::new(Mutex::new(Account { limit: self.limit, to_name: Some(peer), ..Account::default() }));
        let account = all.get(&peer).and_then(Weak::upgrade).unwrap_or_else(new);
        all.insert(peer, Arc::downgrade(&account));
        Quota(account)
    }
}

/// One peer's limit on unread bytes, and its current usage.
#[derive(Clone)]
pub(crate) struct Quota(Arc<Mutex<Account>>);

#[derive(Default)]
struct Account {
    limit: usize,
    /// How many bytes count against the limit on data buffered for this peer.
    ///
    /// For Yamux streams, these are the bytes that have arrived but that this node has not read yet. QUIC's buffer use is not tracked, so
    /// each QUIC connection counts with its worst case: the whole receive window.
    held: usize,
    windows: usize,
    /// The peer's ID, for logging a warning when the peer exceeds its quota. Set to `None` afterwards, so that the warning is logged only
    /// once.
    to_name: Option<PeerId>,
    /// The counter that generates unique keys for the `streams` and `connections` maps. Yamux stream IDs cannot serve as map keys, because
    /// a peer can reuse an ID.
    next_key: u64,
    streams: BTreeMap<u64, Unread>,
    connections: BTreeMap<u64, Link>,
}

/// The frames that the multiplexer buffers for one stream. Each frame is kept until its last byte is read.
struct Unread {
    connection: u64,
    number: u32,
    /// A shared handle to the Yamux stream, through which the stream can be reset if the peer exceeds its buffer limit. `None` once the
    /// stream has been dropped or reset.
    slot: Option<Slot>,
    lengths: VecDeque<usize>,
    /// How many bytes of the first frame have been read.
    read: usize,
    bytes: usize,
}

#[derive(Default)]
struct Link {
    /// Maps each Yamux stream ID on this connection to the stream's key in `Account::streams`.
    keys: BTreeMap<u32, u64>,
    /// Streams that were dropped or reset locally. The multiplexer keeps buffering their data until it can send their closing frame.
    ended: Vec<u64>,
    /// The payload size, in bytes, of the Yamux frame that has just opened an inbound stream. That frame arrives before the stream is
    /// registered with the peer's quota. So the size waits here, and is charged to the stream when the stream is registered.
    opening: usize,
    /// True if the last write to the socket would have blocked.
    is_blocked: bool,
    /// The waker of the reading task, which is woken when the peer is back within its quota.
    reader: Option<Waker>,
}

impl Account {
    fn new_key(&mut self) -> u64 {
        self.next_key += 1;
        self.next_key
    }

    fn add(&mut self, key: u64, length: usize) {
        if length > 0
            && let Some(stream) = self.streams.get_mut(&key)
        {
            stream.lengths.push_back(length);
            stream.bytes += length + FRAME_OVERHEAD;
            self.held += length + FRAME_OVERHEAD;
        }
    }

    fn release(&mut self, bytes: usize) {
        let was_exceeded = self.held > self.limit;
        self.held -= bytes;
        if was_exceeded {
            for link in self.connections.values_mut() {
                if let Some(reader) = link.reader.take() {
                    reader.wake();
                }
            }
        }
    }

    /// Drops the stream with this key. The stream's unread bytes still count against the peer's quota until the multiplexer has released
    /// them.
    fn end(&mut self, key: u64) {
        let Some(stream) = self.streams.get_mut(&key) else { return };
        let Some(slot) = stream.slot.take() else { return };
        drop(slot.lock().take());
        match self.connections.get_mut(&stream.connection) {
            Some(link) => link.ended.push(key),
            None => self.forget(key),
        }
    }

    fn forget(&mut self, key: u64) {
        let Some(stream) = self.streams.remove(&key) else { return };
        if let Some(link) = self
            .connections
            .get_mut(&stream.connection)
            .filter(|link| link.keys.get(&stream.number) == Some(&key))
        {
            link.keys.remove(&stream.number);
        }
        self.release(stream.bytes);
    }

    /// Resets the peer's open stream that has the most unread bytes. Call this when the peer is over its limit of unread bytes.
    ///
    /// Streams that have already ended still count against the limit, but will free their bytes soon. If the ended streams will free at
    /// least as many bytes as the reset would, nothing is reset.
    fn make_room(&mut self) {
        let ended: usize =
            self.streams.values().filter(|stream| stream.slot.is_none()).map(|stream| stream.bytes).sum();
        let open = self.streams.iter().filter(|(_, stream)| stream.slot.is_some() && stream.bytes > ended);
        let Some((&key, _)) = open.max_by_key(|(_, stream)| stream.bytes) else { return };
        self.end(key);
        if let Some(peer) = self.to_name.take() {
            tracing::warn!(topic = "p2p", %peer, "Peer exceeded the receive buffer limit, resetting its largest streams");
        }
    }
}

impl Quota {
    /// Creates a quota of `limit` received but unread bytes. Unlike a quota from `Quotas::of`, it is not shared with the peer's other
    /// connections.
    pub(crate) fn of_its_own(limit: usize) -> Quota {
        Quota(Arc::new(Mutex::new(Account { limit, ..Account::default() })))
    }

    /// Counts a QUIC connection's whole receive window, `bytes`, against the peer's limit on unread bytes, until the returned guard is
    /// dropped. QUIC's flow control ensures that the connection never buffers more than that.
    ///
    /// Returns `None` if the peer's QUIC windows together would exceed three quarters of the limit. The last quarter is kept for the peer's
    /// TCP and relayed connections.
    pub(crate) fn reserve(&self, bytes: usize) -> Option<Window> {
        let mut account = self.0.lock();
        if account.windows + bytes > account.limit / 4 * 3 {
            return None;
        }
        account.windows += bytes;
        account.held += bytes;
        Some(Window { quota: self.clone(), bytes })
    }

    pub(super) fn connect(&self) -> Share {
        let mut account = self.0.lock();
        let key = account.new_key();
        account.connections.insert(key, Link::default());
        Share { quota: self.clone(), key }
    }

    /// Records that the application has read `bytes` bytes from the stream `key`, which frees part of the quota on data buffered for this
    /// peer. A Yamux frame's bytes are freed only once all of the frame has been read.
    pub(super) fn note_read(&self, key: u64, bytes: usize) {
        let mut account = self.0.lock();
        let Some(stream) = account.streams.get_mut(&key) else { return };
        let before = stream.bytes;
        stream.read += bytes;
        while let Some(length) = stream.lengths.pop_front_if(|length| *length <= stream.read) {
            stream.read -= length;
            stream.bytes -= length + FRAME_OVERHEAD;
        }
        let freed = before - stream.bytes;
        account.release(freed);
    }

    /// Closes the Yamux stream that `key` identifies, because its user has dropped it. The stream's unread bytes keep counting against the
    /// peer's quota until Yamux has freed them, in a later poll of the connection.
    pub(super) fn end(&self, key: u64) {
        self.0.lock().end(key);
    }

    #[cfg(test)]
    pub(super) fn held(&self) -> usize {
        self.0.lock().held
    }
}

/// A guard that counts a QUIC connection's whole receive window against the limit on bytes buffered for its peer. Dropping the guard
/// releases those bytes.
pub(crate) struct Window {
    quota: Quota,
    bytes: usize,
}

impl Drop for Window {
    fn drop(&mut self) {
        let mut account = self.quota.0.lock();
        account.windows -= self.bytes;
        account.release(self.bytes);
    }
}

/// One connection's handle to the limit on received but unread bytes, which all connections of the same peer share.
pub(super) struct Share {
    pub(super) quota: Quota,
    key: u64,
}

impl Share {
    fn with_link<T: Default>(&self, change: impl FnOnce(&mut Link) -> T) -> T {
        self.quota.0.lock().connections.get_mut(&self.key).map(change).unwrap_or_default()
    }

    /// Starts counting a new stream's unread bytes against the peer's limit, and returns the key that identifies the stream in later calls.
    /// `number` is the Yamux stream ID, and `slot` is a handle for resetting the stream.
    ///
    /// For an inbound stream, the data in the frame that opened it has already arrived, and is counted immediately.
    pub(super) fn open(&self, number: u32, slot: Slot, is_inbound: bool) -> u64 {
        let mut account = self.quota.0.lock();
        let key = account.new_key();
        let stream = Unread {
            connection: self.key,
            number,
            slot: Some(slot),
            lengths: VecDeque::new(),
            read: 0,
            bytes: 0,
        };
        account.streams.insert(key, stream);
        let link = account.connections.entry(self.key).or_default();
        link.keys.insert(number, key);
        let opening = if is_inbound { std::mem::take(&mut link.opening) } else { 0 };
        account.add(key, opening);
        key
    }

    /// Counts a fully received frame with `length` bytes of data against the peer's quota of unread bytes. `number` is the frame's Yamux
    /// stream ID, and `opens_stream` is its SYN flag. Data for an unknown stream is not counted, because the multiplexer discards it.
    pub(super) fn note_frame(&self, number: u32, opens_stream: bool, length: usize) {
        let mut account = self.quota.0.lock();
        let Some(link) = account.connections.get_mut(&self.key) else { return };
        if opens_stream {
            link.opening = length;
        } else if let Some(&key) = link.keys.get(&number) {
            account.add(key, length);
        }
    }

    /// Returns `Ready` once the peer is within its quota of received but unread bytes, so that the connection may read another frame.
    pub(super) fn poll_room(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut account = self.quota.0.lock();
        if account.held <= account.limit {
            return Poll::Ready(());
        }
        account.connections.entry(self.key).or_default().reader = Some(cx.waker().clone());
        account.make_room();
        Poll::Pending
    }

    pub(super) fn note_write(&self, is_blocked: bool) {
        self.with_link(|link| link.is_blocked = is_blocked);
    }

    /// Runs `work`, which polls the Yamux connection. If Yamux has then freed the unread bytes of streams that ended before this call,
    /// credits those bytes back to the peer's quota.
    ///
    /// Yamux frees an ended stream's bytes only after sending the stream's closing frame. If `work` returns `Pending` although the socket
    /// is not blocked, Yamux has nothing left to send, so the bytes are free. Otherwise they are left for a later call.
    pub(super) fn during<T>(&self, work: impl FnOnce() -> Poll<T>) -> Poll<T> {
        let ended = self.with_link(|link| link.ended.len());
        let result = work();
        if ended > 0 && result.is_pending() {
            let gone: Vec<u64> = self.with_link(|link| {
                if link.is_blocked { Vec::new() } else { link.ended.drain(..ended).collect() }
            });
            let mut account = self.quota.0.lock();
            for key in gone {
                account.forget(key);
            }
        }
        result
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut account = self.quota.0.lock();
        let ended = account.connections.remove(&self.key).map(|link| link.ended).unwrap_or_default();
        for key in ended {
            account.forget(key);
        }
    }
}
