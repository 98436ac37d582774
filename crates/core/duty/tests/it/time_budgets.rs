//! Each time budget of the fast protocol and of several beacon nodes ends at the very moment that the documentation names.

use duty::beacon_nodes::Role::Main;
use duty::chain::block_to_propose;
use duty::{
    BeaconNodeId, Config, Content, Duty, DutyKind, EngineEvent, FetchInfo, Input, Output, PeerMessage,
    PeerStatus, Signed, SkipCause, Time, Value,
};
use eth::{Epoch, Fork, Slot};
use qbft::{Hash, Kind};
use sim::world::beacon::{Beacon, Builds, value};
use sim::world::chain::{FEE_RECIPIENT, block_root};
use sim::world::fake::group_sign;
use sim::world::{BeaconSetup, attesting, head_event, of_kind, proposing};

use crate::homes::{is_ready, node_at_a_distance, ready, send};
use crate::node::{Node, Outputs, said};

/// Peer 2 leads round 1 of this slot's block.
const BLOCK: u64 = 12;

/// Peer 1 leads round 1 of this slot's attestation, which is due after 4 s.
const VOTE: u64 = 10;

const NEAR: [i64; 3] = [80; 3];

/// When the first output that is meant comes, while nothing arrives but the peers' statuses of each second.
fn first(node: &mut Node, round_trips_ms: [i64; 3], is_meant: impl Fn(&Output) -> bool) -> Time {
    for _ in 0..24 {
        if node.wake_until(node.now.plus_ms(1_000), &is_meant).is_some() {
            return node.now;
        }
        for (peer, round_trip_ms) in (1..).zip(round_trips_ms) {
            if is_ready(node, peer, round_trip_ms).0.iter().any(&is_meant) {
                return node.now;
            }
        }
    }
    panic!("it has not come within two slots");
}

fn is_skip_on_timeout(output: &Output) -> bool {
    matches!(output, Output::Event(EngineEvent::SkipRequested { cause: SkipCause::TimedOut, .. }))
}

/// The time in which a value travels to three peers at 25 Mbit/s.
fn with_upload(time: Time, own: &Value) -> Time {
    Time(time.0 + 3 * own.bytes.len() as i64 * 8 * 1_000 / 25)
}

/// A node at the start of the block's slot, which has the head and the RANDAO reveal.
fn building(round_trips_ms: [i64; 3], change: impl FnOnce(&mut Config)) -> Node {
    let mut node = node_at_a_distance(Fork::Fulu, (BLOCK, 0), round_trips_ms, change);
    node.step(head_event(node.chain.head(Slot(BLOCK - 1), &Beacon::default())));
    let key = node.chain.proposer(Slot(BLOCK)).expect("one proposes in every fourth slot").key;
    node.completed(of_kind(BLOCK, DutyKind::Randao), key, &Signed::Randao { epoch: Epoch(1) });
    node
}

fn block(node: &Node, builds: Builds) -> Value {
    let key = node.chain.proposer(Slot(BLOCK)).expect("one proposes in every fourth slot").key;
    let reveal = group_sign(&key, Signed::Randao { epoch: Epoch(1) }.signing_root(&node.spec));
    let built =
        node.chain.built(Slot(BLOCK), reveal, block_root(Slot(BLOCK - 1), 0), (FEE_RECIPIENT, builds));
    value(Content::Proposer { key, proposal: block_to_propose(built, false).0 })
}

fn responses(node: &mut Node, source: u8, duty: Duty, value: &Value) -> Outputs {
    let info = FetchInfo { source: BeaconNodeId(source), ..FetchInfo::default() };
    node.step(Input::Fetched { duty, value: value.clone(), info })
}

#[test]
fn the_timeout_of_an_attestation_is_three_round_trips_to_the_nearest_quorum_and_the_upload() {
    for (round_trips_ms, timeout_ms) in [(NEAR, 340), ([10, 50, 900], 250), ([2_000; 3], 6_100)] {
        let mut node = node_at_a_distance(Fork::Fulu, (VOTE, 4_000), round_trips_ms, |_| {});
        let own = node.vote(VOTE, 0);
        node.fetched(attesting(VOTE), &own);
        let end = with_upload(node.time(VOTE, 4_000 + timeout_ms), &own);
        assert_eq!(first(&mut node, round_trips_ms, is_skip_on_timeout), end, "{round_trips_ms:?}");
    }
}

