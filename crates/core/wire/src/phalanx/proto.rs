//! The protobuf messages of the rollback check, in which a node queries its peers to detect an outdated slashing protection database or a
//! second process with its keys (docs/protocol/rollback-check.md).
//!
//! Field names are not sent, so only field numbers and types must stay stable.

use prost::Message;

/// Identifies one run of a node's process.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Instance {
    /// When the process started, in nanoseconds since genesis.
    #[prost(sint64, tag = "1")]
    pub(super) began_ns: i64,
    /// A 16-byte value that is unique to one run of the node. It lets peers tell apart two processes that run with the same node identity.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) nonce: Vec<u8>,
}

/// A query that a node sends to each peer periodically, for two safety checks:
///
/// - To detect an outdated slashing database, the node can request *watermarks*: the highest epochs and slot that the peer has seen the
///   node sign.
/// - To detect a node that is running twice, each query names the process that sent it. The peer reports back if two processes with the
///   same node identity are querying it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WatermarkQuery {
    #[prost(message, optional, tag = "1")]
    pub(super) instance: Option<Instance>,
    /// The timestamp (`at_ns`) of the last reply that the querying process got from this peer. Echoing the timestamp proves that the
    /// process was running at that time.
    ///
    /// The peer keeps the first and the last echo of each process, which it identifies by `instance`. If these intervals overlap for two
    /// processes of one node, the node is running twice.
    #[prost(sint64, optional, tag = "2")]
    pub(super) echo_ns: Option<i64>,
    /// Whether the reply should list the highest attestation epochs and block slot that the peer has seen the querying node sign, for each
    /// validator.
    #[prost(bool, tag = "3")]
    pub(super) wants_watermarks: bool,
}

/// A peer's response to a `WatermarkQuery`.
///
/// If the peer sees a second process running with the querying node's identity, the response identifies that process. If the query asked
/// for watermarks, the response lists the highest epochs and slot that the peer has seen the querying node sign.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WatermarkReply {
    /// When the peer sent this reply to a `WatermarkQuery`, in nanoseconds since genesis by that peer's clock.
    #[prost(sint64, tag = "1")]
    pub(super) at_ns: i64,
    /// Whether the `marks` field is filled in, which it is only if the query set `wants_watermarks`. If this is true and `marks` is empty,
    /// the peer has seen the querying node sign no attestation or block.
    #[prost(bool, tag = "2")]
    pub(super) has_marks: bool,
    #[prost(message, repeated, tag = "3")]
    pub(super) marks: Vec<Mark>,
    /// A second process that the replying peer sees running with the same identity as the node that sent the `WatermarkQuery`, if any. If
    /// there are several, this is the oldest.
    #[prost(message, optional, tag = "4")]
    pub(super) duplicate: Option<Instance>,
    /// Since when the replying peer has been recording which attestations and blocks the other nodes sign, in nanoseconds since genesis.
    /// `marks` may lack older signatures. The time is reset if the peer is down for more than a slot.
    #[prost(sint64, optional, tag = "5")]
    pub(super) since_ns: Option<i64>,
    /// When the replying peer's uninterrupted contact with the querying node began, in nanoseconds since genesis. The peer may have missed
    /// signatures that the node sent before then.
    #[prost(sint64, optional, tag = "6")]
    pub(super) linked_since_ns: Option<i64>,
}

/// One validator's entry in a `WatermarkReply`. It holds the highest attestation epochs and block slot that the replying node has seen the
/// querying node sign.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Mark {
    /// The validator's public key (not the public key of a key share).
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    pub(super) vote: Option<AttestationMark>,
    #[prost(uint64, optional, tag = "3")]
    pub(super) block_slot: Option<u64>,
}

/// The highest source and target epochs among the attestations that the peer has seen the querying node sign for one validator.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct AttestationMark {
    #[prost(uint64, tag = "1")]
    pub(super) source_epoch: u64,
    #[prost(uint64, tag = "2")]
    pub(super) target_epoch: u64,
}
