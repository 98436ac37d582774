//! What a restarted engine makes of all that its node reads back from disk, for every kind that is stored.

use duty::{DutyKind, Input, Output, PeerMemory, StartState, Watermarks};
use eth::Fork;
use qbft::PeerIndex;

use crate::samples::{SLOT, Sample, due_ms, prerequisites, signed_kinds};
use crate::scene::Scene;

fn is_selection(kind: DutyKind) -> bool {
    matches!(kind, DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution)
}

/// The node hands its engine the stored sets at its start, before it knows any duty.
#[test]
fn stored_selections_of_every_kind_let_a_restarted_node_aggregate_and_help_its_peers() {
    for (fork, kind) in signed_kinds() {
        let Some(proving) = prerequisites(kind).iter().copied().find(|kind| is_selection(*kind)) else {
            continue;
        };
        // With its own and two peers' the threshold is reached only if each of them counts.
        for stored in [[0, 1, 2], [3, 2, 0], [1, 2, 3]] {
            let mut scene = Scene::started(fork, SLOT, |_| {});
            let (proofs, sample) =
                (Sample::new(&scene.node, SLOT, proving), Sample::new(&scene.node, SLOT, kind));
            scene.peers_sign(&stored, proofs.duty, &proofs.signed);
            assert_eq!(scene.done(proofs.duty), proofs.signed.len(), "{fork} {proving}, {stored:?}");
            scene.learn_duties();
            let is_subscribed = scene.outputs().any(|output| matches!(output, Output::Subscribe(_)));
            assert_eq!(is_subscribed, kind == DutyKind::Aggregator, "{fork} {proving}, {stored:?}");

            scene.step(Input::Connected(PeerIndex(1)));
            let own = if stored.contains(&0) { proofs.signed.len() } else { 0 };
            assert_eq!(
                scene.sent(proofs.duty),
                own,
                "{fork} {proving}, {stored:?}: a peer may have lost them"
            );

            scene.jump_to(scene.node.time(SLOT, due_ms(fork, kind)));
            for other in prerequisites(kind).iter().filter(|other| **other != proving) {
                scene.fulfil(&Sample::new(&scene.node, SLOT, *other));
            }
            let is_fetched = scene.log.fetched().iter().any(|(duty, _)| *duty == sample.duty);
            assert!(is_fetched, "{fork} {kind}, {stored:?}");
        }
    }
}

/// Anything else of its own has to come from the validator client, past the decision and the ledger.
#[test]
fn of_its_own_signatures_a_node_takes_back_only_selections() {
    for (fork, kind) in signed_kinds() {
        let mut scene = Scene::before(fork, SLOT);
        let sample = Sample::new(&scene.node, SLOT, kind);
        scene.peers_sign(&[0], sample.duty, &sample.signed);
        let taken = if is_selection(kind) { sample.signed.len() } else { 0 };
        assert_eq!(scene.node.engine.holdings().partials, taken, "{fork} {kind}");
    }
}

fn stored(scene: &Scene) -> PeerMemory {
    let latest = scene.log.0.iter().rev().find_map(|output| match output {
        Output::StoreWatermarks(memory) => Some(memory.clone()),
        _ => None,
    });
    latest.expect("it is stored once a slot")
}

#[test]
fn what_was_seen_of_peers_outlasts_one_restart_after_the_other_for_every_kind() {
    for (fork, kind) in signed_kinds() {
        let mut scene = Scene::before(fork, SLOT);
        let (began, sample) = (scene.node.now, Sample::new(&scene.node, SLOT, kind));
        scene.peers_sign(&[2], sample.duty, &sample.signed);
        let sets = scene.sets_of(2, sample.duty, &sample.signed);
        let seen: Watermarks = sets.iter().flat_map(sim::world::watermarks).collect();
        assert_eq!(seen.is_empty(), !kind.is_slashable());
        for slot in SLOT..SLOT + 3 {
            scene.wake_through(scene.node.time(slot, 0));
            let memory = stored(&scene);
            assert_eq!(memory.seen.get(&PeerIndex(2)).cloned().unwrap_or_default(), seen, "{fork} {kind}");
            assert_eq!((memory.since, memory.until), (began, scene.node.now), "{fork} {kind}, slot {slot}");
            let start = StartState { peer_memory: Some(memory), ..StartState::trusting() };
            scene = Scene::started_from(&start, fork, slot + 1, |_| {});
        }
    }
}

/// What the process before had missed stays missed, however quickly the next restart follows.
#[test]
fn a_break_in_listening_is_not_forgotten_by_a_later_restart() {
    let mut scene = Scene::started(Fork::Fulu, SLOT, |_| {});
    let mut since = scene.node.now;
    for (slot, is_after_a_break) in [(SLOT + 1, false), (SLOT + 4, true), (SLOT + 5, false)] {
        scene.wait(6_000);
        let memory = stored(&scene);
        let start = StartState { peer_memory: Some(memory), ..StartState::trusting() };
        scene = Scene::started_from(&start, Fork::Fulu, slot, |_| {});
        if is_after_a_break {
            since = scene.node.now;
        }
        assert_eq!(scene.node.engine.memory().since, since, "slot {slot}");
    }
}
