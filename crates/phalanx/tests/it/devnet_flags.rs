//! `phalanx devnet` refuses what it cannot simulate before it starts anything, and runs clusters whose beacon nodes have faults.

use serde_json::{Value, json};

use crate::pace::choose_slot_ms;
use crate::program::{Said, run};

fn devnet(flags: &[&str]) -> Said {
    run(["devnet"].iter().chain(flags))
}

#[test]
fn a_value_of_the_wrong_form_is_refused_with_the_right_one() {
    for (flag, expected) in [
        ("--slow-node=3", "NODE=MS,MBIT"),
        ("--slow-node=3=200,2.5", "whole numbers"),
        ("--bad-blocks=silent", "NODE=FAULT"),
        ("--bad-blocks=1=late", "silent, fee-recipient and parent"),
        ("--beacon-fault=hung", "NODES[/ENDPOINTS]=FAULT[@FROM[-UNTIL]]"),
        ("--beacon-fault=1/=hung", "NODES[/ENDPOINTS]=FAULT[@FROM[-UNTIL]]"),
        ("--beacon-fault=1=hung@2-", "NODES[/ENDPOINTS]=FAULT[@FROM[-UNTIL]]"),
        ("--beacon-fault=1=hung@3-2", "ends before it begins"),
        ("--beacon-fault=1=asleep", "known are hung, stale"),
        ("--beacon-fault=1=later", "later:MS, with 0 to 60000"),
        ("--beacon-fault=1=fullness:101", "0 to 100"),
        ("--clients=teku", "CONSENSUS[+EXECUTION]"),
        ("--clients=all=geth", "no consensus client"),
        ("--clients=all=teku+teku", "no execution client"),
        ("--round-trip-ms=80ms", "--round-trip-ms"),
        ("--seed=1", "--head-spread-ms"),
        ("--foreign=1=older --flag={run}", "{run} as a whole argument"),
    ] {
        let said = devnet(&[flag]);
        assert!(said.code == Some(2) && said.stderr.contains(expected), "{flag}: {}", said.stderr);
    }
}

#[test]
fn an_impossible_distance_is_refused_with_the_reason() {
    let cases: [(&[&str], &str); 18] = [
        (&["--round-trip-ms=2001"], "0 to 2000"),
        (&["--uplink-mbit=0"], "1 to 10000"),
        (&["--slow-node=1=200,0"], "1 to 10000"),
        (&["--slow-node=4=200,5"], "node 4 does not exist"),
        (&["--slow-node=1=50,5", "--round-trip-ms=80"], "shorter round trip"),
        (&["--block-at-ms=11900", "--head-spread-ms=100"], "12000 ms into a 12000 ms slot"),
        (&["--bad-blocks=300=silent"], "node 300 does not exist"),
        (&["--bad-blocks=1=silent", "--bad-blocks=1=parent"], "two faults"),
        (&["--round-trip-ms=80", "--foreign=1=other {relay}"], "--relay-only"),
        (&["--beacon-nodes=0"], "1 to 8"),
        (&["--beacon-nodes=9"], "1 to 8"),
        (&["--beacon-fault=4=hung"], "node 4 does not exist"),
        (&["--beacon-nodes=3", "--beacon-fault=all/3=hung"], "beacon node 3 does not exist"),
        (&["--beacon-fault=0=hung@2-99"], "slot 99"),
        (&["--clients=0/1=teku"], "beacon node 1 does not exist"),
        (&["--node-flags=quorum 2"], "not a flag"),
        (&["--switch=1@2"], "no other program"),
        (&["--switch=1@99", "--foreign=1=older {run}"], "slot 99"),
    ];
    for (flags, reason) in cases {
        assert_eq!(devnet(flags).refused(&[reason]).stdout, "", "{flags:?}");
    }
}

/// The report of a short run, whose slots last `reference_ms` on the reference machine.
fn report(reference_ms: u64, flags: &[&str]) -> Value {
    let slots = format!("--slot-ms={}", choose_slot_ms(reference_ms));
    let said = devnet(&[&["--json", "--signer=own", "--validators=8", &slots], flags].concat());
    serde_json::from_str(&said.stdout).unwrap_or_else(|_| panic!("no report: {}", said.stderr))
}

#[test]
fn further_flags_reach_the_nodes() {
    devnet(&["--validators=1", "--node-flags", "--no-such-flag 2"])
        .refused(&["exited unexpectedly", "--help"]);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_first_beacon_node_of_three_that_hangs_or_is_on_another_fork_costs_nothing() {
    let faults = ["--beacon-nodes=3", "--beacon-fault=0,1/0=hung", "--beacon-fault=2,3/0=fork"];
    let report = report(6_000, &[&faults[..], &["--slots=3"]].concat());
    assert_eq!(report["clean"], true, "{report:#}");
    assert_eq!(report["wrong_votes"], json!({ "head": 0, "target": 0, "source": 0, "other_fork": 0 }));
    assert!(report["beacon_nodes"][3][2]["requests_per_slot"].as_f64() > Some(0.0), "{report:#}");
}

#[test]
#[ignore = "takes over five seconds"]
fn a_cluster_whose_only_beacon_nodes_are_on_another_fork_is_caught_voting_for_it() {
    let report = report(2_000, &["--beacon-fault=all=fork", "--slots=2"]);
    assert_eq!(report["clean"], false);
    assert!(report["wrong_votes"]["other_fork"].as_u64() > Some(0), "{report:#}");
}

#[test]
#[ignore = "takes over five seconds"]
fn a_block_that_all_beacon_nodes_keep_is_missed() {
    let report = report(2_000, &["--beacon-fault=all=keeps-blocks", "--slots=1"]);
    assert_eq!(report["duties"]["proposals"]["missed"], 1, "{report:#}");
}
