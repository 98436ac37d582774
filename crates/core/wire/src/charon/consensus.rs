//! Signs, encodes and decodes consensus messages. Received messages are checked in the order of docs/protocol/wire.md 4.3.

use std::sync::Arc;

use cluster::NodeKey;
use cluster::hash::hash_bytes;
use duty::{ConsensusMessage, Content, Duty, DutyKind, Value};
use eth::Slot;
use prost::Message as _;
use qbft::{Draft, Hash, Kind, Message, PeerIndex, Round, limits};

use super::any::{self, PRIORITY_RESULT, UNSIGNED_DATA_SET};
use super::cache::digest;
use super::versioned::BAD_BLOCK_HEADER;
use super::{Codec, proto};
use crate::fields::{Field, Fields, put_bytes};
use crate::reject::Reject;

/// Signs this node's message for a consensus instance. The result's `wire` holds the signed bytes.
pub fn sign(key: &NodeKey, me: PeerIndex, duty: Duty, draft: Draft) -> Message {
    let mut message = proto::QbftMessage {
        r#type: draft.kind as i64,
        duty: Some(proto::Duty { slot: duty.slot.0, r#type: i32::from(duty.kind.number()) }),
        peer_index: i64::from(me.0),
        round: draft.round.number().cast_signed(),
        prepared_round: draft.prepared_round.cast_signed(),
        signature: Vec::new(),
        value_hash: hash_field(draft.value),
        prepared_value_hash: hash_field(draft.prepared_value),
    };
    message.signature = key.sign(&hash_bytes(&message.encode_to_vec())).to_vec();
    draft.signed(me, message.encode_to_vec().into())
}

/// Whether the message can be sent to a peer that supports only Charon's encoding. This requires both of the following:
///
/// - The message includes every value that it refers to by hash.
/// - No value is a block whose execution payload a Phalanx node is holding back. Such blocks use a Phalanx extension of the encoding, which
///   Charon does not know.
pub fn can_encode(ConsensusMessage { message, values, .. }: &ConsensusMessage) -> bool {
    missing_value(message, values).is_none() && !values.iter().any(is_held_block)
}

fn is_held_block(value: &Value) -> bool {
    matches!(&value.content, Content::Proposer { proposal, .. } if proposal.is_payload_held())
}

/// Encodes a signed consensus message with its justification and all the values that they refer to.
pub fn encode(message: &ConsensusMessage) -> Vec<u8> {
    let ConsensusMessage { duty, message, values } = message;
    let justification = message.justification.iter().map(|entry| &entry.wire[..]);
    envelope(&message.wire, justification, type_of(duty.kind), values.iter().map(|value| &value.bytes[..]))
}

const fn type_of(kind: DutyKind) -> &'static str {
    match kind {
        DutyKind::InfoSync => PRIORITY_RESULT,
        _ => UNSIGNED_DATA_SET,
    }
}

/// Encodes the envelope that carries a signed message, the signed messages that justify it, and the encoded values.
pub(crate) fn envelope<'a>(
    message: &[u8],
    justification: impl Iterator<Item = &'a [u8]>,
    type_url: &str,
    values: impl Iterator<Item = &'a [u8]> + Clone,
) -> Vec<u8> {
    let size = message.len() + values.clone().map(|value| value.len() + 128).sum::<usize>();
    let mut out = Vec::with_capacity(size + 256 * justification.size_hint().0);
    put_bytes(1, message, &mut out);
    for entry in justification {
        put_bytes(2, entry, &mut out);
    }
    for value in values {
        put_bytes(3, &any::encode(type_url, value), &mut out);
    }
    out
}

