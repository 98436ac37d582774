//! Partial signatures at one node: whose count, for what, how often, and what is made of a threshold of them.

use cluster::GroupKey;
use duty::{
    Assignment, ClientQuery, Duty, DutyFault, DutyKind, EngineEvent, Input, Output, PartialSet, Reason,
    Signed, To,
};
use eth::{
    AttestationData, Epoch, Slot, SubcommitteeIndex, SyncAggregatorSelectionData, SyncCommitteeSelection,
};
use qbft::PeerIndex;

use sim::world::chain::{FEE_RECIPIENT, block_root, validator_index};
use sim::world::fake::key;
use sim::world::{of_kind, proposing};

use crate::node::{Node, Outputs, data, vote_of};

const DUTY: Duty = Duty::new(Slot(10), DutyKind::Attester);

/// A node in slot 10, after the votes were due; the first validator on duty, and its vote.
fn node() -> (Node, GroupKey, Signed) {
    let mut node = Node::before(10);
    node.at(10, 4_500);
    let duty = node.chain.attesters(Slot(10))[0];
    let vote = vote_of(data(&node.vote(10, 0)), &duty);
    (node, GroupKey(duty.pubkey), vote)
}

fn faults(outputs: &Outputs) -> Vec<DutyFault> {
    let fault =
        |event: &EngineEvent| if let EngineEvent::Fault { why, .. } = event { Some(*why) } else { None };
    outputs.events().into_iter().filter_map(fault).collect()
}

#[test]
fn a_threshold_is_of_different_shares() {
    let (mut node, key, vote) = node();
    for _ in 0..3 {
        for peer in [1, 2] {
            let outputs = node.signed(peer, DUTY, key, vote.clone());
            assert!(outputs.combined().is_empty(), "two shares are two, however often they come");
        }
    }
    let again = node.signed(2, DUTY, key, vote.clone());
    assert!(again.0.is_empty(), "a repetition is neither news nor a fault: {again:?}");
    assert_eq!(node.engine.holdings().partials, 2);
    let third = node.signed(3, DUTY, key, vote.clone());
    assert_eq!(third.combined(), [[[2, 3, 4]]]);
    assert!(node.signed(3, DUTY, key, vote).combined().is_empty(), "it is being combined");
}

#[test]
fn a_cluster_with_a_higher_threshold_needs_more_shares() {
    let mut node = Node::started(&crate::node::settings(), (9, 6_000), |config| config.threshold = 4);
    assert_eq!(node.engine.threshold(), 4);
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    node.at(10, 4_000);
    let value = node.vote(10, 0);
    let duty = node.chain.attesters(Slot(10))[0];
    for peer in 1..4 {
        let vote = vote_of(data(&value), &duty);
        assert!(node.signed(peer, DUTY, GroupKey(duty.pubkey), vote).combined().is_empty());
    }
    let decided = node.decided(DUTY, &value);
    node.carry_out(&decided);
    let own = node.submit(node.attestations(data(&value)));
    assert_eq!(node.carry_out(&own).combined(), [[[1, 2, 3, 4]]]);
}

/// Neither the validator's index nor its committee is covered by the signature.
#[test]
fn a_vote_is_published_with_the_place_that_the_own_beacon_node_reports() {
    let (mut node, key, vote) = node();
    let Signed::Attestation { data, .. } = vote else { panic!("it is a vote") };
    let (validator, committee) = (Some(validator_index(77)), eth::CommitteeIndex(3));
    let complete = node.completed(DUTY, key, &Signed::Attestation { data, validator, committee });
    let published = complete.0.iter().find_map(|output| match output {
        Output::Publish { what: duty::Publication::Attestations(votes), .. } => Some(votes),
        _ => None,
    });
    let place = node.chain.attesters(Slot(10))[0];
    let expected = eth::SingleAttestation {
        committee_index: place.committee_index,
        attester_index: place.validator_index,
        data,
        signature: sim::world::fake::group_sign(&key, vote.signing_root(&node.spec)),
    };
    assert_eq!(published, Some(&vec![expected]));
}

