//! The machine, the node's files, its signers and its peers.

use serde_json::json;

use super::*;
use crate::probes::machine::Proxy;
use crate::probes::network::PortBlocker;
use crate::probes::signers::Passwords;
use crate::readiness::Readiness;
use crate::status::Subject;

fn with_readiness(readiness: Readiness) -> Found {
    after(|probes| probes.node().status.ready.code = readiness as i64)
}

#[test]
fn the_machine_is_described_in_the_units_of_people() {
    let found =
        after(|probes| probes.machine.proxy = Some(Proxy { is_used: false, text: "unused".to_owned() }));
    found.assert("disk space", GOOD, "50.0 GB free");
    assert_eq!(found.text("disk sync"), "median 2.0 ms, max 5.0 ms");
    found.assert("proxy", POOR, "unused");
}

#[test]
fn the_running_node_overrules_the_probes_of_the_clock_and_the_ledger() {
    let of_clock = |state| after(|probes| probes.machine.is_clock_synchronised = state).level("clock");
    assert_eq!([Some(true), None, Some(false)].map(of_clock), [GOOD, POOR, WRONG]);

    let levels = |found: Found| [found.level("clock"), found.level("slashing ledger")];
    assert_eq!(levels(with_readiness(Readiness::ClockWrong)), [WRONG, GOOD]);
    assert_eq!(levels(with_readiness(Readiness::LedgerClosed)), [GOOD, WRONG]);
}

#[test]
fn the_ledgers_network_is_confirmed_only_by_a_beacon_node() {
    after(|_| ()).assert("slashing ledger", GOOD, "matches this cluster and network");
    after(|probes| probes.beacon_nodes.spec = None).assert(
        "slashing ledger",
        GOOD,
        "until a beacon node responds",
    );
}

#[test]
fn a_single_beacon_node_is_pointed_out() {
    let found = after(|_| ());
    found.assert("spares", GOOD, "only one beacon node");

    let second = Endpoint { name: "b".to_owned(), responses: Err("down".to_owned()) };
    after(|probes| probes.beacon_nodes.endpoints.push(second)).assert("spares", GOOD, "This node has 2");
}

#[test]
fn missing_exit_files_are_a_warning() {
    assert_eq!([0, 1].map(|lacking| member::exit_files(lacking).level), [Level::Good, Level::Poor]);
}

#[test]
fn signers_are_graded_by_the_validators_that_they_cover_together() {
    let of = |signers: &[&[u8]]| {
        let all = signers.iter().map(|validators| Signer::Keystores(Ok(keys(validators)))).collect();
        after(|probes| probes.member().signers.all = all)
    };

    of(&[]).assert("keystores", GOOD, "validator client must sign");
    of(&[&[]]).assert("keystores", WRONG, "0 of 2 key shares");
    of(&[&[1], &[1]]).assert("keystores", POOR, "1 of 2 key shares");
    of(&[&[1], &[2]]).assert("keystores", GOOD, "1 of 2 key shares");

    let of_passwords = |keystores| {
        after(|probes| probes.member().signers.passwords = Some(Passwords::Beside { keystores, of: 2 }))
            .level("passwords")
    };
    assert_eq!([1, 2].map(of_passwords), [POOR, GOOD]);
}

fn pinged(is_responding: bool) -> crate::status::Peer {
    crate::status::Peer { name: "bob".to_owned(), ping_ms: is_responding.then_some(7), ..Default::default() }
}

#[test]
fn only_peers_prove_that_the_port_is_open() {
    let with_pings = |responses: &[bool]| {
        after(|probes| probes.node().status.peers = responses.iter().copied().map(pinged).collect())
    };

    with_pings(&[true, true]).assert("port", GOOD, "all peers are connected");
    with_pings(&[true, false]).assert("port", POOR, "whether the missing peers are running");
    for responses in [&[][..], &[false]] {
        with_pings(responses).assert("port", POOR, "from outside. Open the port");
    }
    after(|probes| probes.node().status.node.is_reached_from_outside = true).assert(
        "port",
        GOOD,
        "has connected",
    );
    after(|probes| probes.port.blocker = Some(PortBlocker::Refused("denied".to_owned())))
        .assert("port", WRONG, "denied");
}

