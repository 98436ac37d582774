//! Restored nodes that too few peers can help: they sign above all that can have been signed, and are not silent for long.

use duty::{Duty, EngineEvent, Reason, TrustReason, Watermarks};
use eth::{Epoch, Slot};
use sim::checker::Invariant;
use sim::faults::Fault;
use sim::world::{Settings, World, attesting, proposing};
use slashing::Watermark;

const NODE: usize = 2;

/// Creates a cluster of `nodes` nodes. All but the third run Charon, and cannot report the signatures that they have seen.
fn among_charon_nodes(seed: u64, nodes: usize) -> World {
    let mut world = World::new(Settings { seed, nodes, propose_every: 1, ..Settings::default() });
    for node in (0..nodes).filter(|node| *node != NODE) {
        world.nodes[node].rollback_check.is_supported = false;
        world.nodes[node].rollback_check.trusts_ledger = true;
    }
    world
}

/// In the middle of slot 17, of epoch 2, the node is restored from a backup of slot 12. Returns how much it had sent.
fn restore(world: &mut World, ahead_ns: i64) -> usize {
    world.run_until_slot(12);
    world.inject_fault(Fault::Backup, NODE);
    world.run_until(world.at(17, 5_000));
    let sent = world.nodes[NODE].sent_partials.len();
    world.crash(NODE);
    world.inject_fault(Fault::Restore, NODE);
    world.nodes[NODE].clock.ahead_ns = ahead_ns;
    world.run_until(world.now.plus_ms(500));
    world.start(NODE);
    sent
}

/// In the middle of slot 19 all nodes are restored from backups of slot 12. Returns how much each had sent, and how high it reached.
fn restore_all(world: &mut World) -> Vec<(usize, Watermarks)> {
    world.run_until_slot(12);
    (0..4).for_each(|node| _ = world.inject_fault(Fault::Backup, node));
    world.run_until(world.at(19, 6_000));
    let sent = |node: usize| (world.nodes[node].sent_partials.len(), world.sent_watermarks(node));
    let sent = (0..4).map(sent).collect();
    (0..4).for_each(|node| world.crash(node));
    (0..4).for_each(|node| _ = world.inject_fault(Fault::Restore, node));
    world.run_until(world.at(19, 8_000));
    (0..4).for_each(|node| world.start(node));
    sent
}

fn signed(world: &World, since: usize, duty: fn(u64) -> Duty) -> Vec<u64> {
    let sets = world.nodes[NODE].sent_partials[since..].iter().map(|(_, set)| set.duty);
    sets.filter(|signed| *signed == duty(signed.slot.0)).map(|duty| duty.slot.0).collect()
}

fn withholds(world: &World) -> Option<Reason> {
    world.nodes[NODE].engine.as_ref().and_then(|engine| engine.holds().withholds())
}

