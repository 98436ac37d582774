//! Encodes and decodes the messages of Charon's priority protocol: each peer's ranked preferences, and the combined result that the cluster
//! agrees on (docs/protocol/wire.md 4.8).

use std::sync::Arc;

use cluster::hash::hash_bytes;
use cluster::{NodeKey, NodePublicKey};
use duty::priority::{self, CommonPriorities, PeerPriorities, Scored, SignedPriorities, Topic};
use duty::{Duty, DutyKind, Value};
use eth::Slot;
use prost::Message as _;
use qbft::{Hash, PeerIndex};

use super::any::{self, STRING_VALUE, string_any};
use super::cache::digest;
use super::{Codec, proto};
use crate::fields::{Field, Fields};
use crate::reject::Reject;

/// The maximum size of one peer's priority message, in bytes. Charon's messages are about one kilobyte.
pub const MAX_PRIORITY_BYTES: usize = 64 << 10;

/// Signs a node's *priorities*, its ranked lists of supported versions, protocols and block types, with the node's identity key.
pub fn sign_priorities(key: &NodeKey, preferences: PeerPriorities) -> SignedPriorities {
    let unsigned = SignedPriorities { preferences, signature: Vec::new() };
    let signature = key.sign(&hash_bytes(&encode(&unsigned).encode_to_vec())).to_vec();
    SignedPriorities { signature, ..unsigned }
}

/// Encodes a node's signed lists of supported versions, protocols and block types as Charon's protobuf message.
pub fn encode_priorities(signed: &SignedPriorities) -> Vec<u8> {
    encode(signed).encode_to_vec()
}

/// Returns the base58 libp2p peer id for a node key. Priority messages use it to identify their sender (docs/protocol/wire.md 2.1).
pub fn peer_id(key: &NodePublicKey) -> String {
    // An identity multihash of 37 bytes, which are a protobuf with the key type 2 (secp256k1) and the 33 bytes of the key.
    const PREFIX: [u8; 6] = [0x00, 37, 0x08, 2, 0x12, 33];
    bs58::encode([&PREFIX[..], &key.to_bytes()].concat()).into_string()
}

/// Hashes the name of a negotiated topic, such as `version` or `protocol`. The result of Charon's priority protocol lists its topics in the
/// order of these hashes.
fn topic_hash(topic: &str) -> [u8; 32] {
    hash_bytes(&string_any(topic))
}