#[test]
fn a_peer_that_comes_back_is_sent_what_this_node_signed_in_the_last_two_slots() {
    let (mut node, key, _) = node();
    let value = node.vote(10, 0);
    let decided = node.decided(DUTY, &value);
    node.carry_out(&decided);
    let own = node.submit(node.attestations(data(&value)));
    assert_eq!(node.carry_out(&own).sent().len(), 1);
    for (slot, peer, is_sent) in [(10, 1, true), (11, 2, true), (12, 3, false)] {
        node.at(slot, 6_000);
        let outputs = node.step(Input::Connected(PeerIndex(peer)));
        let sent = outputs.0.iter().filter_map(|output| match output {
            Output::SendPartials { to, set } => Some((*to, set.partials.contains_key(&key))),
            _ => None,
        });
        let expected = if is_sent { vec![(To::Peer(PeerIndex(peer)), true)] } else { vec![] };
        assert_eq!(sent.collect::<Vec<_>>(), expected, "slot {slot}");
    }
}

/// An older Charon keeps whichever selection of a validator arrives first, and the threshold needs the same of all nodes.
#[test]
fn an_older_peer_is_sent_one_selection_of_a_validator() {
    let (slot, validator_index, key) = (Slot(11), validator_index(2), key(2));
    let selected = |node: &Node, subcommittee| {
        let data = SyncAggregatorSelectionData { slot, subcommittee_index: SubcommitteeIndex(subcommittee) };
        let signed = Signed::SyncSelection { data, validator: validator_index };
        let (subcommittee_index, selection_proof) =
            (data.subcommittee_index, node.partial(0, &key, signed).signature);
        SyncCommitteeSelection { validator_index, slot, subcommittee_index, selection_proof }
    };
    let sent = |outputs: &Outputs| -> Vec<(To, u64)> {
        let sent = outputs.0.iter().filter_map(|output| match output {
            Output::SendPartials { to, set } => {
                Some((*to, set.partials[&key].signed.assignment(key).subcommittee.0))
            }
            _ => None,
        });
        sent.collect()
    };
    for (older, expected) in [
        (None, vec![(To::All, 3), (To::All, 2)]),
        (Some(1), vec![(To::All, 3), (To::Peer(PeerIndex(2)), 2), (To::Peer(PeerIndex(3)), 2)]),
    ] {
        let mut node = Node::before(10);
        node.at(10, 4_500);
        for peer in 1..4 {
            let reads_plural_contributions = Some(peer) != older;
            node.step(Input::PeerInfo { peer: PeerIndex(peer), reads_plural_contributions });
        }
        let selections = [2, 3].map(|subcommittee| selected(&node, subcommittee));
        let requested = node.request(ClientQuery::SyncSelections(selections.to_vec()));
        assert_eq!(sent(&node.carry_out(&requested)), expected);
        let again = node.step(Input::Connected(PeerIndex(1)));
        assert_eq!(sent(&again).len(), if older.is_some() { 1 } else { 2 });
    }
}

/// They are read from disk after a restart. A peer that restarts, too, may have none.
#[test]
fn a_node_knows_its_own_selections_again_and_sends_them_to_who_connects() {
    let mut node = Node::before(10);
    node.at(10, 4_500);
    let place = node.chain.attesters(Slot(11))[0];
    let (duty, key) = (Duty::new(Slot(11), DutyKind::PrepareAggregator), GroupKey(place.pubkey));
    let selection = Signed::CommitteeSelection { slot: Slot(11), validator: place.validator_index };
    let own = node.signed(0, duty, key, selection.clone());
    assert!(faults(&own).is_empty() && own.sent().is_empty(), "{own:?}");
    let again = node.step(Input::Connected(PeerIndex(1)));
    assert_eq!(again.sent().iter().map(|set| set.duty).collect::<Vec<_>>(), [duty]);
    assert!(node.signed(1, duty, key, selection.clone()).combined().is_empty());
    assert_eq!(node.signed(2, duty, key, selection).combined(), [[[1, 2, 3]]]);
}

#[test]
fn who_is_no_peer_signs_nothing() {
    let (mut node, key, vote) = node();
    let before = node.engine.holdings();
    for nobody in [4, 5, 100] {
        assert!(node.signed(nobody, DUTY, key, vote.clone()).0.is_empty());
    }
    let own = node.signed(0, DUTY, key, vote.clone());
    assert_eq!(faults(&own), [DutyFault::ForeignShare], "nor does a peer with this node's share");
    assert_eq!(node.engine.holdings(), before);
}

