//! Recordings made by the recorder itself, and those of released programs, replayed.

mod beacon_nodes;
mod fast_protocol;
mod minute;

use duty::{ClientQuery, RequestId};
use eth::{CommitteeIndex, Fork, Genesis, Preset, SignatureBytes, Slot, Version};
use store::names::RECORD;

use self::minute::Minute;
use super::*;
use crate::input_copy::InputCopy;
use crate::schema::Line;
use crate::writer::Writer;
use crate::{Recorder, RecorderConfig};

fn spec(preset: Preset) -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: Version([0x10, 0, 0x09, 0x10]),
    };
    Spec::local(preset, genesis, 12_000, Fork::Fulu)
}

fn lock() -> Lock {
    let hoodi = cluster::Network::from_name("hoodi").expect("hoodi is known");
    let fees = eth::Address([1; 20]);
    let options = cluster::create::Options::new(hoodi, 4, fees, fees);
    let mut next = 1_u8;
    let mut randomness = |bytes: &mut [u8]| {
        bytes.fill(next);
        next += 1;
    };
    cluster::create(&options, cluster::Secrets::New(1), &mut randomness).expect("a cluster").lock
}

fn recorder_config(place: &Path, lock: Lock) -> RecorderConfig {
    let peers =
        lock.operators().expect("operators").into_iter().map(|operator| operator.public_key).collect();
    RecorderConfig {
        data: store::DataDirectory::at(place),
        minutes: 10,
        version: "1".to_owned(),
        me: PeerIndex(1),
        takes_builders: false,
        min_bid_gwei: 0,
        start: duty::StartState::trusting(),
        rules: ConsensusRules::CHARON,
        beacon_nodes: Default::default(),
        began: Time(0),
        spec: spec(Preset::Minimal).into(),
        lock: lock.into(),
        peers,
    }
}

/// Records these inputs of an engine that starts at 0, and returns the file.
fn record(place: &Path, inputs: &[(i64, Input)]) -> PathBuf {
    let mut writer = Writer::new(recorder_config(place, lock()), Arc::default());
    for (at, input) in inputs {
        writer.write(Time(*at), 0, InputCopy::of(input)).expect("written");
        writer.flush().expect("written");
    }
    writer.end_file().expect("written");
    the_file(place)
}

fn the_file(place: &Path) -> PathBuf {
    recordings(&place.join(RECORD)).expect("recordings").pop().expect("one")
}

fn unpacked(file: &Path) -> String {
    let packed = std::fs::File::open(file).expect("readable");
    String::from_utf8(zstd::decode_all(packed).expect("whole")).expect("text")
}

fn record_again(place: &Path, old: &Path) -> PathBuf {
    let mut lines = Lines::open(old).expect("readable");
    let first = lines.next().expect("a header").expect("readable");
    let header = header(old, &first).expect("a header");
    let lock = Lock::parse(header.lock.as_ref().expect("a lock").get().as_bytes()).expect("a lock");
    let Actor { codec, spec, .. } = Actor::new(&header).expect("an engine");
    let (began, me) = (Time(header.began_ns), PeerIndex(header.me));
    let recorder_config =
        RecorderConfig { spec: Arc::clone(&spec), began, me, ..recorder_config(place, lock) };
    let mut writer = Writer::new(recorder_config, Arc::default());
    for line in lines {
        let entry: Entry = serde_json::from_slice(&line.expect("readable")).expect("an entry");
        let kept = match entry.input {
            permitted @ Line::Permitted { .. } => InputCopy::Line(Box::new(permitted)),
            line => match line.input(spec.preset, &codec).expect("an input") {
                Recorded::Input(input) => InputCopy::of(&input),
                Recorded::Permit(..) => unreachable!("it was kept"),
            },
        };
        writer.write(Time(entry.at), 0, kept).expect("written");
    }
    writer.end_file().expect("written");
    the_file(place)
}

/// What a replay shows: the inputs, and what came of them.
fn steps(file: &Path) -> Vec<(String, String)> {
    let mut steps = Vec::new();
    replay(file, |step| {
        steps.push((format!("{} {}", step.at.0, step.input), without_signatures(step.outputs)));
    })
    .expect("a good recording");
    steps
}

fn without_signatures(outputs: &[Output]) -> String {
    let text = format!("{outputs:?}");
    let parts = text.split("0x").map(|part| match part.find(|digit: char| !digit.is_ascii_hexdigit()) {
        Some(192) => &part[192..],
        _ => part,
    });
    parts.collect()
}

