//! Snapshot tests for the output of `phalanx check`. They use the same five example nodes as the `status` snapshots in `tests/it/screens`.
//! The probe results are made up, because real ones depend on the machine. `PHALANX_WRITE_SCREENS=1` rewrites the snapshots.

use std::path::Path;
use std::time::Duration;

use cluster::GroupKey;
use diagnosis::probes::beacon_nodes::{BeaconNodes, Endpoint, Health, Responses};
use diagnosis::probes::machine::{Disk, Machine, WriteTimes};
use diagnosis::probes::member::{Confinement, Ledger, Member};
use diagnosis::probes::network::{Peer, Port, Reach};
use diagnosis::probes::running_node::RunningNode;
use diagnosis::probes::signers::{Passwords, Signer, Signers};
use diagnosis::probes::{Cluster, Probes};
use diagnosis::status::NodeStatus;
use eth::{Epoch, Fork, PublicKeyBytes};
use qbft::PeerIndex;

use super::screen::screen;

const GLOAS_EPOCH: Epoch = Epoch(505_600);

fn beacon_nodes(status: &NodeStatus) -> BeaconNodes {
    let own = &status.beacon_nodes.as_ref().expect("the node has reviewed them").own[0];
    let name = own.name.clone();
    if own.help.is_some() {
        let endpoints = vec![Endpoint { name, responses: Err("connection refused".to_owned()) }];
        return BeaconNodes { endpoints, ..BeaconNodes::default() };
    }

    let mut spec = diagnosis::samples::spec();
    (spec.genesis.genesis_time, spec.slots_per_epoch) = (status.genesis_time, status.slots_per_epoch);
    spec.forks.iter_mut().find(|it| it.fork == Fork::Gloas).expect("it is known").epoch = GLOAS_EPOCH;

    let health = Ok(Health { latency: Duration::from_millis(3), ..Health::default() });
    let responses = Ok(Responses {
        spec: spec.clone(),
        health,
        lists_proposers: Ok(()),
        takes_large_requests: Some(true),
    });
    BeaconNodes { spec: Some(spec), endpoints: vec![Endpoint { name, responses }], ..BeaconNodes::default() }
}

fn member(mut status: NodeStatus) -> Member {
    let mut peers = Vec::new();
    for (peer, ms) in status.peers.iter_mut().skip(1).zip([31, 48, 22]) {
        let ping = Duration::from_millis(ms);
        peer.ping_ms = peer.is_connected.then_some(ms);

        let reach = if peer.is_connected { Reach::Connected(ping) } else { Reach::NoAddress };
        peers.push(Peer { operator: peer.operator.clone().expect("a name"), reach });
    }
    status.node.is_reached_from_outside = true;

    let keystores = Signer::Keystores(Ok([GroupKey(PublicKeyBytes([1; 48]))].into()));
    Member {
        me: PeerIndex(0),
        operators: 4,
        threshold: 3,
        validators: 1,
        on_chain: Default::default(),
        damaged_files: Vec::new(),
        blockers: Vec::new(),
        exposed_secrets: Vec::new(),
        ledger: Ledger::Intact("slashing-ledger.sqlite".to_owned()),
        confinement: Confinement::Confined { is_as_root: false },
        signers: Signers { all: vec![keystores], passwords: Some(Passwords::PassphraseApart) },
        execution_gap: None,
        peers: Ok(peers),
        uplink_mbit: None,
        running_node: Some(RunningNode { status, starting_title: None }),
    }
}

fn probes(status: NodeStatus) -> Probes {
    let writes = Ok(WriteTimes { median: Duration::from_millis(2), slowest: Duration::from_millis(5) });
    let disk = Disk { directory: ".charon".to_owned(), free_bytes: Ok(412_000_000_000), writes };
    Probes {
        now: status.genesis_time + status.slot.0 * 12,
        machine: Machine { is_clock_synchronised: Some(true), disk, proxy: None },
        beacon_nodes: beacon_nodes(&status),
        builders: Default::default(),
        port: Port { addresses: vec![([0, 0, 0, 0], 3610).into()], blocker: None },
        cluster: Cluster::Joined(Box::new(member(status))),
    }
}

#[test]
fn check_shows_each_subject_once_with_the_problems_first() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/screens");
    for case in ["healthy", "peer-offline", "beacon-node-down", "cluster-down", "awaiting-deposit"] {
        let json = std::fs::read(directory.join(format!("{case}.json"))).expect("the status is there");
        let findings = probes(serde_json::from_slice(&json).expect("a status")).findings();

        let (shown, path) = (screen(&findings, false) + "\n", directory.join(format!("{case}-check.txt")));
        if std::env::var_os("PHALANX_WRITE_SCREENS").is_some() {
            std::fs::write(&path, &shown).expect("the snapshot can be written");
        }
        assert_eq!(shown, std::fs::read_to_string(path).expect("the snapshot is there"), "{case}");
    }
}
