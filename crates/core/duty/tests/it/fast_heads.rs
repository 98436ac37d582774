//! Sync committee messages when the nodes' heads differ.

use duty::{ConsensusRules, Duty, DutyKind};
use eth::Slot;
use sim::world::chain::block_root;
use sim::world::{Settings, World};

use crate::homes::{ROUND_TRIP_MS, completed_ms, homes, running};

const DUTY: Duty = Duty::new(Slot(2), DutyKind::SyncMessage);

/// When a beacon node gets the block: in time, a second after the messages are due, or when they are of no more use.
const EARLY: i64 = 1_000;
const LATE: i64 = 4_000;
const NEVER: i64 = 11_000;

/// A world of four after a slot in which the running nodes' beacon nodes got the block at these times.
fn after_slot(blocks_ms: &[i64], change: impl FnOnce(&mut Settings)) -> World {
    let mut settings = Settings { sync_members: 3, propose_every: 0, ..homes(4) };
    change(&mut settings);
    let mut world = running(settings, 4 - blocks_ms.len());
    world.nodes.iter_mut().zip(blocks_ms).for_each(|(node, ms)| node.beacon.block_ms = Some(*ms));
    world.run_until_slot(3);
    world
}

#[test]
fn messages_are_published_for_one_head_however_the_heads_are_split() {
    let cases: [(&[i64], u64); 6] = [
        (&[EARLY, EARLY, NEVER, NEVER], 2),
        (&[EARLY, EARLY, EARLY, NEVER], 2),
        (&[EARLY, NEVER, NEVER, NEVER], 1),
        (&[NEVER; 4], 1),
        (&[EARLY, EARLY, NEVER], 2),
        (&[EARLY, LATE, LATE], 2),
    ];
    for (blocks_ms, slot) in cases {
        let world = after_slot(blocks_ms, |_| ());
        assert_eq!(world.checks.published_assignments(DUTY).len(), 3, "{blocks_ms:?}");
        assert_eq!(world.nodes[2].memory.heads[&DUTY.slot], block_root(Slot(slot), 0), "{blocks_ms:?}");
    }
}

#[test]
fn the_old_rules_lose_the_messages_at_two_to_two() {
    let world = after_slot(&[EARLY, EARLY, NEVER, NEVER], |settings| settings.rules = ConsensusRules::CHARON);
    assert_eq!(world.checks.published_assignments(DUTY), []);
}

#[test]
fn nodes_move_to_the_head_that_event_driven_clients_have_signed() {
    let world =
        after_slot(&[EARLY, EARLY, NEVER, NEVER], |settings| settings.event_driven_nodes = vec![0, 1]);
    assert_eq!(world.checks.published_assignments(DUTY).len(), 3);
}

#[test]
fn event_driven_clients_are_given_the_head_that_f_plus_one_peers_have() {
    let all = |settings: &mut Settings| settings.event_driven_nodes = vec![0, 1, 2, 3];
    let signed = |blocks_ms| {
        let world = after_slot(blocks_ms, all);
        (world.checks.published_assignments(DUTY).len(), world.nodes[2].memory.heads[&DUTY.slot])
    };
    assert_eq!(signed(&[EARLY, EARLY, NEVER, NEVER]), (3, block_root(Slot(2), 0)));
    assert_eq!(signed(&[EARLY, NEVER, NEVER, NEVER]), (3, block_root(Slot(1), 0)), "one peer may lie");
}

#[test]
fn clients_are_not_given_a_head_while_the_older_one_can_reach_the_threshold() {
    let settings =
        Settings { sync_members: 3, propose_every: 0, event_driven_nodes: (0..6).collect(), ..homes(6) };
    let mut world = running(settings, 0);
    world
        .nodes
        .iter_mut()
        .enumerate()
        .for_each(|(at, node)| node.beacon.block_ms = Some(if at < 2 { EARLY } else { NEVER }));
    world.run_until_slot(3);
    assert_eq!(world.nodes[2].memory.heads[&DUTY.slot], block_root(Slot(1), 0));
    assert_eq!(world.checks.published_assignments(DUTY).len(), 3);
}

/// The client sends its request within 10 ms and signs within 30 ms, and the workers take 5 ms twice.
#[test]
fn messages_for_the_block_of_the_slot_take_one_delay() {
    let world = after_slot(&[EARLY; 4], |_| ());
    for node in 0..4 {
        assert!(completed_ms(&world, node, DUTY) - EARLY <= ROUND_TRIP_MS / 2 + 50);
    }
}
