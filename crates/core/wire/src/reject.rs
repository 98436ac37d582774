//! Reasons to refuse a message. The fault is that of its sender or signer.

use duty::DutyKind;
use duty::priority::PriorityError;
use eth::{DecodeError, UnknownFork};
use qbft::limits::Excess;
use qbft::{Hash, PeerIndex};

use crate::share_map::BindFault;

/// What is wrong with a message.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Reject {
    /// The bytes are no protobuf of the expected message.
    #[error("invalid protobuf: {0}")]
    Protobuf(String),
    /// A message field is missing. It is required even when it is empty.
    #[error("field {0} is missing")]
    Missing(&'static str),
    /// Not the deterministic encoding, or with unknown fields. Its hash would be ambiguous.
    #[error("{0} is not in canonical encoding, or has unknown fields")]
    NotCanonical(&'static str),
    /// Too large, or too many parts.
    #[error("{0}")]
    Excess(#[from] Excess),
    /// More entries than a cluster can have validators.
    #[error("more than {limit} entries")]
    TooManyEntries {
        /// How many are read.
        limit: usize,
    },
    /// The type of a consensus message is unknown.
    #[error("unknown message type {0}")]
    MessageType(i64),
    /// The duty's type is unknown or deprecated.
    #[error("unknown duty type {0}")]
    DutyType(i32),
    /// This version exchanges no such messages for duties of this kind.
    #[error("messages of {0} duties are not supported here")]
    UnsupportedDuty(DutyKind),
    /// A round below 1, or a prepared round below 0.
    #[error("round {round} or prepared round {prepared_round} is out of range")]
    Round {
        /// The round.
        round: i64,
        /// The prepared round.
        prepared_round: i64,
    },
    /// The signer's position lies outside the cluster.
    #[error("unknown peer {0}")]
    Signer(i64),
    /// The signature is not that of the peer it claims.
    #[error("the signature is not from peer {0}")]
    Signature(PeerIndex),
    /// A justification belongs to another instance.
    #[error("a justification is for a different duty")]
    ForeignJustification,
    /// A value of a type we do not know.
    #[error("unknown value type {0:?}")]
    ValueType(String),
    /// The message names a hash, but does not contain its value.
    #[error("the value for hash {0:?} is missing")]
    MissingValue(Hash),
    /// A value is not the one that its message names.
    #[error("the value does not match its claimed hash")]
    ValueHash,
    /// A message of the fast protocol has a type that only a later version can know.
    #[error("unknown fast protocol message type {0}")]
    FrameType(u8),
    /// A bundle names a validator by bytes with which no key of this node's lock begins, or more than one.
    #[error("the validator is not in this node's cluster lock")]
    UnknownValidator,
    /// A set without entries.
    #[error("the set is empty")]
    EmptySet,
    /// A proposal is for exactly one validator.
    #[error("a proposal for {0} validators")]
    ProposalCount(usize),
    /// A set's key is not a public key in lower-case hex.
    #[error("the key is not 0x and 96 lower-case hex digits")]
    Key,
    /// A set names a validator twice.
    #[error("a validator appears twice")]
    TwiceTheKey,
    /// An unknown fork number.
    #[error("{0}")]
    Fork(#[from] UnknownFork),
    /// An entry's content cannot be decoded.
    #[error("{0}")]
    Content(#[from] DecodeError),
    /// An entry's content has none of the encodings of its duty.
    #[error("malformed {0}")]
    Malformed(&'static str),
    /// An attestation is for no committee or for several.
    #[error("the attestation is not for exactly one committee")]
    Committee,
    /// A validator needs at least one contribution, ordered by subcommittee.
    #[error("there is no contribution, or they are not ordered by subcommittee")]
    Contributions,
    /// An unknown announcement of a key ceremony, or one whose name and type do not match.
    #[error("unknown announcement {0:?}")]
    Announcement(String),
    /// The message belongs to another ceremony.
    #[error("it belongs to the key ceremony of a different cluster definition")]
    OtherCeremony,
    /// A message of a key ceremony that is for another share, or claims another sender.
    #[error("it is for share or peer {found}, not {expected}")]
    Addressee {
        /// The number in the message.
        found: u32,
        /// The one it should have.
        expected: u32,
    },
    /// Signatures of a key ceremony with an unknown slot. The slot says what was signed.
    #[error("slot {0} has no meaning in a DKG")]
    SignedSlot(u64),
    /// The share index is not the sender's.
    #[error("{0}")]
    Sender(#[from] BindFault),
    /// Priorities that name another node than the one that sends them, or none of the cluster.
    #[error("the preferences are for a different node")]
    PeerIdentity,
    /// Priorities that cannot be scored.
    #[error("{0}")]
    Priorities(#[from] PriorityError),
    /// A time is missing or out of range.
    #[error("the time {0} is missing or out of range")]
    Time(&'static str),
    /// The commit hash is neither 7 hex digits nor `unknown`.
    #[error("the git hash is neither 7 hex digits nor unknown")]
    GitHash,
}

impl From<prost::DecodeError> for Reject {
    fn from(error: prost::DecodeError) -> Reject {
        Reject::Protobuf(error.to_string())
    }
}
