//! Lines whose round trip is longer than a round of the wire's timer.

use sim::byzantine::Liar;
use sim::world::{Settings, World, attesting, proposing};

use crate::homes::{completed_ms, homes};

/// A cluster that has measured its round trips, in the middle of slot 2. Its last so many nodes have just died.
fn slow(settings: Settings, dead: usize) -> World {
    let mut world = World::new(Settings { uplink_mbit: None, ..settings });
    world.run_until(world.at(2, 9_000));
    (world.settings.nodes - dead..world.settings.nodes).for_each(|node| world.crash(node));
    world
}

fn apart(nodes: usize, round_trip_ms: i64) -> Settings {
    Settings { delay_ms: (round_trip_ms / 2, round_trip_ms / 2), propose_every: 0, ..homes(nodes) }
}

#[test]
fn equal_views_make_an_attestation_in_three_delays_with_round_trips_of_up_to_three_seconds() {
    for round_trip_ms in [600, 1_100, 2_000, 3_000] {
        for (nodes, dead) in [(4, 0), (4, 1), (7, 2)] {
            let mut world = slow(apart(nodes, round_trip_ms), dead);
            world.nodes.iter_mut().for_each(|node| node.beacon.block_ms = Some(3_950));
            world.run_until_slot(8);
            for slot in 3..8 {
                let took_ms = completed_ms(&world, 0, attesting(slot)) - 4_000;
                let case = format!("slot {slot}, {round_trip_ms} ms, {dead} of {nodes} dead");
                assert!(took_ms <= 3 * round_trip_ms / 2 + 150, "{took_ms} ms in {case}");
            }
        }
    }
}

#[test]
fn split_views_end_in_an_attestation_in_a_round_that_is_long_enough() {
    for round_trip_ms in [1_100, 2_000, 3_000] {
        for (nodes, dead) in [(4, 0), (4, 1), (7, 2)] {
            let mut world = slow(apart(nodes, round_trip_ms), dead);
            (0..nodes).for_each(|node| world.nodes[node].beacon.head = node as u8 % 2);
            world.run_until_slot(9);
            for slot in 3..7 {
                let took_ms = completed_ms(&world, 0, attesting(slot)) - 4_000;
                let case = format!("slot {slot}, {round_trip_ms} ms, {dead} of {nodes} dead");
                assert!(took_ms <= 4 * round_trip_ms, "{took_ms} ms in {case}");
            }
        }
    }
}

#[test]
fn an_instance_that_has_missed_its_early_rounds_still_decides() {
    let mut world = slow(apart(4, 2_000), 1);
    world.run_until(world.at(3, 1_000));
    world.nodes[0].beacon.is_up = false;
    world.run_until(world.at(4, 4_500));
    world.nodes[0].beacon.is_up = true;
    world.run_until_slot(7);
    assert!(world.decided_in(1, attesting(3)).is_some_and(|round| round > 13));
}

#[test]
fn a_block_is_made_with_a_round_trip_of_more_than_a_second() {
    let mut world = slow(Settings { propose_every: 1, ..apart(4, 1_200) }, 0);
    world.run_until_slot(8);
    assert!((3..8).all(|slot| world.is_on_chain(proposing(slot))));
}

/// The nearest quorum includes the Byzantine node, so the round-trip times justify no longer wait. The far node's vote only counts once the
/// timeout has grown.
#[test]
fn a_timeout_that_a_far_node_has_needed_is_remembered() {
    let mut world = slow(Settings { far_node: Some((3, 1_000)), ..apart(4, 20) }, 0);
    world.make_liar(2, Liar::OnlyLeader);
    (0..4).for_each(|node| world.nodes[node].beacon.head = node as u8 % 2);
    world.run_until_slot(20);
    let rounds: Vec<Option<u64>> = (3..15).map(|slot| world.decided_in(0, attesting(slot))).collect();
    // The first instances use the quick timer until the timeout has grown, and decide in the second period of the slow one.
    assert!(rounds[0] > Some(13), "{rounds:?}");
    assert!(rounds[2..].iter().all(|round| matches!(round, Some(2 | 3))), "{rounds:?}");
}
