//! Encodes and decodes the messages of a running cluster.
//!
//! Peers sign and agree on hashes of exact bytes. So a peer's signed message is never encoded again from its fields:
//! the received bytes are kept, and refused unless they equal the output of Go's deterministic protobuf encoding.

pub(crate) mod any;
mod cache;
mod consensus;
pub(crate) mod fields;
mod json;
mod partials;
mod peer_info;
pub(crate) mod preferences;
pub(crate) mod registrations;
mod reject;
mod share_map;
mod subcommittee;
mod values;
mod versioned;
mod watermarks;

/// The messages of `proto/`, compiled.
#[allow(missing_docs, unreachable_pub, clippy::doc_markdown)]
pub(crate) mod proto {
    include!(concat!(env!("OUT_DIR"), "/phalanx.wire.rs"));
}

use std::sync::{Arc, Mutex};

use cluster::NodePublicKey;
use eth::Spec;

pub use any::string_any;
#[cfg(feature = "fuzzing")]
pub(crate) use consensus::envelope;
pub use consensus::{duty_encoding, encode as encode_consensus, sign};
pub use partials::DecodedPartials;
pub(crate) use partials::{read_set, write_set};
pub use peer_info::PeerInfo;
pub(crate) use peer_info::{SuiteVersion, shortened, timestamp};
pub use preferences::{encode_preferences, sign_preferences, topic_hash};
pub use reject::Reject;
pub use share_map::{BindFault, ShareMap};
pub(crate) use values::{MAX_ENTRIES, group_key};
pub use values::{encode_set, hash as hash_encoding, value};
pub use watermarks::{
    decode_watermark_query, decode_watermark_reply, encode_watermark_query, encode_watermark_reply,
};

/// Encodes and decodes the messages of one cluster on one chain.
///
/// It caches verified messages and decoded values, because messages return in justifications and values in every
/// message that names them.
pub struct Codec {
    peers: Vec<NodePublicKey>,
    shares: ShareMap<qbft::PeerIndex>,
    spec: Arc<Spec>,
    cache: Mutex<cache::Cache>,
}

impl Codec {
    /// A codec for the cluster with these node keys, in the order of the lock.
    pub fn new(peers: Vec<NodePublicKey>, spec: Arc<Spec>) -> Codec {
        let shares = ShareMap::by_position(peers.len());
        Codec { peers, shares, spec, cache: Mutex::default() }
    }
}
