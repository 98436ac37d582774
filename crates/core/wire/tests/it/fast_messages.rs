//! Votes and unsigned messages of the fast protocol: their bytes, and what is refused.

use std::sync::Arc;

use duty::{ConsensusMessage, Duty, DutyKind, PeerMessage, PeerStatus, SyncHead};
use eth::containers::minimal::gloas::BlockContents;
use eth::{Fork, Proposal, Root, Slot};
use fixtures::samples::{attester, attester_value, draft, key, keys, prepare, proposal, spec, status};
use qbft::limits::Excess;
use qbft::{Draft, Hash, Kind, PeerIndex, Round, Time};
use wire::Reject;
use wire::charon::{self, Codec};
use wire::phalanx::{encode_message, encode_vote, is_vote};

fn codec() -> Codec {
    Codec::new(keys(4), Arc::new(spec()))
}

pub(crate) fn sized(bytes: &[u8]) -> Vec<u8> {
    let mut buffer = unsigned_varint::encode::usize_buffer();
    [unsigned_varint::encode::usize(bytes.len(), &mut buffer), bytes].concat()
}

fn pin(message: &PeerMessage, bytes: &[u8]) {
    assert_eq!(encode_message(message), bytes);
    assert!(!is_vote(bytes));
    let decoded = codec().peer_message(bytes).expect("a sound message");
    assert_eq!(format!("{decoded:?}"), format!("{message:?}"));
}

fn rejection(bytes: &[u8]) -> Reject {
    codec().peer_message(bytes).expect_err("it is refused")
}

fn round_change() -> ConsensusMessage {
    let value = attester_value(9);
    let draft = Draft {
        round: Round::FIRST.next(),
        prepared_round: 1,
        prepared_value: Some(value.hash),
        justification: (0..3).map(|from| prepare(from, 9).message).collect(),
        ..draft(Kind::RoundChange, None)
    };
    let message = charon::sign(&key(0), PeerIndex(0), attester(9), draft);
    ConsensusMessage { duty: attester(9), message, values: vec![value] }
}

#[test]
fn a_vote_is_its_signed_bytes_and_has_its_value_only_if_requested() {
    let sent = prepare(1, 9);
    let bare = [&[1][..], &sized(&sent.message.wire), &[0]].concat();
    let with_value = [&bare[..], &sent.values[0].bytes].concat();
    for (sends_value, bytes) in [(false, bare), (true, with_value)] {
        assert_eq!(encode_vote(&sent, sends_value), bytes);
        assert!(is_vote(&bytes));
        let received = codec().vote(&bytes).expect("a sound vote");
        assert_eq!((received.duty, &received.message), (sent.duty, &sent.message));
        let hashes: Vec<Hash> = received.values.iter().map(|value| value.hash).collect();
        assert_eq!(hashes, Vec::from_iter(sent.message.value.filter(|_| sends_value)));
    }
}

#[test]
fn a_justification_travels_without_its_values() {
    let sent = round_change();
    let entries: Vec<u8> = sent.message.justification.iter().flat_map(|entry| sized(&entry.wire)).collect();
    let bytes = [&[1][..], &sized(&sent.message.wire), &[3], &entries].concat();
    assert_eq!(encode_vote(&sent, true), bytes);
    let received = codec().vote(&bytes).expect("a sound vote");
    assert_eq!((&received.message, received.values.len()), (&sent.message, 0));
}

#[test]
fn a_vote_with_a_value_that_it_does_not_name_is_refused() {
    for vote in [prepare(1, 9), round_change()] {
        let bytes = [&encode_vote(&vote, false)[..], &attester_value(10).bytes].concat();
        assert_eq!(codec().vote(&bytes).err(), Some(Reject::ValueHash));
    }
}

#[test]
fn votes_are_verified_as_in_charons_encoding() {
    let rejection = |vote: &ConsensusMessage| codec().vote(&encode_vote(vote, false)).err();
    let mut forged = prepare(1, 9);
    forged.message =
        charon::sign(&key(2), PeerIndex(1), attester(9), draft(Kind::Prepare, forged.values.first()));
    assert_eq!(rejection(&forged), Some(Reject::Signature(PeerIndex(1))));
    let mut foreign = round_change();
    foreign.message.justification[0] = prepare(0, 10).message;
    assert_eq!(rejection(&foreign), Some(Reject::ForeignJustification));
    let mut long = round_change();
    long.message.justification = vec![prepare(0, 9).message; 9];
    assert_eq!(rejection(&long), Some(Excess::Justifications { have: 9, limit: 8 }.into()));
}

