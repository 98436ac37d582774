//! Whatever arrives last, the engine acts on it in that very step. Each test goes through every order of what a duty waits for, and
//! lets no time pass, so a timer cannot make up for a missed reaction.

use duty::{AttestationEpochs, DutyKind, StartState, Time, Watermark, Watermarks};
use eth::{Epoch, Fork, Slot};
use qbft::Kind;
use sim::world::fake::key;

use crate::samples::{SLOT, Sample, agreed_kinds, due_ms, prerequisites, signed_kinds};
use crate::scene::{Responder, Scene, slot_as_leader};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    Due,
    Duties,
    Proposal,
    Finished(DutyKind),
    Responds(Responder),
    /// The validator client sends its request, and signs as soon as it has the response.
    Client,
    Signed(&'static [u8]),
    Commit,
}

pub(crate) fn orders<T: Copy>(events: &[T]) -> Vec<Vec<T>> {
    let Some((first, rest)) = events.split_first() else { return vec![Vec::new()] };
    let with_first = |order: Vec<T>| {
        (0..=order.len()).map(move |place| [&order[..place], &[*first], &order[place..]].concat())
    };
    orders(rest).into_iter().flat_map(with_first).collect()
}

struct Case {
    fork: Fork,
    slot: u64,
    sample: Sample,
    prerequisites: Vec<Sample>,
}

impl Case {
    fn new(fork: Fork, slot: u64, kind: DutyKind) -> Case {
        let node = Scene::started(fork, slot, |_| {}).node;
        let prerequisites = prerequisites(kind).iter().map(|kind| Sample::new(&node, slot, *kind)).collect();
        Case { fork, slot, sample: Sample::new(&node, slot, kind), prerequisites }
    }

    fn due(&self, scene: &Scene) -> Time {
        scene.node.time(self.slot, due_ms(self.fork, self.sample.duty.kind))
    }

    /// The node just before the duty is due. What is not among the events has happened already.
    fn scene(&self, events: &[Event]) -> Scene {
        let mut scene = Scene::started(self.fork, self.slot, |_| {});
        for event in events {
            if let Event::Responds(responder) = event {
                scene.hold_back(*responder);
            }
        }
        scene.jump_to(Time(self.due(&scene).0 - 1));
        if !events.contains(&Event::Duties) {
            scene.learn_duties();
        }
        let is_finished = |sample: &&Sample| !events.contains(&Event::Finished(sample.duty.kind));
        self.prerequisites.iter().filter(is_finished).for_each(|sample| scene.fulfil(sample));
        scene
    }

    fn happens(&self, scene: &mut Scene, event: Event) {
        let Sample { duty, signed, .. } = &self.sample;
        match event {
            Event::Due => scene.jump_to(self.due(scene).max(scene.node.now)),
            Event::Duties => scene.learn_duties(),
            Event::Proposal => scene.with(|node| node.proposed(*duty, 1, self.sample.value())),
            Event::Finished(kind) => {
                let mut samples = self.prerequisites.iter().chain([&self.sample]);
                scene
                    .fulfil(samples.find(|sample| sample.duty.kind == kind).expect("it belongs to the case"));
            }
            // The engine does not request the preferences: the node supplies them once its peers have sent theirs.
            Event::Responds(Responder::Values) if duty.kind == DutyKind::InfoSync => {
                scene.with(|node| node.fetched(*duty, self.sample.value()));
            }
            Event::Responds(responder) => scene.release(responder),
            Event::Client => scene.client_requests(&self.sample),
            Event::Signed(peers) => scene.peers_sign(peers, *duty, signed),
            Event::Commit => scene.commits(1, *duty, self.sample.value()),
        }
    }
}

