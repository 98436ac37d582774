//! The network's configurable limits and timeouts, with their defaults.

use std::time::Duration;

use crate::error::Error;

/// The network's limits on sizes, counts and durations.
///
/// Most limits are per peer, so a peer that floods or stalls this node only harms itself. One peer's data occupies at most
/// `unread_per_peer` plus `bytes_per_peer`, 64 MiB in total, however many connections it has.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum connections per peer. When another is established, one is closed: preferably one with an overdue ping, then a relayed one,
    /// then the oldest. Closing can take a while, so libp2p's hard limit, which also counts closing connections, is eight times this
    /// number.
    pub connections_per_peer: usize,
    /// Maximum inbound connections that are still in their handshake, across all addresses. A new one evicts an older one
    /// (`handshakes.rs`).
    pub pending_connections: u32,
    /// Maximum pending handshakes from one IPv4 address or IPv6 network. Nodes behind the same router, or on the same machine, share the
    /// limit.
    pub pending_per_source: usize,
    /// Maximum inbound streams per connection that are negotiating a protocol, or waiting because of `streams_per_peer`.
    pub negotiating_streams: usize,
    /// Maximum inbound streams per peer that are being read or verified.
    pub streams_per_peer: usize,
    /// Maximum bytes per peer in inbound frames that are being read, being verified, or waiting in the local event queue. Must exceed the
    /// largest frame.
    pub bytes_per_peer: usize,
    /// Maximum unread bytes per peer, across all its connections. Above this limit, the stream that buffers the most is reset.
    pub unread_per_peer: usize,
    /// The largest consensus frame, in bytes (docs/protocol/wire.md 2.4).
    pub consensus_frame: usize,
    /// The largest frame of partial signatures, in bytes.
    pub partials_frame: usize,
    /// The largest peer information frame, in bytes (docs/protocol/wire.md 2.4).
    pub peer_info_frame: usize,
    /// The size limit, in bytes, for the messages with which a node detects that its slashing DB is outdated. In them, a peer lists the
    /// highest epochs and slot (the watermark) that it has seen the node sign for each validator. That takes about 70 bytes per validator.
    pub watermark_frame: usize,
    /// The largest key ceremony frame, in bytes. A thousand validators with ten operators need about 500 kB.
    pub ceremony_frame: usize,
    /// How long an inbound message may take, from its first byte to its last. A shared stream has this long for each message.
    pub receive_deadline: Duration,
    /// Timeout for sending one message, including opening and closing its stream.
    pub send_deadline: Duration,
    /// Queued messages per peer and message class. When the queue is full, the message that expires first is dropped.
    /// The limit is high because validator clients may send each selection and each exit of a large cluster separately.
    pub outbox_messages: usize,
    /// Maximum bytes in each send queue. There is one queue per peer and kind of message (`Class`). A consensus message's size includes the
    /// proposed values, such as blocks, whose hashes it contains. When the queue is full, the message that expires first is dropped.
    pub outbox_bytes: usize,
    /// The maximum number of messages sent in parallel to one peer. It applies separately to each kind of message, such as consensus
    /// messages or partial signatures.
    pub parallel_sends: usize,
    /// The sustained rate limit on one peer's incoming messages. It applies separately to each kind of message (`Class`), such as consensus
    /// messages or partial signatures. Every 64 KiB counts as an extra message.
    pub messages_per_second: u32,
    /// How many messages are handled in a burst before the rate limit applies. Counted separately for each peer and message class, such as
    /// consensus messages or partial signatures.
    pub burst: u32,
    /// Maximum decoded messages queued for the node, per peer and message class. A full queue applies backpressure to the peer.
    pub inbox_messages: usize,
    /// The backoff before the first redial. It doubles with each failure.
    pub redial_first: Duration,
    /// The maximum backoff between redials.
    pub redial_cap: Duration,
    /// For this long after startup, a node redials its cluster peers at short intervals. After a cluster change, all nodes restart with the
    /// new cluster lock at about the same time, and must find each other before the next duty.
    pub eager_start: Duration,
    /// The window in which several new connections to a peer count as a simultaneous dial by both sides. If the peer opens another
    /// connection after this window, it has restarted, because a connected peer does not dial.
    ///
    /// This is also how long a connection must last to reset the redial backoff.
    pub same_session: Duration,
    /// Timeout for one dial, including the security handshake.
    pub dial_deadline: Duration,
    /// How long a relayed connection stays open after a direct connection has replaced it.
    pub circuit_overlap: Duration,
    /// The age at which a relayed connection is replaced by a new one. Relays usually close them after an hour.
    pub circuit_renewal: Duration,
    pub ping_interval: Duration,
    /// The ping interval while the peer's messages already show that it is alive. These pings keep NAT mappings open and measure latency.
    pub quiet_ping_interval: Duration,
    /// The ping interval while both nodes pause between their statuses. A QUIC connection has more frequent keep-alives of its own.
    pub resting_ping_interval: Duration,
    /// How long a ping may take.
    pub ping_timeout: Duration,
    /// How overdue a ping response may be before messages move to another connection to the peer, if there is one.
    pub ping_lateness: Duration,
    /// A connection is closed once libp2p has reported this many consecutive ping failures. libp2p does not report the first failure, so
    /// the number of failed pings is one higher.
    pub ping_failures: u32,
    /// The interval between requests for peer information (docs/protocol/wire.md 2.5).
    pub peer_info_interval: Duration,
    /// The maximum number of dial addresses kept per peer. The limit applies separately to configured addresses and to those that the peer
    /// announces.
    pub addresses_per_peer: usize,
}

