//! Tests in which parts of a node stall while time passes, and then respond in any order.

use duty::{DutyKind, EngineEvent, Time};
use qbft::Kind;
use sim::world::beacon::Beacon;
use sim::world::fake::Random;

use crate::last_moments::all_at_once;
use crate::node::said;
use crate::samples::{SLOT, Sample, agreed_kinds, signed_kinds};
use crate::scene::{Responder, Scene};

const RESPONDERS: [Responder; 4] =
    [Responder::Values, Responder::Blocks, Responder::Ledger, Responder::Workers];

/// What the node has reported of the sample's duty, one entry for each report: whether it was done.
fn outcomes(scene: &Scene, sample: &Sample) -> Vec<bool> {
    let reports = scene.log.events().into_iter().filter_map(|event| match event {
        EngineEvent::Over(report) if report.duty == sample.duty => Some(report.missed.is_none()),
        _ => None,
    });
    reports.collect()
}

#[test]
fn a_duty_is_done_at_once_when_a_paused_part_goes_on_in_time() {
    for ((fork, kind), responder) in
        signed_kinds().flat_map(|case| RESPONDERS.map(|responder| (case, responder)))
    {
        for delay_ms in [1, 300, 1_100, 2_600] {
            let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
            scene.hold_back(responder);
            sample.value.iter().for_each(|_| scene.fulfil(&sample));
            scene.client_requests(&sample);
            scene.peers_sign(&[1, 2], sample.duty, &sample.signed);
            scene.wait(delay_ms);
            scene.release(responder);
            scene.client_signs(&sample);
            let (assignments, case) =
                (sample.signed.len(), format!("{fork} {kind}, {responder:?} for {delay_ms} ms"));
            assert_eq!(
                (scene.sent(sample.duty), scene.done(sample.duty)),
                (assignments, assignments),
                "{case}"
            );
            assert_eq!(scene.permits(sample.duty), usize::from(kind.is_slashable()), "{case}");
        }
    }
}

#[test]
fn responses_of_a_part_that_was_stalled_beyond_a_dutys_end_release_nothing_and_change_no_report() {
    for (fork, kind) in agreed_kinds().filter(|(_, kind)| kind.is_signed()) {
        let responders = if kind.is_slashable() { &RESPONDERS[2..] } else { &RESPONDERS[3..] };
        for responder in responders {
            let (mut scene, sample) = Scene::when_due(fork, SLOT, kind);
            scene.hold_back(*responder);
            all_at_once(&mut scene, &sample);
            scene.wake_through(Time(scene.node.engine.deadline_of(sample.duty).0).plus_ms(12_000));
            let (reported, case) = (outcomes(&scene, &sample), format!("{fork} {kind}, {responder:?}"));
            assert!(!reported.is_empty() && !reported.contains(&true), "{case}: {reported:?}");
            scene.release(*responder);
            assert_eq!((scene.sent(sample.duty), scene.done(sample.duty)), (0, 0), "{case}");
            assert_eq!(outcomes(&scene, &sample), reported, "{case}");
        }
    }
}

/// The leaders of two rounds propose different values, and all responses about both are still pending when the second round is current.
#[test]
fn responses_about_an_earlier_round_count_for_its_value_in_whatever_order_they_come() {
    for (fork, kind) in agreed_kinds().filter(|(_, kind)| kind.is_slashable()) {
        for seed in 0..40 {
            let (mut scene, _) = Scene::when_due(fork, SLOT, kind);
            let [first, second] = [1, 2]
                .map(|head| Sample::seen_by(&scene.node, SLOT, kind, &Beacon { head, ..Beacon::default() }));
            let (duty, mut random) = (first.duty, Random::new(seed));
            // This node leads round 2 of the attestation and round 3 of the block, and must not propose its own value in between.
            let later = if kind == DutyKind::Attester { 3 } else { 2 };
            RESPONDERS.into_iter().for_each(|responder| scene.hold_back(responder));
            scene.with(|node| node.proposed(duty, 1, first.value()));
            scene.with(|node| node.proposed(duty, later, second.value()));
            scene.respond_to_waiting(|count| random.below(count));
            assert_eq!(scene.said(duty, Kind::Prepare), [second.value().hash], "{fork} {kind}, seed {seed}");
            for peer in 1..4 {
                scene.with(|node| {
                    node.receive(
                        duty,
                        said(Kind::Commit, peer, later, Some(second.value().hash)),
                        &[second.value()],
                    )
                });
            }
            scene.client_requests(&second);
            scene.peers_sign(&[1], duty, &first.signed);
            scene.peers_sign(&[2, 3], duty, &second.signed);
            scene.respond_to_waiting(|count| random.below(count));
            scene.client_signs(&second);
            scene.respond_to_waiting(|count| random.below(count));
            let assignments = second.signed.len();
            assert_eq!(
                (scene.permits(duty), scene.sent(duty), scene.done(duty)),
                (1, assignments, assignments),
                "{fork} {kind}, seed {seed}"
            );
        }
    }
}
