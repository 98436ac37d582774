//! The errors that this crate's decoders return. Each one is the fault of the message's sender or signer.

use duty::DutyKind;
use duty::priority::PriorityError;
use eth::{DecodeError, UnknownFork};
use qbft::limits::Excess;
use qbft::{Hash, PeerIndex};

use crate::share_map::BindFault;

#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Reject {
    /// The bytes are not a valid protobuf encoding of the expected message.
    #[error("invalid protobuf: {0}")]
    Protobuf(String),
    /// The named protobuf field is required, but absent. A field that is present but empty does not count as absent.
    #[error("field {0} is missing")]
    Missing(&'static str),
    /// The message is not deterministically encoded, or has unknown fields, so its hash would be ambiguous.
    #[error("{0} is not in canonical encoding, or has unknown fields")]
    NotCanonical(&'static str),
    /// The message is too large, or has too many parts.
    #[error("{0}")]
    Excess(#[from] Excess),
    /// A list in the message has too many entries, such as more validators than a cluster can have.
    #[error("more than {limit} entries")]
    TooManyEntries {
        /// The maximum number of entries allowed.
        limit: usize,
    },
    #[error("unknown message type {0}")]
    MessageType(i64),
    #[error("unknown duty type {0}")]
    DutyType(i32),
    /// This version does not support this type of message for this kind of duty.
    #[error("messages of {0} duties are not supported here")]
    UnsupportedDuty(DutyKind),
    /// A QBFT consensus message has a round below 1, or a negative prepared round. A prepared round of 0 is valid, and means that the
    /// sender has not prepared a value.
    #[error("round {round} or prepared round {prepared_round} is out of range")]
    Round {
        round: i64,
        /// The prepared round in the message.
        prepared_round: i64,
    },
    #[error("unknown peer {0}")]
    Signer(i64),
    /// The signature was not made by the peer that the message claims as its signer.
    #[error("the signature is not from peer {0}")]
    Signature(PeerIndex),
    /// A justification belongs to a different consensus instance.
    #[error("a justification is for a different duty")]
    ForeignJustification,
    /// A `google.protobuf.Any` field, such as a consensus value, has an unexpected type URL. The string is that URL, truncated.
    #[error("unknown value type {0:?}")]
    ValueType(String),
    /// The message refers to a value by its hash, but does not contain that value.
    #[error("the value for hash {0:?} is missing")]
    MissingValue(Hash),
    /// A message carries a consensus value, such as a block, but does not give that value's correct hash.
    #[error("the value does not match its claimed hash")]
    ValueHash,
    /// A message in Phalanx's own peer protocol (the fast protocol) has an unknown type, such as one from a later version.
    #[error("unknown fast protocol message type {0}")]
    FrameType(u8),
    /// A batch of partial signatures identifies each validator by the first bytes of its public key. One such prefix matches no validator
    /// in this node's cluster lock, or matches more than one.
    #[error("the validator is not in this node's cluster lock")]
    UnknownValidator,
    /// A message's set of per-validator values or partial signatures has no entries.
    #[error("the set is empty")]
    EmptySet,
    /// The consensus value for a block proposal has blocks for this many validators. It must have exactly one.
    #[error("a proposal for {0} validators")]
    ProposalCount(usize),
    /// In a set of per-validator values or partial signatures, an entry's key is not a public key in lower-case hex.
    #[error("the key is not 0x and 96 lower-case hex digits")]
    Key,
    #[error("a validator appears twice")]
    TwiceTheKey,
    #[error("{0}")]
    Fork(#[from] UnknownFork),
    /// A consensus-layer object in the message, such as an attestation or a block, cannot be decoded.
    #[error("{0}")]
    Content(#[from] DecodeError),
    /// Part of the message is not in any of its valid encodings. The string says which part.
    #[error("malformed {0}")]
    Malformed(&'static str),
    /// An attestation is for no committee or for several.
    #[error("the attestation is not for exactly one committee")]
    Committee,
    /// A validator's list of sync committee contributions is empty, too large, or not sorted by subcommittee.
    #[error("there is no contribution, or they are not ordered by subcommittee")]
    Contributions,
    /// A broadcast in a key ceremony has an unknown message ID, or its protobuf type does not match that ID.
    #[error("unknown announcement {0:?}")]
    Announcement(String),
    #[error("it belongs to the key ceremony of a different cluster definition")]
    OtherCeremony,
    /// A key ceremony message names the wrong operator as its recipient or sender.
    #[error("it is for share or peer {found}, not {expected}")]
    Addressee {
        /// The recipient or sender that the message names. A recipient is given by its key share number, counted from 1, and a sender by
        /// its position among the peers, counted from 0. The error does not record which of the two was wrong.
        found: u32,
        /// The recipient or sender that the message should have named.
        ///
        /// - If the recipient is wrong: this node's key share number, counted from 1. A broadcast must have 0.
        /// - If the sender is wrong: the real sender's position among the peers, counted from 0.
        expected: u32,
    },
    /// A message with partial signatures from a key ceremony has an unknown value in its `slot` field. Key ceremonies have no slots, so
    /// they reuse that field to say what was signed: the cluster lock's hash, the builder registrations or the deposits.
    #[error("slot {0} has no meaning in a DKG")]
    SignedSlot(u64),
    /// The message claims to come from a key share that does not belong to the peer that sent it.
    #[error("{0}")]
    Sender(#[from] BindFault),
    /// A priority message names the wrong author: either a node outside the cluster, or a node other than the peer that sent it. A priority
    /// message lists the versions, protocols and block types that its author supports.
    #[error("the preferences are for a different node")]
    PeerIdentity,
    /// A peer's ranked lists of supported versions, protocols and block types are invalid, for example too long or with duplicates.
    #[error("{0}")]
    Priorities(#[from] PriorityError),
    #[error("the time {0} is missing or out of range")]
    Time(&'static str),
    /// The Git commit hash that a peer reports for its software is neither 7 lower-case hex digits nor `unknown`.
    #[error("the git hash is neither 7 hex digits nor unknown")]
    GitHash,
}

impl From<prost::DecodeError> for Reject {
    fn from(error: prost::DecodeError) -> Reject {
        Reject::Protobuf(error.to_string())
    }
}
