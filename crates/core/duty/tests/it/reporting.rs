//! Tests of what a node reports to its operator about each duty: which validators had it, its outcome, and how much state is held
//! meanwhile.

use duty::{ClientQuery, Duty, DutyKind, EngineEvent, Holdings, Reason, Tally};
use eth::{CommitteeIndex, Slot};

use sim::world::{attesting, of_kind};

use crate::node::{Node, Outputs, data, settings, vote_of};

const DUTY: Duty = Duty::new(Slot(10), DutyKind::Attester);

fn closed(outputs: &Outputs) -> Vec<&Tally> {
    let tallies = outputs.events().into_iter().filter_map(|event| match event {
        EngineEvent::Closed(tally) => Some(tally),
        _ => None,
    });
    tallies.collect()
}

#[test]
fn a_duty_is_expected_of_each_validator_once_and_ends_with_its_reason() {
    let mut node = Node::before(10);
    let begun = node.at(10, 4_000);
    let keys: Vec<_> =
        node.chain.attesters(Slot(10)).iter().map(|duty| cluster::GroupKey(duty.pubkey)).collect();
    let is_expected = |outputs: &Outputs| {
        keys.iter().all(|key| outputs.has(&EngineEvent::Expected { duty: DUTY, key: *key }))
    };
    assert!(is_expected(&begun));
    // The own beacon node says nothing, and no peer speaks.
    let all = node.wake_through(node.time(19, 0));
    assert!(!is_expected(&all));
    assert!(all.reported(DUTY).is_empty(), "the next slot has not begun");
    let end = node.at(19, 0);
    let why = Some(Reason::BeaconNodeSilent);
    assert_eq!(end.reported(DUTY), keys.iter().map(|key| (*key, why)).collect());
    let tallies = closed(&end);
    let tally = tallies.iter().find(|tally| tally.duty == DUTY).expect("the duty is closed");
    assert_eq!((tally.expected, tally.done, &tally.missed), (2, 0, &[Reason::BeaconNodeSilent].into()));
    assert!(end.has(&EngineEvent::Undecided(DUTY)));
    assert!(
        closed(&all).iter().chain(&tallies).all(|tally| tally.expected > 0),
        "of what nobody has, nothing is told"
    );
    let later = node.wake_through(node.time(24, 0));
    assert!(!later.has(&EngineEvent::Undecided(DUTY)) && later.reported(DUTY).is_empty(), "it is told once");
}

#[test]
fn what_is_undecided_is_reported_when_nothing_can_come_of_it_any_more() {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    let undecided = |outputs: &Outputs| outputs.has(&EngineEvent::Undecided(DUTY));
    let reported: Vec<u64> = (11..22).filter(|slot| undecided(&node.at(*slot, 0))).collect();
    assert_eq!(reported, [19], "an epoch and a twelfth of a slot later");
}

#[test]
fn proofs_of_a_selection_are_missed_when_their_slot_is_over() {
    let mut node = Node::before(10);
    node.at(10, 8_000);
    let proving = of_kind(10, DutyKind::PrepareAggregator);
    assert!(node.at(10, 11_999).reported(proving).is_empty());
    let whys = node.at(11, 0).reported(proving).into_values();
    assert_eq!(whys.collect::<Vec<_>>(), [Some(Reason::ValidatorClientSilent); 2]);
    assert!(node.at(12, 0).reported(proving).is_empty(), "it is told once");
}

