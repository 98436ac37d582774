//! When aggregating begins, and with what: it needs the selection proofs, and what the cluster signed before.

use cluster::GroupKey;
use duty::{
    ClientQuery, Duty, DutyKind, EngineEvent, Fetch, Input, Output, Reason, Signed, Submission,
    WantedContribution,
};
use eth::{
    AttesterDuty, BeaconCommitteeSelection, CommitteeIndex, Container, Slot, SubcommitteeIndex,
    SyncAggregatorSelectionData,
};

use sim::world::beacon::Beacon;
use sim::world::chain::{block_root, validator_index};
use sim::world::{Settings, attesting, of_kind};

use crate::node::{Node, Outputs, data, settings};

const AGGREGATING: Duty = Duty::new(Slot(10), DutyKind::Aggregator);

fn selection(duty: &AttesterDuty) -> Signed {
    Signed::CommitteeSelection { slot: duty.slot, validator: duty.validator_index }
}

fn prove(node: &mut Node, duty: &AttesterDuty) -> Outputs {
    node.completed(of_kind(duty.slot.0, DutyKind::PrepareAggregator), GroupKey(duty.pubkey), &selection(duty))
}

fn subscribed(outputs: &Outputs) -> Vec<&AttesterDuty> {
    let lists = outputs.0.iter().filter_map(|output| match output {
        Output::Subscribe(duties) => Some(duties),
        _ => None,
    });
    lists.flatten().collect()
}

fn expected(outputs: &Outputs, of: Duty) -> Vec<GroupKey> {
    let expected = outputs.events().into_iter().filter_map(|event| match event {
        EngineEvent::Expected { duty, key } if *duty == of => Some(*key),
        _ => None,
    });
    expected.collect()
}

#[test]
fn aggregates_are_fetched_for_the_selected_once_the_votes_are_decided() {
    let mut node = Node::before(10);
    let [first, second] = node.chain.attesters(Slot(10))[..] else { panic!("two attest") };
    node.at(10, 1_000);
    let proved = prove(&mut node, &first);
    assert_eq!(subscribed(&proved), [&first], "its beacon node is to collect the votes of that committee");
    assert!(expected(&proved, AGGREGATING).is_empty(), "it is not time");

    let begun = node.at(10, 8_000);
    assert!(begun.has(&EngineEvent::Started(AGGREGATING)));
    assert_eq!(expected(&begun, AGGREGATING), [GroupKey(first.pubkey)]);
    let proved = prove(&mut node, &second);
    assert_eq!(expected(&proved, AGGREGATING), [GroupKey(second.pubkey)], "the other proof was late");
    assert!(begun.fetched().iter().chain(&proved.fetched()).all(|(duty, _)| *duty != AGGREGATING));

    let votes = node.vote(10, 0);
    let decided = node.decided(attesting(10), &votes);
    let [(AGGREGATING, Fetch::Aggregates { data_root, committees })] = decided.fetched()[..] else {
        panic!("{decided:?}")
    };
    assert_eq!(*data_root, data(&votes).root());
    let wanted = [first, second].map(|duty| (duty.committee_index, vec![GroupKey(duty.pubkey)]));
    assert_eq!(*committees, wanted.into());
}

#[test]
fn aggregating_begins_with_the_first_proof_as_long_as_a_client_waits() {
    for (slot, ms, begins) in [(10, 11_000, true), (11, 5_000, true), (12, 5_000, false)] {
        let mut node = Node::before(10);
        let [first, _] = node.chain.attesters(Slot(10))[..] else { panic!("two attest") };
        node.at(10, 8_000);
        (11..=slot).for_each(|slot| _ = node.at(slot, 0));
        node.at(slot, ms);
        let proved = prove(&mut node, &first);
        assert_eq!(proved.has(&EngineEvent::Started(AGGREGATING)), begins, "slot {slot}");
    }
}

fn message(slot: u64, validator: u8) -> Signed {
    let block = block_root(Slot(slot), 0);
    Signed::SyncMessage { slot: Slot(slot), block, validator: validator_index(validator) }
}

fn sync_selection(slot: u64, subcommittee: u64, validator: u8) -> Signed {
    let data =
        SyncAggregatorSelectionData { slot: Slot(slot), subcommittee_index: SubcommitteeIndex(subcommittee) };
    Signed::SyncSelection { data, validator: validator_index(validator) }
}

