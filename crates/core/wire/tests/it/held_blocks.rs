//! Blocks whose payload a node holds, and bare block roots: they have encodings, and Charon's protocols refuse them.

use std::sync::Arc;

use duty::{ConsensusMessage, Content, Duty, DutyKind, Signed, Value};
use eth::containers::gloas::SELF_BUILD;
use eth::containers::minimal::gloas::BeaconBlock;
use eth::{Address, Container, EnvelopeSummary, Fork, Preset, Proposal, Root, Slot};
use fixtures::samples::{draft, group_key, key, keys, proposal, spec};
use qbft::{Kind, PeerIndex};
use wire::charon::{self, Codec};
use wire::{Reject, phalanx};

use crate::partials::{SIGNATURE, only, set_of, single};
use crate::values::set;

const BAD_HEADER: Reject = Reject::Malformed("block header");

fn codec() -> Codec {
    Codec::new(keys(4), Arc::new(spec()))
}

fn header(fork: u8, form: u8) -> [u8; 13] {
    [fork, 0, 0, 0, 0, 0, 0, 0, form, 13, 0, 0, 0]
}

fn held_in_fulu() -> Proposal {
    proposal(9).blind().expect("it has its payload")
}

fn held_in_gloas() -> Proposal {
    let mut block = BeaconBlock::default();
    block.body.signed_execution_payload_bid.message.builder_index = SELF_BUILD;
    let summary = EnvelopeSummary { root: Root([3; 32]), fee_recipient: Address([4; 20]), is_empty: true };
    Proposal::from_held_ssz(Preset::Minimal, Fork::Gloas, &block.to_ssz(), Some(summary))
        .expect("it is self-built")
}

fn value(block: Proposal) -> Value {
    charon::value(&spec(), Content::Proposer { key: group_key(1), proposal: block.into() })
}

fn set_with(entry: &[&[u8]]) -> Vec<u8> {
    set(&[(&group_key(1).to_string(), &entry.concat())])
}

#[test]
fn a_held_block_has_form_two_and_from_gloas_on_a_summary() {
    let (fulu, gloas) = (held_in_fulu(), held_in_gloas());
    let of_fulu = set_with(&[&header(6, 2), fulu.to_ssz()]);
    let of_gloas = set_with(&[&header(7, 2), &[3; 32], &[4; 20], &[1], gloas.to_ssz()]);
    for (block, bytes) in [(fulu, of_fulu), (gloas, of_gloas)] {
        let sent = value(block.clone());
        assert_eq!(*sent.bytes, *bytes);
        let received = codec().value(DutyKind::Proposer, &bytes).expect("a sound value");
        assert_eq!(received.hash, sent.hash);
        assert!(matches!(received.content, Content::Proposer { proposal, .. } if *proposal == block));
        assert_ne!(value(block.without_payload()).hash, sent.hash, "a builder's block is another value");
    }
}

#[test]
fn a_held_block_of_gloas_has_one_encoding_and_no_builder() {
    let decode = |flag: u8, ssz: &[u8]| {
        codec().value(DutyKind::Proposer, &set_with(&[&header(7, 2), &[3; 52], &[flag], ssz])).map(drop)
    };
    assert_eq!(decode(0, held_in_gloas().to_ssz()), Ok(()));
    assert_eq!(decode(2, held_in_gloas().to_ssz()), Err(Reject::Malformed("summary of a payload envelope")));
    assert!(matches!(decode(0, &BeaconBlock::default().to_ssz()), Err(Reject::Content(_))));
}

#[test]
fn only_the_fast_protocol_takes_a_vote_for_a_held_block() {
    for value in [held_in_fulu(), held_in_gloas()].map(value) {
        let duty = Duty::new(Slot(9), DutyKind::Proposer);
        let message = charon::sign(&key(1), PeerIndex(1), duty, draft(Kind::PrePrepare, Some(&value)));
        let vote = ConsensusMessage { duty, message, values: vec![value] };
        assert!(!charon::can_encode(&vote));
        // One codec, so that the value is in its cache the second time.
        let codec = codec();
        let received = codec.vote(&phalanx::encode_vote(&vote, true)).expect("a sound vote");
        assert_eq!(received.values[0].hash, vote.values[0].hash);
        assert_eq!(codec.consensus_message(&charon::encode_consensus(&vote)).err(), Some(BAD_HEADER));
    }
}

#[test]
fn a_signed_block_is_never_held() {
    let signed = held_in_fulu().sign(SIGNATURE).to_ssz();
    let entry = |form| only(&set_of(1, &[&header(6, form)[..], &signed].concat())).map(drop);
    assert_eq!([entry(1), entry(2)], [Ok(()), Err(BAD_HEADER)]);
}

#[test]
fn a_bare_block_root_is_recorded_but_not_taken_from_a_peer_in_charons_encoding() {
    let signed = Signed::BlockRoot { slot: Slot(33), root: Root([3; 32]) };
    let bytes = codec().encode_partials(&single(DutyKind::Proposer, signed));
    assert_eq!(bytes, set_of(1, &[&b"root"[..], &33u64.to_le_bytes(), &[3; 32], &SIGNATURE.0].concat()));
    let recorded = only(&bytes).expect("a sound entry");
    assert!(matches!(recorded.signed, Signed::BlockRoot { slot: Slot(33), root } if root == Root([3; 32])));
    let received = codec().received_partial_set(&bytes, PeerIndex(1)).expect("the set is sound");
    assert!(received.set.partials.is_empty());
    assert_eq!(received.refused, [(group_key(5).to_string(), BAD_HEADER)]);
}