fn inputs() -> Vec<(i64, Input)> {
    let send = Input::Query {
        request: RequestId(3),
        query: ClientQuery::AttestationData { slot: Slot(1), committee: CommitteeIndex(0) },
    };
    vec![
        (0, Input::Tick),
        (1_000, Input::Connected(PeerIndex(2))),
        (12_000_000_000, send),
        (
            13_000_000_000,
            Input::FetchFailed { duty: Duty::new(Slot(1), duty::DutyKind::Attester), source: None },
        ),
        // The query is now due.
        (36_000_000_000, Input::Tick),
    ]
}

#[test]
fn what_was_recorded_happens_again() {
    let place = tempfile::tempdir().expect("a directory");
    let file = record(place.path(), &inputs());
    let mut shown = Vec::new();
    let mut responses = 0;
    replay(&file, |step| {
        shown.push((step.at.0, step.input.clone()));
        responses += step.outputs.iter().filter(|output| matches!(output, Output::Respond { .. })).count();
        assert_eq!(step.lost, 0);
    })
    .expect("a good recording");
    assert_eq!(shown.len(), 5);
    assert_eq!(shown[1], (1_000, "peer 2 connected".to_owned()));
    assert!(shown[2].1.starts_with("validator client request (3): AttestationData"), "{shown:?}");
    assert_eq!(responses, 1, "the question ends in time, as it did");
}

#[test]
fn a_last_line_cut_off_is_no_error_and_a_damaged_one_is_named() {
    let place = tempfile::tempdir().expect("a directory");
    let file = record(place.path(), &inputs());
    let whole = std::fs::read(&file).expect("readable");
    std::fs::write(&file, &whole[..whole.len() - 10]).expect("written");
    assert_eq!(steps(&file).len(), 4, "the node was stopped");
    let mut damaged = whole.clone();
    damaged[whole.len() - 20] ^= 0x10;
    std::fs::write(&file, damaged).expect("written");
    let error = replay(&file, |_| {}).expect_err("damaged").to_string();
    assert!(error.starts_with(&format!("{} line ", file.display())), "{error}");
    assert!(error.contains("corrupt"), "{error}");
    std::fs::write(&file, &whole).expect("written");
    let whole = unpacked(&file);
    std::fs::write(&file, whole.replacen("{\"at\":1000", "{\"at\":x", 1)).expect("written");
    let error = replay(&file, |_| {}).expect_err("damaged");
    assert!(error.to_string().contains("line 3"), "{error}");
    std::fs::write(&file, whole.replacen("\"format\":3", "\"format\":1", 1)).expect("written");
    let error = replay(&file, |_| {}).expect_err("another format");
    assert!(error.to_string().contains("format 1, but this version reads formats 2 to 3"), "{error}");
    std::fs::write(&file, "{}\n").expect("written");
    assert!(
        replay(&file, |_| {}).expect_err("something else").to_string().contains("not a Phalanx recording")
    );
}

/// Recordings of format 2 have these lines, and they are written so still.
#[test]
fn the_names_in_recordings_stay() {
    let codec = Codec::new(Vec::new(), spec(Preset::Minimal).into());
    let text = |line: Line| {
        let Ok(Recorded::Input(input)) = line.input(Preset::Minimal, &codec) else { panic!("an input") };
        serde_json::to_string(&InputCopy::of(&input).line(&codec)).expect("text")
    };
    let lines = include_str!("tests/lines.txt");
    let (root, key) = (Root([4; 32]).to_string(), eth::PublicKeyBytes([5; 48]).to_string());
    let signature = SignatureBytes([6; 96]).to_string();
    let lines = lines.replace("ROOT", &root).replace("KEY", &key).replace("SIGNATURE", &signature);
    assert_eq!(lines.lines().count(), 30);
    for line in lines.lines() {
        assert_eq!(text(serde_json::from_str(line).expect(line)), line);
    }
}

