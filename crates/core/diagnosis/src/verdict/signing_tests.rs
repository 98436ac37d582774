//! The verdict keeps apart what this node does and what the cluster achieves, and counts only nodes that can sign.

use wire::charon::Ability;

use super::*;
use crate::attempts::{Fault, Miss};
use crate::facts::{Age, Tally};
use crate::own_ability;
use crate::rewards::Shortfall;
use crate::samples::{fail, healthy, restart, tally};
use crate::status::Restart;

type Change = fn(&mut Facts);

const OWN_BEACON_NODE_DOWN: Change = |facts| facts.readiness = Readiness::BeaconNodeDown;
const UNKNOWN: Change = |facts| facts.attestations = vec![Tally { is_unknown: true, ..tally(9, 0) }; 3];
const SIGNED: Change = |facts| facts.attestations[0].is_signed = true;
const MISSED: Change = |facts| facts.attestations = vec![tally(9, 0), tally(8, 0)];
const ONE_OFFLINE: Change = |facts| facts.nodes[3].is_connected = false;
const TWO_OFFLINE: Change = |facts| facts.nodes[2..].iter_mut().for_each(|node| node.is_connected = false);
const CUT_OFF: Change = |facts| facts.nodes.iter_mut().for_each(|node| node.is_connected = false);

fn after(changes: &[Change]) -> Facts {
    let mut facts = healthy(4);
    changes.iter().for_each(|change| change(&mut facts));
    facts
}

#[test]
fn earning_and_signing_are_separate_checks() {
    let cases: [(&[Change], Option<bool>, bool); 12] = [
        (&[], Some(true), true),
        (&[|facts| facts.attestations.insert(0, tally(10, 0))], Some(true), true),
        (&[MISSED], Some(false), true),
        (&[|facts| facts.attestations.clear()], None, true),
        (&[|facts| facts.active = 0], Some(false), true),
        (&[|facts| (facts.active, facts.stages) = (0, Default::default())], None, true),
        (&[OWN_BEACON_NODE_DOWN, UNKNOWN, SIGNED], Some(true), false),
        (&[OWN_BEACON_NODE_DOWN, UNKNOWN, SIGNED, ONE_OFFLINE], Some(true), false),
        (&[OWN_BEACON_NODE_DOWN, UNKNOWN], None, false),
        (&[TWO_OFFLINE, |facts| facts.readiness = Readiness::TooFewPeers], Some(false), false),
        (&[CUT_OFF, OWN_BEACON_NODE_DOWN, UNKNOWN], None, false),
        (&[CUT_OFF, MISSED], Some(false), true),
    ];
    for (row, (changes, is_earning, can_sign)) in cases.into_iter().enumerate() {
        let verdict = diagnose(&after(changes));
        assert_eq!((verdict.is_earning, verdict.can_sign), (is_earning, can_sign), "row {row}");

        let is_reassuring = verdict.facts[0].starts_with("The validators are still earning");
        assert_eq!(is_reassuring, row == 6, "row {row}");
    }
}

#[test]
fn duties_with_an_unknown_outcome_are_neither_counted_nor_lost() {
    let verdict = diagnose(&after(&[UNKNOWN]));
    assert_eq!(verdict.problems, []);
    assert!(!verdict.facts.concat().contains("succeeded"), "{:?}", verdict.facts);
}

#[test]
fn a_peer_that_waits_after_its_start_is_no_spare() {
    for (age, is_quorum_new, expected) in [
        (Age::Connecting, false, NodeState::Starting),
        (Age::Waiting, false, NodeState::Starting),
        (Age::Settled, false, NodeState::Unable),
        (Age::Settled, true, NodeState::Starting),
    ] {
        let mut facts = Facts { is_quorum_new, ..healthy(4) };
        (facts.nodes[1].age, facts.nodes[1].is_waiting) = (age, true);

        let verdict = diagnose(&facts);
        assert_eq!((verdict.nodes[1].state, verdict.margin.able), (expected, 3), "{age:?}");
        assert_eq!(Restart::of(&verdict, &facts), Some(Restart::Stops));
    }

    assert!(diagnose(&healthy(4)).can_spare(0));
    assert!(!diagnose(&after(&[|facts| facts.nodes[1].is_shutting_down = true])).can_spare(0));
}

#[test]
fn a_cluster_that_needs_every_node_allows_a_restart_only_after_its_peers_have_settled() {
    for (age, expected) in [(Age::Settled, Restart::AlwaysStops), (Age::Waiting, Restart::Stops)] {
        let mut facts = healthy(2);
        facts.nodes[0].age = Age::Waiting;
        facts.nodes[1].age = age;
        assert_eq!(Restart::of(&diagnose(&facts), &facts), Some(expected));
    }
}

#[test]
fn a_node_reports_to_its_peers_what_it_concludes_about_itself() {
    let cases: [(&[Change], Ability); 7] = [
        (&[], Ability::Signs),
        (&[|facts| restart(facts, &[0])], Ability::Waits),
        (&[|facts| facts.nodes[0].is_waiting = true], Ability::Waits),
        (&[|facts| facts.nodes[0].is_waiting = true, OWN_BEACON_NODE_DOWN], Ability::Unable),
        (&[|facts| facts.nodes[0].says_unable = true], Ability::Unable),
        (&[TWO_OFFLINE, |facts| facts.readiness = Readiness::TooFewPeers], Ability::Unable),
        (&[TWO_OFFLINE, |facts| restart(facts, &[0])], Ability::Unable),
    ];
    for (row, (changes, expected)) in cases.into_iter().enumerate() {
        assert_eq!(own_ability(&after(changes)), expected, "row {row}");
    }
}

#[test]
fn a_stop_in_the_accounts_is_no_finding_once_the_node_has_seen_it_end() {
    let stop: Change =
        |facts| facts.earning.shortfall = Some(Shortfall { attestations: 6, lost_percent: 100 });
    let has_finding = |changes: &[Change]| diagnose(&after(changes)).has(Subject::Rewards);

    assert!(has_finding(&[stop]), "published attestations may still earn nothing");
    assert!(!has_finding(&[stop, |facts| facts.has_missed_lately = true]));
    assert!(!has_finding(&[stop, |facts| facts.nodes[0].age = Age::Waiting]));

    let goes_on: Change = |facts| facts.attestations.insert(0, tally(10, 0));
    assert!(has_finding(&[stop, goes_on, |facts| facts.has_missed_lately = true]));
}

#[test]
fn a_remembered_failure_ranks_below_every_present_problem() {
    let mut facts = Facts { refused_exits: 1, ..healthy(4) };
    fail(&mut facts, Fault::Missed(Miss::LeftOut));

    let subjects = Vec::from_iter(diagnose(&facts).problems.iter().map(|finding| finding.key));
    assert_eq!(subjects, [Subject::Exit, Subject::Loss(duty::DutyKind::Proposer)]);
}
