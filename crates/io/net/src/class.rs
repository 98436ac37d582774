//! The classes of messages in a running cluster. Each is one libp2p protocol.

use libp2p::StreamProtocol;
use wire::charon::MAX_PRIORITY_BYTES;
use wire::phalanx::registrations;

use crate::limits::Limits;

/// A message class. Each has its own protocol and, per peer, its own queues, so no class waits for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Consensus messages. One-way.
    Consensus,
    /// Partial signatures. One-way.
    Partials,
    /// The exchange of versions, nicknames and clock readings. Request-response.
    PeerInfo,
    /// Charon's priority protocol, which runs once per epoch. Request-response.
    Priorities,
    /// Queries for the highest epochs and slot that a peer has seen this node sign, which detect a rolled-back slashing protection
    /// database. Only between Phalanx nodes. Request-response.
    Watermarks,
    /// Builder registrations that change fee recipients, between Phalanx nodes. One-way.
    Registrations,
}

/// The internal alias for `charon/priority/2.0.0`, Charon's old name for the priority protocol. libp2p requires a leading slash, so this
/// alias replaces the first character with one.
pub(crate) const OLD_PRIORITIES: &str = "/haron/priority/2.0.0";

/// The wire encoding in which a peer accepts consensus messages and partial signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// Charon's encoding, which every peer supports.
    Charon,
    /// The fast protocol's encoding (docs/protocol/fast-wire.md).
    Fast,
}

/// The protocols of shared streams, which carry many messages each, in order of preference. Only Phalanx supports them.
const SHARED: [(Class, Encoding, &str); 4] = [
    (Class::Consensus, Encoding::Fast, "/phalanx/consensus/2.0.0"),
    (Class::Consensus, Encoding::Charon, "/phalanx/consensus/1.0.0"),
    (Class::Partials, Encoding::Fast, "/phalanx/partials/2.0.0"),
    (Class::Partials, Encoding::Charon, "/phalanx/partials/1.0.0"),
];

impl Encoding {
    /// Returns the encoding of a shared-stream protocol (many messages per stream), or `None` for any other protocol.
    pub(crate) fn of_shared(protocol: &StreamProtocol) -> Option<Encoding> {
        let (_, encoding, _) = SHARED.into_iter().find(|(_, _, id)| *id == protocol.as_ref())?;
        Some(encoding)
    }
}

impl Class {
    /// Every class.
    pub const ALL: [Class; 6] = [
        Class::Consensus,
        Class::Partials,
        Class::PeerInfo,
        Class::Priorities,
        Class::Watermarks,
        Class::Registrations,
    ];

    /// Returns the protocol ID on the wire (docs/protocol/wire.md 2.3). Only Phalanx supports `Watermarks` and `Registrations`.
    pub const fn id(self) -> &'static str {
        match self {
            Class::Consensus => "/charon/consensus/qbft/2.0.0",
            Class::Partials => "/charon/parsigex/2.0.0",
            Class::PeerInfo => "/charon/peerinfo/2.0.0",
            Class::Priorities => "/charon/priority/2.0.0",
            Class::Watermarks => "/phalanx/witness/1.0.0",
            Class::Registrations => "/phalanx/registrations/1.0.0",
        }
    }

    /// The name in logs and metrics.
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

    /// Returns this class's shared-stream protocols, which carry many small messages per stream, newest first.
    pub(crate) fn shared_protocols(self) -> impl Iterator<Item = StreamProtocol> {
        SHARED.into_iter().filter(move |(class, ..)| *class == self).map(|(.., id)| StreamProtocol::new(id))
    }

    /// Returns the protocol for a stream that carries a single message in `encoding`.
    pub(crate) fn protocol_in(self, encoding: Encoding) -> StreamProtocol {
        if encoding == Encoding::Fast
            && let Some(shared) = self.shared_protocols().next()
        {
            return shared;
        }
        self.protocol()
    }

    /// Returns the libp2p protocols for all kinds of message, including the protocols that send many messages on one long-lived stream.
    pub(crate) fn protocols() -> Vec<StreamProtocol> {
        let shared = SHARED.map(|(.., id)| StreamProtocol::new(id));
        let own = Class::ALL.map(Class::protocol).into_iter();
        own.chain(shared).chain([StreamProtocol::new(OLD_PRIORITIES)]).collect()
    }

    pub(crate) fn of(protocol: &StreamProtocol) -> Option<Class> {
        let shared =
            SHARED.into_iter().find(|(_, _, id)| *id == protocol.as_ref()).map(|(class, _, _)| class);
        match protocol.as_ref() {
            OLD_PRIORITIES => Some(Class::Priorities),
            protocol => shared.or(Class::ALL.into_iter().find(|class| class.id() == protocol)),
        }
    }

    /// The largest frame, in bytes.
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