#[test]
fn a_signature_counts_for_its_own_duty_only() {
    let (mut node, key_, vote) = node();
    let Signed::Attestation { data, .. } = vote else { panic!("it is a vote") };
    let vote_for = |slot: u64, target: u64| {
        let mut data = AttestationData { slot: Slot(slot), ..data };
        data.target.epoch = Epoch(target);
        Signed::Attestation { data, validator: None, committee: Default::default() }
    };
    let block = |slot: u64| {
        let parent = block_root(Slot(slot - 1), 0);
        Signed::Block(node.chain.block(Slot(slot), Default::default(), parent, FEE_RECIPIENT).into())
    };
    let randao = |epoch| Signed::Randao { epoch: Epoch(epoch) };
    let message = |slot: u64| {
        let block = block_root(Slot(slot), 0);
        Signed::SyncMessage { slot: Slot(slot), block, validator: validator_index(0) }
    };
    let selection = |slot: u64, subcommittee: u64| {
        let subcommittee_index = eth::SubcommitteeIndex(subcommittee);
        let data = eth::SyncAggregatorSelectionData { slot: Slot(slot), subcommittee_index };
        Signed::SyncSelection { data, validator: validator_index(0) }
    };
    let (revealing, signing) = (of_kind(10, DutyKind::Randao), of_kind(10, DutyKind::SyncMessage));
    let proving = |slot| of_kind(slot, DutyKind::PrepareSyncContribution);
    let every = [
        (DUTY, key_, vote_for(9, 1), false),
        (DUTY, key_, vote_for(10, 0), false),
        (DUTY, key_, vote_for(10, 2), false),
        (DUTY, key_, randao(1), false),
        (DUTY, key_, vote_for(10, 1), true),
        (proposing(10), key_, block(9), false),
        (proposing(10), key_, block(11), false),
        (proposing(10), key_, randao(1), false),
        (proposing(10), key_, block(10), true),
        (revealing, key_, randao(0), false),
        (revealing, key_, randao(2), false),
        (revealing, key_, randao(1), true),
        (signing, key(0), message(9), false),
        (signing, key(0), message(10), true),
        // Validator 0 sits in subcommittee 0; who sits where in the epoch after the next is not known yet.
        (proving(10), key(0), selection(11, 0), false),
        (proving(10), key(0), selection(10, 1), false),
        (proving(10), key(5), selection(10, 0), false),
        (proving(10), key(0), selection(10, 0), true),
        (proving(30), key(5), selection(30, 4), false),
        (proving(30), key(5), selection(30, 3), true),
    ];
    for (row, (duty, key, signed, counts)) in every.into_iter().enumerate() {
        let before = node.engine.holdings().partials;
        let outputs = node.signed(1, duty, key, signed);
        let expected = if counts { vec![] } else { vec![DutyFault::OtherDuty] };
        assert_eq!(faults(&outputs), expected, "row {row}");
        assert_eq!(node.engine.holdings().partials - before, usize::from(counts), "row {row}");
    }
}

#[test]
fn a_complete_signature_is_published_and_reported_once() {
    let (mut node, key, vote) = node();
    let sent: Vec<Output> = (1..4).flat_map(|peer| node.signed(peer, DUTY, key, vote.clone()).0).collect();
    node.now = node.now.plus_ms(30);
    let complete = node.carry_out(&Outputs(sent));
    assert!(
        complete.has(&EngineEvent::Aggregated { duty: DUTY, count: 1, duration_ns: 30_000_000 }),
        "{complete:?}"
    );
    let published = complete.0.iter().filter(|output| matches!(output, Output::Publish { duty: DUTY, .. }));
    assert_eq!(published.count(), 1);
    let taken =
        |accepted| Input::Published { duty: DUTY, assignments: vec![Assignment::from(key)], accepted };
    assert!(node.step(taken(false)).reported(DUTY).is_empty(), "the beacon node did not take it");
    let outputs = node.step(taken(true));
    let [EngineEvent::Over(report)] = outputs.events()[..] else { panic!("{outputs:?}") };
    assert_eq!((report.duty, report.key, report.missed), (DUTY, key, None));
    assert_eq!(report.participants.iter().map(|share| share.number()).collect::<Vec<_>>(), [2, 3, 4]);
    assert_eq!(report.absent, [PeerIndex(0)], "the own client has not signed");
    assert!(node.step(taken(true)).events().is_empty());
}