/// Returns the deterministic protobuf encoding of a duty, given as its slot and its type number. The tests use this to compare the encoding
/// with test vectors.
pub fn duty_encoding(slot: u64, kind: i32) -> Vec<u8> {
    proto::Duty { slot, r#type: kind }.encode_to_vec()
}

/// Encodes an optional hash. `None` becomes 32 zero bytes.
fn hash_field(hash: Option<Hash>) -> Vec<u8> {
    hash.map_or([0; 32], |hash| hash.0).to_vec()
}

impl Codec {
    /// Decodes and verifies a received QBFT message, the earlier messages that justify it, and the proposed values that they refer to. Any
    /// peer may deliver the message; only the signer matters.
    ///
    /// This does not check that the cluster has this duty, or that the duty is still open. The duty engine does that.
    ///
    /// # Errors
    /// The first problem found. The caller should drop the message.
    pub fn consensus_message(&self, bytes: &[u8]) -> Result<ConsensusMessage, Reject> {
        limits::size(bytes.len())?;
        let envelope = Envelope::read(bytes, self.peers.len())?;
        let (duty, message) = self.justified(envelope.message, &envelope.justification)?;
        let sent = self.decode_values(duty.kind, &envelope.values)?;
        if sent.iter().any(is_held_block) {
            return Err(BAD_BLOCK_HEADER);
        }
        let values = named_values(&message, sent)?;
        Ok(ConsensusMessage { duty, message, values })
    }

    /// Decodes a signed message and its justification. Fails unless all signatures are valid and all messages are for the same duty.
    pub(crate) fn justified(
        &self,
        signed: &[u8],
        justification: &[&[u8]],
    ) -> Result<(Duty, Message), Reject> {
        let (duty, mut message) = self.verify_message(signed)?;
        for entry in justification {
            let (other, entry) = self.verify_message(entry)?;
            if other != duty {
                return Err(Reject::ForeignJustification);
            }
            message.justification.push(entry);
        }
        Ok((duty, message))
    }

    fn verify_message(&self, signed: &[u8]) -> Result<(Duty, Message), Reject> {
        limits::signed(signed.len())?;
        let mut decoded = proto::QbftMessage::decode(signed)?;
        if decoded.encode_to_vec() != signed {
            return Err(Reject::NotCanonical("a signed message"));
        }
        let (duty, message) = self.interpret_message(&decoded, signed)?;
        let digest = digest(signed);
        if self.cache().is_verified(&digest) {
            return Ok((duty, message));
        }
        let signature = std::mem::take(&mut decoded.signature);
        let hash = hash_bytes(&decoded.encode_to_vec());
        let signer = self.peers.get(usize::from(message.source.0));
        if !signer.is_some_and(|signer| signer.verify(&hash, &signature)) {
            return Err(Reject::Signature(message.source));
        }
        self.cache().verified(digest);
        Ok((duty, message))
    }

    fn interpret_message(
        &self,
        message: &proto::QbftMessage,
        signed: &[u8],
    ) -> Result<(Duty, Message), Reject> {
        let duty = message.duty.as_ref().ok_or(Reject::Missing("duty"))?;
        let kind = kind(message.r#type).ok_or(Reject::MessageType(message.r#type))?;
        let duty = Duty::new(Slot(duty.slot), duty_kind(duty.r#type)?);
        let round = message.round;
        let prepared_round = message.prepared_round;
        let out_of_range = Reject::Round { round, prepared_round };
        let numbers = (u64::try_from(round).ok().and_then(Round::new), u64::try_from(prepared_round).ok());
        let (Some(round), Some(prepared_round)) = numbers else {
            return Err(out_of_range);
        };
        let source =
            u8::try_from(message.peer_index).ok().filter(|index| usize::from(*index) < self.peers.len());
        let source = source.map(PeerIndex).ok_or(Reject::Signer(message.peer_index))?;
        let message = Message {
            kind,
            source,
            round,
            value: hash_of_field(&message.value_hash),
            prepared_round,
            prepared_value: hash_of_field(&message.prepared_value_hash),
            justification: Vec::new(),
            wire: Arc::from(signed),
        };
        Ok((duty, message))
    }

    fn decode_values(&self, kind: DutyKind, encoded: &[&[u8]]) -> Result<Vec<Value>, Reject> {
        let value = |any: &&[u8]| match any::decode(any)? {
            (type_url, value) if type_url == type_of(kind) => self.value(kind, value),
            (other, _) => Err(Reject::ValueType(other.chars().take(80).collect())),
        };
        encoded.iter().map(value).collect()
    }
}

fn kind(number: i64) -> Option<Kind> {
    let kinds = [Kind::PrePrepare, Kind::Prepare, Kind::Commit, Kind::RoundChange, Kind::Decided];
    kinds.into_iter().find(|kind| *kind as i64 == number)
}

/// Converts a duty type number to a `DutyKind`. Fails if the number is unknown, or if that kind of duty does not use consensus.
pub(crate) fn duty_kind(number: i32) -> Result<DutyKind, Reject> {
    let kind = DutyKind::from_number(i64::from(number)).ok_or(Reject::DutyType(number))?;
    if kind.has_consensus() { Ok(kind) } else { Err(Reject::UnsupportedDuty(kind)) }
}

/// Decodes a hash field. Returns `None` if the field is all zeros or is not 32 bytes long.
fn hash_of_field(bytes: &[u8]) -> Option<Hash> {
    bytes.try_into().ok().map(Hash).filter(|hash| hash.0 != [0; 32])
}

fn named(message: &Message) -> impl Iterator<Item = Hash> {
    let messages = std::iter::once(message).chain(&message.justification);
    messages.flat_map(|message| [message.value, message.prepared_value]).flatten()
}

fn missing_value(message: &Message, values: &[Value]) -> Option<Hash> {
    named(message).find(|hash| !values.iter().any(|value| value.hash == *hash))
}

/// Keeps only the values that a message and its justification refer to. Fails if one of those values was not sent.
fn named_values(message: &Message, mut sent: Vec<Value>) -> Result<Vec<Value>, Reject> {
    if let Some(missing) = missing_value(message, &sent) {
        return Err(Reject::MissingValue(missing));
    }
    sent.sort_by_key(|value| value.hash);
    sent.dedup_by_key(|value| value.hash);
    sent.retain(|value| named(message).any(|hash| hash == value.hash));
    Ok(sent)
}

/// The parts of a received consensus message, not yet decoded.
struct Envelope<'a> {
    message: &'a [u8],
    justification: Vec<&'a [u8]>,
    values: Vec<&'a [u8]>,
}

impl<'a> Envelope<'a> {
    /// Splits an envelope into its parts. It counts them first, so that a hostile message cannot cause large allocations.
    fn read(bytes: &'a [u8], peers: usize) -> Result<Envelope<'a>, Reject> {
        let mut justifications = 0;
        let mut values = 0;
        for field in Fields::of(bytes) {
            match field? {
                Field::Bytes(2, _) => justifications += 1,
                Field::Bytes(3, _) => values += 1,
                _ => {}
            }
        }
        limits::counts(peers, justifications, values)?;
        let mut message = None;
        let mut envelope = Envelope {
            message: &[],
            justification: Vec::with_capacity(justifications),
            values: Vec::with_capacity(values),
        };
        for field in Fields::of(bytes) {
            match field? {
                Field::Bytes(1, bytes) => message = Some(bytes),
                Field::Bytes(2, bytes) => envelope.justification.push(bytes),
                Field::Bytes(3, bytes) => envelope.values.push(bytes),
                _ => {}
            }
        }
        envelope.message = message.ok_or(Reject::Missing("msg"))?;
        Ok(envelope)
    }
}
