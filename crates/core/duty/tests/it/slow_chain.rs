//! All beacon nodes are slow together, refuse each request once, or change the duties within a slot. A solo validator that waits patiently
//! for such a beacon node makes every attestation, and so must the cluster.

use duty::{DutyKind, EngineEvent, Input, Output};
use eth::{Epoch, Slot};
use sim::world::{Settings, World, attesting};

use crate::node::Node;

fn assert_attests_like_a_solo_validator(world: &World, slots: std::ops::Range<u64>) {
    for (duty, assignment) in world.expected(slots) {
        let is_done = |event: &EngineEvent| matches!(event, EngineEvent::Over(report) if report.duty == duty && report.missed.is_none());
        let is_missed = duty.kind == DutyKind::Attester && world.when(0, is_done).is_none();
        assert!(!is_missed, "seed {}: {duty} of {assignment:?}", world.settings.seed);
    }
}

#[test]
fn slow_beacon_nodes_cost_no_attestation() {
    for (seed, delay_ms, dead) in
        [(1, 2_500, None), (2, 5_000, None), (3, 2_500, Some(3)), (4, 5_000, Some(2))]
    {
        let mut world = World::new(Settings { seed, ..Settings::default() });
        world.run_until_slot(4);
        world.nodes.iter_mut().for_each(|node| node.beacon.delay_ms = delay_ms);
        dead.into_iter().for_each(|node| world.crash(node));
        world.run_until_slot(20);
        assert_attests_like_a_solo_validator(&world, 4..18);
    }
}

#[test]
fn a_rejection_of_each_first_request_costs_no_vote_and_no_block() {
    for seed in 1..=3 {
        let mut world = World::new(Settings { seed, ..Settings::default() });
        world.run_until_slot(4);
        world.nodes.iter_mut().for_each(|node| node.beacon.refuses_once = true);
        world.run_until_slot(20);
        world.assert_no_vote_missed(4..18);
    }
}

#[test]
fn attesters_that_a_head_has_outdated_wait_for_the_new_ones() {
    let mut world = World::new(Settings { head_ms: Some(1_000), ..Settings::default() });
    world.run_until_slot(8);
    world.nodes.iter_mut().for_each(|node| node.beacon.delay_ms = 4_000);
    world.run_until(world.at(8, 11_900));
    world.chain.reorganise(Epoch(1), 7);
    world.run_until_slot(12);
    let started = world.when(0, |event| *event == EngineEvent::Started(attesting(9))).expect("it has begun");
    assert!((world.at(9, 5_000)..world.at(9, 6_000)).contains(&started), "{started:?}");
    assert_attests_like_a_solo_validator(&world, 9..10);
}

#[test]
fn a_failed_request_for_duties_is_repeated_soon_and_then_once_a_slot() {
    let mut node = Node::before(10);
    let mut requested_ms = Vec::new();
    for ms in (0..36_000).step_by(250) {
        let outputs = node.at(16, ms);
        if outputs.0.iter().any(|output| matches!(output, Output::Resolve(Epoch(2)))) {
            requested_ms.push(ms);
            node.step(Input::ResolveFailed(Epoch(2)));
        }
    }
    assert_eq!(requested_ms, [0, 250, 500, 1_000, 2_000, 4_000, 8_000, 12_000, 24_000]);
    assert_eq!(node.engine.slot_at(node.now), Slot(18));
}

#[test]
fn a_clock_catches_up_after_a_short_sleep_but_not_with_a_wrong_wall_time() {
    let mut world = World::new(Settings::default());
    world.run_until_slot(4);
    world.sleep(0, 10_000);
    world.run_until(world.at(5, 1_000));
    assert_eq!(world.nodes[0].clock, Default::default());
    world.set_wall_time(1, 5_000);
    world.run_until_slot(10);
    assert_eq!(world.nodes[1].clock, Default::default());
    world.assert_nothing_missed(6..8);
}
