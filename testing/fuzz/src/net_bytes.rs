//! Messages of peers.

use duty::priority::{PeerPriorities, Topic};
use duty::{
    AttestationEpochs, Duty, DutyKind, InstanceId, Signed, Time, Watermark, WatermarkQuery, WatermarkReply,
    Watermarks,
};
use eth::{Epoch, Root, Slot};
use qbft::PeerIndex;
use wire::ceremony::Channel;
use wire::fuzzing::{self, RawMessage};
use wire::{Reject, charon, phalanx};

use crate::chain::{Choices, NODES, codec, group_key, node_key, spec};
use crate::samples::{partials as partial_set, round_change, signed as signed_kinds, values};

pub(crate) const SLOT: u64 = 9;

pub(crate) fn frame(bytes: &[u8]) {
    net::fuzzing::frame(bytes, 4 << 10);
    net::fuzzing::frame(bytes, 32 << 20);
}

pub(crate) fn frame_seeds() -> Vec<Vec<u8>> {
    let long = [vec![0x80, 0x20], vec![7; 4096]].concat();
    vec![vec![0], b"\x05hello".to_vec(), long, vec![0xff; 10], vec![0xff, 0xff, 0xff, 0x0f, 1]]
}

pub(crate) fn peer_info(bytes: &[u8]) {
    fuzzing::peer_info(bytes);
}

pub(crate) fn peer_info_seeds() -> Vec<Vec<u8>> {
    vec![fuzzing::peer_info_sample()]
}

pub(crate) fn preferences(bytes: &[u8]) {
    fuzzing::priorities(bytes);
}

pub(crate) fn preferences_seeds() -> Vec<Vec<u8>> {
    let topic = |topic: &str, priorities: &[&str]| Topic {
        topic: topic.to_owned(),
        priorities: priorities.iter().map(|priority| (*priority).to_owned()).collect(),
    };
    let preferences = PeerPriorities {
        peer_id: "16Uiu2HAmCge1MCtSGYsadDPDm1Su5nNBDnjiJvEyiuLBmXUwQVL5".to_owned(),
        duty: Duty::new(Slot(SLOT), DutyKind::InfoSync),
        topics: vec![topic("version", &["v1.11", "v1.10"]), topic("proposal", &["full"]), topic("", &[])],
    };
    vec![charon::encode_priorities(&charon::sign_priorities(&node_key(0), preferences))]
}

pub(crate) fn registrations(bytes: &[u8]) {
    fuzzing::registrations(bytes);
}

/// Any 180 bytes are a registration.
pub(crate) fn registrations_seeds() -> Vec<Vec<u8>> {
    vec![vec![1; 180], vec![2; 360]]
}

pub(crate) fn consensus(bytes: &[u8]) {
    let Ok(message) = codec().consensus_message(bytes) else { return };
    assert!(charon::can_encode(&message));
    let again = charon::encode_consensus(&message);
    let again = codec().consensus_message(&again).expect("what was read is written and read again");
    assert_eq!(again.message, message.message);
    assert_eq!(again.duty, message.duty);
}

pub(crate) fn consensus_seeds() -> Vec<Vec<u8>> {
    let encoded =
        |(kind, value)| charon::encode_consensus(&round_change(Duty::new(Slot(SLOT), kind), &value));
    values(SLOT).into_iter().map(encoded).collect()
}

/// A consensus message with random fields, signed by the peer that it names or by another.
pub(crate) fn signed(bytes: &[u8]) {
    let mut choices = Choices(bytes);
    let (kind, good) = values(SLOT).swap_remove(usize::from(choices.byte()) % 5);
    let signer = choices.byte() % NODES;
    let duty = (choices.about(SLOT), choices.about(u64::from(kind.number())) as i32);
    let hash = |choice: u8, bytes: &[u8]| match choice {
        0..=127 => good.hash.0.to_vec(),
        128..=223 => vec![0; 32],
        _ => bytes.to_vec(),
    };
    let mut words = |likely_kind: u64| RawMessage {
        kind: choices.about(likely_kind) as i64,
        duty,
        peer: choices.about(u64::from(signer)) as i64,
        round: choices.about(2) as i64,
        prepared_round: choices.about(u64::from(likely_kind == 4)) as i64,
        value_hash: hash(choices.byte(), &[1; 31]),
        prepared_value_hash: hash(choices.byte(), &[]),
    };
    let message = words(4).signed(&node_key(signer));
    let justification: Vec<Vec<u8>> = (0..3).map(|_| words(2).signed(&node_key(signer))).collect();
    let sent = match choices.byte() {
        0..=127 => good.bytes.to_vec(),
        _ => choices.0.to_vec(),
    };
    let envelope = fuzzing::envelope(&message, &justification, &[sent]);
    if let Err(reject) = codec().consensus_message(&envelope) {
        let is_shown = reject.to_string();
        assert!(!is_shown.is_empty() && !matches!(reject, Reject::NotCanonical("a signed message")));
    }
    consensus(&envelope);
}

