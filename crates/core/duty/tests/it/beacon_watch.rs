//! Tests of what a node requests from its beacon nodes, and what it reports about them.

use duty::beacon_nodes::{BeaconRules, Condition, Role};
use duty::{BeaconNodeId, DutyKind, EngineEvent, Input, Output};
use eth::{Fork, Slot};
use sim::faults::Fault;
use sim::world::beacon::Beacon;
use sim::world::{EndpointFault, Settings, World, head_event};

use crate::samples::SLOT;
use crate::scene::Scene;
use crate::several::{THREE, WITH_SPARE, assert_right_votes, break_after, change_all, conditions, each_with};

/// Returns the slots for which the first node requested attestation data from its beacon node at `position`.
fn requested(world: &World, position: u8) -> Vec<u64> {
    let requested = world.nodes[0].endpoints.requested.iter().filter(|(source, _)| source.0 == position);
    requested.map(|(_, slot)| slot.0).collect()
}

#[test]
fn each_beacon_node_is_queried_for_attestation_data_once_in_a_slot() {
    for roles in [&[Role::Main], THREE] {
        for (validators, head_ms) in [(8, Some(2_000)), (8, None), (1, Some(2_000))] {
            let mut world = World::new(Settings { validators, head_ms, ..each_with(roles) });
            world.run_until_slot(12);
            for position in 0..roles.len() as u8 {
                assert_eq!(requested(&world, position), Vec::from_iter(0..12), "{validators}, {head_ms:?}");
            }
        }
    }
}

#[test]
fn watching_a_single_beacon_node_changes_no_other_output_and_no_time() {
    let outputs = |roles: &[Role]| {
        let beacon_nodes = BeaconRules { roles: roles.to_vec(), ..BeaconRules::default() };
        let mut scene = Scene::started(Fork::Fulu, SLOT, |config| config.beacon_nodes = beacon_nodes);
        scene.learn_duties();
        let mut timed = Vec::new();
        for ms in (0..36_000).step_by(100) {
            scene.wake_through(scene.node.time(SLOT, ms));
            if ms == 1_500 {
                scene.step(head_event(scene.node.chain.head(Slot(SLOT), &Beacon::default())));
            }
            let is_watch = |output: &Output| {
                matches!(
                    output,
                    Output::PollCheckpoints { .. }
                        | Output::FollowHead { .. }
                        | Output::Event(EngineEvent::BeaconNodes(_))
                )
            };
            timed.extend(
                scene
                    .log
                    .0
                    .drain(..)
                    .filter(|output| !is_watch(output))
                    .map(|output| format!("{ms} {output:?}")),
            );
        }
        timed
    };
    let watched = outputs(&[Role::Main]);
    assert!(watched.iter().any(|line| line.starts_with("1500 Fetch")));
    assert_eq!(watched, outputs(&[]));
}

#[test]
fn a_spare_is_queried_only_while_no_other_beacon_node_is_healthy() {
    let mut world = World::new(Settings { propose_every: 2, ..each_with(WITH_SPARE) });
    world.chain.empty_slots = [Slot(5), Slot(8)].into();
    break_after(&mut world, 9, 0, EndpointFault::Down);
    assert_eq!((requested(&world, 1), world.nodes[0].endpoints.ranking.needs_spares), (vec![], false));
    assert!(world.nodes[0].endpoints.built.iter().all(|(source, _)| source.0 == 0));
    world.run_until_slot(14);
    assert!(world.nodes[0].endpoints.ranking.needs_spares);
    (0..4).for_each(|node| _ = world.inject_fault(Fault::BeaconUp, node));
    world.run_until_slot(20);
    assert_right_votes(&world, 1..20, "with a spare");
    assert_eq!(requested(&world, 1), Vec::from_iter(10..16));
    assert_eq!(conditions(&world, 1), [Condition::Healthy, Condition::Idle]);
}

#[test]
fn each_fault_is_reported_once_by_its_name_and_so_is_its_end() {
    for (fault, condition) in [
        (EndpointFault::Down, Condition::Down),
        (EndpointFault::Hung, Condition::Down),
        (EndpointFault::Stale, Condition::Behind),
        (EndpointFault::Optimistic, Condition::NoExecution),
        (EndpointFault::Syncing, Condition::Syncing),
        (EndpointFault::InvalidFork, Condition::OtherFork),
    ] {
        let mut world = World::new(each_with(THREE));
        break_after(&mut world, 2, 0, fault);
        world.run_until_slot(11);
        assert_eq!(world.nodes[0].endpoints.ranking.reserve, [BeaconNodeId(0)], "{fault:?}");
        (0..4).for_each(|node| _ = world.inject_fault(Fault::BeaconUp, node));
        world.run_until_slot(17);
        let all = [0, 1, 2].map(|position| conditions(&world, position));
        assert_eq!(all, [vec![condition, Condition::Healthy], vec![], vec![]], "{fault:?}");
    }
}

