//! The cluster changes between Charon's protocol and the fast one within an instance. What counts is what each peer has in the end.

use std::collections::BTreeSet;

use duty::{EngineEvent, Input, Output, PeerMessage, To};
use eth::Fork;
use qbft::{Kind, PeerIndex, Round};
use sim::world::{Settings, attesting};

use crate::arrival_orders::orders;
use crate::homes::{fast_node, homes, is_ready, node_at_a_distance, running, send};
use crate::node::{Node, Outputs, said};

const SLOT: u64 = 10;
const OLD: PeerIndex = PeerIndex(3);

/// The peer comes back with Charon. It was new on its last connection, so it counts as old only after a vote or 2.5 s.
fn downgrade(node: &mut Node) -> Outputs {
    let mut all = node.step(Input::Disconnected(OLD));
    all.0.extend(node.step(Input::Connected(OLD)).0);
    all
}

/// The kinds of votes that an old peer can take from these outputs: those that are for it and have all values that they name.
fn received_by_old(outputs: &Outputs) -> BTreeSet<Kind> {
    let received = outputs.0.iter().filter_map(|output| match output {
        Output::Send { to: To::All | To::Peer(OLD), draft, values, .. } => {
            let mut named = [draft.value, draft.prepared_value].into_iter().flatten();
            named.all(|hash| values.iter().any(|value| value.hash == hash)).then_some(draft.kind)
        }
        _ => None,
    });
    received.collect()
}

#[test]
fn an_old_peer_gets_a_commit_with_its_value_whenever_it_connects_and_however_the_value_comes() {
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Event {
        Downgrade,
        /// A quorum of PREPAREs names a value that this node lacks.
        Prepares,
        Requested,
        OwnResponse,
        InAVote,
    }
    for value_comes in [Event::Requested, Event::OwnResponse, Event::InAVote] {
        for order in orders(&[Event::Downgrade, Event::Prepares, value_comes]) {
            let place = |event: Event| order.iter().position(|other| *other == event);
            if value_comes == Event::Requested && place(value_comes) < place(Event::Prepares) {
                continue;
            }
            let (mut node, duty) = (fast_node(Fork::Fulu, (SLOT, 4_000)), attesting(SLOT));
            let (value, mut all) = (node.vote(SLOT, 0), Outputs(Vec::new()));
            for event in &order {
                match event {
                    // Anything sent on the previous connection is lost.
                    Event::Downgrade => all = downgrade(&mut node),
                    Event::Prepares => {
                        for peer in 1..4 {
                            all.0.extend(
                                node.receive(duty, said(Kind::Prepare, peer, 1, Some(value.hash)), &[]).0,
                            );
                        }
                    }
                    Event::Requested => {
                        all.0.extend(send(&mut node, 1, PeerMessage::Value { duty, value: value.clone() }).0)
                    }
                    Event::OwnResponse => all.0.extend(node.fetched(duty, &value).0),
                    Event::InAVote => all
                        .0
                        .extend(node.receive(duty, said(Kind::Commit, 1, 1, Some(value.hash)), &[&value]).0),
                }
            }
            assert!(received_by_old(&all).contains(&Kind::Commit), "{order:?}");
        }
    }
}

fn has_requested_skip(outputs: &Outputs) -> bool {
    outputs.events().iter().any(|event| matches!(event, EngineEvent::SkipRequested { .. }))
}

fn beside_an_old_peer(round_trip_ms: i64) -> Node {
    let mut node = node_at_a_distance(Fork::Fulu, (SLOT, 1_000), [round_trip_ms; 3], |_| {});
    downgrade(&mut node);
    node.at(SLOT, 3_900);
    (1..3).for_each(|peer| _ = is_ready(&mut node, peer, round_trip_ms));
    node.at(SLOT, 4_000);
    node
}

#[test]
fn the_fast_rules_begin_within_an_instance_when_the_last_old_peer_leaves_or_sends_a_status() {
    for leaves in [false, true] {
        let (mut node, duty) = (beside_an_old_peer(80), attesting(SLOT));
        let own = node.vote(SLOT, 0);
        assert!(node.fetched(duty, &own).consulted().is_empty(), "it waits for the leader");
        assert!(!has_requested_skip(&node.wake_through(node.time(SLOT, 4_500))));
        let changed = if leaves { node.step(Input::Disconnected(OLD)) } else { is_ready(&mut node, 3, 80) };
        assert_eq!(node.carry_out(&changed).said(duty), [(Kind::Prepare, Some(own.hash))], "{leaves}");
        assert!(has_requested_skip(&node.wake_through(node.time(SLOT, 4_900))), "{leaves}");
    }
}

#[test]
fn a_node_that_has_skipped_goes_on_skipping_when_a_peer_turns_out_to_be_old() {
    let (mut node, duty) = (fast_node(Fork::Fulu, (SLOT, 4_000)), attesting(SLOT));
    node.fetched(duty, &node.vote(SLOT, 0));
    downgrade(&mut node);
    node.at(SLOT, 6_400);
    (1..3).for_each(|peer| _ = is_ready(&mut node, peer, 80));
    node.at(SLOT, 6_600);
    let round = Round::new(9).expect("not zero");
    (1..3).for_each(|peer| _ = send(&mut node, peer, PeerMessage::Skip { duty, round }));
    assert!(has_requested_skip(&node.wake_through(node.time(SLOT, 7_000))));
}

#[test]
fn beside_an_old_peer_the_timer_ends_round_1_on_slow_lines_too() {
    let mut node = beside_an_old_peer(2_000);
    node.fetched(attesting(SLOT), &node.vote(SLOT, 0));
    node.wake_until(node.time(SLOT + 1, 0), |output| {
        matches!(output, Output::Event(EngineEvent::RoundTimeout { .. }))
    });
    assert_eq!(node.now, node.time(SLOT, 5_000));
}

/// Views are split, so that the instance needs a second round. The fourth node is old, and is connected for only a part of the slot.
#[test]
fn every_node_signs_the_decision_whenever_an_old_peer_joins_or_leaves_within_the_instance() {
    for joins in [false, true] {
        for at_ms in (3_900..4_400).step_by(20) {
            let mut world =
                running(Settings { old_nodes: vec![3], propose_every: 0, uplink_mbit: None, ..homes(4) }, 0);
            for (number, node) in world.nodes.iter_mut().enumerate() {
                (node.beacon.head, node.beacon.block_ms) = (number as u8 % 2, Some(3_950));
            }
            let apart: &[&[usize]] = &[&[0, 1, 2]];
            if joins {
                world.partition(apart);
            }
            world.run_until(world.at(2, at_ms));
            if joins {
                world.heal()
            } else {
                world.partition(apart)
            }
            world.run_until(world.at(2, 10_000));
            let signers = (0..4).filter(|node| world.has_signed(*node, attesting(2))).count();
            assert!(
                signers >= 3 + usize::from(joins),
                "{signers} have signed; joins: {joins}, at {at_ms} ms"
            );
        }
    }
}
