//! What the fast protocol adds to recordings.

use std::path::Path;
use std::sync::Arc;

use cluster::{GroupKey, NodeKey};
use duty::{
    ClientQuery, ConsensusMessage, ConsensusRules, Content, Duty, DutyKind, FetchInfo, Input, Output,
    PeerMessage, PeerStatus, RequestId, SyncHead, Time, Value,
};
use eth::containers::minimal::fulu::BlockContents;
use eth::{Fork, Preset, Proposal, PublicKeyBytes, Root, Slot};
use qbft::{Draft, Kind, PeerIndex, Round};
use wire::charon::{Codec, sign, value};
use wire::phalanx::{encode_message, encode_vote};

use super::{lock, recorder_config, spec, the_file, unpacked};
use crate::RecorderConfig;
use crate::input_copy::InputCopy;
use crate::line::Recorded;
use crate::replay::replay;
use crate::schema::{Bytes, Line};
use crate::writer::Writer;

const BLOCK: Duty = Duty { slot: Slot(0), kind: DutyKind::Proposer };

fn node_key() -> NodeKey {
    NodeKey::from_bytes(&[1; 32]).expect("a small number")
}

fn is_written_as(input: &Input, line: &str, bytes: &[&[u8]]) {
    let codec = Codec::new(vec![node_key().public_key(); 4], spec(Preset::Minimal).into());
    let hex = |bytes: &[u8]| serde_json::to_string(&Bytes(bytes.to_vec())).expect("text");
    let line = bytes.iter().fold(line.to_owned(), |line, bytes| line.replacen("BYTES", &hex(bytes), 1));
    assert_eq!(serde_json::to_string(&InputCopy::of(input).line(&codec)).expect("text"), line);
    let read = serde_json::from_str::<Line>(&line).expect("a line").input(Preset::Minimal, &codec);
    let Recorded::Input(read) = read.expect("an input") else { panic!("a permit") };
    assert_eq!(format!("{read:?}"), format!("{input:?}"));
}

/// The value of a blinded block, and the whole block.
fn held_block() -> (Value, Arc<Proposal>) {
    let built = Proposal::new(Fork::Fulu, &BlockContents::default()).expect("Fulu has these containers");
    let (proposal, whole) = duty::chain::block_to_propose(built, true);
    let content = Content::Proposer { key: GroupKey(PublicKeyBytes([5; 48])), proposal };
    (value(&spec(Preset::Minimal), content), whole.expect("it was blinded"))
}

fn status(from: u8, sent_at: Time, failed: &[Duty]) -> Input {
    let (votes_from, failed) = (Some(Slot(0)), failed.to_vec());
    let status = PeerStatus {
        votes_from,
        failed,
        needs_full_blocks: false,
        has_slow_lines: false,
        is_leaving: false,
        next_in_ms: 0,
        sent_at,
        echo: Some(sent_at),
    };
    Input::Message { from: PeerIndex(from), message: PeerMessage::Status(status) }
}

