//! Guards that lie behind each other. A test that goes the usual way stops at the first of them, so each test here takes every
//! way on which one guard stands alone.

use duty::{ClientQuery, Duty, DutyKind, Input, Signed, StartState, ValidatorConfig, Watermark, Watermarks};
use eth::{Address, Epoch, Fork, Slot};
use qbft::Kind;
use sim::world::beacon::Beacon;
use sim::world::chain::FEE_RECIPIENT;
use sim::world::fake::keys;
use sim::world::leader;
use slashing::Signable;

use crate::samples::{SLOT, Sample, agreed_kinds, due_ms};
use crate::scene::{Responder, Scene, slot_as_leader};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Own,
    Proposed,
    Decided,
    Followed,
}

const WAYS: [Way; 4] = [Way::Own, Way::Proposed, Way::Decided, Way::Followed];

/// Whether the node acts on a value that arrives by `way`: proposes or prepares it, requests a permit for it, or returns it to the client
/// that requested the duty.
fn is_taken(scene: &mut Scene, requested: &Sample, offered: &Sample, way: Way) -> bool {
    let (duty, value) = (requested.duty, offered.value());
    scene.client_requests(requested);
    match way {
        Way::Own => scene.with(|node| node.fetched(duty, value)),
        Way::Proposed => scene.with(|node| node.proposed(duty, 1, value)),
        Way::Decided => scene.with(|node| node.decided(duty, value)),
        Way::Followed => {
            [1, 2].into_iter().for_each(|peer| scene.commits(peer, duty, value));
            scene.peers_sign(&[1, 2], duty, &offered.signed);
        }
    }
    scene.wait(250);
    let is_voted_for =
        [Kind::PrePrepare, Kind::Prepare].iter().any(|kind| scene.said(duty, *kind).contains(&value.hash));
    is_voted_for || scene.permits(duty) > 0 || scene.has_shown_a_value()
}

fn when_due(fork: Fork, slot: u64, kind: DutyKind, way: Way) -> (Scene, Sample) {
    let mut scene = Scene::before(fork, slot);
    if way == Way::Own {
        scene.hold_back(Responder::Values);
    }
    scene.jump_to(scene.node.time(slot, due_ms(fork, kind)));
    let sample = Sample::new(&scene.node, slot, kind);
    scene.prepare_for(&sample);
    (scene, sample)
}

#[test]
fn a_value_of_another_slot_or_kind_is_stopped_on_every_way() {
    let kinds = || agreed_kinds().filter(|(_, kind)| kind.is_signed());
    for ((fork, kind), way) in kinds().flat_map(|kind| WAYS.map(|way| (kind, way))) {
        let slot = if way == Way::Own { slot_as_leader(kind) } else { SLOT };
        let other_kinds = agreed_kinds().filter(|(of, _)| *of == fork).map(|(_, kind)| (slot, kind));
        // An epoch later other validators may be on duty, and the slot has the same place in its epoch.
        for (its_slot, its_kind) in other_kinds.chain([slot - 1, slot + 1, slot + 8].map(|slot| (slot, kind)))
        {
            let (mut scene, right) = when_due(fork, slot, kind, way);
            let offered = Sample::new(&scene.node, its_slot, its_kind);
            let is_taken = is_taken(&mut scene, &right, &offered, way);
            assert_eq!(
                is_taken,
                offered.duty == right.duty,
                "{fork} {}, {way:?}: {}",
                right.duty,
                offered.duty
            );
        }
    }
}

const NEW: Address = Address([0xa1; 20]);

/// Changes the fee recipient in epoch 0, so the previous one may be paid up to slot 23.
fn change_recipient(scene: &mut Scene) {
    let mut changed = ValidatorConfig::paying(FEE_RECIPIENT);
    changed.change_to(NEW, Epoch(0));
    scene.step(Input::FeeRecipients(keys(16).map(|key| (key, changed.clone())).collect()));
}

fn recipients(slot: u64) -> [(Beacon, bool); 3] {
    [(NEW, true), (FEE_RECIPIENT, slot <= 23), (Address([9; 20]), false)]
        .map(|(fee_recipient, is_valid)| (Beacon { fee_recipient, ..Beacon::default() }, is_valid))
}

#[test]
fn a_block_pays_a_recipient_that_is_valid_in_its_own_epoch_on_every_way() {
    for (fork, way) in [Fork::Fulu, Fork::Gloas].into_iter().flat_map(|fork| WAYS.map(|way| (fork, way))) {
        let leads = |slot: &u64| leader(Duty::new(Slot(*slot), DutyKind::Proposer), 1, 4) == 0;
        for slot in (22..27).filter(|slot| leads(slot) == (way == Way::Own)) {
            for (beacon, is_valid) in recipients(slot) {
                let mut scene = Scene::before(fork, slot);
                change_recipient(&mut scene);
                scene.beacon.fee_recipient = NEW;
                if way == Way::Own {
                    scene.hold_back(Responder::Values);
                }
                scene.jump_to(scene.node.time(slot, 0));
                let block = Sample::seen_by(&scene.node, slot, DutyKind::Proposer, &beacon);
                scene.prepare_for(&block);
                let is_taken = is_taken(&mut scene, &block, &block, way);
                assert_eq!(is_taken, is_valid, "{fork}, slot {slot}, {way:?}: {}", beacon.fee_recipient);
            }
        }
    }
}