pub(crate) fn signed_seeds() -> Vec<Vec<u8>> {
    (0..5).flat_map(|kind| [vec![kind], vec![kind, 3, 0, 0, 0, 0, 0, 0, 200, 0]]).collect()
}

/// The kind of a duty, and a value to agree on as it is encoded.
pub(crate) fn value(bytes: &[u8]) {
    let mut choices = Choices(bytes);
    let kind = choices.of(&DutyKind::ALL);
    let Ok(value) = codec().value(kind, choices.0) else { return };
    let ours = charon::value(&spec(), value.content);
    let again = codec().value(kind, &ours.bytes).expect("what was read is written and read again");
    assert_eq!(again.hash, ours.hash);
    assert_eq!(charon::hash_encoding(&ours.bytes), ours.hash.0);
}

pub(crate) fn value_seeds() -> Vec<Vec<u8>> {
    let seed =
        |(kind, value): (DutyKind, duty::Value)| [vec![number_of(kind)], value.bytes.to_vec()].concat();
    values(SLOT).into_iter().map(seed).collect()
}

/// The peer that sends, and its partial signatures.
pub(crate) fn partials(bytes: &[u8]) {
    let mut choices = Choices(bytes);
    let from = PeerIndex(choices.byte() % NODES);
    let Ok(decoded) = codec().partial_set(choices.0, from) else { return };
    for partial in decoded.set.partials.values() {
        let _ = partial.signed.signing_root(&spec());
    }
    if decoded.set.partials.is_empty() {
        return;
    }
    let ours = codec().encode_partials(&decoded.set);
    let again = codec().partial_set(&ours, from).expect("what was read is written and read again");
    assert!(again.refused.is_empty(), "{:?}", again.refused);
    assert_eq!(codec().encode_partials(&again.set), ours);
}

pub(crate) fn partials_seeds() -> Vec<Vec<u8>> {
    let encoded = |(kind, signed)| {
        let set = partial_set(3, SLOT, kind, signed, 1);
        [vec![3], codec().encode_partials(&set)].concat()
    };
    let root = (DutyKind::Proposer, Signed::BlockRoot { slot: Slot(SLOT), root: Root([1; 32]) });
    signed_kinds(SLOT).into_iter().chain([root]).map(encoded).collect()
}

/// The number of a channel, and what arrives on it in a key ceremony.
pub(crate) fn ceremony(bytes: &[u8]) {
    let mut choices = Choices(bytes);
    let channel = Channel::from_number(choices.byte()).unwrap_or(Channel::Endorse);
    fuzzing::ceremony(channel, choices.0);
}

pub(crate) fn ceremony_seeds() -> Vec<Vec<u8>> {
    let seed = |(channel, bytes): (Channel, Vec<u8>)| [vec![channel.number()], bytes].concat();
    fuzzing::ceremony_samples().into_iter().map(seed).collect()
}

pub(crate) fn watermarks(bytes: &[u8]) {
    if let Ok(query) = phalanx::decode_watermark_query(bytes) {
        assert_eq!(phalanx::decode_watermark_query(&phalanx::encode_watermark_query(&query)), Ok(query));
    }
    if let Ok(reply) = phalanx::decode_watermark_reply(bytes) {
        assert_eq!(phalanx::decode_watermark_reply(&phalanx::encode_watermark_reply(&reply)), Ok(reply));
    }
}

pub(crate) fn watermark_seeds() -> Vec<Vec<u8>> {
    let instance = InstanceId { began: Time(-1), nonce: [7; 16] };
    let query = WatermarkQuery { instance, echo: Some(Time(300)), wants_watermarks: true };
    let vote = AttestationEpochs { source: Epoch(0), target: Epoch(300) };
    let seen = Watermarks::from([
        (group_key(1), Watermark { vote: Some(vote), block: None }),
        (group_key(2), Watermark { vote: None, block: Some(Slot(SLOT)) }),
    ]);
    let responded = WatermarkReply {
        at: Time(5),
        seen: Some(seen),
        since: Some(Time(1)),
        linked_since: Some(Time(2)),
        duplicate: Some(instance),
    };
    let unqueried =
        WatermarkReply { at: Time(5), seen: None, since: None, linked_since: None, duplicate: None };
    vec![
        phalanx::encode_watermark_query(&query),
        phalanx::encode_watermark_reply(&responded),
        phalanx::encode_watermark_reply(&unqueried),
    ]
}

fn number_of(kind: DutyKind) -> u8 {
    let position = DutyKind::ALL.iter().position(|other| *other == kind);
    position.expect("every kind is among all").try_into().expect("there are few")
}
