//! A node that holds a bid demands nearly as much of the leader's block (Gloas), and that costs no block.

use eth::Slot;
use sim::world::beacon::Builds;
use sim::world::{Settings, World, leader, proposing};

use crate::homes::{completed_ms, homes, running};

const SLOT: u64 = 2;
const ETH: u64 = 1_000_000_000;
const ATTESTATIONS_DUE_MS: i64 = 3_000;
const OWN_PAYLOAD: Builds = Builds::Payload(Some(1));

fn with_builders(nodes: usize) -> Settings {
    Settings { takes_builders: true, ..homes(nodes) }
}

/// Runs the slot, in which the leader of each round has the given block. Returns the bid of the published block and its time in the slot.
fn proposal(
    settings: Settings,
    builds: &[Builds],
    dead: &[u64],
    build_ms: i64,
) -> Option<(Option<u64>, i64)> {
    let nodes = settings.nodes;
    let node_of = |round| leader(proposing(SLOT), round, nodes);
    let mut world: World = running(settings, 0);
    for (round, builds) in (1..).zip(builds) {
        let beacon = &mut world.nodes[node_of(round)].beacon;
        (beacon.builds, beacon.build_ms) = (*builds, build_ms);
    }
    dead.iter().for_each(|round| world.crash(node_of(*round)));
    world.run_until_slot(SLOT + 1);

    let mut published = world.nodes.iter().flat_map(|node| &node.blocks);
    let bid = published.find(|block| block.slot() == Slot(SLOT))?.proposal().bid_gwei();
    let alive = (1..=nodes as u64).filter(|round| !dead.contains(round));
    Some((bid, alive.map(|round| completed_ms(&world, node_of(round), proposing(SLOT))).min()?))
}

#[test]
fn a_leader_must_prove_a_payment_within_a_tenth_or_a_hundredth_of_an_eth() {
    for (held, proposed, is_taken) in [
        (2 * ETH, Builds::Bid(18 * ETH / 10), true),
        (2 * ETH, Builds::Bid(18 * ETH / 10 - 1), false),
        (2 * ETH, OWN_PAYLOAD, false),
        (ETH / 20, Builds::Bid(ETH / 25), true),
        (ETH / 20, Builds::Bid(ETH / 25 - 1), false),
        (ETH / 100, OWN_PAYLOAD, true),
        (ETH / 100 + 1, OWN_PAYLOAD, false),
    ] {
        let builds = [proposed, Builds::Bid(held), Builds::Bid(held), Builds::Bid(held)];
        let (bid, _) = proposal(with_builders(4), &builds, &[], 1_000).expect("a block");
        assert_eq!(bid != Some(held), is_taken, "{proposed:?} against {held}");
    }
}

#[test]
fn a_quick_leader_does_not_get_its_payload_past_nodes_that_still_wait_for_bids() {
    let mut world = running(with_builders(4), 0);
    for node in (0..4).filter(|node| *node != leader(proposing(SLOT), 1, 4)) {
        let beacon = &mut world.nodes[node].beacon;
        (beacon.builds, beacon.build_ms) = (Builds::Bid(ETH), 1_000);
    }
    world.run_until_slot(SLOT + 1);

    let block = world.nodes.iter().flat_map(|node| &node.blocks).find(|block| block.slot() == Slot(SLOT));
    assert_eq!(block.expect("a block").proposal().bid_gwei(), Some(ETH));
}

#[test]
fn a_cluster_without_builders_takes_the_leaders_payload_as_early_whatever_the_others_hold() {
    let run = |others| {
        let settings = Settings { takes_builders: false, ..with_builders(4) };
        proposal(settings, &[OWN_PAYLOAD, others, others, others], &[], 300)
    };
    assert_eq!(run(Builds::Bid(ETH)).expect("a block").0, None);
    assert_eq!(run(Builds::Bid(ETH)), run(OWN_PAYLOAD));
}