#[test]
fn a_flapping_beacon_node_is_reported_once_and_costs_no_vote() {
    let mut world = World::new(each_with(THREE));
    break_after(&mut world, 1, 0, EndpointFault::Flapping);
    world.run_until_slot(24);
    assert_right_votes(&world, 1..24, "flapping");
    assert_eq!(conditions(&world, 0), [Condition::Down]);
}

#[test]
fn a_late_block_at_the_start_of_an_epoch_is_no_split() {
    let mut world = World::new(each_with(&[Role::Main]));
    (0..2).for_each(|node| world.nodes[node].beacon.block_ms = Some(11_000));
    world.run_until_slot(9);
    change_all(&mut world, 0, |beacon| beacon.block_ms = None);
    world.run_until_slot(13);
    assert!((0..4).all(|node| world.when(node, |event| matches!(event, EngineEvent::Split(_))).is_none()));
}

#[test]
fn a_beacon_node_that_stalls_on_the_last_block_of_an_epoch_is_no_split() {
    let mut world = World::new(each_with(THREE));
    break_after(&mut world, 7, 0, EndpointFault::Stale);
    world.run_until_slot(13);
    assert!((0..4).all(|node| world.when(node, |event| matches!(event, EngineEvent::Split(_))).is_none()));
}

/// `Node::step` checks after each step that the next wake-up lies ahead.
#[test]
fn beacon_nodes_that_never_respond_cause_few_wake_ups_and_requests() {
    let beacon_nodes = BeaconRules { roles: THREE.to_vec(), quorum: Some(2), two_clients: true };
    let mut scene = Scene::started(Fork::Fulu, SLOT, |config| config.beacon_nodes = beacon_nodes);
    scene.hold_back(crate::scene::Responder::Values);
    scene.learn_duties();
    let (end, mut wakes) = (scene.node.time(SLOT + 16, 0), 0);
    while scene.node.now < end {
        scene.jump_to(scene.node.engine.deadline());
        scene.step(Input::SyncStatus { source: BeaconNodeId(0), status: Some(Default::default()) });
        wakes += 1;
    }
    let requests = scene.waiting.fetched().iter().filter(|(duty, _)| duty.kind == DutyKind::Attester).count();
    assert!(wakes < 16 * 100 && requests <= 17 * 3, "{wakes} wake-ups and {requests} requests in 16 slots");
}

#[test]
fn a_clock_that_goes_back_into_an_unreviewed_slot_causes_no_busy_loop() {
    let beacon_nodes = BeaconRules { roles: vec![Role::Main], ..BeaconRules::default() };
    let mut scene = Scene::started(Fork::Fulu, SLOT, |config| config.beacon_nodes = beacon_nodes);
    scene.jump_to(scene.node.time(SLOT, 500));
    scene.jump_to(scene.node.time(SLOT, -1_000));
    assert!(scene.node.engine.deadline() > scene.node.time(SLOT, 500));
}

/// The node also wakes for work that does not step the engine, and may read the deadline just after a slot has started.
#[test]
fn the_start_of_a_slot_stays_due_until_a_step_has_seen_it() {
    let mut scene = Scene::started(Fork::Fulu, SLOT, |_| {});
    let start = scene.node.time(SLOT + 1, 0);
    scene.jump_to(start.plus_ms(-1));

    scene.node.now = start.plus_ms(1);
    assert_eq!(scene.node.engine.deadline(), start);

    scene.step(Input::Tick);
    assert!(scene.node.engine.deadline() > scene.node.now);
}

#[test]
fn a_spare_that_stands_in_for_a_stale_beacon_node_is_followed_and_not_blamed() {
    let mut world = World::new(each_with(WITH_SPARE));
    world.run_until(world.at(9, 11_000));
    // Only the peers' heads show that it is behind.
    world.break_endpoint(0, 0, EndpointFault::Stale);
    world.run_until_slot(16);
    let followed = world.nodes[0].endpoints.followed.last().map(|(_, source, head)| (source.0, head.slot.0));
    assert_eq!(followed, Some((1, 15)));
    assert_eq!(
        [0, 1].map(|position| conditions(&world, position)),
        [[Condition::Behind], [Condition::Healthy]]
    );
}

#[test]
fn a_beacon_node_on_probation_is_preferred_to_a_stale_one() {
    let mut world = World::new(each_with(crate::several::WITH_FALLBACK));
    break_after(&mut world, 0, 1, EndpointFault::Stale);
    break_after(&mut world, 3, 0, EndpointFault::Down);
    world.run_until(world.at(5, 11_000));
    change_all(&mut world, 0, |beacon| beacon.is_up = true);
    world.run_until_slot(7);
    assert_eq!(conditions(&world, 0), [Condition::Down]);
    assert_eq!(world.nodes[0].endpoints.ranking.preferred, [BeaconNodeId(0)]);
}