#[test]
fn contributions_are_fetched_for_the_block_that_the_members_signed() {
    let key = sim::world::fake::key;
    let mut node = Node::before(10);
    let contributing = of_kind(10, DutyKind::SyncContribution);
    node.at(10, 5_000);
    // The validators 0 and 1 sit in one subcommittee each.
    for validator in [0, 1] {
        let proof = sync_selection(10, validator.into(), validator);
        let proved = node.completed(of_kind(10, DutyKind::PrepareSyncContribution), key(validator), &proof);
        assert!(subscribed(&proved).is_empty(), "that is for attesters");
    }
    node.at(10, 8_000);
    let query = ClientQuery::Contribution {
        slot: Slot(10),
        subcommittee: SubcommitteeIndex(0),
        block: block_root(Slot(10), 0),
    };
    assert!(node.request(query.clone()).responses().is_empty(), "it waits");
    let complete = node.completed(of_kind(10, DutyKind::SyncMessage), key(1), &message(10, 1));
    let [(duty, Fetch::Contributions(wanted))] = complete.fetched()[..] else { panic!("{complete:?}") };
    let (subcommittee, block) = (SubcommitteeIndex(1), block_root(Slot(10), 0));
    assert_eq!(
        (duty, &wanted[..]),
        (contributing, &[WantedContribution { key: key(1), subcommittee, block }][..])
    );
}

#[test]
fn a_proof_that_is_completed_during_the_request_is_not_forgotten() {
    let key = sim::world::fake::key;
    let contributing = of_kind(10, DutyKind::SyncContribution);
    let proving = of_kind(10, DutyKind::PrepareSyncContribution);
    // Each case has the time of the response, and the assignments in the request that follows.
    for (responded_ms, requested_again) in [(8_020, vec![2]), (9_000, vec![])] {
        let mut node = Node::before(10);
        for peer in (1..4).map(qbft::PeerIndex) {
            node.step(Input::PeerInfo { peer, reads_plural_contributions: true });
        }
        node.at(10, 5_000);
        node.completed(of_kind(10, DutyKind::SyncMessage), key(2), &message(10, 2));
        node.at(10, 8_000);

        // This validator sits in two subcommittees.
        let first = node.completed(proving, key(2), &sync_selection(10, 2, 2));
        let [(_, request)] = first.fetched()[..] else { panic!("{first:?}") };
        let second = node.completed(proving, key(2), &sync_selection(10, 3, 2));
        assert!(second.fetched().is_empty(), "one request runs at a time");

        node.at(10, responded_ms);
        let value = node.chain.value(contributing, request, &Beacon::default()).expect("it is up");
        let outputs = node.fetched(contributing, &value);
        let assignments = |(_, request): (Duty, &Fetch)| match request {
            Fetch::Contributions(wanted) => Some(wanted.len()),
            _ => None,
        };
        let requests: Vec<usize> = outputs.fetched().into_iter().filter_map(assignments).collect();
        assert_eq!(requests, requested_again, "answered at {responded_ms} ms");

        if !requested_again.is_empty() {
            node.step(Input::FetchFailed { duty: contributing, source: None });
            let later = node.wake_through(node.time(10, 8_900));
            assert!(
                later.fetched().iter().all(|(duty, _)| *duty != contributing),
                "the first response serves"
            );
        }
    }
}

#[test]
fn what_a_contribution_lacked_is_reported_to_who_waited_for_it() {
    let key = sim::world::fake::key;
    let is_response = |output: &Output| matches!(output, Output::Respond { .. });
    for (is_proved, reason) in [(true, Reason::SyncMessageIncomplete), (false, Reason::SelectionsMissing)] {
        let mut node = Node::before(10);
        node.at(10, 5_000);
        if is_proved {
            let proving = of_kind(10, DutyKind::PrepareSyncContribution);
            node.completed(proving, key(0), &sync_selection(10, 0, 0));
        }
        node.at(10, 8_000);
        let (slot, subcommittee, block) = (Slot(10), SubcommitteeIndex(0), block_root(Slot(10), 0));
        assert!(node.request(ClientQuery::Contribution { slot, subcommittee, block }).responses().is_empty());
        let ended = node.wake_until(node.time(12, 0), is_response).expect("it ends");
        assert_eq!((node.now, ended.rejections()), (node.time(11, 1_000), vec![reason]));
    }
}

#[test]
fn who_aggregates_nothing_is_informed_at_once() {
    let few = Settings { validators: 4, sync_members: 0, ..settings() };
    let mut node = Node::started(&few, (12, 6_000), |_| {});
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    assert!(node.chain.attesters(Slot(13)).is_empty());
    node.at(13, 1_000);
    let (slot, block) = (Slot(13), block_root(Slot(13), 0));
    for query in [
        ClientQuery::AttestationData { slot, committee: CommitteeIndex(0) },
        ClientQuery::Aggregate { slot, data_root: block, committee: CommitteeIndex(0) },
        ClientQuery::Contribution { slot, subcommittee: SubcommitteeIndex(0), block },
    ] {
        assert_eq!(node.request(query.clone()).rejections(), [Reason::NotOurDuty], "{query:?}");
    }
}

