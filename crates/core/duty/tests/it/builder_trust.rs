//! A promise in a bid counts only from a listed builder's key, and only as far as the cluster trusts that builder (Gloas).

use duty::{ConsensusRules, Reason};
use eth::{Proposal, Slot};
use sim::world::beacon::{Builds, PAYLOAD_GWEI};
use sim::world::{Settings, World, leader, proposing};

const SLOT: u64 = 4;
const LISTED: u8 = 1;
const STRANGER: u8 = 2;

/// A world in which all nodes trust the builder [`LISTED`] with so much. No node has `--builder-api`.
fn world(trusted_gwei: u64) -> World {
    let mut world =
        World::new(Settings { rules: ConsensusRules::FAST, sync_members: 0, ..Settings::default() });
    world.run_until_slot(SLOT - 1);
    for node in 0..4 {
        world.trust_builder(node, LISTED, trusted_gwei);
    }
    world
}

fn published(world: &mut World) -> Proposal {
    world.run_until(world.at(SLOT, 2_900));
    let mut blocks = world.nodes.iter().flat_map(|node| &node.blocks);
    blocks.find(|block| block.slot() == Slot(SLOT)).expect("a block in time").proposal().clone()
}

fn promised_gwei(block: &Proposal) -> Option<u64> {
    block.builder_bid().map(|bid| bid.promised_gwei)
}

#[test]
fn a_leaders_promise_is_worth_only_what_the_cluster_trusts() {
    let promise = 10 * PAYLOAD_GWEI;
    for (builder, trusted_gwei, is_taken) in [
        (LISTED, promise, true),
        (LISTED, PAYLOAD_GWEI, true),
        (LISTED, PAYLOAD_GWEI / 2 - 1, false),
        (LISTED, 0, false),
        (STRANGER, promise, false),
    ] {
        let mut world = world(trusted_gwei);
        let first = leader(proposing(SLOT), 1, 4);
        world.nodes[first].beacon.builds = Builds::Promise(builder, promise);
        let block = published(&mut world);
        assert_eq!(
            promised_gwei(&block).is_some(),
            is_taken,
            "builder {builder}, trusted with {trusted_gwei}"
        );
        let rejections: &[Reason] = if is_taken { &[] } else { &[Reason::PaysTooLittle] };
        for peer in (0..4).filter(|node| *node != first) {
            assert_eq!(world.refused(peer, proposing(SLOT)), rejections);
        }
    }
}

#[test]
fn a_leaders_own_builder_cannot_displace_a_trusted_promise() {
    let promise = 10 * PAYLOAD_GWEI;
    for own_builder in [Builds::Promise(STRANGER, 100 * promise), Builds::Bid(PAYLOAD_GWEI)] {
        let mut world = world(promise);
        for node in &mut world.nodes {
            node.beacon.builds = Builds::Promise(LISTED, promise);
        }
        world.nodes[leader(proposing(SLOT), 1, 4)].beacon.builds = own_builder;
        assert_eq!(promised_gwei(&published(&mut world)), Some(promise), "{own_builder:?}");
    }
}

/// Another node is dead, so the quorum needs the one without the list.
#[test]
fn a_node_without_the_list_costs_no_block() {
    for round in 1..=3 {
        let mut world = world(10 * PAYLOAD_GWEI);
        let old = leader(proposing(SLOT), round, 4);
        world.trust_builder(old, LISTED, 0);
        for node in (0..4).filter(|node| *node != old) {
            world.nodes[node].beacon.builds = Builds::Promise(LISTED, 10 * PAYLOAD_GWEI);
        }
        world.crash(leader(proposing(SLOT), 4, 4));
        assert_eq!(published(&mut world).slot(), Slot(SLOT));
    }
}

#[test]
fn a_leader_has_time_to_wait_for_the_listed_builders() {
    let mut world = world(10 * PAYLOAD_GWEI);
    let beacon = &mut world.nodes[leader(proposing(SLOT), 1, 4)].beacon;
    beacon.builds = Builds::Promise(LISTED, 10 * PAYLOAD_GWEI);
    beacon.build_ms = 1_000;
    assert_eq!(promised_gwei(&published(&mut world)), Some(10 * PAYLOAD_GWEI));
}

#[test]
fn a_leaders_own_builder_gains_nothing_from_slow_beacon_nodes() {
    let worthless = Builds::Promise(STRANGER, 100 * PAYLOAD_GWEI);
    for (own_builder, build_ms) in [
        (worthless, 1_050),
        (worthless, 1_600),
        (worthless, 2_200),
        (Builds::Bid(0), 2_200),
        (Builds::Bid(1), 1_050),
        (Builds::Bid(1), 1_800),
    ] {
        let mut world = world(0);
        world.nodes[leader(proposing(SLOT), 1, 4)].beacon.builds = own_builder;
        for round in 2..=4 {
            let beacon = &mut world.nodes[leader(proposing(SLOT), round, 4)].beacon;
            beacon.builds = Builds::Bid(PAYLOAD_GWEI);
            beacon.build_ms = build_ms;
        }
        assert_eq!(published(&mut world).bid_gwei(), Some(PAYLOAD_GWEI), "{own_builder:?}, {build_ms} ms");
    }
}

#[test]
fn a_worthless_bid_is_taken_if_no_beacon_node_has_anything_better() {
    let mut world = world(0);
    for round in 1..=4 {
        let beacon = &mut world.nodes[leader(proposing(SLOT), round, 4)].beacon;
        beacon.builds = Builds::Bid(0);
        beacon.build_ms = if round == 1 { 0 } else { 1_050 };
    }
    assert_eq!(published(&mut world).bid_gwei(), Some(0));
}
