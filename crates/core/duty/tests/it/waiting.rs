//! Requests of the validator client that wait while the node learns who has which duty.

use duty::{ClientQuery, ClientResponse, Duty, DutyKind, Input, Output, Reason, Signed};
use eth::{CommitteeIndex, Epoch, Slot};

use sim::world::attesting;

use crate::node::{Node, settings};

fn for_data(slot: u64) -> ClientQuery {
    ClientQuery::AttestationData { slot: Slot(slot), committee: CommitteeIndex(0) }
}

#[test]
fn a_request_for_data_outlives_new_duties_in_a_slot_with_a_block() {
    let mut node = Node::before(12);
    node.at(12, 100);
    assert!(node.request(for_data(12)).responses().is_empty());
    assert!(node.resolve(1).responses().is_empty());
    node.at(12, 4_000);
    let value = node.vote(12, 0);
    let decided = node.decided(attesting(12), &value);
    let permitted = node.carry_out(&decided);
    assert!(matches!(permitted.responses()[..], [ClientResponse::AttestationData(_)]), "{permitted:?}");
}

#[test]
fn a_block_is_requested_again_only_while_its_reveal_is_missing() {
    let mut node = Node::started(&settings(), (11, 6_000), |_| {});
    node.at(12, 100);
    let key = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let randao_reveal = node.partial(0, &key, Signed::Randao { epoch: Epoch(1) }).signature;
    let early = node.request(ClientQuery::Block { slot: Slot(12), randao_reveal });
    assert!(early.responses().is_empty() && early.verified().is_empty(), "who proposes is not known yet");
    let reported = node.resolve(1);
    assert_eq!(reported.verified().len(), 1, "now it is: {reported:?}");
    assert_eq!(node.carry_out(&reported).sent().len(), 1);
    assert!(node.resolve(1).verified().is_empty());
}

/// The chain is reorganised: this node's validators attest in other slots of the epoch, and those that have not
/// begun move to the new slots.
#[test]
fn a_reorganisation_moves_duties_and_loses_none() {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    node.chain.reorganise(Epoch(1), 3);
    let head = node.chain.head(Slot(10), &Default::default());
    let outputs = node.step(sim::world::head_event(head));
    let is_requested = |output: &Output| matches!(output, Output::Resolve(Epoch(1)));
    assert!(outputs.0.iter().any(is_requested), "the duties are others now: {outputs:?}");
    node.resolve(1);
    for slot in 11..16 {
        let begun = node.at(slot, 4_000);
        let expected = node.chain.attesters(Slot(slot));
        assert_eq!(expected.len(), 2);
        let fetched = begun.fetched();
        let of_slot = fetched.iter().find(|(duty, _)| *duty == attesting(slot)).map(|(_, what)| what);
        let Some(duty::Fetch::Attestation(duties)) = of_slot else { panic!("slot {slot}: {begun:?}") };
        assert_eq!(*duties, expected, "slot {slot}");
    }
}

#[test]
fn a_request_ends_at_the_time_of_its_own_slot() {
    let is_response = |output: &Output| matches!(output, Output::Respond { .. });
    for (requested, slot) in [((10, 0), 10), ((10, 0), 11), ((11, 3_000), 10)] {
        let mut node = Node::before(10);
        node.at(requested.0, requested.1);
        assert!(node.request(for_data(slot)).responses().is_empty());
        let ended = node.wake_until(node.time(15, 0), is_response).expect("it ends");
        assert_eq!(ended.rejections(), [Reason::BeaconNodeSilent]);
        assert_eq!(node.now, node.time(slot + 2, 0), "asked at {requested:?} for slot {slot}");
    }
    let mut node = Node::before(12);
    node.at(12, 100);
    let key = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let randao_reveal = node.partial(0, &key, Signed::Randao { epoch: Epoch(1) }).signature;
    let requested = node.request(ClientQuery::Block { slot: Slot(12), randao_reveal });
    node.carry_out(&requested);
    let ended = node.wake_until(node.time(15, 0), is_response).expect("it ends");
    assert_eq!((node.now, ended.rejections()), (node.time(12, 5_000), vec![Reason::RandaoIncomplete]));
    let proposing = Duty::new(Slot(12), DutyKind::Proposer);
    assert_eq!(node.engine.deadline_of(proposing), node.now);
}

#[test]
fn before_genesis_the_duties_of_the_first_epoch_are_requested_once_a_slot() {
    let mut node = Node::started(&settings(), (0, -30_000), |_| {});
    let resolves = |outputs: crate::node::Outputs| {
        outputs.0.iter().filter(|output| matches!(output, Output::Resolve(Epoch(0)))).count()
    };
    let requested = [-30_000, -25_000, -24_000, -13_000, -12_000, -1].map(|ms| {
        let outputs = node.at(0, ms);
        let count = resolves(outputs);
        node.step(Input::ResolveFailed(Epoch(0)));
        count
    });
    assert_eq!(requested, [1, 0, 1, 0, 1, 0]);
    node.resolve(0);
    // A head event of the genesis hurries nobody.
    let head = node.chain.head(Slot(0), &Default::default());
    assert!(node.step(sim::world::head_event(head)).events().is_empty());
    assert!(node.at(0, 0).events().iter().any(|event| **event == duty::EngineEvent::Started(attesting(0))));
}