#[test]
fn what_a_worker_has_lost_is_combined_again_until_the_duty_is_over() {
    let (mut node, key, vote) = node();
    let sent: Vec<Output> = (1..4).flat_map(|peer| node.signed(peer, DUTY, key, vote.clone()).0).collect();
    assert_eq!(Outputs(sent).combined().len(), 1);
    assert!(node.at(11, 0).combined().is_empty(), "it may only be slow");
    let again = node.at(12, 0);
    assert_eq!(again.combined(), [[[2, 3, 4]]]);
    assert_eq!(node.engine.holdings().jobs, 1);
    // A vote counts for an epoch, and a twelfth of a slot more.
    let end = node.engine.deadline_of(DUTY);
    assert_eq!(end, node.time(18, 1_000));
    for (now, combines) in [(duty::Time(end.0 - 1), true), (end, false), (node.time(19, 0), false)] {
        let (mut node, key, vote) = self::node();
        node.now = node.time(15, 0);
        (1..4).for_each(|peer| _ = node.signed(peer, DUTY, key, vote.clone()));
        node.now = now;
        let outputs = node.step(Input::Tick);
        assert_eq!(!outputs.combined().is_empty(), combines, "{now:?}");
    }
}

#[test]
fn a_wrong_share_is_named_and_the_others_are_combined_without_it() {
    let (mut node, key, vote) = node();
    let mut wrong = node.partial(1, &key, vote.clone());
    wrong.signature.0[0] ^= 1;
    node.step(Input::Partials { from: PeerIndex(1), set: PartialSet::single(DUTY, key, wrong) });
    node.signed(2, DUTY, key, vote.clone());
    let ready = node.signed(3, DUTY, key, vote.clone());
    let combined = node.carry_out(&ready);
    let why = DutyFault::WrongPartial;
    assert!(combined.has(&EngineEvent::Fault { peer: PeerIndex(1), duty: DUTY, why }), "{combined:?}");
    assert!(combined.combined().is_empty());
    let right = node.signed(1, DUTY, key, vote);
    assert_eq!(faults(&right), [DutyFault::ConflictingPartial], "it had its chance");
    assert!(right.combined().is_empty());
}

#[test]
fn what_a_job_has_left_incomplete_is_combined_again_with_a_share_that_came_meanwhile() {
    let mut node = Node::before(10);
    node.at(10, 4_500);
    let value = node.vote(10, 0);
    let voted = data(&value);
    let decided = node.decided(DUTY, &value);
    node.carry_out(&decided);
    let own = node.submit(node.attestations(voted));
    node.carry_out(&own);
    let set_of = |node: &Node, peer| {
        let signed = |duty: &eth::AttesterDuty| {
            let key = GroupKey(duty.pubkey);
            (key, node.partial(peer, &key, vote_of(voted, duty)))
        };
        PartialSet { duty: DUTY, partials: node.chain.attesters(Slot(10)).iter().map(signed).collect() }
    };
    let mut half_wrong = set_of(&node, 1);
    half_wrong.partials.values_mut().next().expect("two validators attest").signature.0[0] ^= 1;
    node.step(Input::Partials { from: PeerIndex(1), set: half_wrong });
    let ready = node.step(Input::Partials { from: PeerIndex(2), set: set_of(&node, 2) });
    assert_eq!(ready.combined(), [[[1, 2, 3], [1, 2, 3]]]);
    let meanwhile = node.step(Input::Partials { from: PeerIndex(3), set: set_of(&node, 3) });
    assert!(meanwhile.combined().is_empty());
    assert_eq!(node.carry_out(&ready).combined(), [[[1, 3, 4]]]);
}

#[test]
fn votes_of_a_slot_whose_duties_are_not_known_are_refused_with_that_reason() {
    let mut node = Node::started(&crate::node::settings(), (9, 6_000), |_| {});
    node.at(10, 5_000);
    let votes = node.attestations(data(&node.vote(10, 0)));
    assert_eq!(node.submit(votes.clone()).received(), [Err(Reason::DutiesUnknown); 2]);
    assert!(node.resolve(1).has(&EngineEvent::Started(DUTY)), "late, but not too late");
    assert_eq!(node.submit(votes).received(), [Err(Reason::NotTheDecidedValue); 2], "they are on duty");
    let duty::Submission::Attestations(mut items) = node.attestations(data(&node.vote(10, 0))) else {
        panic!("votes")
    };
    items.truncate(1);
    items[0].attester_index = validator_index(5);
    assert_eq!(node.submit(duty::Submission::Attestations(items)).received(), [Err(Reason::NotOurDuty)]);
}
