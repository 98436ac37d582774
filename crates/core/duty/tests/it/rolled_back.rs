//! A node whose ledger is not the one it wrote last: its peers know better, and it signs nothing they have seen.

use duty::{AttestationEpochs, EngineEvent, PartialSet, Reason, TrustReason, Watermark, Watermarks};
use eth::{Epoch, Slot};
use sim::byzantine::{Context, Delivery, Program};
use sim::world::network::Packet;
use sim::world::{Settings, World, attesting, proposing};
use slashing::MemoryStore;

const NODE: usize = 2;

/// Somebody blocks in every slot, so that blocks are seen, too.
fn world(seed: u64) -> World {
    World::new(Settings { seed, propose_every: 1, ..Settings::default() })
}

/// The node goes down and comes back with that disk half a second later.
fn comes_back_with(world: &mut World, disk: MemoryStore) {
    world.crash(NODE);
    world.restore(NODE, disk);
    world.run_until(world.now.plus_ms(500));
    world.start(NODE);
}

fn behind(world: &World, node: usize) -> Option<(usize, Watermark, Vec<u8>)> {
    world.nodes[node].events.iter().find_map(|(_, event)| match event {
        EngineEvent::LedgerBehind { validators, seen, peers, .. } => {
            Some((*validators, *seen, peers.iter().map(|peer| peer.0).collect()))
        }
        _ => None,
    })
}

fn ground(world: &World, node: usize) -> Option<TrustReason> {
    world.nodes[node].events.iter().rev().find_map(|(_, event)| match event {
        EngineEvent::LedgerTrusted(ground) => Some(ground.clone()),
        _ => None,
    })
}

/// Whether all that the set signs is higher than what was sent before.
fn is_above(set: &PartialSet, before: &Watermarks) -> bool {
    sim::world::watermarks(set).iter().all(|(key, signed)| {
        let known = before.get(key).copied().unwrap_or_default();
        known.vote < signed.vote && signed.vote.is_some() || known.block < signed.block
    })
}

