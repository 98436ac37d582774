//! The classes of messages in a running cluster. Each is one libp2p protocol.

use libp2p::StreamProtocol;
use wire::charon::MAX_PRIORITY_BYTES;
use wire::phalanx::registrations;

use crate::limits::Limits;

/// A message class. Each has its own protocol and, per peer, its own queues, so no class waits for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Consensus messages; one way.
    Consensus,
    /// Partial signatures; one way.
    Partials,
    /// Versions, names and clocks; request and response.
    PeerInfo,
    /// Charon's priority protocol, once an epoch; request and response.
    Priorities,
    /// The rollback check between Phalanx nodes; request and response.
    Watermarks,
    /// Registrations that change fee recipients, between Phalanx nodes; one way.
    Registrations,
}

/// Charon's former name of the exchange of priorities is `charon/priority/2.0.0`. libp2p takes no name without a slash in
/// front, so this one stands for it inside of Phalanx.
pub(crate) const OLD_PRIORITIES: &str = "/haron/priority/2.0.0";

/// The encoding of consensus messages and partial signatures that a peer reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// Charon's, which every peer reads.
    Charon,
    /// That of the fast protocol (docs/protocol/fast-wire.md).
    Fast,
}

/// The protocols of streams with many messages, in the order in which they are offered. Only Phalanx speaks them.
const SHARED: [(Class, Encoding, &str); 4] = [
    (Class::Consensus, Encoding::Fast, "/phalanx/consensus/2.0.0"),
    (Class::Consensus, Encoding::Charon, "/phalanx/consensus/1.0.0"),
    (Class::Partials, Encoding::Fast, "/phalanx/partials/2.0.0"),
    (Class::Partials, Encoding::Charon, "/phalanx/partials/1.0.0"),
];

impl Encoding {
    /// The dialect of a protocol whose streams carry many messages. `None` for any other protocol.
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

    /// The protocol's name on the wire (docs/protocol/wire.md 2.3). Only Phalanx speaks the last two.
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

    /// The protocols of streams that carry many small messages of the class, the newest first.
    pub(crate) fn shared_protocols(self) -> impl Iterator<Item = StreamProtocol> {
        SHARED.into_iter().filter(move |(class, ..)| *class == self).map(|(.., id)| StreamProtocol::new(id))
    }

    /// The protocol of a stream that carries one message in that dialect.
    pub(crate) fn protocol_in(self, encoding: Encoding) -> StreamProtocol {
        if encoding == Encoding::Fast
            && let Some(shared) = self.shared_protocols().next()
        {
            return shared;
        }
        self.protocol()
    }

    /// The protocols of a running cluster.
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
