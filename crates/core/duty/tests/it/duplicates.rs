//! Tests with two live nodes that share one identity: every node detects it, and the newer one stops signing.

use duty::{DuplicateStatus, EngineEvent, Reason, Time};
use eth::Slot;
use sim::world::{Settings, World};

const OLDER: usize = 2;

/// A world in whose tenth slot a second body of the third operator starts, with a copy of its disk; its number.
fn with_duplicate(seed: u64) -> (World, usize) {
    let mut world = World::new(Settings { seed, propose_every: 2, ..Settings::default() });
    world.run_until(world.at(10, i64::try_from(seed).expect("small") * 563 % 12_000));
    let copy = world.backup(OLDER);
    let newer = world.add_duplicate(OLDER, copy);
    world.start(newer);
    (world, newer)
}

fn status(world: &World, node: usize) -> Option<DuplicateStatus> {
    world.nodes[node].events.iter().rev().find_map(|(_, event)| match event {
        EngineEvent::RunsTwice { status, .. } => Some(*status),
        _ => None,
    })
}

fn withholds(world: &World, node: usize) -> Option<Reason> {
    world.nodes[node].engine.as_ref().and_then(|engine| engine.holds().withholds())
}

fn is_double(event: &EngineEvent) -> bool {
    matches!(event, EngineEvent::PeerRunsTwice { peer, .. } if usize::from(peer.0) == OLDER)
}

#[test]
#[ignore = "takes over five seconds"]
fn everybody_detects_it_within_two_slots_and_the_newer_keeps_still() {
    for seed in 1..=6 {
        let (mut world, newer) = with_duplicate(seed);
        let began = world.now;
        world.run_until(began.plus_ms(24_000));
        for witness in [0, 1, 3] {
            assert!(world.when(witness, is_double).is_some(), "seed {seed}: node {witness} has not noticed");
        }
        assert_eq!(status(&world, OLDER), Some(DuplicateStatus::Older), "seed {seed}");
        assert_eq!(status(&world, newer), Some(DuplicateStatus::Newer), "seed {seed}");
        assert_eq!((withholds(&world, OLDER), withholds(&world, newer)), (None, Some(Reason::RunTwice)));
        let sent = world.nodes[newer].sent_partials.len();
        world.run_until_slot(20);
        assert_eq!(world.signed_since(newer, sent), [], "seed {seed}");
        world.assert_no_vote_missed(13..19);
    }
}

#[test]
fn the_warning_ends_slots_after_the_other_is_gone_and_the_newer_takes_over() {
    let (mut world, newer) = with_duplicate(4);
    world.run_until_slot(14);
    assert_eq!(withholds(&world, newer), Some(Reason::RunTwice));
    world.crash(OLDER);
    // The peers still have a connection, to the other body.
    let peer = world.peer(OLDER);
    world.run_until(world.now.plus_ms(100));
    for witness in [0, 1, 3] {
        world.inject(witness, duty::Input::Connected(peer));
    }
    world.run_until_slot(18);
    assert_eq!((status(&world, newer), withholds(&world, newer)), (Some(DuplicateStatus::Single), None));
    for witness in [0, 1, 3] {
        let is_over = |event: &EngineEvent| matches!(event, EngineEvent::PeerRunsOnce(peer) if usize::from(peer.0) == OLDER);
        assert!(world.when(witness, is_over).is_some(), "node {witness}");
    }
    let sent = world.nodes[newer].sent_partials.len();
    world.run_until_slot(24);
    assert!(!world.signed_since(newer, sent).is_empty(), "it signs again");
}

#[test]
fn one_peer_alone_cannot_stop_a_node() {
    let mut world = World::new(Settings::default());
    world.run_until_slot(9);
    world.crash(2);
    world.run_until(world.now.plus_ms(500));
    world.start(2);
    world.run_until(world.at(10, 500));
    let duplicate = Some(duty::InstanceId { began: Time(0), nonce: [9; 16] });
    let reply =
        duty::WatermarkReply { at: world.now, seen: None, since: None, linked_since: None, duplicate };
    world.inject(2, duty::Input::WatermarkReply { from: world.peer(0), reply });
    assert_eq!((status(&world, 2), withholds(&world, 2)), (Some(DuplicateStatus::Unconfirmed), None));
}

/// Two quorums of three nodes share only one. If that one has two lives, each can be of another quorum, and both sign.
#[test]
fn one_of_three_nodes_votes_in_nothing_before_it_would_have_learned_of_another_life() {
    let mut world = World::new(Settings { nodes: 3, propose_every: 1, ..Settings::default() });
    world.run_until(world.at(10, 1_000));
    let copy = world.backup(OLDER);
    let newer = world.add_duplicate(OLDER, copy);
    world.start(newer);
    world.run_until_slot(12);
    assert_eq!(world.nodes[newer].votes, []);
    world.crash(OLDER);
    world.run_until_slot(22);
    let first = world.nodes[newer].votes.first().map(|(duty, _)| duty.slot);
    assert!(first > Some(Slot(12)), "it takes over: {first:?}");
}
