//! What several beacon nodes add to recordings.

use duty::beacon_nodes::{BeaconRules, ClientCode, Clients, Role, SyncStatus};
use duty::{Content, DutyKind, FetchInfo};
use eth::containers::mainnet::fulu::BlockContents;
use eth::{AttestationData, Checkpoint, Proposal};

use super::*;
use crate::input_copy::size_of_copy;
use crate::quota::Quotas;

fn rules() -> BeaconRules {
    BeaconRules { roles: vec![Role::Main, Role::Fallback, Role::Spare], quorum: Some(2), two_clients: true }
}

fn clients(source: u8, consensus: [u8; 2], execution: [u8; 2]) -> Input {
    let clients = Clients { consensus: ClientCode::new(consensus), execution: ClientCode::new(execution) };
    Input::Clients { source: BeaconNodeId(source), clients }
}

#[test]
fn the_lines_of_beacon_nodes_keep_their_names_and_meaning() {
    let codec = Codec::new(Vec::new(), spec(Preset::Minimal).into());
    let read = |line: &str| serde_json::from_str::<Line>(line).expect(line).input(Preset::Minimal, &codec);
    let meaning = |line: &str| {
        let Ok(Recorded::Input(input)) = read(line) else { panic!("no input: {line}") };
        assert_eq!(serde_json::to_string(&InputCopy::of(&input).line(&codec)).expect("text"), line);
        (source_of(&input).map(|id| id.0), shown(&input))
    };
    let lines = include_str!("beacon_nodes.txt").replace("ROOT", &Root([4; 32]).to_string());
    let expected = [
        (Some(0), "the beacon node's head is at slot 1"),
        (
            Some(2),
            "the beacon node's head is at slot 1; it is syncing; its execution client is offline or behind",
        ),
        (Some(0), "failed to fetch the beacon node's sync status"),
        (Some(0), "the beacon node is running Lighthouse + Geth"),
        (Some(1), "the beacon node is running ZZ + unknown"),
        (Some(0), "the beacon node returned no attestation data for slot 1"),
        (
            Some(0),
            "at slot 1 the beacon node has source epoch 2 (0x04040404) and target epoch 3 (0x04040404)",
        ),
        (None, "1/attester: failed to fetch duty data from the beacon node"),
        (Some(0), "1/attester: failed to fetch duty data from the beacon node"),
        (
            None,
            "beacon node report from peer 2: confirmed nothing; head at slot 9; Lighthouse + Geth (fallback, behind the chain)",
        ),
    ];
    assert_eq!(
        lines.lines().map(meaning).collect::<Vec<_>>(),
        expected.map(|(id, text)| (id, text.to_owned()))
    );
    assert!(read(r#"{"clients":["Lighthouse",null]}"#).is_err());
}

/// Five slots in which the fallback is on another fork, and the spare does not respond.
fn five_slots() -> Vec<(i64, Input)> {
    let mut inputs = vec![(0, clients(0, *b"LH", *b"GE")), (0, clients(1, *b"TK", *b"BU"))];
    for slot in (0..5).map(Slot) {
        let at = |ms: i64| Time(0).plus_ms(slot.0 as i64 * 12_000 + ms).0;
        let status = |id| (id < 2).then_some(SyncStatus { head_slot: slot, ..SyncStatus::default() });
        let data = |id| {
            let target = Checkpoint { root: Root([id; 32]), ..Checkpoint::default() };
            (id < 2).then_some(AttestationData { slot, target, ..AttestationData::default() })
        };
        inputs.extend(
            (0..3).map(|id| (at(100), Input::SyncStatus { source: BeaconNodeId(id), status: status(id) })),
        );
        inputs.push((at(4_000), Input::Tick));
        inputs.extend((0..3).map(|id| {
            (at(4_100), Input::CheckpointsPolled { source: BeaconNodeId(id), slot, data: data(id) })
        }));
        inputs.push((at(9_000), Input::Tick));
    }
    inputs
}

fn record_with_rules(place: &Path, inputs: &[(i64, Input)]) -> PathBuf {
    let config = RecorderConfig { beacon_nodes: rules(), ..recorder_config(place, lock()) };
    let mut writer = Writer::new(config, Arc::default());
    inputs
        .iter()
        .try_for_each(|(at, input)| writer.write(Time(*at), 0, InputCopy::of(input)))
        .expect("written");
    writer.end_file().expect("written");
    the_file(place)
}

#[test]
fn a_replay_assesses_the_beacon_nodes_as_the_node_did_and_watches_none_if_the_header_names_none() {
    let place = tempfile::tempdir().expect("a directory");
    let file = record_with_rules(place.path(), &five_slots());
    let config = Config {
        spec: spec(Preset::Minimal),
        me: PeerIndex(1),
        peers: 4,
        threshold: 3,
        validators: cluster_files::validators(&lock()),
        takes_builders: false,
        min_bid_gwei: 0,
        builders: Default::default(),
        nonce: [0; 16],
        rules: ConsensusRules::CHARON,
        beacon_nodes: rules(),
    };
    let mut engine = Engine::new(config, &duty::StartState::trusting(), Time(0));
    let step = |(at, input)| {
        let mut outputs = Vec::new();
        engine.step(Time(at), input, &mut outputs);
        without_signatures(&outputs)
    };
    let then: Vec<String> = five_slots().into_iter().map(step).collect();
    let (inputs, now): (Vec<_>, Vec<_>) = steps(&file).into_iter().unzip();
    assert!(then == now && now.concat().contains("condition: OtherFork"), "{now:?}");
    assert_eq!(inputs[1], "0 the beacon node is running Teku + Besu (beacon node 1)");

    let field = r#""beacon_nodes":{"roles":["main","fallback","spare"],"quorum":2,"two_clients":true},"#;
    let earlier = unpacked(&file).replace(field, "");
    std::fs::write(&file, earlier).expect("written");
    assert!(
        steps(&file)
            .iter()
            .all(|(_, outputs)| !outputs.contains("Survey") && !outputs.contains("BeaconNode"))
    );
}

#[test]
fn a_later_file_begins_with_the_clients_and_the_reports_of_connected_peers() {
    let place = tempfile::tempdir().expect("a directory");
    let report = |peer| Input::Message {
        from: PeerIndex(peer),
        message: PeerMessage::BeaconNodes(Default::default()),
    };
    let inputs = [
        (0, clients(1, *b"TK", *b"BU")),
        (1, clients(1, *b"LS", *b"XX")),
        (2, report(2)),
        (3, report(3)),
        (4, Input::Disconnected(PeerIndex(3))),
        (Time(0).plus_ms(600_000).0, Input::Tick),
    ];
    let shown: Vec<String> =
        steps(&record_with_rules(place.path(), &inputs)).into_iter().map(|step| step.0).collect();
    assert_eq!(
        shown,
        [
            "0 the beacon node is running Teku + Besu (beacon node 1)",
            "1 the beacon node is running Lodestar + unknown (beacon node 1)",
            "2 beacon node report from peer 2: confirmed nothing",
            "600000000000 timer tick",
        ]
    );
}

#[test]
fn the_blocks_of_three_beacon_nodes_fit_into_the_quota_with_their_values() {
    let (spec, mut contents) = (spec(Preset::Mainnet), BlockContents::default());
    contents.block.body.blob_kzg_commitments = vec![Default::default(); 21].try_into().expect("they fit");
    contents.kzg_proofs = vec![eth::KzgProof([7; 48]); 21 * 128].try_into().expect("they fit");
    contents.blobs = vec![Default::default(); 21].try_into().expect("they fit");
    let whole = Proposal::new(Fork::Fulu, &contents).expect("a block of Fulu");
    let fetched = |blind| {
        let (proposal, whole_block) = duty::chain::block_to_propose(whole.clone(), blind);
        let value = wire::charon::value(
            &spec,
            Content::Proposer { key: GroupKey(PublicKeyBytes([5; 48])), proposal },
        );
        let info =
            FetchInfo { payload_gwei: Some(7), consensus_gwei: Some(5), whole_block, ..FetchInfo::default() };
        Input::Fetched { duty: Duty::new(Slot(0), DutyKind::Proposer), value, info }
    };
    let (blinded, full) = (fetched(true), fetched(false));
    assert!(size_of_copy(&blinded) < 16 << 10, "blobs are left out");
    let mut quotas = Quotas::new(spec.slot_duration_ns());
    let waiting = [(); 3].map(|()| quotas.take(None, size_of_copy(&full), Time(0)));
    assert!(waiting.iter().all(Option::is_some));

    let codec = Codec::new(Vec::new(), spec.clone().into());
    let line = InputCopy::of(&blinded).line(&codec);
    assert!(serde_json::to_string(&line).expect("text").contains(r#""payload_gwei":7,"consensus_gwei":5,"#));
    let Ok(Recorded::Input(read)) = line.input(Preset::Mainnet, &codec) else { panic!("an input") };
    assert!(shown(&read).ends_with("; execution reward 7 Gwei, consensus reward 5 Gwei"));
}
