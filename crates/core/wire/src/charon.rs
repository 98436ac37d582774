//! Encodes and decodes the messages of a running cluster in Charon's wire format.
//!
//! Peers sign and agree on hashes of exact bytes, so a peer's signed message is never re-encoded from its fields. The received bytes are
//! kept, and are rejected unless they equal the output of Go's deterministic protobuf encoding.

pub(crate) mod any;
mod cache;
mod consensus;
mod duties;
mod json;
mod partials;
mod peer_info;
pub(crate) mod priorities;
pub(crate) mod proto;
mod values;
mod versioned;

use std::sync::{Arc, Mutex};

use cluster::{GroupKey, NodePublicKey};
use eth::Spec;

use crate::share_map::ShareMap;

pub use any::string_any;
pub(crate) use consensus::duty_kind;
#[cfg(feature = "fuzzing")]
pub(crate) use consensus::envelope;
pub use consensus::{can_encode, duty_encoding, encode as encode_consensus, sign};
pub(crate) use duties::sync_committee::checked_subcommittee;
pub use partials::DecodedPartials;
pub(crate) use partials::{read_set, signed_kind, write_set};
pub use peer_info::{Ability, PeerInfo, timestamp};
pub(crate) use peer_info::{SuiteVersion, shortened};
pub use priorities::{MAX_PRIORITY_BYTES, encode_priorities, peer_id, sign_priorities};
pub use proto::Timestamp;
pub(crate) use values::{MAX_ENTRIES, group_key};
pub use values::{encode_set, hash as hash_encoding, value};
pub(crate) use versioned::fork_of_block;

/// Encodes and decodes the messages of one cluster on one chain.
///
/// It caches verified messages and decoded values, because messages reappear in justifications, and a value is resent with every message
/// that refers to it.
pub struct Codec {
    pub(crate) peers: Vec<NodePublicKey>,
    pub(crate) shares: ShareMap<qbft::PeerIndex>,
    pub(crate) spec: Arc<Spec>,
    /// The cluster's validator keys. They are sorted for lookup by prefix, because a bundle of partial signatures names each validator by
    /// only the first bytes of its key.
    pub(crate) validators: Vec<GroupKey>,
    cache: Mutex<cache::Cache>,
}

impl Codec {
    /// Creates a codec for a cluster. `peers` has the node keys, in the order of the cluster lock.
    pub fn new(peers: Vec<NodePublicKey>, spec: Arc<Spec>) -> Codec {
        let shares = ShareMap::by_position(peers.len());
        Codec { peers, shares, spec, validators: Vec::new(), cache: Mutex::default() }
    }

    /// Sets the public keys of the cluster's validators. A message with partial signatures can identify each validator by just the first 6
    /// bytes of its public key. The codec looks up the full key in this list.
    pub fn with_validators(self, validators: impl IntoIterator<Item = GroupKey>) -> Codec {
        let mut validators: Vec<GroupKey> = validators.into_iter().collect();
        validators.sort_unstable();
        validators.dedup();
        Codec { validators, ..self }
    }
}