fn encode(signed: &SignedPriorities) -> proto::PeerPriorities {
    let PeerPriorities { peer_id, duty, topics } = &signed.preferences;
    let topic = |Topic { topic, priorities }: &Topic| proto::PeerTopic {
        topic: Some(wrap(topic)),
        priorities: priorities.iter().map(|priority| wrap(priority)).collect(),
    };
    proto::PeerPriorities {
        duty: Some(proto::Duty { slot: duty.slot.0, r#type: i32::from(duty.kind.number()) }),
        topics: topics.iter().map(topic).collect(),
        peer_id: peer_id.clone(),
        signature: signed.signature.clone(),
    }
}

/// Encodes and hashes the versions, protocols and block types that the nodes have in common, so that the cluster can run consensus on them.
pub(super) fn value(common: Arc<CommonPriorities>) -> Value {
    let bytes = encode_common(&common);
    Value { hash: Hash(hash_bytes(&bytes)), content: duty::Content::Priorities(common), bytes: bytes.into() }
}

fn encode_common(common: &CommonPriorities) -> Vec<u8> {
    let priority = |(priority, score): &(String, i64)| proto::ScoredPriority {
        priority: Some(wrap(priority)),
        score: *score,
    };
    let topic = |Scored { topic, priorities }: &Scored| proto::CommonTopic {
        topic: Some(wrap(topic)),
        priorities: priorities.iter().map(priority).collect(),
    };
    let result = proto::CommonResult {
        messages: common.reports.iter().map(encode).collect(),
        topics: common.topics.iter().map(topic).collect(),
    };
    result.encode_to_vec()
}

impl Codec {
    /// Merges the peers' ranked lists of supported versions, protocols and block types into a consensus value. The value keeps the options
    /// that at least `minimum` peers listed. Returns `None` if there are no lists, or if they are invalid.
    pub fn common(&self, reported: Vec<SignedPriorities>, minimum: usize) -> Option<Value> {
        let preferences: Vec<PeerPriorities> =
            reported.iter().map(|signed| signed.preferences.clone()).collect();
        let topics = priority::score(&preferences, minimum, topic_hash).ok()?;
        Some(value(Arc::new(CommonPriorities { reports: reported, topics })))
    }

    /// Decodes the ranked lists of supported versions, protocols and block types that the peer `from` sent, and verifies the peer's
    /// signature.
    ///
    /// # Errors
    ///
    /// The message is malformed, claims a different sender, or has an invalid signature.
    pub fn priorities(&self, bytes: &[u8], from: PeerIndex) -> Result<SignedPriorities, Reject> {
        let signed = read(bytes)?;
        if self.signer(&signed.preferences)? != from {
            return Err(Reject::PeerIdentity);
        }
        self.verify_priorities(&signed, from)?;
        Ok(signed)
    }

    /// Decodes a consensus leader's proposal of the versions, protocols and block types that the peers have in common. The proposal
    /// contains each peer's signed preferences, and a ranking computed from them.
    ///
    /// This verifies the peers' signatures. The duty engine checks the ranking.
    pub(super) fn common_priorities(&self, received: &[u8]) -> Result<Value, Reject> {
        // Checked before anything is allocated for it.
        let limit = (self.peers.len() + 1) * MAX_PRIORITY_BYTES;
        if received.len() > limit {
            return Err(Reject::Malformed("preferences: they are too long"));
        }
        let result = proto::CommonResult::decode(received)?;
        if result.encode_to_vec() != received {
            return Err(Reject::NotCanonical("preferences"));
        }
        if result.messages.len() > self.peers.len() {
            return Err(Reject::TooManyEntries { limit: self.peers.len() });
        }
        let reported = result.messages.iter().map(|message| -> Result<SignedPriorities, Reject> {
            let signed = decode(message)?;
            self.verify_priorities(&signed, self.signer(&signed.preferences)?)?;
            Ok(signed)
        });
        let reported = reported.collect::<Result<_, Reject>>()?;
        let topics = result.topics.iter().map(scored).collect::<Result<_, Reject>>()?;
        let content = duty::Content::Priorities(Arc::new(CommonPriorities { reports: reported, topics }));
        Ok(Value { hash: Hash(hash_bytes(received)), content, bytes: received.into() })
    }

    fn signer(&self, preferences: &PeerPriorities) -> Result<PeerIndex, Reject> {
        let claims = |key: &NodePublicKey| peer_id(key) == preferences.peer_id;
        let index = self.peers.iter().position(claims).and_then(|index| u8::try_from(index).ok());
        index.map(PeerIndex).ok_or(Reject::PeerIdentity)
    }

    fn verify_priorities(&self, signed: &SignedPriorities, signer: PeerIndex) -> Result<(), Reject> {
        let digest = digest(&encode_priorities(signed));
        if self.cache().is_verified(&digest) {
            return Ok(());
        }
        let unsigned = SignedPriorities { signature: Vec::new(), ..signed.clone() };
        let hash = hash_bytes(&encode_priorities(&unsigned));
        let key = self.peers.get(usize::from(signer.0));
        if !key.is_some_and(|key| key.verify(&hash, &signed.signature)) {
            return Err(Reject::Signature(signer));
        }
        self.cache().verified(digest);
        Ok(())
    }
}

/// Decodes one peer's ranked lists of supported versions, protocols and block types. Does not verify the peer's signature.
pub(crate) fn read(bytes: &[u8]) -> Result<SignedPriorities, Reject> {
    if bytes.len() > MAX_PRIORITY_BYTES {
        return Err(Reject::Malformed("preferences: they are too long"));
    }
    let message = proto::PeerPriorities::decode(bytes)?;
    if message.encode_to_vec() != bytes {
        return Err(Reject::NotCanonical("preferences"));
    }
    decode(&message)
}

fn decode(message: &proto::PeerPriorities) -> Result<SignedPriorities, Reject> {
    let duty = message.duty.as_ref().ok_or(Reject::Missing("duty"))?;
    match DutyKind::from_number(duty.r#type.into()) {
        Some(DutyKind::InfoSync) => {}
        Some(other) => return Err(Reject::UnsupportedDuty(other)),
        None => return Err(Reject::DutyType(duty.r#type)),
    }
    let topic = |topic: &proto::PeerTopic| -> Result<Topic, Reject> {
        let priorities = topic.priorities.iter().map(|priority| unwrap(Some(priority)));
        Ok(Topic {
            topic: unwrap(topic.topic.as_ref())?,
            priorities: priorities.collect::<Result<_, Reject>>()?,
        })
    };
    let preferences = PeerPriorities {
        peer_id: message.peer_id.clone(),
        duty: Duty::new(Slot(duty.slot), DutyKind::InfoSync),
        topics: message.topics.iter().map(topic).collect::<Result<_, Reject>>()?,
    };
    preferences.check()?;
    Ok(SignedPriorities { preferences, signature: message.signature.clone() })
}

fn scored(topic: &proto::CommonTopic) -> Result<Scored, Reject> {
    let priority = |scored: &proto::ScoredPriority| Ok((unwrap(scored.priority.as_ref())?, scored.score));
    Ok(Scored {
        topic: unwrap(topic.topic.as_ref())?,
        priorities: topic.priorities.iter().map(priority).collect::<Result<_, Reject>>()?,
    })
}

/// Wraps a string in a protobuf `Any`, and returns the `Any` as a struct rather than as encoded bytes. Charon's priority protocol sends all
/// its strings in this form.
fn wrap(text: &str) -> proto::Wrapped {
    let wrapped = string_any(text);
    let (type_url, value) = any::decode(&wrapped).expect("what is encoded here can be decoded");
    proto::Wrapped { type_url: type_url.to_owned(), value: value.to_vec() }
}

fn unwrap(wrapped: Option<&proto::Wrapped>) -> Result<String, Reject> {
    let wrapped = wrapped.ok_or(Reject::Missing("topic or priority"))?;
    if wrapped.type_url != STRING_VALUE {
        return Err(Reject::ValueType(wrapped.type_url.chars().take(80).collect()));
    }
    let mut fields = Fields::of(&wrapped.value);
    let (Some(Ok(Field::Bytes(3, text))), None) = (fields.next(), fields.next()) else {
        return Err(Reject::Malformed("topic or priority"));
    };
    String::from_utf8(text.to_vec()).map_err(|_| Reject::Malformed("topic or priority"))
}