#[test]
fn lines_with_a_source_a_clock_or_liveness_keep_their_names_and_meaning() {
    let spec = spec(Preset::Minimal);
    let (codec, key) = (Codec::new(Vec::new(), spec.clone().into()), eth::PublicKeyBytes([5; 48]));
    let datum = duty::AttesterDatum {
        data: Default::default(),
        duty: eth::AttesterDuty { pubkey: key, ..Default::default() },
    };
    let value =
        wire::charon::value(&spec, duty::Content::Attester([(GroupKey(key), datum)].into_iter().collect()));
    let value = serde_json::to_string(&Bytes(value.bytes.to_vec())).expect("text");
    let read = |line: &str| serde_json::from_str::<Line>(line).expect(line).input(Preset::Minimal, &codec);
    for (line, meaning) in [
        (r#"{"from":{"source":2,"input":{"head_slot":"1"}}}"#, "source: BeaconNodeId(2)"),
        (
            r#"{"from":{"source":1,"input":{"fetched":{"duty":["0",2],"value":VALUE,"optimistic":true}}}}"#,
            "source: BeaconNodeId(1), payload_gwei: None, consensus_gwei: None, is_optimistic: true",
        ),
        (
            r#"{"peer_clock":{"peer":2,"ahead_ns":9,"doubt_ns":3,"wall_ahead_ns":-4}}"#,
            "ahead_ns: 9, wall_ahead_ns: -4, doubt_ns: 3",
        ),
        (r#"{"wall_time":-7}"#, "WallTime { ahead_ns: -7 }"),
        (r#"{"liveness":{"epoch":"3","live":["KEY"]}}"#, "liveness: Some(Liveness { live: {group key"),
        (r#"{"liveness":{"epoch":"3","live":null}}"#, "liveness: None"),
        (r#"{"liveness":{"epoch":"3","live":[],"inactive":["KEY"]}}"#, "inactive: {group key"),
        (r#"{"brake":{"slashed":[],"acknowledged":[],"bars_released_in":"9"}}"#, "in: Some(Slot(9))"),
        (r#"{"balances":[["KEY",32]]}"#, "Balances({group key"),
        (r#"{"blocks_searched":null}"#, "BlocksSearched(None)"),
        (
            r#"{"blocks_searched":{"since":"8","head":ROOT,"head_slot":"12","attestations":[INCLUDED]}}"#,
            "included_in: Slot(10)",
        ),
        (r#"{"attestation_sighted":INCLUDED}"#, "validators: [ValidatorIndex(7)]"),
        (r#"{"block_sighted":["9",ROOT]}"#, "Sighted(Block { slot: Slot(9)"),
        (r#"{"sighting_verified":[EVIDENCE,true]}"#, "kind: DoubleVote }, is_valid: true"),
        (
            r#"{"brake":{"slashed":[],"acknowledged":[],"evidence":[EVIDENCE],"acknowledged_until":"4"}}"#,
            "DoubleVote }}, acknowledged_until: Some(Slot(4))",
        ),
    ] {
        let line = line.replace("KEY", &key.to_string()).replace("VALUE", &value);
        let line = line
            .replace("EVIDENCE", r#"{"slot":"9","validator":"7","kind":"double_vote"}"#)
            .replace("INCLUDED", r#"{"included_in":"10","data":DATA,"validators":["7"]}"#)
            .replace("DATA", &serde_json::to_string(&eth::AttestationData::default()).expect("text"))
            .replace("ROOT", &format!(r#""{}""#, Root::ZERO));
        let Ok(Recorded::Input(input)) = read(&line) else { panic!("no input: {line}") };
        assert!(format!("{input:?}").contains(meaning), "{input:?}");
        assert_eq!(serde_json::to_string(&InputCopy::of(&input).line(&codec)).expect("text"), line);
    }
    assert!(read(r#"{"from":{"source":1,"input":{"from":{"source":2,"input":"tick"}}}}"#).is_err());
}

/// The first release lacked the fields that have a default now, and wrote the fields of requests in order, without names.
#[test]
fn lines_of_the_first_release_say_what_they_said() {
    let root = Root([4; 32]);
    let said = |line: &str| {
        let line: Line = serde_json::from_str(&line.replace("ROOT", &root.to_string())).expect("a line");
        let codec = Codec::new(Vec::new(), spec(Preset::Minimal).into());
        let Ok(Recorded::Input(input)) = line.input(Preset::Minimal, &codec) else { panic!("an input") };
        format!("{input:?}")
    };
    let head = said(r#"{"head":{"slot":"1","root":"ROOT","previous":"ROOT","current":"ROOT"}}"#);
    assert!(head.contains("is_optimistic: false"), "{head}");
    let checked = said(r#"{"block_checked":{"duty":["1",2],"block":"ROOT","known":true}}"#);
    assert!(checked.contains("status: Known { is_of_slot: false }"), "{checked}");
    let checked = said(r#"{"block_checked":{"duty":["1",2],"block":"ROOT","known":false}}"#);
    assert!(checked.contains("status: Unknown"), "{checked}");
    for (old, new) in [
        (r#"{"attestation_data":["1","2"]}"#, r#"{"attestation_data":{"slot":"1","committee":"2"}}"#),
        (
            r#"{"aggregate":["1","ROOT","2"]}"#,
            r#"{"aggregate":{"slot":"1","data_root":"ROOT","committee":"2"}}"#,
        ),
        (
            r#"{"contribution":["1","2","ROOT"]}"#,
            r#"{"contribution":{"slot":"1","subcommittee":"2","block":"ROOT"}}"#,
        ),
    ] {
        let requested = |query| said(&format!(r#"{{"ask":{{"request":1,"question":{query}}}}}"#));
        assert_eq!(requested(old), requested(new));
    }
}

#[test]
fn what_a_node_did_happens_again() {
    let place = tempfile::tempdir().expect("a directory");
    let (minute, file) = Minute::record(place.path(), 40, 4, true);
    assert!(minute.published.len() >= 4, "{:?}", minute.published);
    let again: Vec<String> = steps(&file).into_iter().map(|(_, outputs)| outputs).collect();
    assert!(minute.seen == Some(again));
    assert_eq!(minute.published[&duty::DutyKind::Proposer], 1);
    let text = unpacked(&file);
    for name in ["status", "vote", "message", "whole_block", "sync_head"] {
        assert!(text.contains(&format!("\"{name}\":")), "{name}");
    }
}

/// The bytes of a minute that has as much as any: the selection proofs and duties of a whole epoch, a block, and the file's
/// beginning.
fn fullest_minute(validators: usize, sync_members: usize) -> u64 {
    let place = tempfile::tempdir().expect("a directory");
    let (minute, file) = Minute::record(place.path(), validators, sync_members, false);
    let done = |kind| minute.published[&kind];
    assert_eq!(done(duty::DutyKind::Attester), 160, "32 in each of the first slots of an epoch");
    assert_eq!(done(duty::DutyKind::SyncMessage), 5 * sync_members);
    std::fs::metadata(&file).expect("there").len()
}

#[test]
fn a_thousand_validators_take_less_than_a_megabyte_a_minute() {
    let bytes = fullest_minute(1_000, 1);
    assert!(bytes <= 1_000_000, "{bytes}");
}

#[test]
#[ignore = "takes over five seconds"]
fn a_full_sync_committee_takes_less_than_two_megabytes_a_minute() {
    let bytes = fullest_minute(1_000, 512);
    assert!(bytes <= 2_000_000, "{bytes}");
}

#[test]
fn an_older_recording_that_is_recorded_again_replays_the_same() {
    let place = tempfile::tempdir().expect("a directory");
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../phalanx/tests/samples");
    for (release, count) in [("b3f0f0c", 110), ("da49d79", 144)] {
        let old = samples.join(release).join("record/00000000000000000000.jsonl");
        let new = record_again(&place.path().join(release), &old);
        let (then, now) = (steps(&old), steps(&new));
        assert_eq!(then.len(), count);
        assert!(then == now);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_node_leaves_what_it_was_given_until_a_moment_ago() {
    let place = tempfile::tempdir().expect("a directory");
    let mut recorder = Recorder::start(recorder_config(place.path(), lock())).expect("it records");
    for (at, input) in inputs() {
        recorder.record(Time(at), 0, None, &input);
    }
    // The recorder does not end before this is found.
    let is_written = || {
        let file = recordings(&place.path().join(RECORD)).ok()?.pop()?;
        (Lines::open(&file).ok()?.count() == inputs().len() + 1).then_some(file)
    };
    while is_written().is_none() {
        tokio::task::yield_now().await;
    }
    drop(recorder);
}

#[test]
fn a_slot_after_large_lines_the_writer_gives_up_its_window_and_the_file_stays_whole() {
    const SLOT: i64 = 12_000_000_000;
    let large = crate::writer::tests::large_input;
    for (last, has_one_frame) in [(2 * SLOT - 2, true), (2 * SLOT - 1, false)] {
        let place = tempfile::tempdir().expect("a directory");
        let file = record(place.path(), &[(0, large()), (SLOT - 1, large()), (last, Input::Tick)]);
        let packed = std::fs::read(&file).expect("readable");
        let first_frame = zstd::zstd_safe::find_frame_compressed_size(&packed).expect("a whole frame");
        assert_eq!(first_frame == packed.len(), has_one_frame);
        let lines: Vec<_> = Lines::open(&file).expect("readable").map(|line| line.expect("whole")).collect();
        assert_eq!(lines.len(), 4);
        assert!(lines.iter().eq(unpacked(&file).lines().map(str::as_bytes)));
    }
}

#[test]
fn a_permit_grants_and_refuses_as_it_did() {
    let item = |number: u8| slashing::Item {
        key: GroupKey(eth::PublicKeyBytes([number; 48])),
        what: slashing::Signable::Attestation { source: eth::Epoch(1), target: eth::Epoch(2) },
        signing_root: Root([number; 32]),
    };
    let duty = slashing::DutyId { slot: Slot(64), kind: slashing::Kind::Attestation };
    let request = Request { duty, items: vec![item(1), item(2), item(3)] };
    let permit =
        permit(Some(request), &[item(1).key, item(3).key], &spec(Preset::Minimal)).expect("a permit");
    let granted: Vec<_> = permit.granted().iter().map(|item| item.key).collect();
    assert_eq!(granted, [item(1).key, item(3).key]);
    assert_eq!(permit.refused().len(), 1);
}
