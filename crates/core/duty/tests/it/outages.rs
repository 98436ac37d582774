//! Long outages, for every kind of duty in every stage in which it can be stuck. `Node::step` checks after each step that the next
//! wake-up lies ahead.

use duty::{
    AttestationEpochs, DutyKind, EngineEvent, Input, Output, Reason, StartState, Watermark, Watermarks,
};
use eth::{Epoch, Fork, Slot};
use qbft::PeerIndex;
use sim::world::beacon::Beacon;
use sim::world::fake::key;
use slashing::Rejection;

use crate::samples::{SLOT, Sample, due_ms, every_kind};
use crate::scene::{Responder, Scene};

const EPOCH_MS: i64 = 96_000;

/// What a duty waits for when the outage begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stuck {
    Beacon,
    Votes,
    /// The quarter of a second before their signatures are followed.
    Following,
    /// A ledger that could not write.
    Ledger,
    /// The workers do not respond.
    Workers,
}

const STAGES: [Stuck; 5] = [Stuck::Beacon, Stuck::Votes, Stuck::Following, Stuck::Ledger, Stuck::Workers];

fn stuck(fork: Fork, kind: DutyKind, stage: Stuck) -> (Scene, Sample) {
    let mut scene = Scene::before(fork, SLOT);
    let sample = Sample::new(&scene.node, SLOT, kind);
    scene.beacon.is_up = stage != Stuck::Beacon;
    scene.jump_to(scene.node.time(SLOT, due_ms(fork, kind)));
    scene.prepare_for(&sample);
    scene.client_requests(&sample);
    if let Some(value) = &sample.value {
        match stage {
            Stuck::Beacon | Stuck::Votes => scene.with(|node| node.proposed(sample.duty, 1, value)),
            Stuck::Following => {
                scene.commits(1, sample.duty, value);
                scene.peers_sign(&[1, 2], sample.duty, &sample.signed);
            }
            Stuck::Ledger => {
                scene.hold_back(Responder::Ledger);
                scene.fulfil(&sample);
                scene.step(Input::Permitted { duty: sample.duty, permit: Err(Rejection::LedgerClosed) });
            }
            Stuck::Workers => scene.fulfil(&sample),
        }
    }
    if stage == Stuck::Workers {
        scene.hold_back(Responder::Workers);
        scene.peers_sign(&[1, 2, 3], sample.duty, &sample.signed);
    }
    scene.client_signs(&sample);
    (scene, sample)
}

/// Asserts that every request got exactly one response, every expected assignment got exactly one report, and the engine holds nothing more
/// for the duty.
fn assert_all_has_ended(scene: &Scene, sample: &Sample, what: &str) {
    let mut responded: Vec<u64> = Vec::new();
    let (mut expected, mut reported) = (0, 0);
    for output in scene.outputs() {
        match output {
            Output::Respond { request, .. } => responded.push(request.0),
            Output::Event(EngineEvent::Expected { duty, .. }) if *duty == sample.duty => expected += 1,
            Output::Event(EngineEvent::Over(report)) if report.duty == sample.duty => reported += 1,
            _ => {}
        }
    }
    responded.sort_unstable();
    let requests = sample.signed.len() + sample.query(&scene.node).iter().count();
    assert_eq!(responded, (1..=requests as u64).collect::<Vec<_>>(), "{what}");
    assert_eq!(reported, expected, "{what}");
    let held = scene.node.engine.holdings();
    assert_eq!(held.requests, 0, "{what}");
    assert!(held.partials == 0 || sample.duty.kind == DutyKind::Exit, "{what}: {held:?}");
}

#[test]
#[ignore = "takes over five seconds"]
fn a_process_that_was_suspended_ends_its_duties_in_one_step_and_sends_nothing_for_them() {
    let first_inputs: [fn(&mut Scene); 4] = [
        |scene| scene.step(Input::Tick),
        |scene| scene.step(Input::Connected(PeerIndex(1))),
        |scene| {
            let slot = scene.node.engine.slot_at(scene.node.now);
            scene.step(sim::world::head_event(scene.node.chain.head(slot, &Beacon::default())));
        },
        |scene| {
            [Responder::Ledger, Responder::Workers]
                .into_iter()
                .for_each(|responder| scene.release(responder));
            scene.step(Input::Tick);
        },
    ];
    for ((fork, kind), stage) in every_kind().flat_map(|kind| STAGES.map(|stage| (kind, stage))) {
        for (number, first_input) in first_inputs.iter().enumerate() {
            let what = format!("{fork} {kind}, {stage:?}, input {number}");
            let (mut scene, sample) = stuck(fork, kind, stage);
            let before = scene.log.0.len();
            scene.node.now = scene.node.now.plus_ms(3_600_000);
            first_input(&mut scene);
            assert_all_has_ended(&scene, &sample, &what);
            let sent = scene.log.0[before..].iter().filter(|output| match output {
                Output::SendPartials { set, .. } => set.duty.kind != DutyKind::Exit,
                other => matches!(other, Output::Send { .. }),
            });
            assert_eq!(sent.count(), 0, "{what}");
            assert_eq!(scene.node.engine.holdings().agreements, 0, "{what}");
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn after_a_stall_of_any_length_a_duty_ends_as_usual() {
    for ((fork, kind), stage) in every_kind().flat_map(|kind| STAGES.map(|stage| (kind, stage))) {
        for delay_ms in [0, 1_100, 13_000, EPOCH_MS] {
            let (mut scene, sample) = stuck(fork, kind, stage);
            // The cluster has no later duties, which keeps the test quick.
            (1..5).for_each(|epoch| {
                scene.step(Input::Resolved(duty::EpochDuties { epoch: Epoch(epoch), ..Default::default() }))
            });
            scene.jump_to(scene.node.now.plus_ms(delay_ms));
            scene.wake_through(scene.node.time(SLOT + 17, 0));
            assert_all_has_ended(&scene, &sample, &format!("{fork} {kind}, {stage:?}, {delay_ms} ms"));
        }
    }
}

/// The rollback check has timers of its own, and some of its states last for as long as the outage does.
#[test]
fn a_node_that_cannot_finish_its_rollback_check_wakes_a_few_times_a_slot_and_signs_nothing() {
    let seen = Watermark {
        vote: Some(AttestationEpochs { source: Epoch(0), target: Epoch(1) }),
        block: Some(Slot(9)),
    };
    // With no peer, nothing is reported. With one, the floors are due but the clock is not confirmed. With two, the ledger fails.
    for (peers, delay_ms) in (0..3).flat_map(|peers| [0, 3_600_000].map(|delay_ms| (peers, delay_ms))) {
        let mut scene = Scene::started_from(&StartState::default(), Fork::Fulu, SLOT, |_| {});
        scene.hold_back(Responder::Ledger);
        for peer in 1..=peers {
            scene.step(Input::Connected(PeerIndex(peer)));
            scene.peer_reports(peer, Watermarks::from([(key(0), seen)]));
        }
        scene.jump_to(scene.node.now.plus_ms(delay_ms));
        let (end, mut wakes) = (scene.node.now.plus_ms(5 * EPOCH_MS), 0);
        while scene.node.now < end {
            if scene.waiting.0.pop().is_some() {
                scene.step(Input::FastForwarded(Err(Rejection::LedgerClosed)));
            }
            scene.jump_to(scene.node.engine.deadline());
            wakes += 1;
            assert!(wakes < 40 * 40, "{peers} peers: more than forty wake-ups a slot");
        }
        assert_eq!(scene.node.engine.holds().withholds(), Some(Reason::LedgerUnwitnessed), "{peers} peers");
    }
}
