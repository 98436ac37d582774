//! Sample `Facts` for made-up clusters, used by the tests of this crate and of the crates that display its results.

use duty::BeaconNodeId;
use duty::beacon_nodes::{
    BeaconReport, Checkpoints, ClientCode, Clients, Condition, EndpointDetail, EndpointReport, Exposure,
    Overview, Role, Side,
};
use eth::{Checkpoint, Epoch, Fork, Genesis, Preset, Root, Slot, Spec, Version};
use qbft::PeerIndex;

use crate::attempts::{Component, Fault, Work};
use crate::facts::{Age, Facts, Failure, NodeFacts, Tally, Wait};
use crate::forks::{ForkDate, ForkDates, UnsupportedFork};
use crate::readiness::Readiness;
use crate::validator_status::Stage;

/// A chain with slots of 12 seconds and epochs of 8 slots, which begins at Unix time 0.
pub fn spec() -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

/// Returns a sample snapshot (`Facts`) of a healthy cluster of `nodes` nodes, as seen by node 0.
pub fn healthy(nodes: usize) -> Facts {
    let node = |position| NodeFacts {
        operator: format!("operator {position}"),
        is_connected: position > 0,
        has_reported: position > 0,
        signed: vec![(Slot(9), true)],
        ..NodeFacts::default()
    };
    Facts {
        now: 3_600,
        needed: qbft::quorum(nodes),
        nodes: (0..nodes).map(node).collect(),
        beacon_nodes: vec![("http://one".to_owned(), Condition::Healthy)],
        validators: 1,
        active: 1,
        stages: [(Stage::Active, None)].into_iter().collect(),
        attestations: vec![tally(9, 1)],
        ..Facts::default()
    }
}

/// Returns the dates of a chain with these forks and their starts in Unix seconds.
pub fn scheduled(forks: &[(Fork, u64)]) -> ForkDates {
    let scheduled = forks.iter().map(|&(fork, begins)| ForkDate { fork, begins }).collect();
    ForkDates { scheduled, ..ForkDates::default() }
}

/// Returns a fork named Zeta that begins at this Unix time.
pub fn unsupported_fork(begins: u64) -> UnsupportedFork {
    UnsupportedFork {
        fork: eth::NewerFork { epoch: spec().epoch_of(Slot(begins / 12)), name: "zeta".to_owned() },
        begins,
    }
}

/// Changes the sample `facts` so that the nodes with the indices in `nodes` have just restarted, and are not signing yet because of their
/// startup checks. The sample describes the cluster from node 0's point of view.
pub fn restart(facts: &mut Facts, nodes: &[usize]) {
    for position in nodes {
        let node = &mut facts.nodes[*position];
        node.age = Age::Waiting;
        node.is_connected = *position > 0;
        node.signed = vec![(Slot(9), false)];
    }
    if nodes.contains(&0) {
        facts.readiness = Readiness::LedgerUnwitnessed;
        facts.wait = Some(Wait::Ledger(Some(3_645)));
    }
}

/// Returns a made-up duty result for tests. The duty is in `slot` and needed one validator signature. Pass 1 for `succeeded` if that
/// signature was published, and 0 if it was missed.
pub fn tally(slot: u64, succeeded: usize) -> Tally {
    Tally { slot: Slot(slot), succeeded, expected: 1, ..Tally::default() }
}

/// Adds a failed block proposal to the test data `facts`, with `fault` as its cause. The failure is attributed to the whole cluster, and
/// always uses slot 9.
pub fn fail(facts: &mut Facts, fault: Fault) {
    let work = Work::Duty(duty::DutyKind::Proposer);
    facts.failures.push(Failure {
        component: Component::Cluster,
        position: None,
        work,
        fault,
        slot: Slot(9),
        time: 108,
    });
}

/// Returns a one-letter name for a node: `a`, `b`, and so on.
pub fn name(node: PeerIndex) -> String {
    char::from(b'a' + node.0).to_string()
}

/// Returns a sample cluster with one Phalanx node for each string in `nodes`. The string names the clients of that node's only beacon node:
/// `LHGE` means Lighthouse (`LH`) with Geth (`GE`). An empty string stands for a Phalanx node that has not reported its clients.
///
/// If `two_clients` is true, every Phalanx node runs with `--two-client-rule`. It then attests only if two different consensus clients and
/// two different execution clients agree.
pub fn cluster(nodes: &[&str], two_clients: bool) -> Overview {
    let report = |letters: &&str| {
        let &[a, b, c, d] = letters.as_bytes() else { return None };
        let clients = Clients { consensus: ClientCode::new([a, b]), execution: ClientCode::new([c, d]) };
        let endpoint = EndpointReport {
            role: Role::Main,
            clients,
            condition: Condition::Healthy,
            checkpoints: None,
            is_trailing: false,
        };
        Some(BeaconReport { endpoints: vec![endpoint], two_clients, ..BeaconReport::default() })
    };
    let reports: Vec<_> = nodes.iter().map(report).collect();
    Overview { exposure: Exposure::of(&reports, qbft::quorum(nodes.len())), reports, ..Overview::default() }
}

/// Returns a sample overview of a four-node cluster whose beacon nodes are split across two chains: three Lighthouse nodes on one, and a
/// Teku node on the other. The overview is node 0's, and its own beacon node is 10 slots behind.
pub fn degraded() -> Overview {
    let mut overview = cluster(&["LHGE", "LHNM", "LHBU", "TKRH"], false);
    let side = |root: u8, nodes: &[u8]| {
        let at = |epoch| Checkpoint { epoch: Epoch(epoch), root: Root([root; 32]) };
        let nodes: Vec<PeerIndex> = nodes.iter().copied().map(PeerIndex).collect();
        let endpoints = nodes.iter().map(|node| (*node, BeaconNodeId(0))).collect();
        Side { checkpoints: Checkpoints { source: at(8), target: at(9) }, nodes, endpoints }
    };
    overview.split = vec![side(1, &[0, 1, 2]), side(2, &[3])];
    let own = &mut overview.reports[0].as_mut().expect("a report").endpoints[0];
    own.condition = Condition::Behind;
    overview.local = vec![EndpointDetail {
        report: *own,
        head_slot: Some(Slot(290)),
        slots_behind: 10,
        latency_ns: Some(12_500_000),
    }];
    overview
}