#[test]
fn a_leader_has_half_a_second_for_its_block_and_the_timers_whole_round_with_builders() {
    for (takes_builders, budget_ms) in [(false, 500), (true, 1_500)] {
        let mut node = building(NEAR, |config| config.takes_builders = takes_builders);
        node.fetched(proposing(BLOCK), &block(&node, Builds::Payload(None)));
        let is_over = |output: &Output| {
            is_skip_on_timeout(output) || matches!(output, Output::Event(EngineEvent::RoundTimeout { .. }))
        };
        assert_eq!(first(&mut node, NEAR, is_over), node.time(BLOCK, budget_ms));
    }
}

#[test]
fn the_timeout_of_a_block_begins_with_the_own_one_and_follows_the_farthest_peer_up_to_a_second() {
    for (round_trips_ms, timeout_ms) in [(NEAR, 340), ([10, 10, 200], 700), ([10, 10, 2_000], 1_000)] {
        let mut node = building(round_trips_ms, |_| {});
        node.at(BLOCK, 300);
        let own = block(&node, Builds::Payload(None));
        node.fetched(proposing(BLOCK), &own);
        let end = with_upload(node.time(BLOCK, 300 + timeout_ms), &own);
        assert_eq!(first(&mut node, round_trips_ms, is_skip_on_timeout), end, "{round_trips_ms:?}");
    }
}

#[test]
fn a_block_that_has_arrived_gets_a_second_for_its_votes_and_one_that_is_withheld_does_not() {
    for is_withheld in [false, true] {
        let (mut node, duty) = (building(NEAR, |_| {}), proposing(BLOCK));
        let (own, leaders) = (block(&node, Builds::Payload(None)), block(&node, Builds::Blobs(1)));
        node.fetched(duty, &own);
        node.at(BLOCK, 400);
        let values = if is_withheld { vec![] } else { vec![&leaders] };
        node.receive(duty, said(Kind::PrePrepare, 2, 1, Some(leaders.hash)), &values);
        let end =
            if is_withheld { with_upload(node.time(BLOCK, 740), &own) } else { node.time(BLOCK, 1_400) };
        assert_eq!(first(&mut node, NEAR, is_skip_on_timeout), end, "withheld: {is_withheld}");
    }
}

#[test]
fn an_empty_payload_waits_for_the_own_block_until_two_seconds_into_the_slot() {
    let mut node = building(NEAR, |_| {});
    let proposed = node.proposed(proposing(BLOCK), 1, &block(&node, Builds::EmptyPayload));
    assert!(proposed.consulted().is_empty());
    assert_eq!(
        first(&mut node, NEAR, |output| matches!(output, Output::Consult { .. })),
        node.time(BLOCK, 2_000)
    );
}

#[test]
fn each_peer_has_a_round_trip_and_30_ms_to_send_a_value() {
    for (round_trips_ms, next_ms) in [(NEAR, 110), ([2_000; 3], 2_030)] {
        let (mut node, duty) =
            (node_at_a_distance(Fork::Fulu, (VOTE, 4_000), round_trips_ms, |_| {}), attesting(VOTE));
        node.fetched(duty, &node.vote(VOTE, 0));
        (1..4).for_each(|peer| _ = node.receive(duty, said(Kind::Commit, peer, 1, Some(Hash([7; 32]))), &[]));
        let is_request = |output: &Output| {
            matches!(output, Output::SendMessage { message: PeerMessage::ValueRequest { .. }, .. })
        };
        assert_eq!(first(&mut node, round_trips_ms, is_request), node.time(VOTE, 4_000 + next_ms));
    }
}

#[test]
fn a_node_with_quick_lines_follows_two_slow_peers_and_not_one() {
    for (slow_peers, times_out) in [(1, true), (2, false)] {
        let mut node = node_at_a_distance(Fork::Fulu, (VOTE, 4_000), NEAR, |_| {});
        for peer in 1..=slow_peers {
            let status = PeerStatus { has_slow_lines: true, ..ready(&node, 80) };
            send(&mut node, peer, PeerMessage::Status(status));
        }
        let is_timeout = |output: &Output| matches!(output, Output::Event(EngineEvent::RoundTimeout { .. }));
        assert_eq!(node.wake_until(node.time(VOTE, 5_500), is_timeout).is_some(), times_out, "{slow_peers}");
    }
}