#[test]
#[ignore = "takes over five seconds"]
fn among_charon_nodes_blocks_go_on_in_the_next_slots_and_votes_in_the_next_epoch() {
    for seed in 1..=4 {
        let mut world = among_charon_nodes(seed, 4);
        let sent = restore(&mut world, 0);
        world.run_until_slot(20);
        assert_eq!(withholds(&world), Some(Reason::LedgerUnwitnessed), "seed {seed}");
        world.run_until_slot(36);
        let (blocks, votes) = (signed(&world, sent, proposing), signed(&world, sent, attesting));
        assert_eq!(blocks[..3], [19, 20, 21], "seed {seed}");
        assert_eq!(votes.first(), Some(&24), "seed {seed}");
        assert_eq!(withholds(&world), None);
        let is_trusted = |event: &EngineEvent| *event == EngineEvent::LedgerTrusted(TrustReason::Waited);
        assert!(world.when(NODE, is_trusted) >= Some(world.at(33, 0)), "seed {seed}");
        world.assert_nothing_missed(20..34);
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn while_the_chain_justifies_nothing_votes_wait_for_two_epochs() {
    let mut world = among_charon_nodes(1, 4);
    world.chain.last_justified = Some(Epoch(0));
    let sent = restore(&mut world, 0);
    world.run_until_slot(30);
    assert_eq!(withholds(&world), Some(Reason::LedgerUnwitnessed));
    assert!(signed(&world, sent, attesting).is_empty());
    assert_eq!(signed(&world, sent, proposing).first(), Some(&19));
    world.run_until_slot(40);
    assert_eq!(withholds(&world), None);
    let votes = signed(&world, sent, attesting);
    assert!(votes.contains(&35) && votes.iter().all(|slot| *slot >= 24), "{votes:?}");
}

#[test]
#[ignore = "takes over five seconds"]
fn a_cluster_of_three_waits_two_epochs() {
    let mut world = among_charon_nodes(1, 3);
    let sent = restore(&mut world, 0);
    world.run_until_slot(33);
    assert!(world.signed_since(NODE, sent).is_empty());
    world.run_until_slot(40);
    assert!(signed(&world, sent, attesting).contains(&36));
}

/// The clock is days ahead, or an hour behind.
#[test]
#[ignore = "takes over five seconds"]
fn a_wrong_clock_neither_raises_a_floor_nor_lets_the_node_sign() {
    for ahead_s in [3 * 86_400, -180] {
        let mut world = among_charon_nodes(1, 4);
        let sent = restore(&mut world, ahead_s * 1_000_000_000);
        let highest = |world: &mut World| {
            let ledger = world.ledger(NODE);
            let marks: Vec<_> = ledger.validators().filter_map(|key| ledger.watermark(key)).collect();
            marks.into_iter().fold(Watermark::default(), Watermark::raised_to)
        };
        let before = highest(&mut world);
        world.run_until_slot(26);
        assert_eq!((world.signed_since(NODE, sent), highest(&mut world)), (vec![], before), "{ahead_s} s");
        world.crash(NODE);
        world.nodes[NODE].clock.ahead_ns = 0;
        world.run_until(world.at(26, 2_000));
        world.start(NODE);
        world.run_until_slot(36);
        assert_eq!(signed(&world, sent, attesting).first(), Some(&32), "{ahead_s} s");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn nodes_that_are_all_restored_at_once_do_not_believe_each_other() {
    for seed in 1..=4 {
        let mut world = World::new(Settings { seed, propose_every: 1, ..Settings::default() });
        let before = restore_all(&mut world);
        world.run_until_slot(34);
        for (node, (sent, before)) in before.into_iter().enumerate() {
            let sets = world.nodes[node].sent_partials[sent..].iter().map(|(_, set)| set);
            for (key, signed) in sets.flat_map(sim::world::watermarks) {
                let known = before.get(&key).copied().unwrap_or_default();
                assert!(signed.vote > known.vote || signed.block > known.block, "seed {seed}, node {node}");
            }
        }
        world.assert_no_vote_missed(24..32);
    }
}

/// No peer was linked to the node while it was away. A peer that has just started may have forgotten what it saw then.
#[test]
#[ignore = "takes over five seconds"]
fn after_a_long_break_only_all_peers_together_vouch_for_a_ledger() {
    for (restored, slot) in [(&[1, 2, 3][..], 24), (&[2, 3], 24), (&[2], 19)] {
        let mut world = World::new(Settings { propose_every: 0, ..Settings::default() });
        world.run_until_slot(9);
        restored.iter().for_each(|node| world.crash(*node));
        world.run_until_slot(19);
        let sent = world.nodes[NODE].sent_partials.len();
        restored.iter().for_each(|node| world.start(*node));
        world.run_until_slot(30);
        assert_eq!(signed(&world, sent, attesting).first(), Some(&slot), "{restored:?}");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_that_runs_twice_among_charon_nodes_signs_nothing_else_than_the_cluster() {
    let mut world = among_charon_nodes(3, 4);
    world.run_until(world.at(17, 6_000));
    let newer = world.add_duplicate(NODE, world.backup(NODE));
    world.start(newer);
    world.run_until_slot(36);
    let slots = world.signed_since(newer, 0);
    assert!(slots.contains(&Slot(24)), "nobody tells it of the other: {slots:?}");
    world.assert_nothing_missed(18..34);
}

/// A reorganisation gives validators another slot of the same epoch. Nodes that have forgotten their first votes would vote twice.
#[test]
#[ignore = "takes over five seconds"]
fn nodes_that_are_all_restored_do_not_vote_twice_when_duties_change() {
    let run = |seed: u64, trusts_ledger: bool| {
        let mut world = World::new(Settings { seed, ..Settings::default() });
        for node in &mut world.nodes {
            node.rollback_check.is_supported = false;
            node.rollback_check.trusts_ledger = trusts_ledger;
        }
        restore_all(&mut world);
        world.chain.reorganise(Epoch(2), 2);
        world.try_run_until(world.at(34, 0)).err().map(|violation| violation.invariant)
    };
    assert_eq!((1..=6).filter_map(|seed| run(seed, false)).collect::<Vec<_>>(), []);
    let broken: Vec<_> = (1..=6).filter_map(|seed| run(seed, true)).collect();
    assert!(broken.contains(&Invariant::NothingSlashableIsReleased), "without the check they do: {broken:?}");
}
