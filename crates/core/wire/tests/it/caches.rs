//! Tests that a codec with a cached message or value returns the same results as a new codec, even for input that differs in a single byte.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use duty::priority::{CommonPriorities, PeerPriorities, SignedPriorities, Topic};
use duty::{ConsensusMessage, Content, Duty, DutyKind, Value};
use eth::{PayloadAttestationData, Preset, Slot};
use fixtures::samples::{
    aggregate, attester_value, contribution, draft, group_key, key, keys, proposer_value, spec,
};
use qbft::{Kind, PeerIndex};
use wire::charon::{self, Codec};

fn priorities(peer: u8) -> SignedPriorities {
    let preferences = PeerPriorities {
        peer_id: charon::peer_id(&key(peer).public_key()),
        duty: Duty::new(Slot(9), DutyKind::InfoSync),
        topics: vec![Topic { topic: "proposal".to_owned(), priorities: vec!["full".to_owned()] }],
    };
    charon::sign_priorities(&key(peer), preferences)
}

fn value_of(kind: DutyKind) -> Value {
    fn of_one<T>(item: T) -> Arc<BTreeMap<::cluster::GroupKey, T>> {
        Arc::new([(group_key(1), item)].into())
    }
    let content = match kind {
        DutyKind::Attester => return attester_value(9),
        DutyKind::Proposer => return proposer_value(9),
        DutyKind::Aggregator => Content::Aggregator(of_one(aggregate(Preset::Minimal, 9))),
        DutyKind::SyncContribution => {
            Content::SyncContribution(of_one(vec![contribution(Preset::Minimal, 9, 1)]))
        }
        DutyKind::PayloadAttestation => {
            Content::PayloadAttestation(of_one(PayloadAttestationData::default()))
        }
        DutyKind::InfoSync => Content::Priorities(Arc::new(CommonPriorities {
            reports: vec![priorities(1)],
            topics: Vec::new(),
        })),
        other => panic!("{other} needs a sample value"),
    };
    charon::value(&spec(), content)
}

fn agreed_kinds() -> impl Iterator<Item = DutyKind> {
    DutyKind::ALL.into_iter().filter(|kind| kind.has_consensus())
}

/// Each byte changed by itself, the last one left out, and one added.
fn nearly(bytes: &[u8]) -> Vec<Vec<u8>> {
    let changed = (0..bytes.len()).map(|place| {
        let mut changed = bytes.to_vec();
        changed[place] ^= 1;
        changed
    });
    changed.chain([bytes[..bytes.len() - 1].to_vec(), [bytes, &[0]].concat()]).collect()
}

/// Each mutated input is read twice, to also catch a rejection that is cached as a success.
fn assert_reads_as_a_new_codec<T: PartialEq + Debug>(
    known: &[u8],
    read: impl Fn(&Codec, &[u8]) -> Option<T>,
) {
    let (keys, spec) = (keys(4), Arc::new(spec()));
    let new = || Codec::new(keys.clone(), Arc::clone(&spec));
    let used = new();
    for (number, other) in nearly(known).iter().enumerate() {
        assert!(read(&used, known).is_some(), "the sample is sound");
        let plain = read(&new(), other);
        for _ in 0..2 {
            assert_eq!(read(&used, other), plain, "change {number} of {} bytes", known.len());
        }
    }
}

#[test]
fn a_known_value_of_any_kind_stands_for_no_other_bytes() {
    for kind in agreed_kinds() {
        let read = |codec: &Codec, bytes: &[u8]| {
            codec.value(kind, bytes).ok().map(|value| (value.hash, value.bytes))
        };
        assert_reads_as_a_new_codec(&value_of(kind).bytes, read);
    }
}

#[test]
fn a_known_value_is_not_known_as_one_of_another_kind() {
    let new = || Codec::new(keys(4), Arc::new(spec()));
    for kind in agreed_kinds() {
        let (used, value) = (new(), value_of(kind));
        used.value(kind, &value.bytes).expect("the sample is sound");
        for other in DutyKind::ALL {
            let read =
                |codec: &Codec| codec.value(other, &value.bytes).map(|value| format!("{:?}", value.content));
            assert_eq!(read(&used), read(&new()), "{kind} as {other}");
        }
    }
}

#[test]
fn a_verified_message_vouches_for_no_other_whether_it_is_sent_or_in_a_justification() {
    let (duty, value) =
        (Duty::new(Slot(9), DutyKind::PayloadAttestation), value_of(DutyKind::PayloadAttestation));
    let commit = charon::sign(&key(1), PeerIndex(1), duty, draft(Kind::Commit, Some(&value)));
    let proof = qbft::Draft { justification: vec![commit], ..draft(Kind::Decided, Some(&value)) };
    let message = charon::sign(&key(2), PeerIndex(2), duty, proof);
    let sent = charon::encode_consensus(&ConsensusMessage { duty, message, values: vec![value] });
    let read = |codec: &Codec, bytes: &[u8]| {
        codec.consensus_message(bytes).ok().map(|read| charon::encode_consensus(&read))
    };
    assert_reads_as_a_new_codec(&sent, read);
}

#[test]
fn verified_preferences_vouch_for_no_others() {
    let read = |codec: &Codec, bytes: &[u8]| codec.priorities(bytes, PeerIndex(1)).ok();
    assert_reads_as_a_new_codec(&charon::encode_priorities(&priorities(1)), read);
}