#[test]
fn a_leader_that_withholds_its_status_is_still_held_to_the_bids() {
    let mut world = running(with_builders(4), 0);
    let silent = leader(proposing(SLOT), 1, 4);
    world.run_until(world.at(SLOT, -1));
    for node in (0..4).filter(|node| *node != silent) {
        let beacon = &mut world.nodes[node].beacon;
        (beacon.builds, beacon.build_ms) = (Builds::Bid(ETH), 300);
        world.inject(node, duty::Input::Disconnected(qbft::PeerIndex(silent as _)));
    }
    world.run_until_slot(SLOT + 1);

    let block = world.nodes.iter().flat_map(|node| &node.blocks).find(|block| block.slot() == Slot(SLOT));
    assert_eq!(block.expect("a block").proposal().bid_gwei(), Some(ETH));
}

#[test]
fn with_a_node_dead_the_best_bid_does_not_wait_for_a_slow_beacon_node() {
    for best in 1..=3 {
        for slow in (2..=3).filter(|slow| *slow != best) {
            let mut world = running(Settings { delay_ms: (100, 100), ..with_builders(4) }, 0);
            let node_of = |round| leader(proposing(SLOT), round, 4);
            for round in 1..=3 {
                let beacon = &mut world.nodes[node_of(round)].beacon;
                beacon.builds = Builds::Bid(if round == best { 3 * ETH } else { 2 * ETH });
                beacon.build_ms = if round == slow { 3_500 } else { 1_000 };
            }
            world.crash(node_of(4));
            world.run_until_slot(SLOT + 1);

            let ms = completed_ms(&world, node_of(1), proposing(SLOT));
            assert!(ms < ATTESTATIONS_DUE_MS, "best bid in round {best}, slow in round {slow}: {ms} ms");
        }
    }
}

/// Each world is paired with one in which all nodes hold the same bid, where the rule refuses nothing.
fn assert_no_block_is_lost(nodes: usize, cases: impl Iterator<Item = (Vec<Builds>, Vec<u64>)>) {
    for (builds, dead) in cases {
        for (round_trip_ms, build_ms) in [(20, 100), (80, 1_000), (200, 1_000)] {
            let run = |builds: &[Builds]| {
                let settings =
                    Settings { delay_ms: (round_trip_ms / 2, round_trip_ms / 2), ..with_builders(nodes) };
                proposal(settings, builds, &dead, build_ms).map(|(_, ms)| ms)
            };
            let (equal, differing) = (run(&vec![Builds::Bid(ETH); nodes]), run(&builds));
            assert!(
                equal.is_some() && differing.is_some_and(|ms| ms < ATTESTATIONS_DUE_MS),
                "{builds:?}, dead {dead:?}, {round_trip_ms} ms, built in {build_ms} ms: {differing:?} instead of {equal:?}"
            );
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn differing_bids_cost_no_block_with_one_of_four_nodes_dead() {
    let kinds = [OWN_PAYLOAD, Builds::Bid(2 * ETH), Builds::Bid(3 * ETH)];
    let placements =
        (0..81_usize).map(|number| [1, 3, 9, 27].map(|digit| kinds[number / digit % 3]).to_vec());
    let cases = placements.flat_map(|builds| {
        (0..=4).map(move |dead| (builds.clone(), Vec::from_iter((dead > 0).then_some(dead))))
    });
    assert_no_block_is_lost(4, cases);
}

#[test]
#[ignore = "takes over five seconds"]
fn rising_bids_cost_no_block_with_two_of_seven_nodes_dead() {
    let rising: Vec<Builds> = (0..7).map(|step| Builds::Bid(10 * ETH + step * 3 * ETH / 2)).collect();
    let dead = (1..=7).flat_map(|first| (first + 1..=7).map(move |second| vec![first, second]));
    assert_no_block_is_lost(7, dead.map(|dead| (rising.clone(), dead)));
}
