//! The first round without a leader, skipped rounds, and votes without their values.

use duty::beacon_nodes::Role;
use duty::{Content, Duty, EngineEvent, Input, PeerMessage, Reason, SkipCause, To, Value};
use eth::Fork;
use qbft::{Hash, Kind, PeerIndex, Round};
use sim::world::beacon::{Beacon, value};
use sim::world::{BeaconSetup, attesting, head_event};
use slashing::Rejection;

use crate::homes::{fast_node, homes, messages, running, send};
use crate::node::{ME, Node, Outputs, said};

/// Its first round is led by peer 1.
const SLOT: u64 = 10;

/// A node that has prepared its own attestation data when that was due.
fn prepared() -> (Node, Duty, Value) {
    let (mut node, duty) = (fast_node(Fork::Fulu, (SLOT, 4_000)), attesting(SLOT));
    let own = node.vote(SLOT, 0);
    let fetched = node.fetched(duty, &own);
    assert_eq!(node.carry_out(&fetched).said(duty), [(Kind::Prepare, Some(own.hash))]);
    (node, duty, own)
}

fn skips(outputs: &Outputs) -> Vec<(To, u64)> {
    let skip = |(to, message): (To, &PeerMessage)| match message {
        PeerMessage::Skip { round, .. } => Some((to, round.number())),
        _ => None,
    };
    messages(outputs).into_iter().filter_map(skip).collect()
}

#[test]
fn nothing_is_permitted_before_the_decision() {
    let (mut node, duty, own) = prepared();
    let mut receive =
        |kind, peer| node.receive(duty, said(kind, peer, 1, Some(own.hash)), &[]).permits().len();
    let votes = [(Kind::Prepare, 2), (Kind::Prepare, 3), (Kind::Commit, 2), (Kind::Commit, 3)];
    assert_eq!(votes.map(|(kind, peer)| receive(kind, peer)), [0, 0, 0, 1]);
}

#[test]
fn a_head_that_changes_in_the_first_round_causes_no_second_prepare() {
    let (mut node, duty, _) = prepared();
    let (newer, beacon) = (node.vote(SLOT, 1), Beacon { head: 1, ..Beacon::default() });
    let mut all = node.step(head_event(node.chain.head(duty.slot, &beacon)));
    all.0.extend(node.fetched(duty, &newer).0);
    all.0.extend(node.proposed(duty, 1, &newer).0);
    assert_eq!(all.consulted().len(), 1, "the leader's value is acceptable");
    assert_eq!((all.said(duty), node.carry_out(&all).said(duty)), (vec![], vec![]));
}

#[test]
fn prepares_whose_values_are_missing_show_that_no_quorum_is_possible() {
    let (mut node, duty, _) = prepared();
    let mut receive =
        |peer, byte| node.receive(duty, said(Kind::Prepare, peer, 1, Some(Hash([byte; 32]))), &[]);
    assert_eq!(skips(&receive(1, 1)), []);
    let split = receive(2, 2);
    assert_eq!(skips(&split), [(To::All, 2)]);
    assert!(split.has(&EngineEvent::SkipRequested {
        duty,
        round: Round::FIRST,
        leader: PeerIndex(1),
        cause: SkipCause::ViewsDiffer
    }));
}

#[test]
fn a_node_that_requests_a_skip_goes_on_voting_and_repeats_that_on_a_new_connection() {
    let (mut node, duty, own) = prepared();
    assert_eq!(skips(&node.wake_through(node.time(SLOT, 4_340))), []);
    assert_eq!(skips(&node.wake_through(node.time(SLOT, 4_350))), [(To::All, 2)]);
    node.step(Input::Disconnected(PeerIndex(3)));
    let connected = node.step(Input::Connected(PeerIndex(3)));
    assert!(
        matches!(messages(&connected)[0], (To::Peer(PeerIndex(3)), PeerMessage::Status(_))),
        "{connected:?}"
    );
    assert_eq!(skips(&connected), [(To::Peer(PeerIndex(3)), 2)]);
    node.receive(duty, said(Kind::Prepare, 1, 1, Some(own.hash)), &[]);
    let quorum = node.receive(duty, said(Kind::Prepare, 2, 1, Some(own.hash)), &[]);
    assert_eq!(quorum.said(duty), [(Kind::Commit, Some(own.hash))]);
}

#[test]
fn one_peer_cannot_start_a_skip_and_two_can() {
    let (mut node, duty, _) = prepared();
    let skip = |round| PeerMessage::Skip { duty, round: Round::new(round).expect("not zero") };
    assert!((2..100).chain([u64::MAX]).all(|round| send(&mut node, 1, skip(round)).0.is_empty()));
    let second = send(&mut node, 2, skip(2));
    assert_eq!((skips(&second), second.said(duty)), (vec![(To::All, 2)], vec![(Kind::RoundChange, None)]));
}

