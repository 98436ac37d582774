//! A node's report of its beacon nodes: its bytes, what a later version may add, and what is refused.

use std::sync::Arc;

use duty::PeerMessage;
use duty::beacon_nodes::{BeaconReport, Checkpoints, ClientCode, Clients, Condition, EndpointReport, Role};
use eth::{Checkpoint, Epoch, Root, Slot};
use fixtures::samples::{keys, spec};
use wire::Reject;
use wire::charon::Codec;
use wire::phalanx::encode_message;

fn encoded(report: &BeaconReport) -> Vec<u8> {
    encode_message(&PeerMessage::BeaconNodes(report.clone()))
}

fn decoded(bytes: &[u8]) -> Result<BeaconReport, Reject> {
    match Codec::new(keys(4), Arc::new(spec())).peer_message(bytes)? {
        PeerMessage::BeaconNodes(report) => Ok(report),
        other => panic!("{other:?}"),
    }
}

fn checkpoints(epoch: u64, fork: u8) -> Checkpoints {
    let source = Checkpoint { epoch: Epoch(epoch - 1), root: Root([1; 32]) };
    Checkpoints { source, target: Checkpoint { epoch: Epoch(epoch), root: Root([fork; 32]) } }
}

fn healthy(checkpoints: Checkpoints) -> EndpointReport {
    EndpointReport {
        role: Role::Main,
        clients: Clients { consensus: ClientCode::new(*b"LH"), execution: ClientCode::new(*b"GE") },
        condition: Condition::Healthy,
        checkpoints: Some(checkpoints),
        is_trailing: false,
    }
}

fn sample() -> BeaconReport {
    let forked = EndpointReport {
        role: Role::Fallback,
        condition: Condition::OtherFork,
        ..healthy(checkpoints(9, 3))
    };
    let down = EndpointReport {
        role: Role::Spare,
        clients: Clients::default(),
        condition: Condition::Down,
        checkpoints: None,
        is_trailing: true,
    };
    BeaconReport {
        endpoints: vec![healthy(checkpoints(9, 2)), forked, down],
        confirmed: Some(checkpoints(9, 2)),
        head_slot: Some(Slot(300)),
        quorum: Some(2),
        two_clients: true,
    }
}

#[test]
fn a_report_keeps_its_bytes() {
    let listed = |fork| [&[8][..], &[1; 32], &[9], &[fork; 32]].concat();
    let bytes = [
        &[8, 1, 2, 0xad, 0x02, 2][..],
        &listed(2),
        &listed(3),
        &[1, 3],
        b"\x00\x00\x00\x01LHGE",
        b"\x00\x01\x06\x02LHGE",
        b"\x01\x02\x07\x00XXXX",
    ]
    .concat();
    for (report, bytes) in [(sample(), bytes), (BeaconReport::default(), vec![8, 0, 0, 0, 0, 0, 0])] {
        assert_eq!(encoded(&report), bytes);
        assert_eq!(decoded(&bytes), Ok(report));
    }
}

#[test]
fn each_condition_keeps_its_number() {
    use Condition::{Behind, Down, Healthy, Idle, NoExecution, OtherFork, Syncing, Unreliable};
    for (number, condition) in
        (0..).zip([Healthy, Idle, Syncing, Behind, Unreliable, NoExecution, OtherFork, Down])
    {
        let endpoint = EndpointReport { condition, checkpoints: None, ..healthy(checkpoints(9, 2)) };
        let report = BeaconReport { endpoints: vec![endpoint], ..BeaconReport::default() };
        assert_eq!(encoded(&report)[9], number);
        assert_eq!(decoded(&encoded(&report)), Ok(report));
    }
}

#[test]
fn three_beacon_nodes_that_agree_on_mainnet_take_104_bytes() {
    let agreed = checkpoints(400_000, 2);
    let report = BeaconReport {
        endpoints: vec![healthy(agreed); 3],
        confirmed: Some(agreed),
        head_slot: Some(Slot(12_800_000)),
        ..BeaconReport::default()
    };
    assert_eq!(encoded(&report).len(), 104);
}

#[test]
fn a_report_names_sixteen_beacon_nodes_at_most_even_if_all_differ() {
    let mut report = BeaconReport {
        endpoints: (0..20).map(|fork| healthy(checkpoints(9, fork))).collect(),
        confirmed: Some(checkpoints(9, 99)),
        ..BeaconReport::default()
    };
    let bytes = encoded(&report);
    report.endpoints.truncate(16);
    assert_eq!(decoded(&bytes), Ok(report));
}

#[test]
fn flags_roles_conditions_clients_and_bytes_of_a_later_version_are_tolerated() {
    let bytes = [&[8, 0xfe, 0, 0, 0, 0, 1][..], b"\xfe\x09\x63\x00ZZ<\n", &[7; 4096]].concat();
    let endpoint = EndpointReport {
        role: Role::Spare,
        clients: Clients { consensus: ClientCode::new(*b"ZZ"), execution: None },
        condition: Condition::Unreliable,
        checkpoints: None,
        is_trailing: false,
    };
    assert_eq!(decoded(&bytes), Ok(BeaconReport { endpoints: vec![endpoint], ..BeaconReport::default() }));
    assert!(matches!(decoded(&[&bytes[..], &[7]].concat()), Err(Reject::Malformed(_))));
}

#[test]
fn a_report_that_is_cut_off_too_long_or_names_missing_checkpoints_is_refused() {
    let bytes = encoded(&sample());
    for length in 0..bytes.len() {
        assert!(matches!(decoded(&bytes[..length]), Err(Reject::Malformed(_))), "{length}");
    }
    assert_eq!(decoded(&[8, 0, 0, 0, 18]), Err(Reject::TooManyEntries { limit: 17 }));
    assert_eq!(decoded(&[8, 0, 0, 0, 0, 0, 17]), Err(Reject::TooManyEntries { limit: 16 }));
    let missing = Err(Reject::Malformed("report: no such checkpoints"));
    assert_eq!(decoded(&[8, 0, 0, 0, 0, 1, 0]), missing);
    assert_eq!(decoded(b"\x08\x00\x00\x00\x00\x00\x01\x00\x00\x00\x01LHGE"), missing);
}
