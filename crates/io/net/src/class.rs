//! The classes of messages in a running cluster. Each is one libp2p protocol.

use libp2p::StreamProtocol;
use wire::charon::MAX_PRIORITY_BYTES;
use wire::phalanx::registrations;

use crate::limits::Limits;

/// A kind of message between cluster nodes, such as consensus messages or partial signatures. Each class has its own libp2p protocol and
/// its own queues per peer, so no class waits for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// QBFT consensus messages. The recipient sends no response.
    Consensus,
    /// Partial signatures. The receiver sends no response.
    Partials,
    /// The exchange of versions, nicknames and clock readings. Request-response.
    PeerInfo,
    /// Charon's priority protocol, in which nodes exchange the versions, protocols and block types that they support, to agree on which to
    /// use. Runs once per epoch. Request-response.
    Priorities,
    /// Queries for the highest epochs and slot that a peer has seen this node sign, which detect a rolled-back slashing protection
    /// database. Only between Phalanx nodes. Request-response.
    Watermarks,
    /// Builder registrations that change fee recipients. Only between Phalanx nodes. The recipient sends no response.
    Registrations,
}

/// The name that libp2p uses internally for Charon's old priority protocol, which is `charon/priority/2.0.0` on the wire.
///
/// `/haron` is not a typo. libp2p requires a leading slash, so the transport turns the `c` into `/` when receiving, and the `/` into `c`
/// when sending.
pub(crate) const OLD_PRIORITIES: &str = "/haron/priority/2.0.0";

/// The wire encoding in which a peer accepts consensus messages and partial signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// Charon's encoding, which every peer supports.
    Charon,
    /// Phalanx's own binary encoding, which Charon does not support (docs/protocol/fast-wire.md).
    Fast,
}

/// The libp2p protocols that send many messages over one long-lived stream, in [`Encoding::Fast`]. Charon does not support them.
const SHARED: [(Class, &str); 2] =
    [(Class::Consensus, "/phalanx/consensus/2.0.0"), (Class::Partials, "/phalanx/partials/2.0.0")];

impl Class {
    /// Every kind of message that the nodes of a running cluster exchange.
    pub const ALL: [Class; 6] = [
        Class::Consensus,
        Class::Partials,
        Class::PeerInfo,
        Class::Priorities,
        Class::Watermarks,
        Class::Registrations,
    ];

    /// Returns the libp2p protocol ID for this kind of message (docs/protocol/wire.md 2.3). Charon does not support the two IDs that start
    /// with `/phalanx/`.
    pub const fn id(self) -> &'static str {
        match self {
            Class::Consensus => "/charon/consensus/qbft/2.0.0",
            Class::Partials => "/charon/parsigex/2.0.0",
            Class::PeerInfo => "/charon/peerinfo/2.0.0",
            Class::Priorities => "/charon/priority/2.0.0",
            Class::Watermarks => "/phalanx/witness/2.0.0",
            Class::Registrations => "/phalanx/registrations/1.0.0",
        }
    }

    pub const fn name(self) -> &'static str {
        match self {
            Class::Consensus => "consensus",
            Class::Partials => "parsigex",
            Class::PeerInfo => "peerinfo",
            Class::Priorities => "priority",
            Class::Watermarks => "witness",
            Class::Registrations => "registrations",
        }
    }

    pub(crate) const fn protocol(self) -> StreamProtocol {
        StreamProtocol::new(self.id())
    }

    /// Returns the libp2p protocol that sends many messages of this kind on one long-lived stream.
    pub(crate) fn shared_protocol(self) -> Option<StreamProtocol> {
        SHARED.into_iter().find(|(class, _)| *class == self).map(|(_, id)| StreamProtocol::new(id))
    }

    /// Returns the libp2p protocol for sending a single message of this kind, in `encoding`, on a stream of its own.
    pub(crate) fn protocol_in(self, encoding: Encoding) -> StreamProtocol {
        self.shared_protocol().filter(|_| encoding == Encoding::Fast).unwrap_or(self.protocol())
    }

    /// Returns the libp2p protocols for all kinds of message, including the protocols that send many messages on one long-lived stream.
    pub(crate) fn protocols() -> Vec<StreamProtocol> {
        let shared = SHARED.map(|(_, id)| StreamProtocol::new(id));
        let own = Class::ALL.map(Class::protocol).into_iter();
        own.chain(shared).chain([StreamProtocol::new(OLD_PRIORITIES)]).collect()
    }

    pub(crate) fn of(protocol: &StreamProtocol) -> Option<Class> {
        let shared = SHARED.into_iter().find(|(_, id)| *id == protocol.as_ref()).map(|(class, _)| class);
        match protocol.as_ref() {
            OLD_PRIORITIES => Some(Class::Priorities),
            protocol => shared.or(Class::ALL.into_iter().find(|class| class.id() == protocol)),
        }
    }

    /// Returns the maximum allowed size of one encoded message of this kind, in bytes.
    pub(crate) const fn frame_limit(self, limits: &Limits) -> usize {
        match self {
            Class::Consensus => limits.consensus_frame,
            Class::Partials => limits.partials_frame,
            Class::PeerInfo => limits.peer_info_frame,
            Class::Priorities => MAX_PRIORITY_BYTES,
            Class::Watermarks => limits.watermark_frame,
            Class::Registrations => registrations::MAX_BYTES,
        }
    }
}