/// From that packet on the node signed nothing that its peers could have seen before.
fn assert_signs_only_new(world: &World, packets: usize, before: &Watermarks) {
    let sets = world.nodes[NODE].sent_partials[packets..].iter().map(|(_, set)| set);
    for set in sets.filter(|set| set.duty.kind.is_slashable()) {
        assert!(is_above(set, before), "seed {}: {} was signed again", world.settings.seed, set.duty);
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_with_an_older_copy_of_its_ledger_signs_nothing_its_peers_have_seen_and_says_so() {
    for seed in 1..=sim::test_sweep::length(2, 6) {
        let mut world = world(seed);
        world.run_until_slot(12);
        let copy = world.backup(NODE);
        world.run_until(world.at(21, 6_000));
        let (sent, before) = (world.nodes[NODE].sent_partials.len(), world.sent_watermarks(NODE));
        comes_back_with(&mut world, copy);
        world.run_until_slot(40);
        let (validators, seen, peers) = behind(&world, NODE).expect("it says so");
        assert!(validators > 0 && !peers.is_empty(), "seed {seed}");
        assert_eq!(seen.vote.map(|vote| vote.target), Some(Epoch(2)), "seed {seed}");
        assert_signs_only_new(&world, sent, &before);
        assert!(world.has_signed(NODE, attesting(33)), "seed {seed}: it goes on above that");
        world.assert_nothing_missed(25..38);
    }
}

#[test]
fn a_node_with_an_empty_disk_signs_nothing_its_peers_have_seen_and_says_so() {
    let mut world = world(3);
    world.run_until(world.at(20, 6_000));
    let (sent, before, empty) =
        (world.nodes[NODE].sent_partials.len(), world.sent_watermarks(NODE), world.empty_disk());
    comes_back_with(&mut world, empty);
    world.run_until_slot(40);
    assert_eq!(behind(&world, NODE).map(|(validators, ..)| validators), Some(8));
    assert_signs_only_new(&world, sent, &before);
    assert!(world.has_signed(NODE, attesting(33)));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_clean_restart_is_trusted_within_a_second_and_never_an_alarm() {
    for seed in 1..=16 {
        let lossy =
            Settings { duplicated: 20, lost: if seed % 2 == 0 { 5 } else { 0 }, ..Settings::default() };
        let mut world = World::new(Settings { seed, propose_every: 2, ..lossy });
        let seed = i64::try_from(seed).expect("small");
        for (slot, node) in [(9, 0), (13, 1), (17, 2), (19, 2)] {
            world.run_until(world.at(slot, (seed * 977) % 11_900));
            world.crash(node);
            world.run_until(world.now.plus_ms(400 + seed * 10));
            world.start(node);
            let started = world.now;
            world.run_until(world.now.plus_ms(1_900));
            let trusted = world.nodes[node].events.iter().rev().find_map(|(at, event)| {
                matches!(event, EngineEvent::LedgerTrusted(TrustReason::Peers(_))).then_some(*at)
            });
            if seed % 2 == 1 {
                let waited_ms = trusted.map(|at| (at.0 - started.0) / 1_000_000);
                assert!(waited_ms.is_some_and(|ms| ms < 1_000), "seed {seed}, node {node}: {waited_ms:?}");
            }
        }
        world.run_until_slot(30);
        for node in 0..4 {
            assert_eq!(world.nodes[node].engine.as_ref().and_then(|engine| engine.holds().withholds()), None);
            let alarm = |event: &EngineEvent| {
                matches!(
                    event,
                    EngineEvent::LedgerBehind { .. }
                        | EngineEvent::RunsTwice { .. }
                        | EngineEvent::PeerRunsTwice { .. }
                        | EngineEvent::FalseWatermarks(_)
                )
            };
            assert_eq!(world.when(node, alarm), None, "seed {seed}: a false alarm of node {node}");
        }
        if seed % 2 == 1 {
            world.assert_nothing_missed(21..28);
        }
    }
}

#[test]
fn a_node_that_can_query_nobody_refuses_and_says_why() {
    let mut world = world(1);
    world.run_until(world.at(9, 6_000));
    let (sent, copy) = (world.nodes[NODE].sent_partials.len(), world.backup(NODE));
    world.partition(&[&[0, 1, 3]]);
    comes_back_with(&mut world, copy);
    world.run_until_slot(14);
    assert_eq!(
        world.nodes[NODE].engine.as_ref().and_then(|engine| engine.holds().withholds()),
        Some(Reason::LedgerUnwitnessed)
    );
    assert_eq!(world.signed_since(NODE, sent), []);
    world.heal();
    world.run_until_slot(16);
    assert_eq!(
        world.nodes[NODE].engine.as_ref().and_then(|engine| engine.holds().withholds()),
        None,
        "it can now"
    );
    world.run_until_slot(20);
    world.assert_nothing_missed(15..19);
}

#[test]
fn what_a_withheld_decision_waited_for_is_the_reason_of_a_rejection() {
    let mut world = world(1);
    (0..4)
        .filter(|node| *node != NODE)
        .for_each(|node| world.nodes[node].rollback_check.is_supported = false);
    world.run_until(world.at(9, 6_000));
    let copy = world.backup(NODE);
    comes_back_with(&mut world, copy);
    world.run_until_slot(16);
    let rejections = &world.nodes[NODE].rejections;
    assert!(rejections.iter().any(|(_, _, reason)| *reason == Reason::LedgerUnwitnessed), "{rejections:?}");
}

#[test]
fn an_operator_who_vouches_for_the_ledger_need_not_wait() {
    let mut world = world(5);
    (0..4).for_each(|node| {
        world.nodes[node].rollback_check.is_supported = false;
        world.nodes[node].rollback_check.trusts_ledger = true;
    });
    world.run_until(world.at(9, 6_000));
    let copy = world.backup(NODE);
    comes_back_with(&mut world, copy);
    world.run_until_slot(14);
    world.assert_nothing_missed(10..13);
    assert!(world.has_signed(NODE, attesting(10)));
}

#[derive(Debug)]
struct InventedWatermarks(Option<Watermark>);

impl Program for InventedWatermarks {
    fn send(&mut self, _: &mut Context<'_>, to: usize, mut packet: Packet, out: &mut Vec<Delivery>) {
        if let Packet::WatermarkReply(reply) = &mut packet
            && reply.seen.is_some()
        {
            let claim = |seen| sim::world::fake::keys(8).map(|key| (key, seen)).collect();
            reply.seen = Some(self.0.map(claim).unwrap_or_default());
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_liar_among_the_witnesses_cannot_hide_a_rollback() {
    for seed in 1..=4 {
        let mut world = world(seed);
        world.corrupt(0, Box::new(InventedWatermarks(None)));
        world.run_until_slot(12);
        let copy = world.backup(NODE);
        world.run_until(world.at(21, 6_000));
        let (sent, before) = (world.nodes[NODE].sent_partials.len(), world.sent_watermarks(NODE));
        // One of the honest peers is away, too.
        world.partition(&[&[0, 1, 2], &[0, 1, 3]]);
        comes_back_with(&mut world, copy);
        world.run_until_slot(30);
        assert_eq!(behind(&world, NODE).map(|(.., peers)| peers), Some(vec![1]), "seed {seed}");
        assert_signs_only_new(&world, sent, &before);
    }
}

#[test]
fn a_liar_among_the_witnesses_cannot_silence_a_node_beyond_the_running_epoch() {
    let far = AttestationEpochs { source: Epoch(1 << 40), target: Epoch(1 << 40) };
    let far = Watermark { vote: Some(far), block: Some(Slot(1 << 40)) };
    let mut world = world(7);
    world.corrupt(0, Box::new(InventedWatermarks(Some(far))));
    world.run_until(world.at(17, 6_000));
    let copy = world.backup(NODE);
    comes_back_with(&mut world, copy);
    world.run_until_slot(34);
    assert_eq!(behind(&world, NODE).map(|(.., peers)| peers), Some(vec![0]), "it is told who claims that");
    let is_false = |event: &EngineEvent| matches!(event, EngineEvent::FalseWatermarks(peer) if peer.0 == 0);
    assert!(world.when(NODE, is_false).is_some());
    for slot in 24..32 {
        assert!(world.has_signed(NODE, attesting(slot)), "slot {slot}");
    }
}

/// A Byzantine node that withholds its watermarks until this slot, and then claims to have seen current attestations and a block.
#[derive(Debug)]
struct LateClaim(u64);

impl Program for LateClaim {
    fn send(&mut self, context: &mut Context<'_>, to: usize, mut packet: Packet, out: &mut Vec<Delivery>) {
        if let Packet::WatermarkReply(reply) = &mut packet {
            let slot = context.spec.slot_at_ns(context.now.0);
            let epoch = context.spec.epoch_of(slot);
            let seen = Watermark {
                vote: Some(AttestationEpochs { source: epoch, target: epoch }),
                block: Some(Slot(slot.0 + 1)),
            };
            let claim = sim::world::fake::keys(8).map(|key| (key, seen)).collect();
            reply.seen = reply.seen.take().and(Some(claim)).filter(|_| slot.0 >= self.0);
        }
        out.push(Delivery { to, after_ms: 0, packet });
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_liar_that_responds_epochs_after_the_start_costs_no_duty() {
    for (restarts, claims_at) in [(false, 9), (false, 24), (true, 25), (true, 41)] {
        let mut world = world(7);
        world.corrupt(0, Box::new(LateClaim(claims_at)));
        if restarts {
            world.run_until(world.at(17, 6_000));
            let copy = world.backup(NODE);
            comes_back_with(&mut world, copy);
        }
        world.run_until_slot(claims_at + 10);
        let responded = world.nodes[NODE].engine.as_ref().map(duty::Engine::peers_that_responded);
        assert_eq!(responded.map(|peers| peers.len()), Some(3), "the claim has come");
        for slot in claims_at..claims_at + 8 {
            for duty in [attesting(slot), proposing(slot)] {
                assert!(
                    (1..4).all(|node| world.has_signed(node, duty)),
                    "{duty}, claimed in slot {claims_at}"
                );
            }
        }
        world.assert_nothing_missed(claims_at..claims_at + 8);
    }
}

/// Peer 1 is cut off while the node signs, peer 0 lies, and peer 3, which saw it, is away when the node comes back.
#[test]
#[ignore = "takes over five seconds"]
fn a_peer_that_was_cut_off_does_not_vouch_for_an_old_ledger() {
    for is_noticed in [true, false] {
        let mut world = world(3);
        world.corrupt(0, Box::new(InventedWatermarks(None)));
        world.run_until_slot(23);
        let copy = world.backup(NODE);
        match is_noticed {
            true => world.partition(&[&[0, 1, 3], &[0, 2, 3]]),
            false => world.drop_silently(NODE, 1),
        }
        world.run_until(world.at(27, 6_000));
        assert!((24..28).any(|slot| world.has_signed(NODE, attesting(slot))), "it has voted in epoch 3");
        let sent = world.nodes[NODE].sent_partials.len();
        world.crash(NODE);
        world.heal();
        world.partition(&[&[0, 1, 2], &[0, 1, 3]]);
        world.restore(NODE, copy);
        world.start(NODE);
        world.run_until_slot(31);
        let engine = world.nodes[NODE].engine.as_ref().expect("it runs");
        assert_eq!(
            (engine.peers_that_responded().len(), engine.holds().withholds()),
            (2, Some(Reason::LedgerUnwitnessed))
        );
        world.run_until_slot(36);
        let sets = world.nodes[NODE].sent_partials[sent..].iter().map(|(_, set)| set.duty);
        let votes = sets.filter(|duty| *duty == attesting(duty.slot.0));
        assert_eq!(votes.map(|duty| duty.slot.0 / 8).min(), Some(4), "it votes from the next epoch on");
    }
}

#[test]
fn what_witnesses_have_seen_survives_a_restart_of_the_whole_cluster() {
    let mut world = world(2);
    world.run_until_slot(12);
    let copy = world.backup(NODE);
    // What was seen is kept once a slot.
    world.run_until(world.at(22, 100));
    let (sent, before) = (world.nodes[NODE].sent_partials.len(), world.sent_watermarks(NODE));
    (0..4).for_each(|node| world.crash(node));
    world.restore(NODE, copy);
    world.run_until(world.at(22, 3_000));
    (0..4).for_each(|node| world.start(node));
    world.run_until_slot(34);
    assert!(behind(&world, NODE).is_some());
    assert_signs_only_new(&world, sent, &before);
    world.assert_nothing_missed(25..32);
}

#[test]
fn a_cluster_begun_after_genesis_votes_from_the_next_epoch() {
    let mut world = world(1);
    (0..4).for_each(|node| world.crash(node));
    world.run_until(world.at(100, 500));
    (0..4).for_each(|node| world.start(node));
    world.run_until_slot(120);
    for node in 0..4 {
        assert!(matches!(ground(&world, node), Some(TrustReason::Peers(_))));
        assert_eq!(behind(&world, node), None);
    }
    world.assert_no_vote_missed(104..118);
}