#[test]
fn skipped_rounds_do_not_weaken_the_rules_for_values_before_two_seconds() {
    let (mut node, duty, own) = prepared();
    let Content::Attester(set) = &own.content else { panic!("attestations") };
    let omitting =
        value(Content::Attester(set.iter().take(1).map(|(key, datum)| (*key, datum.clone())).collect()));
    // An honest peer has accepted the value.
    node.receive(duty, said(Kind::Prepare, 2, 5, Some(omitting.hash)), &[]);
    assert!(node.proposed(duty, 5, &omitting).consulted().is_empty());
    node.wake_until(node.time(SLOT + 1, 0), |output| matches!(output, duty::Output::Consult { .. }));
    assert_eq!(node.now, node.time(SLOT, 4_000 + 2_000), "attestations are due after 33.33 % of the slot");
}

#[test]
fn the_leader_is_not_blamed_for_an_own_value_that_the_ledger_refuses() {
    let (mut node, duty) = (fast_node(Fork::Fulu, (SLOT, 4_000)), attesting(SLOT));
    let fetched = node.fetched(duty, &node.vote(SLOT, 0));
    let (reason, rejection) = (Reason::LedgerUnavailable, Some(Rejection::LedgerClosed));
    let refused = node.refuse(&fetched, &Rejection::LedgerClosed);
    assert!(
        refused.has(&EngineEvent::ValueRefused { duty, round: Round::FIRST, leader: ME, reason, rejection }),
        "{refused:?}"
    );
}

#[test]
fn a_decided_value_is_requested_from_one_voter_after_the_other() {
    let (mut node, duty, _) = prepared();
    let other = node.vote(SLOT, 1);
    let requested = |outputs: &Outputs| -> Vec<To> {
        let requests = messages(outputs)
            .into_iter()
            .filter(|(_, message)| matches!(message, PeerMessage::ValueRequest { .. }));
        requests.map(|(to, _)| to).collect()
    };
    let commits =
        [3, 2, 1].map(|peer| node.receive(duty, said(Kind::Commit, peer, 1, Some(other.hash)), &[]));
    assert_eq!(commits.each_ref().map(requested), [vec![], vec![], vec![To::Peer(PeerIndex(3))]]);
    assert_eq!(requested(&node.wake_through(node.time(SLOT, 4_120))), [To::Peer(PeerIndex(2))]);
    assert_eq!(send(&mut node, 2, PeerMessage::Value { duty, value: other }).permits().len(), 1);
}

#[test]
fn equal_views_decide_in_the_first_round_whichever_beacon_node_has_responded() {
    let beacon_nodes = vec![BeaconSetup::of(&[Role::Main, Role::Fallback])];
    let mut world = running(sim::world::Settings { beacon_nodes, ..homes(4) }, 1);
    world.nodes[0].beacon.is_up = false;
    world.run_until_slot(3);
    assert_eq!(world.decided_in(0, attesting(2)), Some(1));
}

/// An old peer gets no vote without its value, so it is owed the vote until the value is there.
#[test]
fn an_old_peer_gets_a_vote_whose_value_came_late_whatever_was_sent_in_between() {
    for (votes_again, is_requested) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut node, duty, own) = prepared();
        let (other, old) = (node.vote(SLOT, 1), PeerIndex(3));
        node.step(Input::Disconnected(old));
        node.step(Input::Connected(old));
        let mut outputs = Outputs(Vec::new());
        for peer in 1..4 {
            outputs.0.extend(node.receive(duty, said(Kind::Prepare, peer, 1, Some(other.hash)), &[]).0);
        }
        assert_eq!(outputs.said(duty), [(Kind::Commit, Some(other.hash))]);
        if votes_again {
            let proposed = node.proposed(duty, 2, &own);
            let said = [proposed.said(duty), node.carry_out(&proposed).said(duty)].concat();
            assert_eq!(said.last(), Some(&(Kind::Prepare, Some(own.hash))));
        }
        let arrived = match is_requested {
            true => send(&mut node, 1, PeerMessage::Value { duty, value: other }),
            false => node.receive(duty, said(Kind::Commit, 1, 1, Some(other.hash)), &[&other]),
        };
        let is_repeated =
            |output: &duty::Output| matches!(output, duty::Output::Send { to, .. } if *to == To::Peer(old));
        assert!(arrived.0.iter().any(is_repeated), "{votes_again}, {is_requested}: {arrived:?}");
    }
}