#[test]
fn a_node_that_is_stopped_notifies_its_peers_to_wait_for_none_of_its_rounds() {
    let mut node = node_at_a_distance(Fork::Fulu, (VOTE, 0), [80; 3], |_| {});
    let says_so = |output: &&Output| matches!(output, Output::SendMessage { message: PeerMessage::Status(status), .. } if status.is_leaving && status.votes_from.is_none());
    assert_eq!(node.step(duty::Input::Leave).0.iter().filter(says_so).count(), 3);
}

#[test]
fn a_node_notifies_its_peers_of_slow_lines() {
    for (round_trips_ms, is_slow) in [([80, 800, 3_000], false), ([80, 801, 801], true)] {
        let mut node = node_at_a_distance(Fork::Fulu, (VOTE, 0), round_trips_ms, |_| {});
        let says_so = |output: &Output| matches!(output, Output::SendMessage { message: PeerMessage::Status(status), .. } if status.has_slow_lines);
        assert_eq!(node.wake_until(node.time(VOTE, 1_500), says_so).is_some(), is_slow, "{round_trips_ms:?}");
    }
}

#[test]
fn the_timer_is_slow_beyond_a_round_trip_of_800_ms() {
    for (round_trips_ms, first_round_ms) in [([800; 3], 1_000), ([801; 3], 13_000), ([80, 80, 3_000], 1_000)]
    {
        let mut node = node_at_a_distance(Fork::Fulu, (VOTE, 4_000), round_trips_ms, |_| {});
        let is_timeout = |output: &Output| matches!(output, Output::Event(EngineEvent::RoundTimeout { .. }));
        assert_eq!(first(&mut node, round_trips_ms, is_timeout), node.time(VOTE, 4_000 + first_round_ms));
    }
}

fn is_proposed_or_consulted(output: &Output) -> bool {
    matches!(output, Output::Consult { .. } | Output::Send { .. })
}

#[test]
fn a_second_beacon_node_may_build_until_400_ms_or_a_second_with_builders_and_100_ms_after_the_first() {
    for (takes_builders, first_ms, chosen_ms) in
        [(false, 50, 400), (false, 350, 450), (true, 50, 1_000), (true, 950, 1_050)]
    {
        let (mut node, duty) = (
            building(NEAR, |config| {
                (config.takes_builders, config.beacon_nodes) =
                    (takes_builders, BeaconSetup::of(&[Main; 2]).rules);
            }),
            proposing(BLOCK),
        );
        node.at(BLOCK, first_ms);
        let own = block(&node, Builds::Payload(None));
        responses(&mut node, 0, duty, &own);
        // The leader proposes the same block by its hash, so the node validates it as soon as it has chosen its own.
        node.receive(duty, said(Kind::PrePrepare, 2, 1, Some(own.hash)), &[]);
        assert_eq!(
            first(&mut node, NEAR, is_proposed_or_consulted),
            node.time(BLOCK, chosen_ms),
            "{takes_builders} {first_ms}"
        );
    }
}

#[test]
fn a_beacon_node_with_a_newer_head_is_waited_for_half_a_second_or_two_if_the_other_is_two_slots_older() {
    for (older_slot, waited_ms) in [(VOTE - 1, 500), (VOTE - 2, 2_000)] {
        let mut node = node_at_a_distance(Fork::Fulu, (VOTE, 3_900), NEAR, |config| {
            config.beacon_nodes = BeaconSetup::of(&[Main; 2]).rules;
        });
        let older = Beacon { stalled_at: Some(Slot(older_slot)), ..Beacon::default() };
        node.step(head_event(node.chain.head(Slot(older_slot), &older)));
        node.at(VOTE, 4_000);
        node.step(Input::Head {
            source: BeaconNodeId(1),
            head: node.chain.head(Slot(VOTE), &Beacon::default()),
        });
        let what = duty::Fetch::Attestation(node.chain.attesters(Slot(VOTE)));
        let own = node.chain.value(attesting(VOTE), &what, &older).expect("it is up");
        responses(&mut node, 0, attesting(VOTE), &own);
        node.receive(attesting(VOTE), said(Kind::PrePrepare, 1, 1, Some(own.hash)), &[]);
        let is_consulted = |output: &Output| matches!(output, Output::Consult { .. });
        assert_eq!(
            first(&mut node, NEAR, is_consulted),
            node.time(VOTE, 4_000 + waited_ms),
            "slot {older_slot}"
        );
    }
}
