//! Tests the timing of every duty kind to the nanosecond: when it starts, from when its messages are accepted, and until when it can be
//! completed.

use duty::{Config, DutyKind, EngineEvent, Output, Time};
use eth::{Epoch, Fork};

use crate::node::spec;
use crate::samples::{SLOT, Sample, due_ms, every_kind, signed_kinds};
use crate::scene::{Responder, Scene};

/// The times of a kind as docs/protocol/wire.md 3.3 has them, with slots of twelve seconds and epochs of eight slots.
struct Times {
    /// The first slot in which messages for a duty of slot 28 are taken.
    received_from: u64,
    /// Milliseconds after the start of its slot at which it is over. None if it never is.
    over_ms: Option<i64>,
}

fn times(kind: DutyKind) -> Times {
    let (received_from, over_ms) = match kind {
        DutyKind::Proposer => (27, Some(5_000)),
        DutyKind::Randao => (26, Some(5_000)),
        DutyKind::Attester | DutyKind::Aggregator => (27, Some(97_000)),
        DutyKind::PrepareAggregator | DutyKind::PrepareSyncContribution => (8, Some(193_000)),
        DutyKind::Exit => (8, None),
        DutyKind::ProposerPreferences | DutyKind::BuilderRequests => (8, Some(13_000)),
        DutyKind::Signature
        | DutyKind::BuilderRegistration
        | DutyKind::SyncMessage
        | DutyKind::SyncContribution
        | DutyKind::InfoSync
        | DutyKind::PayloadAttestation
        | DutyKind::Payload => (27, Some(13_000)),
    };
    Times { received_from, over_ms }
}

fn just_before(time: Time) -> Time {
    Time(time.0 - 1)
}

fn forks_to_gloas_in_epoch_two(config: &mut Config) {
    config.spec = spec(Fork::Fulu);
    let gloas = config.spec.forks.iter_mut().find(|scheduled| scheduled.fork == Fork::Gloas);
    gloas.expect("it is a known fork").epoch = Epoch(2);
}

#[test]
fn every_kind_begins_when_the_specification_says_on_both_sides_of_a_fork() {
    let begins_by_itself =
        |kind: DutyKind| kind == DutyKind::SyncMessage || kind.has_consensus() && kind != DutyKind::InfoSync;
    for (fork, kind) in every_kind().filter(|(_, kind)| begins_by_itself(*kind)) {
        let slot = if fork == Fork::Gloas { 16 } else { 15 };
        let mut scene = Scene::started(fork, slot, forks_to_gloas_in_epoch_two);
        scene.learn_duties();
        let sample = Sample::new(&scene.node, slot, kind);
        scene.wake_through(just_before(scene.node.time(slot, 0)));
        scene.prepare_for(&sample);
        let expected = EngineEvent::Expected { duty: sample.duty, key: sample.signed[0].0 };
        let due = scene.node.time(slot, due_ms(fork, kind));
        scene.wake_through(just_before(due));
        assert!(!scene.log.has(&expected), "{fork} {kind} begins early");
        scene.wake_through(due);
        assert!(scene.log.has(&expected), "{fork} {kind} begins late");
    }
}

/// Builders need the preferences of an epoch's proposers during the epoch before.
#[test]
fn the_duties_of_an_epoch_of_gloas_are_requested_at_a_quiet_moment_an_epoch_ahead() {
    let mut scene = Scene::started(Fork::Fulu, 8, forks_to_gloas_in_epoch_two);
    for epoch in [2, 3] {
        let is_requested = |scene: &Scene| {
            scene.outputs().any(|output| matches!(output, Output::Resolve(of) if of.0 == epoch))
        };
        let ahead = scene.node.time((epoch - 1) * 8, 10_000);
        scene.wake_through(just_before(ahead));
        assert!(!is_requested(&scene), "epoch {epoch}");
        scene.wake_through(ahead);
        assert!(is_requested(&scene), "epoch {epoch}");
    }
}

#[test]
fn peers_are_accepted_from_the_first_allowed_moment_on_and_not_before() {
    for (fork, kind) in every_kind() {
        let first = times(kind).received_from;
        let mut scene = Scene::started(fork, first, |_| {});
        let sample = Sample::new(&scene.node, 28, kind);
        let first = scene.node.time(first, 0);
        for (now, is_received) in [(just_before(first), false), (first, true)] {
            scene.jump_to(now);
            scene.peers_sign(&[1], sample.duty, &sample.signed);
            sample.value.iter().for_each(|value| scene.commits(1, sample.duty, value));
            let held = scene.node.engine.holdings();
            let all = (sample.signed.len(), sample.value.iter().count());
            assert_eq!((held.partials, held.values), if is_received { all } else { (0, 0) }, "{fork} {kind}");
        }
    }
}

