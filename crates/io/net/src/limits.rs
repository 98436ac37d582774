//! Every limit of the network in one place.

use std::time::Duration;

use crate::error::Error;

/// Limits of size, number and time.
///
/// Most limits are per peer, so a peer that floods or stalls this node only harms itself. What one peer sends occupies at most
/// `unread_per_peer` and `bytes_per_peer`, which are 64 MiB together, however many connections it has.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Connections of one peer. When another one is made, the oldest is closed. As many again may still be closing.
    pub connections_per_peer: usize,
    /// Inbound connections of all addresses that are still in their handshake. Another one displaces an older one (`handshakes.rs`).
    pub pending_connections: u32,
    /// How many of these may come from one IPv4 address or IPv6 network. Nodes behind one router, or on one machine,
    /// share the limit.
    pub pending_per_source: usize,
    /// Inbound streams per connection that are negotiating or waiting for a slot.
    pub negotiating_streams: usize,
    /// Inbound streams of one peer that are being read or verified.
    pub streams_per_peer: usize,
    /// Bytes of inbound frames of one peer that are being read or verified, or wait for the node. At least the largest frame.
    pub bytes_per_peer: usize,
    /// Bytes that one peer has sent on all its connections and nobody has read yet. Beyond them, the stream that holds most is reset.
    pub unread_per_peer: usize,
    /// The largest consensus frame, in bytes (docs/protocol/wire.md 2.4).
    pub consensus_frame: usize,
    /// The largest frame of partial signatures, in bytes.
    pub partials_frame: usize,
    /// The largest peer information frame, in bytes (docs/protocol/wire.md 2.4).
    pub peer_info_frame: usize,
    /// The largest message of the rollback check, in bytes. It has about 70 bytes per validator.
    pub watermark_frame: usize,
    /// The largest frame of a key ceremony, in bytes: a thousand validators of ten operators take half a million.
    pub ceremony_frame: usize,
    /// How long an inbound stream may take, from its opening to its last byte.
    pub receive_deadline: Duration,
    /// How long sending one message may take, with its stream's opening and closing.
    pub send_deadline: Duration,
    /// Queued messages per peer and message class. When the queue is full, the message that expires first is dropped.
    /// The limit is high because validator clients may send each selection and each exit of a large cluster separately.
    pub outbox_messages: usize,
    /// Bytes of queued messages per peer and message class, counted with all values that they name. When the queue is full, the message
    /// that expires first is dropped.
    pub outbox_bytes: usize,
    /// Messages sent in parallel per peer and message class.
    pub parallel_sends: usize,
    /// Messages per second of one peer and class that are handled in the long run; 64 KiB count as one more.
    pub messages_per_second: u32,
    /// Messages of one peer and class that are handled at once before the rate applies.
    pub burst: u32,
    /// Decoded messages that wait for the node, per peer and message class. While the queue is full, the peer has to
    /// wait.
    pub inbox_messages: usize,
    /// The pause before the first redial; it doubles with each failure.
    pub redial_first: Duration,
    /// The longest pause between redials.
    pub redial_cap: Duration,
    /// For this long after its start, the host of a cluster dials with short pauses. At a handover all nodes restart at
    /// about the same time, and must find each other before the next duty.
    pub eager_start: Duration,
    /// If a peer connects again while its other connections are older than this, it has restarted: otherwise it would
    /// not have dialled. Younger connections come from both sides dialling at the same time.
    /// After a connection that ended sooner than this, the pause before the next redial goes on growing.
    pub same_session: Duration,
    /// How long one dial may take, with the security handshake.
    pub dial_deadline: Duration,
    /// How long a circuit through a relay stays open beside a direct connection that replaces it.
    pub circuit_overlap: Duration,
    /// After this time a circuit through a relay is replaced by a new one. Relays usually end them after an hour.
    pub circuit_renewal: Duration,
    /// The pause between pings on a connection.
    pub ping_interval: Duration,
    /// The same while the peer's own messages show that it is alive. These pings keep NAT mappings open and measure the round trip.
    pub quiet_ping_interval: Duration,
    /// How long a ping may take.
    pub ping_timeout: Duration,
    /// How late the answer to a ping may be before messages take another connection of the peer, if it has one.
    pub ping_lateness: Duration,
    /// Failed pings in a row after which a connection is closed. The first one is not counted.
    pub ping_failures: u32,
    /// The pause between requests for peer information (docs/protocol/wire.md 2.5).
    pub peer_info_interval: Duration,
    /// Dial addresses kept per peer.
    pub addresses_per_peer: usize,
}

impl Limits {
    /// Refuses limits that would block the host.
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
            ping_timeout: Duration::from_secs(4),
            ping_lateness: Duration::from_secs(2),
            ping_failures: 2,
            peer_info_interval: Duration::from_secs(60),
            addresses_per_peer: 16,
        }
    }
}
