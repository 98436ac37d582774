//! A beacon node without gossip imports no block and calls itself synced. Only the peers' heads show that.

use duty::{Duty, DutyKind};
use eth::Slot;
use qbft::Kind;
use sim::byzantine::Liar;
use sim::world::chain::block_root;
use sim::world::{Settings, World, attesting, proposing};

use crate::homes::{completed_ms, homes, running};

/// A cluster in which the beacon node of node 0 has imported no block after that of slot 1.
fn muted(dead: usize) -> World {
    let mut world = running(Settings { uplink_mbit: None, ..homes(4) }, dead);
    world.nodes[0].beacon.stalled_at = Some(Slot(1));
    world
}

/// The duties from slot 4 on in which node 0 has proposed. By then it has lacked two blocks for a while.
fn led(world: &World) -> Vec<Duty> {
    let votes = world.nodes[0].votes.iter();
    votes
        .filter(|(duty, kind)| *kind == Kind::PrePrepare && duty.slot >= Slot(4))
        .map(|(duty, _)| *duty)
        .collect()
}

#[test]
fn its_node_leads_nothing_and_its_turns_cost_no_timeout() {
    let mut world = muted(0);
    world.run_until_slot(12);
    assert_eq!(led(&world), []);
    for slot in 4..12 {
        let builder = world.builder_of(Slot(slot)).expect("the block is decided");
        let done_ms = completed_ms(&world, builder, proposing(slot));
        assert!(done_ms <= 500, "{done_ms} ms into slot {slot}");
    }
}

#[test]
fn beside_a_dead_node_no_block_on_its_old_head_is_signed_and_attestations_have_the_new_head() {
    let mut world = muted(1);
    world.run_until_slot(8);
    for slot in 4..8 {
        assert!((0..3).all(|node| !world.has_signed(node, proposing(slot))), "slot {slot}");
        let head = world.vote_in(slot).map(|vote| vote.beacon_block_root);
        assert_eq!(head, Some(block_root(Slot(slot), 0)), "slot {slot}");
    }
}

/// Charon sends no reports and does not hold itself back.
#[test]
fn the_weaker_rules_accept_no_block_on_its_old_head_either() {
    let mut world = running(Settings { uplink_mbit: None, old_nodes: vec![0], ..homes(4) }, 1);
    world.nodes[0].beacon.stalled_at = Some(Slot(1));
    world.run_until_slot(8);
    assert!(led(&world).iter().any(|duty| duty.kind == DutyKind::Proposer));
    assert!((4..8).all(|slot| !world.has_signed(1, proposing(slot))));
}

#[test]
fn its_node_leads_again_when_it_has_caught_up() {
    let mut world = muted(0);
    world.run_until(world.at(6, 1_000));
    world.nodes[0].beacon.stalled_at = None;
    world.run_until_slot(11);
    assert!(
        (7..11).any(|slot| world.builder_of(Slot(slot)) == Some(0) && world.is_on_chain(proposing(slot)))
    );
}

#[test]
fn neither_empty_slots_nor_a_liars_head_keep_a_node_from_leading() {
    let mut world = running(Settings { uplink_mbit: None, ..homes(4) }, 0);
    world.chain.empty_slots = (3..8).map(Slot).collect();
    world.make_liar(3, Liar::FalseStatus);
    world.run_until_slot(12);
    let proposals = led(&world);
    assert_eq!(
        proposals.iter().filter(|duty| duty.kind == DutyKind::Proposer && duty.slot.0 % 4 == 2).count(),
        2
    );
    assert!((4..11).all(|slot| world.has_signed(0, attesting(slot))));
}
