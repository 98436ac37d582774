//! The protobuf messages of a key ceremony (docs/protocol/wire.md 6). Field names are not sent, so only field numbers and types must match
//! Charon's.
//!
//! Messages with many entries (sets, broadcasts) are not defined here, because they are read field by field.

use prost::Message;

use crate::charon::Timestamp;

/// Reports a node's current step in the ceremony. A node sends one to each peer ten times a second.
#[derive(Clone, PartialEq, Message)]
pub struct SyncReport {
    #[prost(message, optional, tag = "1")]
    pub timestamp: Option<Timestamp>,
    /// The sender's signature over the definition hash, made with its node key.
    #[prost(bytes = "vec", tag = "2")]
    pub hash_signature: Vec<u8>,
    /// Whether the sender has finished the key ceremony and is about to disconnect.
    #[prost(bool, tag = "3")]
    pub shutdown: bool,
    #[prost(string, tag = "4")]
    pub version: String,
    /// A counter of how far the sending node has progressed through the key ceremony. It may be lower than before if the sender has
    /// restarted.
    #[prost(int64, tag = "5")]
    pub step: i64,
    /// The sending node's display name, as chosen by its operator.
    #[prost(string, tag = "6")]
    pub nickname: String,
}

/// A peer's acknowledgement of a `SyncReport`, the message in which a node reports which step of the key ceremony it has reached.
#[derive(Clone, PartialEq, Message)]
pub struct SyncResponse {
    /// The timestamp of the `SyncReport` being acknowledged, which is the message in which a node reports its current ceremony step.
    #[prost(message, optional, tag = "1")]
    pub sync_timestamp: Option<Timestamp>,
    /// An error message, or empty on success.
    #[prost(string, tag = "2")]
    pub error: String,
}

/// The validator, sender (`source`) and recipient (`target`) of one entry in a FROST DKG message. Sender and recipient are given as their
/// operator index plus one. A `target` of 0 means everyone.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct FrostParties {
    #[prost(uint32, tag = "1")]
    pub(super) validator: u32,
    #[prost(uint32, tag = "2")]
    pub(super) source: u32,
    #[prost(uint32, tag = "3")]
    pub(super) target: u32,
}

/// A dealer's commitment for one validator, and the proof that the dealer knows the committed secret.
#[derive(Clone, PartialEq, Message)]
pub(super) struct FrostOpening {
    #[prost(message, optional, tag = "1")]
    pub(super) parties: Option<FrostParties>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) response: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) challenge: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub(super) commitment: Vec<Vec<u8>>,
}

/// A secret share of one validator's key, sent by a dealer to one member.
#[derive(Clone, PartialEq, Message)]
pub(super) struct FrostShare {
    #[prost(message, optional, tag = "1")]
    pub(super) parties: Option<FrostParties>,
    /// The recipient's operator index plus one. The wire format has the same number in `parties.target`. The recipient rejects the message
    /// unless both fields hold its own number.
    #[prost(uint32, tag = "2")]
    pub(super) member: u32,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) secret: Vec<u8>,
}

/// An operator's result of the FROST DKG for one validator: the validator's public key (`group`), and the public key of that operator's key
/// share (`share`).
#[derive(Clone, PartialEq, Message)]
pub(super) struct FrostKeys {
    #[prost(message, optional, tag = "1")]
    pub(super) parties: Option<FrostParties>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) group: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) share: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct NodeSignature {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) signature: Vec<u8>,
    #[prost(uint32, tag = "2")]
    pub(super) peer_index: u32,
}

/// In a resharing, an operator's report of how far it has signed with the key shares being replaced. `epoch` is an upper bound: those
/// shares have signed nothing later so far. Only Phalanx nodes send this message.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SignedUpTo {
    #[prost(uint64, tag = "1")]
    pub(super) epoch: u64,
    /// A hash of the session ID and the sender's operator index, which ties this message to one key ceremony and one sender. The session ID
    /// is derived from the operators' ephemeral keys.
    ///
    /// A ceremony has one session ID per validator. This message applies to all validators, and uses the first one's ID.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) session: Vec<u8>,
}

/// A dealer's secret shares for one validator, one for each member (an operator of the resulting cluster). Dealers and members are numbered
/// from 0 here.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PedersenDeals {
    #[prost(uint32, tag = "1")]
    pub(super) dealer: u32,
    #[prost(message, repeated, tag = "2")]
    pub(super) deals: Vec<PedersenDeal>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub(super) commitment: Vec<Vec<u8>>,
    /// The session ID, which ties this message to the key generation for one validator. The hash covers both that validator's position in
    /// the ceremony and all operators' ephemeral keys.
    #[prost(bytes = "vec", tag = "4")]
    pub(super) session: Vec<u8>,
    /// The dealer's signature, made with its ephemeral ceremony key.
    #[prost(bytes = "vec", tag = "5")]
    pub(super) signature: Vec<u8>,
}

/// One secret share, encrypted to the member that receives it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PedersenDeal {
    #[prost(uint32, tag = "1")]
    pub(super) member: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) sealed: Vec<u8>,
}

/// In the Pedersen DKG, an operator's report of whether each secret share that it received is valid. `member` is the reporting operator.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PedersenResponses {
    #[prost(uint32, tag = "1")]
    pub(super) member: u32,
    #[prost(message, repeated, tag = "2")]
    pub(super) responses: Vec<PedersenResponse>,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) session: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) signature: Vec<u8>,
}

/// Reports whether the share from one dealer matches that dealer's commitment.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct PedersenResponse {
    #[prost(uint32, tag = "1")]
    pub(super) dealer: u32,
    #[prost(bool, tag = "2")]
    pub(super) is_right: bool,
}

/// The shares that a dealer publishes after members have complained about them.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PedersenJustifications {
    #[prost(uint32, tag = "1")]
    pub(super) dealer: u32,
    #[prost(message, repeated, tag = "2")]
    pub(super) justifications: Vec<PedersenJustification>,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) session: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) signature: Vec<u8>,
}

/// A share that its dealer has published in response to a complaint.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PedersenJustification {
    #[prost(uint32, tag = "1")]
    pub(super) member: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) share: Vec<u8>,
}
