//! A node whose clock is fast must not request a block before the slot: Teku would then build none for any node that shares it.

use duty::{ClockSample, ConsensusRules, Duty, DutyKind, Input};
use eth::Slot;
use qbft::PeerIndex;
use sim::world::beacon::Builds;
use sim::world::client::Client;
use sim::world::{Settings, World, leader, proposing};

use crate::homes::{completed_ms, homes, ms_into};

/// Each of four nodes leads the first round in one of these slots.
const SLOTS: std::ops::Range<u64> = 4..8;

/// Runs four nodes with clocks that are so many milliseconds ahead. The last so many nodes are dead.
fn run(rules: ConsensusRules, ahead_ms: [i64; 4], dead: usize) -> World {
    let mut world = with_clocks(Settings { rules, ..homes(4) }, ahead_ms);
    (4 - dead..4).for_each(|node| world.crash(node));
    world.run_until_slot(SLOTS.end);
    world
}

/// A world in slot 1, whose four nodes have measured each other's clocks.
fn with_clocks(settings: Settings, ahead_ms: [i64; 4]) -> World {
    let mut world = World::new(settings);
    for (node, ahead_ms) in world.nodes.iter_mut().zip(ahead_ms) {
        node.clock.ahead_ns = ahead_ms * 1_000_000;
        // Otherwise the node would have no RANDAO reveal before its peers' slot begins.
        node.client = Client::SignsAhead;
    }
    world.run_until(world.at(1, 9_000));

    // A world measures clocks only when two nodes connect.
    for (node, peer) in
        (0..4).flat_map(|node| (0..4).map(move |peer| (node, peer))).filter(|(node, peer)| node != peer)
    {
        report_clock(&mut world, node, peer, ahead_ms[peer] - ahead_ms[node]);
    }
    world
}

fn report_clock(world: &mut World, node: usize, peer: usize, ahead_ms: i64) {
    let sample = ClockSample { ahead_ns: ahead_ms * 1_000_000, ..ClockSample::default() };
    world.inject(node, Input::PeerClock { peer: PeerIndex(peer as u8), sample });
}

fn blocks() -> impl Iterator<Item = Duty> {
    SLOTS.map(|slot| Duty::new(Slot(slot), DutyKind::Proposer))
}

/// How many milliseconds into the true slot the node has first requested the block.
fn requested_ms(world: &World, node: usize, block: Duty) -> i64 {
    let first = world.nodes[node].fetches.iter().find(|(_, duty)| *duty == block);
    ms_into(world, block, first.expect("the node has requested the block").0)
}

#[test]
fn a_fast_node_requests_no_block_early_and_the_cluster_loses_none() {
    for rules in [ConsensusRules::FAST, ConsensusRules::CHARON] {
        // In Charon's protocol, no round outlasts a second's lead if the cluster needs that node.
        let needed_lead_ms = if rules == ConsensusRules::FAST { 1_000 } else { 600 };
        for (ahead_ms, dead) in [(600, 0), (1_000, 0), (2_000, 0), (600, 1), (needed_lead_ms, 1)] {
            let world = run(rules, [ahead_ms, 0, 0, 0], dead);
            for block in blocks() {
                let case = format!("{block}, {:?}, {ahead_ms} ms ahead, {dead} dead", rules.protocol);
                let requested_ms = requested_ms(&world, 0, block);
                assert!(requested_ms > -500, "requested at {requested_ms} ms: {case}");
                let done_ms = completed_ms(&world, 1, block);
                assert!(done_ms < 3_000, "done at {done_ms} ms: {case}");
            }
        }
    }
}

#[test]
fn peers_skip_a_fast_leader_at_once() {
    let world = run(ConsensusRules::FAST, [1_000, 0, 0, 0], 1);
    for block in blocks() {
        let done_ms = completed_ms(&world, 1, block);
        assert!(done_ms < 600, "{block} is done at {done_ms} ms");
    }
}

#[test]
fn a_fast_node_does_not_help_a_leader_with_a_tiny_bid_to_the_fees() {
    let slot = SLOTS.start;
    let [liar, fast] = [1, 4].map(|round| leader(proposing(slot), round, 4));
    for lead_ms in [400, 1_000, 2_000] {
        let mut ahead_ms = [0; 4];
        ahead_ms[fast] = lead_ms;
        let mut world = with_clocks(homes(4), ahead_ms);
        world.run_until(world.at(slot - 1, 9_000));

        // The honest beacon nodes wait a second for builders.
        for honest in (0..4).filter(|node| *node != liar) {
            world.nodes[honest].beacon.build_ms = 1_000;
        }
        world.nodes[liar].beacon.builds = Builds::Bid(1);
        world.run_until(world.at(slot, 4_000));

        let mut blocks = world.nodes.iter().flat_map(|node| &node.blocks);
        let block = blocks.find(|block| block.slot() == Slot(slot)).expect("a block is published");
        assert_eq!(block.proposal().bid_gwei(), None, "{lead_ms} ms ahead");
    }
}

#[test]
fn peers_whose_wall_time_is_an_hour_back_delay_no_request() {
    let mut world = run(ConsensusRules::FAST, [0; 4], 0);
    for peer in [2, 3] {
        report_clock(&mut world, 0, peer, -3_600_000);
    }
    world.run_until_slot(SLOTS.end + 2);
    assert!(requested_ms(&world, 0, Duty::new(Slot(SLOTS.end + 1), DutyKind::Proposer)) < 200);
}

#[test]
fn one_slow_peer_delays_no_request() {
    let [usual, beside_slow_peer] =
        [0, -2_000].map(|ahead_ms| run(ConsensusRules::FAST, [0, 0, 0, ahead_ms], 0));
    for block in blocks() {
        let delay_ms = requested_ms(&beside_slow_peer, 0, block) - requested_ms(&usual, 0, block);
        assert!(delay_ms < 200, "{block} is requested {delay_ms} ms later");
    }
}
