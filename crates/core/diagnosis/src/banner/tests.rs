//! Banners for the situations that the snapshots of `phalanx status` do not cover.

use duty::beacon_nodes::Condition;

use super::*;
use crate::samples::{healthy, restart, tally};
use crate::{Facts, diagnose};

fn lines(facts: &Facts) -> Vec<String> {
    let mut status = NodeStatus { verdict: diagnose(facts), ..NodeStatus::default() };
    status.ready.code = facts.readiness as i64;

    let Banner { headline, problems } = Banner::of(&status);
    let line = |it: Problem| format!("{:?}|{}|{}|{}", it.severity, it.cause, it.consequence, it.help);
    [headline].into_iter().chain(problems.into_iter().map(line)).collect()
}

fn lose_beacon_node(facts: &mut Facts) {
    facts.readiness = Readiness::BeaconNodeDown;
    facts.beacon_nodes[0].1 = Condition::Down;
    facts.nodes[0].beacon_node = Some(Condition::Down);
}

#[test]
fn an_outage_with_an_own_failure_names_each_failure_once() {
    let mut facts = healthy(4);
    lose_beacon_node(&mut facts);
    facts.nodes[3].is_connected = false;
    facts.attestations = vec![tally(9, 0)];

    let lines = lines(&facts);
    assert_eq!(lines[0], "Cluster down: 2 of 4 nodes working, 3 needed");
    for fault in
        ["http://one is down", "Operator 3 is offline", "Check that the beacon node", "Ask operator 3"]
    {
        assert_eq!(lines.concat().matches(fault).count(), 1, "{fault}: {lines:#?}");
    }
}

#[test]
fn the_peers_get_no_credit_while_attestations_are_missed() {
    let mut facts = healthy(4);
    lose_beacon_node(&mut facts);
    facts.attestations = vec![tally(9, 0), tally(8, 0)];
    assert_eq!(lines(&facts)[0], "Your node is not signing");

    facts.readiness = Readiness::KeysMissing;
    assert_eq!(lines(&facts)[0], "Your node is not ready");
}

#[test]
fn a_slashing_is_the_headline_and_keeps_its_warning() {
    let facts = Facts { slashed: 1, validators: 2, ..healthy(4) };
    let lines = lines(&facts);
    assert_eq!(lines[0], "1 of 2 validators slashed");
    assert!(lines[1].starts_with("Fail||More validators may be slashed.|Check with"), "{lines:#?}");
}

#[test]
fn a_starting_node_says_what_it_is_waiting_for() {
    let mut facts = healthy(4);
    restart(&mut facts, &[0]);
    assert_eq!(
        lines(&facts),
        [
            "Starting: attesting from 01:00:45 UTC",
            "Wait|Verifying the slashing protection database with peers (45 seconds left).||"
        ]
    );
}

#[test]
fn a_warning_that_costs_no_node_does_not_read_as_healthy() {
    let facts = Facts { epochs_without_finality: 9, ..healthy(4) };
    assert!(lines(&facts)[0].starts_with("Needs attention: 4 of 4 nodes online."));
}
