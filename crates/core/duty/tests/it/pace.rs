//! The pace of statuses: two a slot while all is well, and one a second whenever an absent peer could cost a duty.

use duty::Duty;
use sim::faults::Fault;
use sim::world::{Settings, World, attesting, leader, proposing};

use crate::homes::{ROUND_TRIP_MS, completed_ms, homes};

/// A cluster without blocks, once it has measured its round trips.
fn settled(settings: Settings) -> World {
    let mut world = World::new(Settings { propose_every: 0, ..settings });
    world.log.keep_lines();
    world.run_until(world.at(2, 0));
    world
}

/// Runs the slot, and returns how many statuses node 0 has sent to node 1 in it.
fn statuses_in(world: &mut World, slot: u64) -> usize {
    world.run_until(world.at(slot, -1));
    let before = world.log.lines().len();
    world.run_until(world.at(slot + 1, -1));
    world.log.lines()[before..]
        .iter()
        .filter(|line| line.contains(" 0 -> status to Peer(PeerIndex(1))"))
        .count()
}

#[test]
fn only_a_whole_cluster_of_this_release_that_can_lose_a_node_pauses() {
    for (nodes, old_nodes, statuses) in [(4, vec![], 2), (7, vec![], 2), (4, vec![3], 12), (2, vec![], 12)] {
        let mut world = settled(Settings { old_nodes, ..homes(nodes) });
        assert_eq!(statuses_in(&mut world, 4), statuses, "{nodes} nodes");
    }
}

#[test]
fn the_pace_is_quick_while_a_peer_is_dead_or_silent_and_slow_again_when_it_is_back() {
    for (failure, repair) in [(Fault::Crash, Fault::Start), (Fault::OneWayLoss, Fault::Heal)] {
        let mut world = settled(homes(4));
        world.inject_fault(failure, 3);
        assert_eq!(statuses_in(&mut world, 3), 12, "{failure:?}");

        world.inject_fault(repair, 3);
        assert_eq!(statuses_in(&mut world, 6), 2, "{failure:?}");
    }
}

/// Returns when the duty is complete if its first leader freezes so long before its slot.
fn completed_without_leader(duty: Duty, propose_every: u64, before_ms: i64) -> i64 {
    let mut world = World::new(Settings { propose_every, ..homes(4) });
    let frozen = leader(duty, 1, 4);
    world.run_until(world.at(duty.slot.0, -before_ms));
    world.inject_fault(Fault::Suspended(60_000), frozen);
    world.run_until(world.at(duty.slot.0, 11_000));
    completed_ms(&world, (frozen + 1) % 4, duty)
}

#[test]
fn a_peer_that_freezes_in_a_pause_delays_neither_a_block_nor_an_attestation() {
    for (duty, propose_every) in [(proposing(6), 6), (attesting(6), 0)] {
        let long_dead = completed_without_leader(duty, propose_every, 36_000);
        for before_ms in [3_000, 6_900, 12_900, 24_500] {
            // The node also sends to a peer whose connection is still open, which takes a little of its uplink.
            let ms = completed_without_leader(duty, propose_every, before_ms);
            assert!(
                ms < long_dead + ROUND_TRIP_MS / 2,
                "{duty}, frozen {before_ms} ms before: {ms} instead of {long_dead} ms"
            );
        }
    }
}
