//! One slashing stops the attestations and blocks of all validators, until enough operators have acknowledged it.

use duty::{ConsensusRules, Duty, DutyKind, EngineEvent, Input, PeerMessage, Reason};
use eth::Slot;
use sim::world::chain::validator_index;
use sim::world::{Settings, World, attesting, index, proposing};

/// A cluster at the start of slot 8, in which each slot has two attesters and a proposer.
fn cluster(nodes: usize) -> World {
    let mut world = World::new(Settings {
        nodes,
        validators: 16,
        propose_every: 1,
        rules: ConsensusRules::FAST,
        ..Settings::default()
    });
    world.run_until(world.at(8, -500));
    world
}

/// Runs through four slots, and counts their attestations and blocks.
fn signed_in(world: &mut World, first: u64) -> usize {
    world.run_until(world.at(first + 4, -500));
    let duties = (first..first + 4).flat_map(|slot| [attesting(slot), proposing(slot)]);
    duties.map(|duty| world.checks.published_assignments(duty).len()).sum()
}

fn engaged(world: &World) -> usize {
    let engines = world.nodes.iter().filter_map(|node| node.engine.as_ref());
    engines.filter(|engine| engine.holds().withholds() == Some(Reason::Brake)).count()
}

#[test]
#[ignore = "takes over five seconds"]
fn f_beacon_nodes_stop_no_other_validator_and_one_more_stops_every_node() {
    for (nodes, faults) in [(4, 1), (7, 2)] {
        let mut world = cluster(nodes);
        world.nodes[..faults].iter_mut().for_each(|node| node.beacon.reports_slashing = true);
        assert_eq!((signed_in(&mut world, 8), engaged(&world)), (12, 0));
        world.nodes[faults].beacon.reports_slashing = true;
        world.run_until_slot(13);
        assert_eq!((signed_in(&mut world, 13), engaged(&world)), (0, nodes));
        assert!(world.checks.published_assignments(attesting(12)).is_empty());
    }
}

#[test]
fn a_liar_cannot_pull_the_brake_however_often_it_tries() {
    let mut world = cluster(4);
    for node in [0, 1, 2, 0, 1, 2] {
        let message = PeerMessage::Slashed((0..16).map(validator_index).collect());
        world.inject(node, Input::Message { from: index(3), message });
    }
    assert_eq!((signed_in(&mut world, 8), engaged(&world)), (12, 0));
}

#[test]
#[ignore = "takes over five seconds"]
fn the_brake_outlasts_the_reports_and_restarts_until_a_threshold_has_acknowledged() {
    let mut world = cluster(4);
    world.nodes[..2].iter_mut().for_each(|node| node.beacon.reports_slashing = true);
    world.run_until_slot(9);
    world.nodes.iter_mut().for_each(|node| node.beacon.reports_slashing = false);
    (0..4).for_each(|node| world.crash(node));
    world.nodes[3].brake.stored = Default::default();
    (0..4).for_each(|node| world.start(node));
    world.run_until_slot(32);
    assert_eq!((signed_in(&mut world, 32), engaged(&world)), (0, 4), "a lost file comes back from the peers");
    let has_sync_messages = |world: &World, slot| {
        !world.checks.published_assignments(Duty::new(Slot(slot), DutyKind::SyncMessage)).is_empty()
    };
    assert!(has_sync_messages(&world, 7) && !has_sync_messages(&world, 33));
    let names_brake = |event: &EngineEvent| matches!(event, EngineEvent::Over(report) if report.duty == attesting(20) && report.missed == Some(Reason::Brake));
    assert!(world.when(0, names_brake).is_some());

    (0..2).for_each(|node| world.acknowledge_slashing(node));
    assert_eq!((signed_in(&mut world, 36), engaged(&world)), (0, 2));
    assert!(
        !has_sync_messages(&world, 38),
        "a restored node that could make the threshold needs a quiet chain"
    );
    world.acknowledge_slashing(2);
    assert_eq!((signed_in(&mut world, 40), engaged(&world)), (12, 1));
    assert!(has_sync_messages(&world, 42));
}

/// The world checks that no signature leaves a node whose brake is engaged.
#[test]
#[ignore = "takes over five seconds"]
fn a_signature_that_is_permitted_or_being_verified_stays_when_the_brake_engages() {
    let sent = |ms| {
        let mut world = cluster(4);
        world.nodes[1].beacon.reports_slashing = true;
        world.run_until(world.at(8, ms));
        world.inject(0, Input::Slashed([validator_index(0)].into()));
        world.run_until_slot(9);
        world.nodes[0].sent_partials.iter().any(|(_, set)| set.duty == proposing(8))
    };
    let mut moments = (1..1_000).step_by(50);
    let after = moments.find(|ms| sent(*ms)).expect("the block is signed within a second");
    assert!((after - 50..after).filter(|ms| !sent(*ms)).count() > 0);
}

#[test]
fn what_a_slashed_validator_misses_has_that_one_reason() {
    let mut world = cluster(4);
    (1..4).for_each(|node| world.crash(node));
    world.inject(0, Input::Slashed((0..16).map(validator_index).collect()));
    world.run_until_slot(11);
    let is_slashed = |event: &EngineEvent| matches!(event, EngineEvent::Over(report) if report.duty == proposing(8) && report.missed == Some(Reason::ValidatorSlashed));
    assert!(world.when(0, is_slashed).is_some());
}
