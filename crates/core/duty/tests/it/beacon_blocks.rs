//! Which of its beacon nodes' blocks a node proposes, and when.

use eth::Address;
use sim::world::beacon::{Beacon, Builds, PAYLOAD_GWEI};
use sim::world::{EndpointFault, Settings, World, proposing};

use crate::homes::completed_ms;
use crate::several::{THREE, WITH_SPARE, break_after, change_all, each_with};

const SLOT: u64 = 6;

/// The beacon node whose block the cluster has published, and when its signature was complete.
fn published(mut world: World) -> (u8, i64) {
    world.run_until_slot(SLOT + 1);
    let block = world.nodes.iter().find_map(|node| node.blocks.first()).expect("a block is published");
    let mut built = world.nodes.iter().flat_map(|node| &node.endpoints.built);
    let built = built.find(|(_, root)| *root == block.block_root());
    (built.expect("a beacon node has built it").0.0, completed_ms(&world, 0, proposing(SLOT)))
}

/// Three beacon nodes whose blocks are worth more from one to the next, until the last one is changed.
fn with_last(change: impl Fn(&mut Beacon)) -> World {
    let mut world = World::new(Settings { propose_every: SLOT, ..each_with(THREE) });
    for position in 0..3 {
        let builds = Builds::Payload(Some(PAYLOAD_GWEI + position as u64));
        change_all(&mut world, position, |beacon| beacon.builds = builds);
    }
    change_all(&mut world, 2, change);
    world
}

#[test]
fn the_most_valuable_block_within_the_time_for_building_is_proposed() {
    assert_eq!(published(with_last(|_| ())).0, 2);
    assert_eq!(published(with_last(|beacon| beacon.build_ms = 200)).0, 2);
    assert_eq!(published(with_last(|beacon| beacon.build_ms = 600)).0, 1);
}

#[test]
fn a_block_that_pays_a_stranger_or_has_an_old_parent_loses_whatever_it_is_worth() {
    assert_eq!(published(with_last(|beacon| beacon.fee_recipient = Address([1; 20]))).0, 1);
    assert_eq!(published(with_last(|beacon| beacon.skips = 1)).0, 1);
    assert_eq!(published(with_last(|beacon| beacon.is_syncing = true)).0, 1);
}

#[test]
fn an_overstated_value_loses() {
    for gwei in [PAYLOAD_GWEI * 2_000, PAYLOAD_GWEI * 1_000_000_000, u64::MAX] {
        assert_eq!(published(with_last(|beacon| beacon.builds = Builds::Payload(Some(gwei)))).0, 1, "{gwei}");
    }
}

#[test]
fn a_beacon_node_that_never_ends_building_costs_no_more_than_the_time_for_building() {
    let (source, ms) = published(with_last(|beacon| beacon.build_ms = 60_000));
    assert!(source == 1 && (400..550).contains(&ms), "beacon node {source} after {ms} ms");
}

#[test]
fn a_beacon_node_that_is_known_to_be_unhealthy_is_not_waited_for() {
    for fault in
        [EndpointFault::Hung, EndpointFault::Stale, EndpointFault::Optimistic, EndpointFault::InvalidFork]
    {
        let mut world = with_last(|beacon| beacon.build_ms = 60_000);
        break_after(&mut world, 1, 2, fault);
        let (source, ms) = published(world);
        assert!(source == 1 && ms < 300, "{fault:?}: beacon node {source} after {ms} ms");
    }
}

#[test]
fn a_spare_builds_only_if_the_main_beacon_node_does_not() {
    for (fault, expected) in
        [(EndpointFault::Slow(500), 0), (EndpointFault::Down, 1), (EndpointFault::Hung, 1)]
    {
        let mut world = World::new(Settings { propose_every: SLOT, ..each_with(WITH_SPARE) });
        break_after(&mut world, SLOT - 1, 0, fault);
        assert_eq!(published(world).0, expected, "{fault:?}");
    }
}