/// What a node must have before it prepares a leader's value, and what it may wait for besides.
fn before_a_prepare(kind: DutyKind) -> (Vec<Event>, Vec<Event>) {
    use Event::{Due, Duties, Finished, Proposal, Responds};
    let (values, blocks) = (Responds(Responder::Values), Responds(Responder::Blocks));
    match kind {
        DutyKind::Attester => {
            (vec![Due, Duties, Proposal, values, Responds(Responder::Ledger)], vec![blocks])
        }
        DutyKind::Proposer => (vec![Due, Duties, Proposal, Finished(DutyKind::Randao)], vec![values, blocks]),
        DutyKind::Aggregator => (
            vec![Due, Duties, Proposal, Finished(DutyKind::Attester)],
            vec![values, Finished(DutyKind::PrepareAggregator)],
        ),
        DutyKind::SyncContribution => (
            vec![Due, Duties, Proposal, Finished(DutyKind::SyncMessage)],
            vec![values, Finished(DutyKind::PrepareSyncContribution)],
        ),
        DutyKind::PayloadAttestation => (vec![Due, Duties, Proposal, values], vec![]),
        DutyKind::InfoSync => (vec![Proposal, values], vec![Due]),
        kind => panic!("what does {kind} wait for?"),
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_value_is_prepared_in_the_step_that_brings_the_last_thing_it_waits_for_and_not_before() {
    for (fork, kind) in agreed_kinds() {
        let case = Case::new(fork, SLOT, kind);
        let (duty, (needed, further)) = (case.sample.duty, before_a_prepare(kind));
        // If the local head differs from the leader's, the beacon node has to be queried about the leader's block.
        let heads = if further.contains(&Event::Responds(Responder::Blocks)) { 0..2 } else { 0..1 };
        let orders = orders(&[needed.clone(), further].concat());
        for (head, order) in heads.flat_map(|head| orders.iter().map(move |order| (head, order))) {
            let mut scene = case.scene(order);
            scene.beacon.head = head;
            for (place, event) in order.iter().enumerate() {
                let is_prepared = !scene.said(duty, Kind::Prepare).is_empty();
                let is_early = is_prepared && needed.contains(event);
                assert!(!is_early, "{fork} {kind}, head {head}: prepared before {event:?} of {order:?}");
                // Receiving the duties again revalidates every value. That must not uncover any overdue work, which a later event would
                // otherwise mask.
                if !is_prepared && !order[place..].iter().any(|event| needed.contains(event)) {
                    scene.with(|node| node.resolve(1));
                    let is_late = !scene.said(duty, Kind::Prepare).is_empty();
                    assert!(
                        !is_late,
                        "{fork} {kind}, head {head}: it could prepare before {event:?} of {order:?}"
                    );
                }
                case.happens(&mut scene, *event);
            }
            let prepared = scene.said(duty, Kind::Prepare);
            assert_eq!(prepared, [case.sample.value().hash], "{fork} {kind}, head {head}: {order:?}");
        }
    }
}

#[test]
fn a_leader_proposes_in_the_step_that_brings_the_last_thing_its_value_needs() {
    for (fork, kind) in agreed_kinds() {
        let case = Case::new(fork, slot_as_leader(kind), kind);
        let mut events = vec![Event::Due, Event::Duties, Event::Responds(Responder::Values)];
        events.extend(prerequisites(kind).iter().copied().map(Event::Finished));
        for order in orders(&events) {
            let mut scene = case.scene(&order);
            order.iter().for_each(|event| case.happens(&mut scene, *event));
            let proposed = scene.said(case.sample.duty, Kind::PrePrepare);
            assert_eq!(proposed.len(), 1, "{fork} {kind}: {order:?}");
            assert_eq!(scene.said(case.sample.duty, Kind::Prepare), proposed, "{fork} {kind}: {order:?}");
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_duty_is_done_in_the_step_that_completes_its_threshold() {
    for (fork, kind) in signed_kinds() {
        let case = Case::new(fork, SLOT, kind);
        let (duty, assignments) = (case.sample.duty, case.sample.signed.len());
        let agreed = if kind == DutyKind::Payload { DutyKind::Proposer } else { kind };
        for signers in [&[Event::Client, Event::Signed(&[1, 2])][..], &[Event::Signed(&[1, 2, 3])]] {
            let mut events = [signers, &[Event::Due, Event::Responds(Responder::Workers)]].concat();
            events.extend(agreed.has_consensus().then_some(Event::Finished(agreed)));
            events.extend(agreed.is_slashable().then_some(Event::Responds(Responder::Ledger)));
            for order in orders(&events) {
                let mut scene = case.scene(&order);
                let mut wants_to_sign = false;
                for event in &order {
                    case.happens(&mut scene, *event);
                    wants_to_sign |= *event == Event::Client;
                    if wants_to_sign && (!agreed.has_consensus() || scene.has_shown_a_value()) {
                        scene.client_signs(&case.sample);
                        wants_to_sign = false;
                    }
                }
                let sent = if order.contains(&Event::Client) { assignments } else { 0 };
                assert_eq!(
                    (scene.sent(duty), scene.done(duty)),
                    (sent, assignments),
                    "{fork} {kind}: {order:?}"
                );
            }
        }
    }
}

/// Here time does pass between the events, so that the node has looked at the signatures in vain before the last one.
#[test]
fn signatures_are_followed_a_quarter_of_a_second_after_the_last_thing_that_was_missing() {
    for (fork, kind) in agreed_kinds().filter(|(_, kind)| kind.is_signed()) {
        let case = Case::new(fork, SLOT, kind);
        for mut order in orders(&[Event::Duties, Event::Commit, Event::Signed(&[1]), Event::Signed(&[2])]) {
            order.insert(0, Event::Due);
            let mut scene = case.scene(&order);
            for event in &order {
                scene.wait(if *event == Event::Due { 0 } else { 10 });
                assert_eq!(
                    scene.decision(case.sample.duty),
                    None,
                    "{fork} {kind}: before {event:?} of {order:?}"
                );
                case.happens(&mut scene, *event);
                scene.wait(if *event == Event::Due { 0 } else { 250 });
            }
            let decision = scene.decision(case.sample.duty);
            assert_eq!(decision, Some(case.sample.value().hash), "{fork} {kind}: {order:?}");
        }
    }
}

#[test]
fn a_withheld_decision_goes_to_the_ledger_in_the_step_that_ends_the_rollback_check() {
    #[derive(Clone, Copy, Debug)]
    enum Start {
        Decision,
        Reports(u8),
        Head,
        LedgerWrites,
    }
    let seen = Watermark {
        vote: Some(AttestationEpochs { source: Epoch(0), target: Epoch(0) }),
        block: Some(Slot(3)),
    };
    for (fork, kind) in agreed_kinds().filter(|(_, kind)| kind.is_slashable()) {
        let case = Case::new(fork, SLOT, kind);
        for order in
            orders(&[Start::Decision, Start::Reports(1), Start::Reports(2), Start::Head, Start::LedgerWrites])
        {
            let mut scene = Scene::started_from(&StartState::default(), fork, SLOT, |_| {});
            scene.hold_back(Responder::Ledger);
            scene.learn_duties();
            scene.jump_to(case.due(&scene));
            for event in &order {
                let is_early = !matches!(event, Start::Head) && scene.permits(case.sample.duty) > 0;
                assert!(!is_early, "{fork} {kind}: asked before {event:?} of {order:?}");
                match event {
                    Start::Decision => scene.fulfil(&case.sample),
                    Start::Reports(peer) => scene.peer_reports(*peer, Watermarks::from([(key(0), seen)])),
                    Start::Head => scene.step(sim::world::head_slot(SLOT - 1)),
                    Start::LedgerWrites => scene.release(Responder::Ledger),
                }
            }
            assert_eq!(scene.permits(case.sample.duty), 1, "{fork} {kind}: {order:?}");
        }
    }
}
