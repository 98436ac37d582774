//! The protobuf messages of a running cluster (docs/protocol/wire.md 2.5, 4.1, 4.8 and 5.1). Field names are not sent, so only field
//! numbers and types must match Charon's.
//!
//! Containers with many entries (consensus envelopes, sets) are not defined here. They are read field by field, so that entries are counted
//! before anything is allocated.

use prost::Message;

/// A point in time, with the same fields as `google.protobuf.Timestamp`.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Timestamp {
    /// Seconds since the Unix epoch.
    #[prost(int64, tag = "1")]
    pub seconds: i64,
    /// Nanoseconds within the second.
    #[prost(int32, tag = "2")]
    pub nanos: i32,
}

/// The protobuf form of `PeerInfo`. The request and the response both use this message.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct PeerInformation {
    #[prost(string, tag = "1")]
    pub(crate) version: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) lock_hash: Vec<u8>,
    #[prost(message, optional, tag = "3")]
    pub(crate) sent_at: Option<Timestamp>,
    #[prost(string, tag = "4")]
    pub(crate) git_hash: String,
    #[prost(message, optional, tag = "5")]
    pub(crate) started_at: Option<Timestamp>,
    #[prost(bool, tag = "6")]
    pub(crate) builder_api_enabled: bool,
    #[prost(string, tag = "7")]
    pub(crate) nickname: String,
    #[prost(string, tag = "8")]
    pub(crate) client: String,
    /// Whether the node can perform its duties. Only Phalanx sends this field. The high field number leaves room for fields that Charon may
    /// add.
    #[prost(bool, optional, tag = "1000")]
    pub(crate) is_able: Option<bool>,
    /// The sender's Phalanx release, such as `0.8.0`. It cannot go in `version`, because peers that run Charon read that field as a Charon
    /// version, such as `v1.11`.
    #[prost(string, tag = "1001")]
    pub(crate) release: String,
    #[prost(bool, optional, tag = "1002")]
    pub(crate) has_backup: Option<bool>,
    /// The hash of the new cluster lock that the sender will switch to after a cluster change. Empty if no switch is pending. `None` if the
    /// sender's software does not report this.
    #[prost(bytes = "vec", optional, tag = "1003")]
    pub(crate) next_lock_hash: Option<Vec<u8>>,
    #[prost(uint64, optional, tag = "1004")]
    pub(crate) last_fork_epoch: Option<u64>,
    /// One entry for each peer that the sender can reach only through a single relaying cluster node. The entry is the operator index of
    /// that relaying node. For example, `[2, 2]` means that the sender depends on operator 2 to reach two of its peers.
    #[prost(bytes = "vec", tag = "1005")]
    pub(crate) sole_relays: Vec<u8>,
    /// Whether the sender's key shares are set to expire so that new ones can take over. Its slashing protection database then refuses to
    /// sign after a stored epoch.
    #[prost(bool, tag = "1006")]
    pub(crate) has_promised: bool,
    /// A bitmask of the sender's components that are not known to be ready for the forks (docs/protocol/wire.md 2.5).
    ///
    /// Bits 0 to 4 mean "not ready" for a beacon node, the validator client, a remote signer, a builder and the execution client, in that
    /// order. Bits 16 to 20 mean "unknown" for the same components.
    #[prost(uint32, tag = "1007")]
    pub(crate) fork_gaps: u32,
    /// Whether the sender currently accepts builder blocks, if its operator has not set `builder-api`. `None` if the operator has set that
    /// option.
    ///
    /// Without the option, a node follows the cluster: it accepts builder blocks if more than half of the operators have explicitly enabled
    /// them.
    ///
    /// The result cannot go in `builder_api_enabled`, because peers would count it as an operator's explicit choice. So
    /// that field is false whenever this one is set.
    #[prost(bool, optional, tag = "1008")]
    pub(crate) followed_builder_api: Option<bool>,
    /// The slot of the sender's latest signing failure that its operator has marked as fixed, with `phalanx status --dismiss`. The
    /// receiving node then stops warning its own operator about that failure.
    #[prost(uint64, optional, tag = "1009")]
    pub(crate) repaired_slot: Option<u64>,
    /// Whether the sender can sign the next duty: 1 if it can, 2 if it is still waiting after startup and needs no action, and 3 if it
    /// cannot until something is fixed.
    #[prost(uint32, optional, tag = "1010")]
    pub(crate) ability: Option<u32>,
    /// Whether the sender's software can remove validators from a running cluster, and import existing ones.
    #[prost(bool, tag = "1011")]
    pub(crate) moves_validators: bool,
    /// Whether the sender's software can make post-quantum keys.
    #[prost(bool, tag = "1013")]
    pub(crate) makes_pq_keys: bool,
    /// The number of the newest fork that the sender's software supports. Without this field, it is Gloas.
    #[prost(uint64, optional, tag = "1012")]
    pub(crate) latest_fork: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Duty {
    #[prost(uint64, tag = "1")]
    pub(crate) slot: u64,
    #[prost(int32, tag = "2")]
    pub(crate) r#type: i32,
}

