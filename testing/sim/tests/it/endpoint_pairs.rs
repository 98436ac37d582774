//! Paired worlds that differ in one beacon node of three at each node.

use duty::beacon_nodes::Role;
use duty::{ConsensusRules, Duty, EngineEvent};
use eth::Slot;
use sim::world::beacon::Beacon;
use sim::world::{BeaconSetup, EndpointFault, Settings, World, attesting, proposing};

/// The slot at whose end the fault begins, and the slots of the steady state, with the beginning of two epochs.
const BREAKS_AFTER: u64 = 1;
const STEADY: std::ops::Range<u64> = 6..18;

/// A world whose beacon nodes get each block at these times. One of them may get a fault.
fn run(blocks_ms: &[i64], fault: Option<(usize, EndpointFault)>) -> World {
    let mut world = World::new(Settings {
        rules: ConsensusRules::FAST,
        beacon_nodes: vec![BeaconSetup::of(&vec![Role::Main; blocks_ms.len()]); 4],
        paired: Some(0),
        propose_every: 3,
        ..Settings::default()
    });
    for node in &mut world.nodes {
        node.beacons_mut().zip(blocks_ms).for_each(|(beacon, ms)| beacon.block_ms = Some(*ms));
    }
    world.run_until(world.at(BREAKS_AFTER, 11_000));
    if let Some((position, fault)) = fault {
        (0..4).for_each(|node| assert!(world.break_endpoint(node, position, fault)));
    }
    world.run_until_slot(STEADY.end + 1);
    world
}

/// How many milliseconds later than in the other world the first node has decided the duty.
fn later_ms(world: &World, other: &World, duty: Duty) -> i64 {
    let decided = |world: &World| {
        let at = world.when(0, |event| matches!(event, EngineEvent::Decided { duty: of, .. } if *of == duty));
        at.unwrap_or_else(|| panic!("{duty} is not decided")).0 / 1_000_000
    };
    decided(world) - decided(other)
}

#[test]
#[ignore = "takes over five seconds"]
fn one_faulty_beacon_node_of_three_costs_no_duty_no_head_and_at_most_ten_milliseconds() {
    let without = run(&[2_000; 2], None);
    for fault in
        [EndpointFault::Hung, EndpointFault::Stale, EndpointFault::Optimistic, EndpointFault::InvalidFork]
    {
        for position in [0, 2] {
            let mut blocks_ms = [2_000; 3];
            blocks_ms[position] = 1_700;
            let world = run(&blocks_ms, Some((position, fault)));
            world.assert_no_vote_missed(1..STEADY.end);
            world.assert_nothing_missed(STEADY);
            for slot in STEADY {
                let what = format!("{fault:?} at {position}, slot {slot}");
                let right = world.chain.attestation_data(Slot(slot), &Beacon::default());
                assert_eq!(world.vote_in(slot), Some(right), "{what}");
                let later = later_ms(&world, &without, attesting(slot));
                assert!(later <= 10, "{what}: {later} ms");
                let later =
                    world.chain.proposer(Slot(slot)).map(|_| later_ms(&world, &without, proposing(slot)));
                assert!(later <= Some(10), "{what}: a block {later:?} ms");
            }
        }
    }
}

#[test]
fn one_quicker_beacon_node_of_three_makes_votes_that_much_earlier_except_as_an_epoch_begins() {
    let (usual, quicker) = (run(&[2_000; 3], None), run(&[2_000, 2_000, 1_700], None));
    for slot in STEADY {
        let expected = if slot.is_multiple_of(8) { 0 } else { -300 };
        let later = later_ms(&quicker, &usual, attesting(slot));
        assert!(later.abs_diff(expected) <= 10, "slot {slot}: {later} ms");
    }
}