#[test]
fn every_message_of_a_peer_keeps_its_line() {
    let input = status(2, Time(0).plus_ms(200_000_000_000), &[]);
    let Input::Message { message, .. } = &input else { panic!("a message") };
    let bytes = encode_message(message);
    assert!(bytes.len() <= 40, "{bytes:?}");
    is_written_as(&input, r#"{"status":[2,BYTES]}"#, &[&bytes]);

    let (value, _) = held_block();
    let with_envelope =
        Proposal::new(Fork::Gloas, &eth::containers::minimal::gloas::BlockContents::default());
    for message in [
        PeerMessage::Skip { duty: BLOCK, round: Round::FIRST.next() },
        PeerMessage::ValueRequest { duty: BLOCK, hash: value.hash },
        PeerMessage::Value { duty: BLOCK, value },
        PeerMessage::Payload(with_envelope.expect("Gloas has these containers").into()),
        PeerMessage::SyncHead { slot: Slot(3), head: SyncHead { root: Root([4; 32]), slot: Some(Slot(2)) } },
    ] {
        let bytes = encode_message(&message);
        is_written_as(
            &Input::Message { from: PeerIndex(2), message },
            r#"{"message":{"from":2,"message":BYTES}}"#,
            &[&bytes],
        );
    }
}

#[test]
fn a_vote_is_recorded_with_exactly_the_values_that_came_with_it() {
    let (value, _) = held_block();
    let draft = Draft {
        kind: Kind::PrePrepare,
        round: Round::FIRST,
        value: Some(value.hash),
        prepared_round: 0,
        prepared_value: None,
        justification: Vec::new(),
    };
    let bare = ConsensusMessage {
        duty: BLOCK,
        message: sign(&node_key(), PeerIndex(2), BLOCK, draft),
        values: Vec::new(),
    };
    let (vote, with_value) =
        (encode_vote(&bare, false), ConsensusMessage { values: vec![value.clone()], ..bare.clone() });
    for (from, message, line) in [
        (2, &bare, r#"{"vote":{"vote":BYTES}}"#),
        (3, &bare, r#"{"from":{"source":3,"input":{"vote":{"vote":BYTES}}}}"#),
        (2, &with_value, r#"{"vote":{"vote":BYTES,"values":[BYTES]}}"#),
    ] {
        is_written_as(
            &Input::Consensus { from: PeerIndex(from), message: message.clone() },
            line,
            &[&vote, &value.bytes],
        );
    }
}

#[test]
fn the_choice_to_gather_proofs_keeps_its_line() {
    is_written_as(&Input::GathersProofs(true), r#"{"gathers_proofs":true}"#, &[]);
}

#[test]
fn the_confirmation_of_restored_shares_keeps_its_line() {
    is_written_as(&Input::SharesConfirmed(true), r#"{"shares_confirmed":true}"#, &[]);
}

#[test]
fn a_blinded_block_and_a_query_for_the_head_keep_their_lines() {
    let (value, whole) = held_block();
    let info = FetchInfo { whole_block: Some(Arc::clone(&whole)), ..FetchInfo::default() };
    let line = r#"{"fetched":{"duty":["0",1],"value":BYTES,"whole_block":[BYTES,0]}}"#;
    is_written_as(
        &Input::Fetched { duty: BLOCK, value: value.clone(), info },
        line,
        &[&value.bytes, whole.to_ssz()],
    );

    let query = ClientQuery::SyncHead { slot: Slot(3), local: Root([4; 32]) };
    let line = r#"{"ask":{"request":1,"question":{"sync_head":{"slot":"3","local":"ROOT"}}}}"#;
    let line = line.replace("ROOT", &Root([4; 32]).to_string());
    is_written_as(&Input::Query { request: RequestId(1), query }, &line, &[]);
}

/// Records inputs at these milliseconds. A new file begins after ten minutes.
fn record(place: &Path, rules: ConsensusRules, inputs: &[(i64, Input)]) {
    let mut writer = Writer::new(RecorderConfig { rules, ..recorder_config(place, lock()) }, Arc::default());
    for (next_job, (at_ms, input)) in (0..).zip(inputs) {
        writer.write(Time(0).plus_ms(*at_ms), next_job, InputCopy::of(input)).expect("written");
    }
    writer.end_file().expect("written");
}

#[test]
fn a_replay_has_the_rules_of_the_header_and_charons_if_it_names_none() {
    let place = tempfile::tempdir().expect("a directory");
    let rules = ConsensusRules { needs_full_blocks: true, ..ConsensusRules::FAST };
    record(place.path(), rules, &[(0, Input::Connected(PeerIndex(2)))]);
    let file = the_file(place.path());
    let announced_needs = || {
        let mut needs = Vec::new();
        let need = |output: &Output| match output {
            Output::SendMessage { message: PeerMessage::Status(status), .. } => {
                Some(status.needs_full_blocks)
            }
            _ => None,
        };
        replay(&file, |step| needs.extend(step.outputs.iter().filter_map(need))).expect("a good recording");
        needs
    };
    assert_eq!(announced_needs(), [true]);
    let earlier = unpacked(&file).replace(r#""protocol":"fast","needs_full_blocks":true,"#, "");
    std::fs::write(&file, earlier).expect("written");
    assert!(announced_needs().is_empty());
}

#[test]
fn a_later_file_begins_with_the_peers_statuses_and_repeated_ones_are_routine() {
    let place = tempfile::tempdir().expect("a directory");
    let connected = [0, 2, 3].map(|peer| (0, Input::Connected(PeerIndex(peer))));
    let statuses = [0, 2, 3].map(|peer| (599_500, status(peer, Time(0), &[])));
    let rest = [
        (599_600, Input::Disconnected(PeerIndex(3))),
        (600_100, status(2, Time(1_000_000), &[])),
        (600_200, status(2, Time(2_000_000), &[BLOCK])),
        (601_100, Input::Tick),
        (602_100, Input::Tick),
    ];
    let inputs: Vec<_> = connected.into_iter().chain(statuses).chain(rest).collect();
    record(place.path(), ConsensusRules::FAST, &inputs);
    let mut steps = Vec::new();
    replay(&the_file(place.path()), |step| steps.push((step.input.clone(), step.is_routine, step.is_fast)))
        .expect("a good recording");
    let expected = [
        ("peer 0 connected", false, false),
        ("peer 2 connected", false, false),
        ("status from peer 0: voting from slot 0", false, false),
        ("status from peer 2: voting from slot 0", false, false),
        ("status from peer 2: voting from slot 0", true, false),
        ("status from peer 2: voting from slot 0; has no value for 0/proposer", false, false),
        ("timer tick", false, true),
        ("timer tick", true, true),
    ];
    assert_eq!(steps, expected.map(|(input, is_routine, is_fast)| (input.to_owned(), is_routine, is_fast)));
}