#[test]
fn a_vote_without_its_value_does_not_exist_in_charons_encoding() {
    for whole in [prepare(1, 9), round_change()] {
        assert!(charon::can_encode(&whole));
        let bare = ConsensusMessage { values: Vec::new(), ..whole.clone() };
        assert!(!charon::can_encode(&bare));
        let rejection = codec().consensus_message(&charon::encode_consensus(&bare)).err();
        assert_eq!(rejection, Some(Reject::MissingValue(whole.values[0].hash)));
    }
}

#[test]
fn a_status_has_23_bytes() {
    let times = [8, 7, 6, 5, 4, 3, 2, 1, 254, 255, 255, 255, 255, 255, 255, 255];
    let bytes = [&[2, 2][..], &times, &[0x81, 0x80, 0x80, 0x08], &[0]].concat();
    assert_eq!(bytes.len(), 23);
    pin(&PeerMessage::Status(status()), &bytes);
}

#[test]
fn a_status_names_failed_duties_and_leaves_out_what_is_unknown() {
    let failed = vec![attester(300), Duty::new(Slot(5), DutyKind::Proposer)];
    let status = PeerStatus {
        votes_from: None,
        failed,
        needs_full_blocks: true,
        has_slow_lines: false,
        is_leaving: false,
        next_in_ms: 0,
        sent_at: Time(1),
        echo: None,
    };
    pin(&PeerMessage::Status(status), &[2, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 2, 0xac, 0x02, 1, 5]);
}