/// One signed consensus message, without its justification. The field numbers 5, 7, 9 and 10 are reserved.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct QbftMessage {
    #[prost(int64, tag = "1")]
    pub(crate) r#type: i64,
    #[prost(message, optional, tag = "2")]
    pub(crate) duty: Option<Duty>,
    #[prost(int64, tag = "3")]
    pub(crate) peer_index: i64,
    #[prost(int64, tag = "4")]
    pub(crate) round: i64,
    #[prost(int64, tag = "6")]
    pub(crate) prepared_round: i64,
    #[prost(bytes = "vec", tag = "8")]
    pub(crate) signature: Vec<u8>,
    #[prost(bytes = "vec", tag = "11")]
    pub(crate) value_hash: Vec<u8>,
    #[prost(bytes = "vec", tag = "12")]
    pub(crate) prepared_value_hash: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct PartialSignature {
    /// The signed object together with the signature. The encoding depends on the duty.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) data: Vec<u8>,
    /// The same signature that `data` already contains. Receivers ignore this field, and read the signature from `data`.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) signature: Vec<u8>,
    /// The 1-based index of the key share that signed.
    #[prost(int32, tag = "3")]
    pub(crate) share_index: i32,
}

/// A message wrapped with its type URL. It has the same fields as `google.protobuf.Any`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Wrapped {
    #[prost(string, tag = "1")]
    pub(crate) type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}

/// One peer's signed, ranked lists of the versions, protocols and block types that it supports. Nodes exchange these lists in Charon's
/// priority protocol, to agree on which to use. The request and the response both use this message.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct PeerPriorities {
    #[prost(message, optional, tag = "1")]
    pub(crate) duty: Option<Duty>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) topics: Vec<PeerTopic>,
    /// The sender's libp2p peer id, in base58.
    #[prost(string, tag = "3")]
    pub(crate) peer_id: String,
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) signature: Vec<u8>,
}

/// A peer's ranked options for one negotiated setting (a *topic*), such as the versions or protocols that it supports.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct PeerTopic {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Wrapped>,
    /// The options that the peer supports for the setting named in `topic`, such as protocol IDs, most preferred first.
    #[prost(message, repeated, tag = "2")]
    pub(crate) priorities: Vec<Wrapped>,
}

/// The versions, protocols and block types that enough nodes support, in the form that the cluster runs consensus on. `messages` holds each
/// node's signed preferences, and `topics` the rankings computed from them.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CommonResult {
    #[prost(message, repeated, tag = "1")]
    pub(crate) messages: Vec<PeerPriorities>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) topics: Vec<CommonTopic>,
}

/// The cluster's combined ranking for one topic, such as `version` or `protocol`. It is computed from the nodes' preferences, and lists the
/// options that enough of them support.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CommonTopic {
    #[prost(message, optional, tag = "1")]
    pub(crate) topic: Option<Wrapped>,
    /// The values for `topic` that at least a threshold of the cluster's nodes support, most preferred first. For the topic `version`,
    /// these might be `v1.11` and `v1.10`.
    #[prost(message, repeated, tag = "2")]
    pub(crate) priorities: Vec<ScoredPriority>,
}

/// A negotiated option, such as a protocol ID, with its total score. Each peer that lists the option adds points, more for a higher rank.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ScoredPriority {
    #[prost(message, optional, tag = "1")]
    pub(crate) priority: Option<Wrapped>,
    #[prost(int64, tag = "2")]
    pub(crate) score: i64,
}