#[test]
fn a_peer_counts_only_if_the_running_node_is_connected_to_it() {
    let of = |reach: Reach, node_runs: bool| {
        after(|probes| {
            probes.member().peers = Ok(vec![Peer { operator: "bob".to_owned(), reach }]);
            if node_runs {
                probes.node();
            }
        })
    };

    let responses = || Reach::Reachable("host".to_owned(), ms(80));
    of(responses(), false).assert("bob", GOOD, "host is reachable, ping 80 ms");
    of(responses(), false).assert("blocks", GOOD, "a round trip of 80 ms");
    of(responses(), true).assert("bob", POOR, "not connected");
    of(responses(), true).assert("blocks", POOR, "cannot estimate");
    assert_eq!(
        [399, 400, 401].map(|trip| of(Reach::Connected(ms(trip)), true).level("bob")),
        [GOOD, GOOD, POOR]
    );
}

#[test]
fn a_round_trip_counts_only_while_the_peer_responds() {
    let mut node = RunningNode::default();
    for (is_responding, expected) in [(true, Some(ms(7))), (false, None)] {
        node.status.peers = vec![pinged(is_responding)];
        assert_eq!(node.round_trip("bob"), expected);
    }
}

#[test]
fn the_port_and_peers_of_a_waiting_node_are_not_checked() {
    let waiting = after(|probes| *probes.node() = RunningNode::waiting(None));
    waiting.assert("verdict", WRONG, "still waiting for a beacon node");
    assert_eq!(waiting.level("port"), None);

    let has_started = after(|probes| {
        probes.node().status = serde_json::from_value(
            json!({ "ready": { "code": Readiness::BeaconNodeDown as i64 }, "peers": [{ "name": "bob" }] }),
        )
        .expect("a status");
    });
    assert_eq!([has_started.level("port"), with_readiness(Readiness::ClockWrong).level("port")], [POOR; 2]);
}

fn with_status(status: serde_json::Value) -> Found {
    after(|probes| probes.node().status = serde_json::from_value(status).expect("a status"))
}

#[test]
fn only_a_starting_node_that_cannot_work_has_that_subject() {
    for (state, level, is_working, subject) in [
        ("starting", "poor", false, Subject::Starting),
        ("starting", "poor", true, Subject::Probe),
        ("starting", "good", false, Subject::Probe),
        ("stopped", "poor", false, Subject::Probe),
    ] {
        let found =
            with_status(json!({ "verdict": { "state": state, "level": level, "is_working": is_working } }));
        assert_eq!(
            found.get("verdict").map(|finding| finding.key),
            Some(subject),
            "{state} {level} {is_working}"
        );
    }
}

#[test]
fn the_running_nodes_margin_problems_and_tasks_are_passed_on() {
    let with_margin = |text: &str, able: u8| {
        let margin = json!({ "text": text, "nodes": 4, "able": able, "starting": 1 });
        with_status(json!({ "verdict": { "is_working": true, "title": "Title", "margin": margin } }))
            .level("margin")
    };
    assert_eq!([with_margin("Title", 3), with_margin("Text", 3), with_margin("Text", 2)], [None, GOOD, POOR]);

    let with_problem = |key: &str, consequence: &str| {
        let problem = json!({ "key": key, "title": "Down", "consequence": consequence, "remedy": "Fix." });
        let found = with_status(json!({ "verdict": { "is_working": true, "troubles": [problem] } }));
        found.get("trouble").map(|finding| (finding.key, finding.help.clone())).expect("it is passed on")
    };
    assert_eq!(
        with_problem("lido_fees", "It costs."),
        (Subject::LidoFees, "Down. It costs. Fix.".to_owned())
    );
    for consequence in ["", "Down, and it costs."] {
        assert_eq!(with_problem("building/0", consequence), (Subject::Probe, "Down. Fix.".to_owned()));
    }

    let with_task = |key| {
        with_status(json!({ "verdict": { "is_working": true, "tasks": [{ "key": key }] } })).level("to do")
    };
    assert_eq!(["permissions", "lido_fees"].map(with_task), [None, POOR]);
}

#[test]
fn exposure_is_good_only_without_harm_unknown_clients_and_a_missing_second_client() {
    let level = |unknown: &[&str], lacks_second_client: bool| {
        let exposure = json!({ "harm": "nothing", "unknown": unknown, "lacks_second_client": lacks_second_client, "lines": ["A."] });
        with_status(json!({ "beacon_nodes": { "exposure": exposure } })).level("exposure")
    };
    assert_eq!([level(&[], false), level(&["a"], false), level(&[], true)], [GOOD, POOR, POOR]);
}

#[test]
fn a_stopped_node_with_active_validators_is_a_warning() {
    let found = after(|probes| probes.member().on_chain.active_while_stopped = 2);
    found.assert("node", POOR, "2 active validators");
    assert_eq!(found.get("node").map(|finding| finding.key), Some(Subject::Stopped));
}