impl Limits {
    /// Rejects limits that would stall the host: a connection, stream or queue limit of zero, or a `bytes_per_peer` that does not exceed
    /// the largest frame.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let frames = [self.consensus_frame, self.partials_frame, self.peer_info_frame, self.watermark_frame];
        let largest = frames.into_iter().fold(self.ceremony_frame, usize::max);
        let counts = [self.connections_per_peer, self.negotiating_streams, self.streams_per_peer];
        let counts =
            [&counts[..], &[self.outbox_messages, self.parallel_sends, self.inbox_messages]].concat();
        if largest >= self.bytes_per_peer {
            Err(Error::Limits("bytes_per_peer must exceed the largest frame"))
        } else if counts.contains(&0) {
            Err(Error::Limits("no count may be zero"))
        } else {
            Ok(())
        }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        const MIB: usize = 1 << 20;
        Limits {
            connections_per_peer: 4,
            pending_connections: 256,
            pending_per_source: 32,
            negotiating_streams: 128,
            streams_per_peer: 128,
            bytes_per_peer: 48 * MIB,
            unread_per_peer: 16 * MIB,
            consensus_frame: 32 * MIB,
            partials_frame: 32 * MIB,
            peer_info_frame: MIB,
            watermark_frame: 4 * MIB,
            ceremony_frame: 32 * MIB,
            receive_deadline: Duration::from_secs(5),
            send_deadline: Duration::from_secs(7),
            outbox_messages: 16_384,
            outbox_bytes: 128 * MIB,
            parallel_sends: 64,
            messages_per_second: 200,
            burst: 1000,
            inbox_messages: 64,
            redial_first: Duration::from_millis(250),
            redial_cap: Duration::from_secs(5),
            eager_start: Duration::from_secs(10),
            same_session: Duration::from_secs(5),
            dial_deadline: Duration::from_secs(10),
            circuit_overlap: Duration::from_secs(10),
            circuit_renewal: Duration::from_secs(50 * 60),
            ping_interval: Duration::from_secs(1),
            quiet_ping_interval: Duration::from_secs(15),
            resting_ping_interval: Duration::from_secs(60),
            ping_timeout: Duration::from_secs(4),
            ping_lateness: Duration::from_secs(2),
            ping_failures: 2,
            peer_info_interval: Duration::from_secs(60),
            addresses_per_peer: 16,
        }
    }
}
