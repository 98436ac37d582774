//! A leader whose beacon node lacks the parent's payload loses its turn, and the cluster keeps its block (Gloas).

use duty::{ConsensusRules, Reason};
use eth::{Hash32, Slot};
use sim::world::beacon::Builds;
use sim::world::{Settings, World, leader, proposing};

const SLOT: u64 = 4;

fn world(nodes: usize, lacking_rounds: &[u64]) -> World {
    let mut world =
        World::new(Settings { nodes, rules: ConsensusRules::FAST, sync_members: 0, ..Settings::default() });
    world.run_until_slot(SLOT - 1);
    for round in lacking_rounds {
        let node = node_of(*round, nodes);
        world.nodes[node].beacon.builds = Builds::WithoutParentsPayload;
    }
    world
}

fn node_of(round: u64, nodes: usize) -> usize {
    leader(proposing(SLOT), round as _, nodes)
}

/// Whether the block that is published before attestations are due keeps its parent's payload.
fn keeps_payload(world: &mut World) -> bool {
    world.run_until(world.at(SLOT, 2_900));
    let mut blocks = world.nodes.iter().flat_map(|node| &node.blocks);
    let block = blocks.find(|block| block.slot() == Slot(SLOT)).expect("a block in time");
    block.proposal().parent_payload() == Some(Hash32::default())
}

#[test]
fn the_block_keeps_a_payload_that_a_minority_of_beacon_nodes_lacks() {
    let cases: [(usize, &[u64]); 7] =
        [(4, &[1]), (4, &[2]), (4, &[1, 2]), (4, &[1, 3]), (3, &[1]), (2, &[1]), (7, &[1, 2, 3])];
    for (nodes, lacking_rounds) in cases {
        assert!(
            keeps_payload(&mut world(nodes, lacking_rounds)),
            "{nodes} nodes, lacking in {lacking_rounds:?}"
        );
    }
}

#[test]
fn the_peers_name_their_reason_and_the_lacking_node_accepts_the_next_block() {
    let mut world = world(4, &[1]);
    world.crash(node_of(4, 4));
    assert!(keeps_payload(&mut world));
    for round in [2, 3] {
        assert_eq!(world.refused(node_of(round, 4), proposing(SLOT)), [Reason::ParentPayloadDropped]);
    }
    assert_eq!(world.refused(node_of(1, 4), proposing(SLOT)), []);
}

#[test]
fn the_payload_is_kept_however_late_the_other_blocks_are() {
    for nodes in [3, 4, 7] {
        for build_ms in [600, 1_050, 1_600, 2_200] {
            let mut world = world(nodes, &[1]);
            for round in 2..=nodes as u64 {
                world.nodes[node_of(round, nodes)].beacon.build_ms = build_ms;
            }
            assert!(keeps_payload(&mut world), "{nodes} nodes, blocks after {build_ms} ms");
        }
    }
}

#[test]
fn a_payload_that_nobody_has_costs_no_block_if_only_the_leader_builds_in_time() {
    let mut world = world(4, &[1, 2, 3, 4]);
    for round in 2..=4 {
        world.nodes[node_of(round, 4)].beacon.build_ms = 9_000;
    }
    assert!(!keeps_payload(&mut world));
}

#[test]
fn a_payload_that_hardly_any_beacon_node_has_is_dropped_in_the_first_round() {
    let cases: [&[u64]; 2] = [&[1, 2, 3], &[1, 2, 3, 4]];
    for lacking_rounds in cases {
        let mut world = world(4, lacking_rounds);
        assert!(!keeps_payload(&mut world));
        assert_eq!(world.decided_in(node_of(2, 4), proposing(SLOT)), Some(1));
    }
}