/// Has the local client request the complete proof of a validator on duty in the slot.
fn request_selection(node: &mut Node, slot: u64) -> Outputs {
    let duty = node.chain.attesters(Slot(slot))[0];
    let proof = node.partial(0, &GroupKey(duty.pubkey), selection(&duty)).signature;
    let (validator_index, slot) = (duty.validator_index, duty.slot);
    let requested = BeaconCommitteeSelection { validator_index, slot, selection_proof: proof };
    let outputs = node.request(ClientQuery::CommitteeSelections(vec![requested]));
    node.carry_out(&outputs)
}

#[test]
fn a_client_is_informed_before_it_has_to_aggregate_that_a_proof_is_missing() {
    let is_response = |output: &Output| matches!(output, Output::Respond { .. });
    // Aggregates are due 8 seconds into the slot; where the proof is no longer of use, nothing hurries.
    for (requested, slot, reported) in [
        ((10, 0), 10, (10, 7_000)),
        ((10, 7_999), 10, (10, 8_999)),
        ((10, 8_000), 10, (11, 5_000)),
        ((10, 0), 12, (10, 9_000)),
    ] {
        let mut node = Node::before(10);
        node.at(requested.0, requested.1);
        assert!(request_selection(&mut node, slot).responses().is_empty());
        let ended = node.wake_until(node.time(12, 0), is_response).expect("it ends");
        assert_eq!(node.now, node.time(reported.0, reported.1), "asked at {requested:?} for slot {slot}");
        assert_eq!(ended.rejections(), [Reason::SelectionsMissing]);
    }
}

#[test]
fn a_proof_of_another_slot_proves_nothing() {
    let mut node = Node::before(10);
    node.at(10, 1_000);
    let [first, _] = node.chain.attesters(Slot(10))[..] else { panic!("two attest") };
    let other = AttesterDuty { slot: Slot(11), ..first };
    let proved =
        node.completed(of_kind(10, DutyKind::PrepareAggregator), GroupKey(first.pubkey), &selection(&other));
    assert!(subscribed(&proved).is_empty(), "{proved:?}");
    assert!(!node.at(10, 8_000).has(&EngineEvent::Started(AGGREGATING)));
    // The own client signs the proof of slot 11 and says that it is of slot 10.
    let signature = node.partial(0, &GroupKey(first.pubkey), selection(&other)).signature;
    let (validator_index, slot) = (first.validator_index, Slot(10));
    let requested = BeaconCommitteeSelection { validator_index, slot, selection_proof: signature };
    let outputs = node.request(ClientQuery::CommitteeSelections(vec![requested]));
    assert_eq!(node.carry_out(&outputs).rejections(), [Reason::WrongSignature]);
}

#[test]
fn an_aggregate_with_the_proof_of_another_slot_does_not_leave() {
    let mut node = Node::before(10);
    let [first, _] = node.chain.attesters(Slot(10))[..] else { panic!("two attest") };
    let key = GroupKey(first.pubkey);
    node.at(10, 1_000);
    prove(&mut node, &first);
    let votes = node.vote(10, 0);
    node.at(10, 8_000);
    node.decided(attesting(10), &votes);
    let (root, committees) = (data(&votes).root(), [(first.committee_index, vec![key])].into());
    let what = Fetch::Aggregates { data_root: root, committees };
    let aggregates = node.chain.value(AGGREGATING, &what, &Default::default()).expect("it has them");
    node.decided(AGGREGATING, &aggregates);
    let duty::Content::Aggregator(set) = &aggregates.content else { panic!("aggregates") };
    let mut hand_in = |slot: u64| {
        let proven = selection(&AttesterDuty { slot: Slot(slot), ..first });
        let proof = sim::world::fake::group_sign(&key, proven.signing_root(&node.spec));
        let message = eth::AggregateAndProof::new(first.validator_index, set[&key].clone(), proof);
        let signature = node.partial(0, &key, Signed::Aggregate(message.clone().into())).signature;
        let outputs = node.submit(Submission::Aggregates(vec![message.sign(signature)]));
        node.carry_out(&outputs)
    };
    let wrong = hand_in(11);
    assert_eq!((wrong.received(), wrong.sent().len()), (vec![Err(Reason::WrongSignature)], 0));
    let right = hand_in(10);
    assert_eq!((right.received(), right.sent().len()), (vec![Ok(())], 1));
}

#[test]
fn votes_are_collected_for_slots_that_are_not_over() {
    let mut node = Node::before(10);
    for slot in [9, 10, 12] {
        let [first, _] = node.chain.attesters(Slot(slot))[..] else { panic!("two attest") };
        prove(&mut node, &first);
    }
    node.at(10, 1_000);
    let duties = node.chain.duties(eth::Epoch(1));
    let reported = node.step(Input::Resolved(duties));
    let slots: Vec<u64> = subscribed(&reported).iter().map(|duty| duty.slot.0).collect();
    assert_eq!(slots, [10, 12]);
}
