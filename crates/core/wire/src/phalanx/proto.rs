//! The protobuf messages of the rollback check (docs/protocol/rollback-check.md). Only the numbers and types of the fields are
//! on the wire.

use prost::Message;

/// One process of a node, from its start to its end.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Instance {
    /// Its start, nanoseconds since genesis.
    #[prost(sint64, tag = "1")]
    pub(super) began_ns: i64,
    /// 16 bytes that no other process has.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) nonce: Vec<u8>,
}

/// The request.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WatermarkQuery {
    #[prost(message, optional, tag = "1")]
    pub(super) instance: Option<Instance>,
    /// `at_ns` of the last reply.
    #[prost(sint64, optional, tag = "2")]
    pub(super) echo_ns: Option<i64>,
    /// Whether the node requests the watermarks that the peer has of it.
    #[prost(bool, tag = "3")]
    pub(super) wants_watermarks: bool,
}

/// The response.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WatermarkReply {
    /// Nanoseconds since genesis.
    #[prost(sint64, tag = "1")]
    pub(super) at_ns: i64,
    /// Whether `marks` answers such a request. If so, an empty list means that the peer has seen no signature.
    #[prost(bool, tag = "2")]
    pub(super) has_marks: bool,
    #[prost(message, repeated, tag = "3")]
    pub(super) marks: Vec<Mark>,
    /// The oldest other process of the requesting node that is running.
    #[prost(message, optional, tag = "4")]
    pub(super) duplicate: Option<Instance>,
    /// Since when the peer has listened without a break, nanoseconds since genesis. Earlier releases leave it out.
    #[prost(sint64, optional, tag = "5")]
    pub(super) since_ns: Option<i64>,
    /// Since when the requesting node has reached the peer without a break, nanoseconds since genesis.
    #[prost(sint64, optional, tag = "6")]
    pub(super) linked_since_ns: Option<i64>,
}

/// The highest signatures that the peer has seen of one validator.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Mark {
    /// The validator's group key.
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    pub(super) vote: Option<AttestationMark>,
    #[prost(uint64, optional, tag = "3")]
    pub(super) block_slot: Option<u64>,
}

/// The highest source and target epochs of attestations.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct AttestationMark {
    #[prost(uint64, tag = "1")]
    pub(super) source_epoch: u64,
    #[prost(uint64, tag = "2")]
    pub(super) target_epoch: u64,
}
