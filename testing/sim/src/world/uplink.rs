//! The nodes' uplinks: a message takes the time that its real encoding needs, after all that the node has sent before.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::NodeKey;
use duty::{ConsensusMessage, Duty, PeerMessage, Time, Value};
use eth::Spec;
use qbft::{Draft, Hash, Message};
use wire::charon::{self, Codec};
use wire::phalanx::{encode_message, encode_vote, encode_watermark_query, encode_watermark_reply};

use super::fake::keys;
use super::network::Packet;

/// The uplinks of all nodes. They are alike, and downlinks are not limited.
pub(super) struct Uplinks {
    megabits_per_second: u64,
    spec: Arc<Spec>,
    codec: Codec,
    /// Signs for all nodes, since every signature has the same size.
    key: NodeKey,
    values: BTreeMap<Hash, Value>,
    /// By node: until when its uplink is busy, and how many bytes it has sent.
    nodes: BTreeMap<usize, (Time, u64)>,
}

impl Uplinks {
    pub(super) fn new(megabits_per_second: u64, spec: &Spec, validators: u8) -> Uplinks {
        let spec = Arc::new(spec.clone());
        Uplinks {
            megabits_per_second,
            codec: Codec::new(Vec::new(), Arc::clone(&spec)).with_validators(keys(validators)),
            spec,
            key: NodeKey::from_bytes(&[1; 32]).expect("it is below the order of the curve"),
            values: BTreeMap::new(),
            nodes: BTreeMap::new(),
        }
    }

    /// Queues the packet, and returns when its last byte has left the node.
    pub(super) fn send(&mut self, node: usize, now: Time, packet: &Packet, is_fast: bool) -> Time {
        let bytes = self.size(packet, is_fast) as u64;
        let (busy_until, sent) = self.nodes.entry(node).or_insert((now, 0));
        let duration_ns = 8_000 * bytes / self.megabits_per_second;
        *busy_until = Time(now.max(*busy_until).0.saturating_add_unsigned(duration_ns));
        *sent += bytes;
        *busy_until
    }

    /// How many bytes the node has sent.
    pub(super) fn sent_by(&self, node: usize) -> u64 {
        self.nodes.get(&node).map_or(0, |(_, sent)| *sent)
    }

    /// The size of the packet as a node encodes it, without the overhead of the transport.
    fn size(&mut self, packet: &Packet, is_fast: bool) -> usize {
        match packet {
            Packet::Consensus(ConsensusMessage { duty, message, values }) => {
                let values = values.iter().map(|value| self.encoded(value)).collect();
                let vote = ConsensusMessage { duty: *duty, message: self.signed(*duty, message), values };
                if is_fast { encode_vote(&vote, true).len() } else { charon::encode_consensus(&vote).len() }
            }
            Packet::Message(PeerMessage::Value { duty, value }) => {
                encode_message(&PeerMessage::Value { duty: *duty, value: self.encoded(value) }).len()
            }
            Packet::Message(message) => encode_message(message).len(),
            Packet::Partials(set) if is_fast => self.codec.encode_bundle(set).len(),
            Packet::Partials(set) => self.codec.encode_partials(set).len(),
            Packet::WatermarkQuery { query, .. } => encode_watermark_query(query).len(),
            Packet::WatermarkReply(reply) => encode_watermark_reply(reply).len(),
        }
    }

    fn encoded(&mut self, value: &Value) -> Value {
        self.values
            .entry(value.hash)
            .or_insert_with(|| Value { hash: value.hash, ..charon::value(&self.spec, value.content.clone()) })
            .clone()
    }

    fn signed(&self, duty: Duty, message: &Message) -> Message {
        let Message { kind, round, value, prepared_round, prepared_value, .. } = *message;
        let justification = message.justification.iter().map(|entry| self.signed(duty, entry)).collect();
        charon::sign(
            &self.key,
            message.source,
            duty,
            Draft { kind, round, value, prepared_round, prepared_value, justification },
        )
    }
}