/// They are signed ahead, so the epoch that counts is not the running one.
#[test]
fn preferences_name_a_recipient_that_is_valid_in_the_epoch_of_their_block() {
    for slot in [23, 24] {
        for (beacon, is_valid) in recipients(slot) {
            let mut scene = Scene::before(Fork::Gloas, 18);
            change_recipient(&mut scene);
            let preferences = Sample::seen_by(&scene.node, slot, DutyKind::ProposerPreferences, &beacon);
            scene.client_signs(&preferences);
            assert_eq!(scene.sent(preferences.duty) == 1, is_valid, "slot {slot}: {}", beacon.fee_recipient);
        }
    }
}

/// How far the node's duties have progressed when a late peer reports that a previous process signed for the same epoch or slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// The ledger's floors refuse the permit.
    Undecided,
    /// The permit is taken back when it arrives.
    PermitOnItsWay,
    /// The permit is taken back at once.
    Permitted,
    /// The signature is stopped as it leaves.
    Verifying,
}

fn height_of(signed: &Signed) -> Watermark {
    Watermark::of(match signed {
        Signed::Attestation { data, .. } => {
            Signable::Attestation { source: data.source.epoch, target: data.target.epoch }
        }
        Signed::Block(block) => Signable::Block { slot: block.slot() },
        other => panic!("{other:?} cannot be slashed"),
    })
}

/// A node that started in slot 9 and trusts its ledger on the word of two peers. Of its duties these are alive, and have come so far.
fn with_duties_alive(
    fork: Fork,
    now: u64,
    duties: &[(u64, DutyKind)],
    stage: Stage,
) -> (Scene, Vec<Sample>, Vec<Input>) {
    let mut scene = Scene::started_from(&StartState::default(), fork, 10, |_| {});
    scene.learn_duties();
    [1, 2].into_iter().for_each(|peer| scene.peer_reports(peer, Watermarks::new()));
    scene.wake_through(scene.node.time(now, 4_000));
    let samples: Vec<Sample> =
        duties.iter().map(|(slot, kind)| Sample::new(&scene.node, *slot, *kind)).collect();
    let mut permits = Vec::new();
    if stage == Stage::PermitOnItsWay {
        scene.hold_back(Responder::Ledger);
        samples.iter().for_each(|sample| scene.fulfil(sample));
        for output in std::mem::take(&mut scene.waiting.0) {
            let duty::Output::Permit { duty, request } = output else { continue };
            permits.push(Input::Permitted { duty, permit: scene.node.ledger.permit(request) });
        }
        assert_eq!(permits.len(), samples.len());
        scene.release(Responder::Ledger);
    }
    if stage >= Stage::Permitted {
        samples.iter().for_each(|sample| scene.fulfil(sample));
    }
    if stage == Stage::Verifying {
        scene.hold_back(Responder::Workers);
        samples.iter().for_each(|sample| scene.client_signs(sample));
    }
    (scene, samples, permits)
}

#[test]
fn what_a_previous_process_has_signed_is_stopped_in_every_stage_of_every_duty_that_is_alive() {
    use DutyKind::{Attester, Proposer};
    let alive = [
        (10, vec![(9, Attester), (10, Attester), (10, Proposer)]),
        (15, (9..16).map(|slot| (slot, Attester)).collect()),
    ];
    let stages = [Stage::Undecided, Stage::PermitOnItsWay, Stage::Permitted, Stage::Verifying];
    for (fork, stage) in
        [Fork::Fulu, Fork::Gloas].into_iter().flat_map(|fork| stages.map(|stage| (fork, stage)))
    {
        for (now, duties) in &alive {
            // The peer has seen one duty, or all of them. The others go on.
            for seen in (0..duties.len()).map(|one| one..one + 1).chain(std::iter::once(0..duties.len())) {
                let (mut scene, samples, permits) = with_duties_alive(fork, *now, duties, stage);
                let mut heights = Watermarks::new();
                for (key, signed) in samples[seen.clone()].iter().flat_map(|sample| &sample.signed) {
                    let height = heights.entry(*key).or_default();
                    *height = height.raised_to(height_of(signed));
                }
                scene.peer_reports(3, heights);
                permits.into_iter().for_each(|permit| scene.step(permit));
                scene.release(Responder::Workers);
                for (place, sample) in samples.iter().enumerate() {
                    let what = format!("{fork} {} in slot {now}, {stage:?}, {seen:?} seen", sample.duty);
                    assert_may_be_signed(&mut scene, sample, !seen.contains(&place), &what);
                }
            }
        }
    }
}

fn assert_may_be_signed(scene: &mut Scene, sample: &Sample, may_be_signed: bool, what: &str) {
    scene.fulfil(sample);
    let sent_before = scene.sent(sample.duty);
    scene.log.0.retain(|output| matches!(output, duty::Output::SendPartials { .. }));
    scene.client_requests(sample);
    assert_eq!(scene.has_shown_a_value(), may_be_signed, "{what}: it is shown to the client");
    scene.client_signs(sample);
    let is_accepted = scene.log.received().contains(&Ok(()));
    assert_eq!(is_accepted, may_be_signed, "{what}: the client's signature is taken");
    let assignments = if may_be_signed { sample.signed.len() } else { 0 };
    assert_eq!(
        scene.sent(sample.duty),
        assignments,
        "{what}: it leaves the node, {sent_before} of it earlier"
    );
    // The permit of a block covers its payload too.
    if let [(_, Signed::Block(block))] = &sample.signed[..]
        && block.own_payload_root().is_some()
    {
        let requested =
            scene.node.request(ClientQuery::Payload { slot: block.slot(), block: block.block_root() });
        assert_eq!(requested.rejections().is_empty(), may_be_signed, "{what}: its payload is shown");
        let payload = Sample::new(&scene.node, block.slot().0, DutyKind::Payload);
        scene.client_signs(&payload);
        assert_eq!(scene.sent(payload.duty), assignments, "{what}: its payload leaves the node");
    }
}