#[test]
fn a_validator_that_the_ledger_refuses_misses_its_duty_for_that_and_the_other_for_its_client() {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    let [first, second] = node.chain.attesters(Slot(10))[..] else { panic!("two attest") };
    let [first, second] = [first, second].map(|duty| cluster::GroupKey(duty.pubkey));
    let what = slashing::Signable::Attestation { source: eth::Epoch(0), target: eth::Epoch(1) };
    let item = slashing::Item { key: first, what, signing_root: eth::Root([1; 32]) };
    let duty = slashing::DutyId { slot: Slot(9), kind: slashing::Kind::Attestation };
    drop(node.ledger.permit(slashing::Request { duty, items: vec![item] }).expect("the store is good"));
    let value = node.vote(10, 0);
    let decided = node.decided(DUTY, &value);
    node.carry_out(&decided);
    let end = node.at(19, 0);
    let whys = [(first, Some(Reason::LedgerRefused)), (second, Some(Reason::ValidatorClientSilent))];
    assert_eq!(end.reported(DUTY), whys.into());
    let rejections = end.events().into_iter().filter_map(|event| match event {
        EngineEvent::Over(report) if report.duty == DUTY => {
            report.rejection.as_ref().map(|why| (report.key, why.code()))
        }
        _ => None,
    });
    assert_eq!(rejections.collect::<Vec<_>>(), [(first, "double_vote")], "the ledger's own word for it");
}

#[test]
fn all_that_is_held_is_counted() {
    let mut node = Node::started(&settings(), (9, 6_000), |_| {});
    assert_eq!(node.engine.holdings(), Holdings::default());
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    assert_eq!(node.engine.holdings().epochs, 3);
    node.now = node.time(10, 1_000);
    let duty = node.chain.attesters(Slot(10))[0];
    let key = cluster::GroupKey(duty.pubkey);
    let vote = vote_of(data(&node.vote(10, 0)), &duty);
    node.signed(1, DUTY, key, vote.clone());
    node.signed(2, DUTY, key, vote);
    node.request(ClientQuery::AttestationData { slot: Slot(10), committee: CommitteeIndex(0) });
    let signed = duty::Signed::CommitteeSelection { slot: Slot(10), validator: duty.validator_index };
    let selection = eth::BeaconCommitteeSelection {
        validator_index: duty.validator_index,
        slot: Slot(10),
        selection_proof: node.partial(0, &key, signed).signature,
    };
    let requested = node.request(ClientQuery::CommitteeSelections(vec![selection]));
    let before = node.engine.holdings();
    assert_eq!((before.requests, before.jobs), (1, 1), "the proof is being verified");
    node.carry_out(&requested);
    let held = node.engine.holdings();
    assert_eq!((held.requests, held.jobs), (2, 0));
    assert_eq!((held.collections, held.partials, held.peer_watermarks), (2, 3, 2));
    assert_eq!((held.values, held.bytes), (0, 0));
    let value = node.vote(10, 0);
    let agreements = held.agreements;
    node.decided(DUTY, &value);
    let held = node.engine.holdings();
    assert_eq!((held.values, held.bytes, held.agreements - agreements), (1, value.bytes.len(), 1));
}

#[test]
fn times_and_slots_are_those_of_the_chain() {
    let node = Node::before(10);
    assert_eq!(node.engine.slot_at(node.time(10, 11_999)), Slot(10));
    for (duty, end) in [
        (attesting(10), node.time(18, 1_000)),
        (of_kind(10, DutyKind::Proposer), node.time(10, 5_000)),
        (of_kind(10, DutyKind::SyncMessage), node.time(11, 1_000)),
        (of_kind(10, DutyKind::PrepareAggregator), node.time(26, 1_000)),
    ] {
        assert_eq!(node.engine.deadline_of(duty), end, "{duty}");
    }
}

#[test]
fn a_round_of_an_attestation_that_is_over_when_the_node_wakes_is_reported_as_a_timeout() {
    let mut node = Node::before(10);
    node.at(10, 10);
    let begun = node.at(10, 5_500);
    let is_timeout = |event: &&EngineEvent| matches!(event, EngineEvent::RoundTimeout { duty: DUTY, .. });
    assert!(begun.has(&EngineEvent::Started(DUTY)) && begun.events().iter().any(is_timeout), "{begun:?}");
}

#[test]
fn a_node_that_wakes_late_begins_all_the_same() {
    let mut node = Node::before(10);
    node.at(10, 10);
    let begun = node.at(10, 4_321);
    assert!(begun.has(&EngineEvent::Started(DUTY)), "322 milliseconds late: {begun:?}");
}