/// Everything happens at once, from the decision to the threshold of signatures.
pub(crate) fn all_at_once(scene: &mut Scene, sample: &Sample) {
    if sample.value.is_some() {
        scene.fulfil(sample);
        scene.client_requests(sample);
    }
    scene.client_signs(sample);
    scene.peers_sign(&[1, 2], sample.duty, &sample.signed);
}

#[test]
fn every_kind_can_be_done_in_its_last_nanosecond() {
    for (fork, kind) in every_kind() {
        let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
        sample.value.iter().for_each(|value| scene.with(|node| node.fetched(sample.duty, value)));
        let over_ms = match kind {
            // It needs its block, which is dropped when the next slot begins. Its committee has voted long before.
            DutyKind::Payload => 12_000,
            _ => times(kind).over_ms.unwrap_or(200_000),
        };
        scene.wake_through(just_before(scene.node.time(SLOT, over_ms)));
        if kind == DutyKind::Exit {
            scene.learn_duties();
        }
        all_at_once(&mut scene, &sample);
        assert_eq!(
            scene.decision(sample.duty),
            sample.value.as_ref().map(|value| value.hash),
            "{fork} {kind}"
        );
        assert_eq!(scene.done(sample.duty), sample.signed.len(), "{fork} {kind}");
    }
}

#[test]
fn nothing_is_decided_stored_or_sent_from_the_moment_at_which_a_duty_is_over() {
    for (fork, kind) in every_kind() {
        let Some(over_ms) = times(kind).over_ms else { continue };
        let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
        sample.value.iter().for_each(|value| scene.with(|node| node.fetched(sample.duty, value)));
        let over = scene.node.time(SLOT, over_ms);
        assert_eq!(
            scene.node.engine.deadline_of(sample.duty),
            over,
            "{fork} {kind}: publishing is tried until then"
        );
        scene.wake_through(over);
        let held = scene.node.engine.holdings().partials;
        all_at_once(&mut scene, &sample);
        let left =
            (scene.decision(sample.duty), scene.sent(sample.duty), scene.node.engine.holdings().partials);
        assert_eq!(left, (None, 0, held), "{fork} {kind}");
    }
}

#[test]
fn a_signature_that_comes_or_is_verified_after_the_end_does_not_leave() {
    for (fork, kind) in signed_kinds() {
        let Some(over_ms) = times(kind).over_ms else { continue };
        for is_handed_in_before in [true, false] {
            let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
            sample.value.iter().for_each(|_| scene.fulfil(&sample));
            let over = scene.node.time(SLOT, over_ms);
            let last = if kind == DutyKind::Payload { scene.node.time(SLOT + 1, 0) } else { over };
            scene.wake_through(if is_handed_in_before { just_before(last) } else { over });
            scene.hold_back(Responder::Workers);
            scene.client_signs(&sample);
            let verifications = if is_handed_in_before { sample.signed.len() } else { 0 };
            assert_eq!(scene.waiting.verified().len(), verifications, "{fork} {kind}");
            scene.wake_through(over);
            scene.release(Responder::Workers);
            assert_eq!(scene.sent(sample.duty), 0, "{fork} {kind}");
        }
    }
}

/// A beacon node may return the duties late. The previous slot's duties start too, unless they have expired.
#[test]
fn a_kind_begins_as_long_as_it_can_be_done_if_the_duties_come_late() {
    for (fork, kind) in signed_kinds().filter(|(_, kind)| kind.has_consensus()) {
        let last_ms = times(kind).over_ms.expect("it ends").min(24_000);
        for is_in_time in [true, false] {
            let mut scene = Scene::started(fork, SLOT, |_| {});
            let sample = Sample::new(&scene.node, SLOT, kind);
            let last = scene.node.time(SLOT, last_ms);
            scene.jump_to(if is_in_time { just_before(last) } else { last });
            scene.fulfil(&sample);
            scene.learn_duties();
            assert_eq!(scene.decision(sample.duty).is_some(), is_in_time, "{fork} {kind}");
        }
    }
}
