//! The findings of `phalanx check`, for a healthy node with one fault at a time.

mod chain;
mod forks;
mod node;

use std::time::Duration;

use cluster::GroupKey;
use cluster::builders::Builder;
use eth::{Epoch, Fork, PublicKeyBytes};
use qbft::PeerIndex;

use super::beacon_nodes::{Endpoint, Health, Responses};
use super::builders::ProbedBuilder;
use super::machine::{Disk, WriteTimes};
use super::member::{Confinement, Ledger};
use super::network::{Peer, Reach};
use super::signers::{Signer, Signers};
use super::*;
use crate::samples::spec;

const GOOD: Option<Level> = Some(Level::Good);
const POOR: Option<Level> = Some(Level::Poor);
const WRONG: Option<Level> = Some(Level::Wrong);

/// The start of epoch 10 in the sample chain, in Unix seconds.
const EPOCH_10: u64 = 960;

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn keys(validators: &[u8]) -> BTreeSet<GroupKey> {
    validators.iter().map(|byte| GroupKey(PublicKeyBytes([*byte; 48]))).collect()
}

/// A stopped node of four with two validators, in which all is well. Its chain has no date for Gloas.
fn healthy() -> Probes {
    let writes = WriteTimes { median: ms(2), slowest: ms(5) };
    let disk = Disk { directory: "data".to_owned(), free_bytes: Ok(50_000_000_000), writes: Ok(writes) };
    let responses = Responses {
        spec: spec(),
        health: Ok(Health::default()),
        lists_proposers: Ok(()),
        takes_large_requests: Some(true),
    };
    let member = Member {
        me: PeerIndex(0),
        operators: 4,
        threshold: 3,
        validators: 2,
        on_chain: validators::Validators::default(),
        damaged_files: Vec::new(),
        blockers: Vec::new(),
        exposed_secrets: Vec::new(),
        ledger: Ledger::Intact("ledger".to_owned()),
        confinement: Confinement::Confined { is_as_root: false },
        signers: Signers { all: vec![Signer::Keystores(Ok(keys(&[1, 2])))], passwords: None },
        execution_gap: None,
        peers: Ok(vec![Peer {
            operator: "bob".to_owned(),
            reach: Reach::Reachable("host".to_owned(), ms(80)),
        }]),
        uplink_mbit: Some(100),
        running_node: None,
    };

    Probes {
        now: EPOCH_10 - 1,
        machine: Machine { is_clock_synchronised: Some(true), disk, proxy: None },
        beacon_nodes: BeaconNodes {
            spec: Some(spec()),
            endpoints: vec![Endpoint { name: "a".to_owned(), responses: Ok(responses) }],
            ..BeaconNodes::default()
        },
        builders: Builders::default(),
        port: Port { addresses: vec![([127, 0, 0, 1], 3610).into()], blocker: None },
        cluster: Cluster::Joined(Box::new(member)),
    }
}

fn probed_builder() -> ProbedBuilder {
    let builder =
        Builder { url: "https://b".to_owned(), data: "b".into(), keys: Vec::new(), trusted_gwei: 0 };
    ProbedBuilder {
        builder,
        address: "b".to_owned(),
        is_named_by_host: true,
        response: Ok(ms(999)),
        fork_gap: None,
    }
}

fn after(change: impl FnOnce(&mut Probes)) -> Found {
    let mut probes = healthy();
    change(&mut probes);
    Found(probes.findings())
}

impl Probes {
    fn member(&mut self) -> &mut Member {
        let Cluster::Joined(member) = &mut self.cluster else { panic!("the sample is a member") };
        member
    }

    /// Starts the node, if it does not run yet.
    fn node(&mut self) -> &mut RunningNode {
        self.member().running_node.get_or_insert_default()
    }

    fn responses(&mut self) -> &mut Responses {
        self.beacon_nodes.endpoints[0].responses.as_mut().expect("the sample answers")
    }

    /// Schedules Gloas for epoch 10.
    fn schedule_gloas(&mut self) -> &mut Probes {
        let spec = self.beacon_nodes.spec.as_mut().expect("the sample has one");
        spec.forks.iter_mut().find(|scheduled| scheduled.fork == Fork::Gloas).expect("it is known").epoch =
            Epoch(10);
        self
    }
}

#[derive(Debug)]
struct Found(Vec<Finding>);

impl Found {
    fn get(&self, title: &str) -> Option<&Finding> {
        self.0.iter().find(|finding| finding.title == title)
    }

    fn level(&self, title: &str) -> Option<Level> {
        self.get(title).map(|finding| finding.level)
    }

    #[track_caller]
    fn text(&self, title: &str) -> &str {
        &self.get(title).unwrap_or_else(|| panic!("no {title} in {self:#?}")).help
    }

    #[track_caller]
    fn assert(&self, title: &str, level: Option<Level>, part: &str) {
        let text = self.text(title);
        assert!(self.level(title) == level && text.contains(part), "{:?}: {text}", self.level(title));
    }

    fn titles(&self) -> String {
        self.0.iter().map(|finding| finding.title.as_str()).collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn a_member_is_checked_in_full_and_only_its_port_cannot_be_proven() {
    let found = after(|_| ());
    assert_eq!(
        found.titles(),
        "clock, disk space, disk sync, cluster files, slashing ledger, confinement, beacon node a, spec, forks, proposals at a, \
         next block, spares, builders, keystores, fork readiness, port, bob, blocks"
    );

    let not_good: Vec<_> = found.0.iter().filter(|finding| finding.level != Level::Good).collect();
    let [port] = not_good[..] else { panic!("{not_good:#?}") };
    assert_eq!((port.key, port.title.as_str()), (crate::status::Subject::Probe, "port"));
    assert_eq!(port.step, "Check again while the nodes are running.");
}

#[test]
fn a_node_without_a_cluster_is_checked_as_far_as_possible() {
    let not_joined = after(|probes| probes.cluster = Cluster::NotJoined("lock.json".to_owned()));
    let unusable = after(|probes| probes.cluster = Cluster::Unusable("it is damaged".to_owned()));

    not_joined.assert("cluster files", POOR, "lock.json does not exist yet");
    unusable.assert("cluster files", WRONG, "it is damaged");
    for found in [not_joined, unusable] {
        assert!(found.titles().ends_with("next block, builders, fork readiness, port"), "{}", found.titles());
    }
}