#[test]
fn slow_lines_are_flag_4_of_a_status() {
    let status =
        PeerStatus { votes_from: None, has_slow_lines: true, sent_at: Time(1), echo: None, ..status() };
    pin(&PeerMessage::Status(status), &[2, 4, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn leaving_is_flag_8_of_a_status() {
    let status = PeerStatus { votes_from: None, is_leaving: true, sent_at: Time(1), echo: None, ..status() };
    pin(&PeerMessage::Status(status), &[2, 8, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn flag_16_of_a_status_appends_the_time_until_the_next() {
    let status = PeerStatus { votes_from: None, next_in_ms: 6_000, sent_at: Time(1), echo: None, ..status() };
    pin(&PeerMessage::Status(status), &[2, 16, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x70, 0x17]);
}

#[test]
fn what_a_later_version_adds_to_a_status_is_ignored_up_to_a_limit() {
    // An unknown flag, an unknown kind of duty, and further fields.
    let later = |more: usize| [&[2, 0x80][..], &[0; 8], &[0, 2, 99, 7, 2, 7], &vec![1; more]].concat();
    let Ok(PeerMessage::Status(status)) = codec().peer_message(&later(4096)) else { panic!("a status") };
    assert_eq!((status.failed, status.needs_full_blocks), (vec![attester(7)], false));
    assert!(matches!(rejection(&later(4097)), Reject::Malformed(_)));
}

#[test]
fn a_status_with_more_than_eight_failed_duties_is_refused() {
    let bytes = [&[2, 0][..], &[0; 8], &[0, 9], &[2, 7].repeat(9)].concat();
    assert_eq!(rejection(&bytes), Reject::TooManyEntries { limit: 8 });
}

#[test]
fn a_report_of_more_than_64_slashed_validators_is_refused() {
    assert_eq!(rejection(&[&[11, 65][..], &[1; 65]].concat()), Reject::TooManyEntries { limit: 64 });
}

fn small_messages() -> [(PeerMessage, Vec<u8>); 9] {
    let evidence = |slot, validator, kind| duty::Evidence {
        slot: Slot(slot),
        validator: eth::ValidatorIndex(validator),
        kind,
    };
    let report = duty::EvidenceReport {
        seen: [
            evidence(8, 5, duty::EvidenceKind::DoubleVote),
            evidence(9, 300, duty::EvidenceKind::ForeignAttestation),
        ]
        .into(),
        confirmed: [evidence(7, 6, duty::EvidenceKind::ForeignBlock)].into(),
    };
    let (duty, root) = (attester(300), Root([6; 32]));
    let keeper =
        |kind| PeerMessage::Keeper { duty: Duty::new(Slot(9), kind), messages: vec![vec![7, 8], vec![]] };
    let head = |slot| PeerMessage::SyncHead { slot: Slot(9), head: SyncHead { root, slot } };
    [
        (PeerMessage::Skip { duty, round: Round::FIRST.next() }, vec![3, 2, 0xac, 0x02, 2]),
        (
            PeerMessage::ValueRequest { duty, hash: Hash([5; 32]) },
            [&[4, 2, 0xac, 0x02][..], &[5; 32]].concat(),
        ),
        (head(Some(Slot(8))), [&[7, 9][..], &[6; 32], &[9]].concat()),
        (PeerMessage::BlockRequest { slot: Slot(9), root }, [&[9, 9][..], &[6; 32]].concat()),
        (head(None), [&[7, 9][..], &[6; 32], &[0]].concat()),
        (PeerMessage::Slashed([5, 300].map(eth::ValidatorIndex).into()), vec![11, 2, 5, 0xac, 0x02]),
        (PeerMessage::Evidence(report), vec![12, 2, 1, 8, 5, 3, 9, 0xac, 0x02, 1, 2, 7, 6]),
        (keeper(DutyKind::Attester), vec![13, 2, 9, 2, 2, 7, 8, 0]),
        (keeper(DutyKind::Payload), vec![13, DutyKind::Payload.number(), 9, 2, 2, 7, 8, 0]),
    ]
}

#[test]
fn skips_requests_and_heads_have_fixed_fields() {
    for (message, bytes) in small_messages() {
        pin(&message, &bytes);
        assert!(matches!(rejection(&[&bytes[..], &[0]].concat()), Reject::Malformed(_)));
    }
}

#[test]
fn a_message_that_is_cut_off_is_refused() {
    let messages = small_messages().map(|(_, bytes)| bytes);
    for bytes in messages.into_iter().chain([encode_message(&PeerMessage::Status(status()))]) {
        assert!((0..bytes.len()).all(|length| matches!(rejection(&bytes[..length]), Reject::Malformed(_))));
    }
    let (vote, codec) = (encode_vote(&round_change(), false), codec());
    assert!((0..vote.len()).all(|length| codec.vote(&vote[..length]).is_err()));
}

#[test]
fn unknown_types_duties_without_consensus_and_impossible_rounds_are_refused() {
    assert_eq!(rejection(&[14, 1, 2]), Reject::FrameType(14));
    assert_eq!(rejection(&[&[12, 17][..], &[1; 52]].concat()), Reject::TooManyEntries { limit: 16 });
    assert_eq!(rejection(&[3, 99, 9, 2]), Reject::DutyType(99));
    assert_eq!(rejection(&[3, 7, 9, 2]), Reject::UnsupportedDuty(DutyKind::Randao));
    assert!(matches!(rejection(&[3, 2, 9, 0]), Reject::Round { .. }));
    assert!(matches!(rejection(&[&[3, 2, 9][..], &[0xff; 9], &[1]].concat()), Reject::Round { .. }));
}

#[test]
fn a_value_follows_its_hash_and_must_have_it() {
    let value = attester_value(9);
    let bytes = |hash: Hash| [&[5, 2, 9][..], &hash.0, &value.bytes].concat();
    pin(&PeerMessage::Value { duty: attester(9), value: value.clone() }, &bytes(value.hash));
    assert_eq!(rejection(&bytes(attester_value(10).hash)), Reject::ValueHash);
}

#[test]
fn a_payload_travels_without_its_blobs() {
    let mut contents = BlockContents::default();
    let bare = Proposal::new(Fork::Gloas, &contents).expect("Gloas has such blocks");
    contents.blobs.push(Default::default()).expect("there is room for a blob");
    let whole = Proposal::new(Fork::Gloas, &contents).expect("Gloas has such blocks");
    let bytes = [&[6, 7][..], bare.to_ssz()].concat();
    assert_eq!(encode_message(&PeerMessage::Payload(whole.into())), bytes);
    pin(&PeerMessage::Payload(bare.into()), &bytes);
}

#[test]
fn a_whole_block_travels_with_its_blobs() {
    let mut contents = eth::containers::minimal::fulu::BlockContents::default();
    contents.blobs.push(Default::default()).expect("there is room for a blob");
    let whole = Proposal::new(Fork::Fulu, &contents).expect("Fulu has such blocks");
    let bytes = [&[10, 6][..], whole.to_ssz()].concat();
    assert!(bytes.len() > 128 << 10);
    pin(&PeerMessage::WholeBlock(whole.into()), &bytes);
}

#[test]
fn a_payload_of_a_fork_before_gloas_is_refused() {
    let bytes = encode_message(&PeerMessage::Payload(proposal(9).into()));
    assert_eq!(rejection(&bytes), Reject::Malformed("payload: its fork has no envelopes"));
}
