//! The types of the protocol: time, peers, rounds and messages.

use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;

/// A time, in nanoseconds since the genesis of the beacon chain; negative before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub i64);

impl Time {
    /// This time plus `milliseconds`, without overflow.
    pub const fn plus_ms(self, milliseconds: i64) -> Time {
        Time(self.0.saturating_add(milliseconds.saturating_mul(1_000_000)))
    }
}

/// A peer's 0-based position among the operators of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerIndex(pub u8);

impl fmt::Display for PeerIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A round of a consensus instance. Rounds are numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Round(NonZeroU64);

impl Round {
    /// The first round.
    pub const FIRST: Round = Round(NonZeroU64::MIN);

    /// Returns the round with this number, or `None` if `number` is zero.
    pub const fn new(number: u64) -> Option<Round> {
        match NonZeroU64::new(number) {
            Some(number) => Some(Round(number)),
            None => None,
        }
    }

    /// The number of the round, from 1.
    pub const fn number(self) -> u64 {
        self.0.get()
    }

    /// The round after this one.
    pub const fn next(self) -> Round {
        Round(self.0.saturating_add(1))
    }
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The hash of a value that the nodes are trying to agree on, such as a block. The QBFT state machine handles only these hashes, never the
/// values themselves.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hash(pub [u8; 32]);

impl Hash {
    /// The placeholder for "no value" on the wire. No real value has this hash.
    pub const ZERO: Hash = Hash([0; 32]);
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The kind of a message, with its number on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// The leader of the round proposes a value.
    PrePrepare = 1,
    /// The sender accepts the proposal of the round.
    Prepare = 2,
    /// The sender saw a quorum of PREPAREs.
    Commit = 3,
    /// The sender has moved to this message's round, and no longer votes in earlier rounds.
    RoundChange = 4,
    /// The sender proves a decision to a peer that missed it.
    Decided = 5,
}

/// A consensus message whose signature has been verified. Only verified messages may be passed to an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The message type.
    pub kind: Kind,
    /// The peer that signed the message.
    pub source: PeerIndex,
    /// The round that the message belongs to.
    pub round: Round,
    /// The hash of the value that the message refers to. `None` in a ROUND_CHANGE.
    pub value: Option<Hash>,
    /// In a ROUND_CHANGE the last round in which the sender prepared a value; 0 if there is none.
    pub prepared_round: u64,
    /// In a ROUND_CHANGE, the hash of the last value for which the sender saw a quorum of PREPAREs. `None` if there is no such value, and
    /// in other kinds of message.
    pub prepared_value: Option<Hash>,
    /// The signed messages that justify this one. They carry no justification of their own.
    pub justification: Vec<Message>,
    /// The signed bytes as received, so that others can verify them. The instance never reads them.
    pub wire: Arc<[u8]>,
}

impl Message {
    /// Returns this message without its justification, the form in which it appears inside another message's justification.
    pub(crate) fn bare(&self) -> Message {
        Message { justification: Vec::new(), wire: Arc::clone(&self.wire), ..*self }
    }

    /// Whether both messages have the same content, whatever their bytes on the wire.
    pub(crate) fn has_same_content(&self, other: &Message) -> bool {
        self.content() == other.content()
    }

    fn content(&self) -> (Kind, PeerIndex, Round, Option<Hash>, u64, Option<Hash>) {
        (self.kind, self.source, self.round, self.value, self.prepared_round, self.prepared_value)
    }
}

/// An outgoing message that has not been signed yet. The caller signs it, which turns it into a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    /// The message type.
    pub kind: Kind,
    /// The round that the message belongs to.
    pub round: Round,
    /// The hash of the value that the message refers to. `None` in a ROUND_CHANGE.
    pub value: Option<Hash>,
    /// In a ROUND_CHANGE the last round in which this node prepared a value; 0 if there is none.
    pub prepared_round: u64,
    /// In a ROUND_CHANGE the value that this node prepared.
    pub prepared_value: Option<Hash>,
    /// The signed messages that justify this one.
    pub justification: Vec<Message>,
}

impl Draft {
    /// Converts this unsigned message into a `Message` from `source`. The caller does the signing, and passes the encoded, signed message
    /// as `wire`.
    pub fn signed(self, source: PeerIndex, wire: Arc<[u8]>) -> Message {
        let Draft { kind, round, value, prepared_round, prepared_value, justification } = self;
        Message { kind, source, round, value, prepared_round, prepared_value, justification, wire }
    }

    /// Creates an unsigned message that refers to `value`. Use it for any kind of message except ROUND_CHANGE, which has no such value.
    pub(crate) fn of_value(kind: Kind, round: Round, value: Hash, justification: Vec<Message>) -> Draft {
        Draft { kind, round, value: Some(value), prepared_round: 0, prepared_value: None, justification }
    }
}
