//! Which head a node with several beacon nodes follows and votes for, and when.

use duty::beacon_nodes::Condition;
use duty::{BeaconNodeId, Head, Input};
use eth::{Root, Slot};
use sim::world::beacon::Beacon;
use sim::world::{EndpointFault, Settings, World};

use crate::several::{
    THREE, TWO, WITH_FALLBACK, assert_right_votes, break_after, change_all, conditions, decided_ms, each_with,
};

fn with_blocks_at(times_ms: [i64; 3]) -> World {
    let mut world = World::new(each_with(THREE));
    (0..3).for_each(|position| {
        change_all(&mut world, position, |beacon| beacon.block_ms = Some(times_ms[position]))
    });
    world
}

#[test]
fn the_first_head_is_followed_once_and_voted_for() {
    let mut world = with_blocks_at([2_000, 1_000, 3_000]);
    world.run_until_slot(8);
    assert_right_votes(&world, 1..8, "the second is first");
    assert!((1..8).all(|slot| decided_ms(&world, slot) < 1_100));
    let followed = world.nodes[0].endpoints.followed.iter().map(|(_, source, head)| (source.0, head.slot.0));
    assert_eq!(followed.collect::<Vec<_>>(), (0..8).map(|slot| (1, slot)).collect::<Vec<_>>());
}

#[test]
fn the_first_slot_of_an_epoch_waits_for_a_majority_and_gets_its_target() {
    for (is_first_misled, majority_ms) in [(false, 2_000), (true, 3_000)] {
        let mut world = with_blocks_at([1_000, 2_000, 3_000]);
        world.chain.fork_at(Slot(8));
        change_all(&mut world, 0, |beacon| beacon.is_misled = is_first_misled);
        world.run_until_slot(10);
        assert_right_votes(&world, 8..10, "a new epoch");
        assert!(
            (majority_ms..majority_ms + 100).contains(&decided_ms(&world, 8)),
            "{}",
            decided_ms(&world, 8)
        );
    }
}

#[test]
fn an_empty_slot_is_voted_on_when_it_is_due_whatever_one_beacon_node_does() {
    for fault in
        [EndpointFault::Slow(20), EndpointFault::Hung, EndpointFault::Stale, EndpointFault::PhantomHeads]
    {
        let mut world = World::new(each_with(THREE));
        world.chain.empty_slots = [5, 6, 8].map(Slot).into();
        break_after(&mut world, 1, 0, fault);
        world.run_until_slot(10);
        assert_right_votes(&world, 3..10, &format!("{fault:?}"));
        assert!(
            [5, 6, 8].iter().all(|slot| (3_000..3_150).contains(&decided_ms(&world, *slot))),
            "{fault:?}"
        );
    }
}

#[test]
fn a_block_that_only_one_beacon_node_has_in_time_gets_the_vote_except_as_a_target() {
    let mut world = with_blocks_at([3_500, 3_500, 2_900]);
    world.run_until_slot(12);
    assert_right_votes(&world, 1..8, "late blocks");
    let without_block = Beacon { lacks_block: Some(Slot(8)), ..Beacon::default() };
    assert_eq!(world.vote_in(8), Some(world.chain.attestation_data(Slot(8), &without_block)));
    assert_right_votes(&world, 10..12, "the new target is confirmed");
    assert!((0..3).all(|position| conditions(&world, position).is_empty()));
}

#[test]
fn without_head_events_the_newest_head_wins_also_if_it_comes_last() {
    let mut world = World::new(Settings { head_ms: None, ..each_with(THREE) });
    (1..3).for_each(|position| change_all(&mut world, position, |beacon| beacon.delay_ms = 200));
    break_after(&mut world, 1, 0, EndpointFault::Stale);
    world.run_until_slot(10);
    assert_right_votes(&world, 4..10, "no events");
}

#[test]
fn heads_that_a_beacon_node_cannot_serve_cost_no_vote_and_are_followed_once() {
    for (roles, position) in [(THREE, 0), (TWO, 0), (WITH_FALLBACK, 0), (WITH_FALLBACK, 1)] {
        let mut world = World::new(each_with(roles));
        (0..roles.len())
            .for_each(|other| change_all(&mut world, other, |beacon| beacon.block_ms = Some(2_000)));
        change_all(&mut world, position, |beacon| beacon.block_ms = Some(500));
        break_after(&mut world, 2, position, EndpointFault::PhantomHeads);
        world.run_until_slot(12);
        assert_right_votes(&world, 1..12, &format!("{roles:?}"));
        let node = &world.nodes[0].endpoints;
        let is_phantom = |head: &Head| head.root != world.chain.head_root(head.slot, &Beacon::default());
        assert_eq!(node.followed.iter().filter(|(_, _, head)| is_phantom(head)).count(), 1, "{roles:?}");
        assert_eq!(conditions(&world, position as u8), [Condition::Unreliable], "{roles:?}");
    }
}

#[test]
fn a_head_of_a_future_slot_is_not_followed() {
    let mut world = World::new(each_with(THREE));
    world.run_until(world.at(3, 500));
    for slot in [4, 1_000, u64::MAX] {
        let head = Head { slot: Slot(slot), ..world.chain.head(Slot(3), &Beacon::default()) };
        (0..4).for_each(|node| world.inject(node, Input::Head { source: BeaconNodeId(0), head }));
    }
    world.run_until_slot(6);
    assert_right_votes(&world, 1..6, "future heads");
    assert!(
        world.nodes[0].endpoints.followed.iter().all(|(at, _, head)| *at >= world.at(head.slot.0, 2_000))
    );
}

#[test]
fn a_flood_of_heads_causes_few_requests_and_no_growth() {
    let holdings_and_requests = |heads: i64| {
        let mut world = World::new(each_with(THREE));
        for number in 0..heads {
            world.run_until(world.at(3, 500 + number));
            let root = Root(sim::world::fake::hash(&[&number.to_le_bytes()]));
            let head = Head { root, ..world.chain.head(Slot(3), &Beacon::default()) };
            // The last one names a beacon node that does not exist.
            [0, 200]
                .into_iter()
                .for_each(|id| world.inject(0, Input::Head { source: BeaconNodeId(id), head }));
        }
        world.run_until_slot(6);
        assert_right_votes(&world, 1..6, "a flood");
        let node = &world.nodes[0];
        assert!(node.endpoints.followed.iter().all(|(_, source, _)| source.0 < 3));
        (node.engine.as_ref().map(duty::Engine::holdings), node.endpoints.requested.len())
    };
    let (calm, flooded) = (holdings_and_requests(0), holdings_and_requests(2_000));
    assert_eq!(flooded.0, calm.0);
    assert!(flooded.1 <= calm.1 + 8, "{} requests against {}", flooded.1, calm.1);
}
