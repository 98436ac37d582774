//! Tests of one node's part in consensus: whose messages it accepts, what it requests from its beacon node and when, and what it sends to
//! its peers.

use duty::{
    BlockStatus, ConsensusMessage, Content, Duty, DutyFault, DutyKind, EngineEvent, Fetch, Input, Output,
    Reason, Value,
};
use eth::{Fork, Slot};
use qbft::{Hash, Kind, Message, PeerIndex, Round};
use slashing::Rejection;

use sim::world::beacon::{Beacon, value};
use sim::world::chain::{FEE_RECIPIENT, block_root};
use sim::world::fake::{group_sign, key};
use sim::world::{attesting, proposing};

use crate::node::{Node, round_changes, said, settings, spec};

/// In slot 10 the peers 1, 2 and 3 lead the first rounds in that order, and this node the fourth.
const DUTY: Duty = Duty::new(Slot(10), DutyKind::Attester);

/// A node in slot 10 whose beacon node sees that head.
fn begun(head: u8) -> Node {
    let mut node = Node::before(10);
    let begun = node.at(10, 4_000);
    assert_eq!(begun.fetched().len(), 1, "its beacon node is asked: {begun:?}");
    let own = node.vote(10, head);
    assert!(node.fetched(DUTY, &own).said(DUTY).is_empty(), "another leads");
    node
}

/// The vote without the first validator on duty.
pub(crate) fn omitting(leaders: &Value) -> Value {
    let Content::Attester(set) = &leaders.content else { panic!("it is an attester's") };
    value(Content::Attester(set.iter().skip(1).map(|(key, datum)| (*key, datum.clone())).collect()))
}

#[test]
fn a_leader_proposes_what_its_beacon_node_says_and_the_others_wait_for_their_turn() {
    let mut node = Node::before(9);
    node.at(9, 4_000);
    let own = node.vote(9, 0);
    let proposed = node.fetched(attesting(9), &own);
    assert_eq!(proposed.said(attesting(9)), [(Kind::PrePrepare, Some(own.hash))], "it leads in slot 9");

    let node = begun(0);
    assert_eq!(node.engine.holdings().values, 0, "it may get a newer one before it leads");
}

#[test]
fn a_leader_proposes_what_its_beacon_node_said_last() {
    let mut node = begun(0);
    // The first leader proposes a head that the local beacon node does not know, so the node fetches its own value again.
    let astray = node.vote(10, 2);
    assert_eq!(node.proposed(DUTY, 1, &astray).checked_blocks(), [block_root(Slot(10), 2)]);
    let (block, status) = (block_root(Slot(10), 2), BlockStatus::Unknown);
    node.step(Input::BlockChecked { duty: DUTY, block, source: None, status, position: Default::default() });
    let is_fetch = |output: &Output| matches!(output, Output::Fetch { duty: DUTY, .. });
    assert!(node.wake_until(node.time(10, 5_000), is_fetch).is_some());
    let newer = node.vote(10, 1);
    node.fetched(DUTY, &newer);
    let mut said = vec![];
    for message in round_changes(4) {
        said.extend(node.receive(DUTY, message, &[]).said(DUTY));
    }
    assert!(said.contains(&(Kind::PrePrepare, Some(newer.hash))), "it leads the fourth round: {said:?}");
}

#[test]
fn a_value_is_prepared_after_the_own_validation_and_the_ledgers() {
    let mut node = begun(0);
    let leaders = node.vote(10, 0);
    let proposed = node.proposed(DUTY, 1, &leaders);
    let [(DUTY, hash, request)] = proposed.consulted()[..] else { panic!("{proposed:?}") };
    assert_eq!((hash, request.items.len()), (leaders.hash, 2), "the ledger is asked about both validators");
    assert!(proposed.said(DUTY).is_empty());
    assert_eq!(node.carry_out(&proposed).said(DUTY), [(Kind::Prepare, Some(leaders.hash))]);
    assert!(node.proposed(DUTY, 1, &leaders).consulted().is_empty(), "once");
}

#[test]
fn what_the_own_beacon_node_said_before_is_not_proposed_once_its_newer_word_is_refused() {
    let mut node = begun(0);
    let Content::Attester(set) = node.vote(10, 0).content else { panic!("it is an attester's") };
    let astray = set.iter().map(|(key, datum)| {
        let mut datum = datum.clone();
        datum.data.source.epoch.0 += 1;
        (*key, datum)
    });
    let outputs = node.fetched(DUTY, &value(Content::Attester(astray.collect())));
    let is_refused =
        |event: &&EngineEvent| matches!(event, EngineEvent::ValueRefused { reason: Reason::WrongEpoch, .. });
    assert!(outputs.events().iter().any(is_refused), "{outputs:?}");
    for message in round_changes(4) {
        let said = node.receive(DUTY, message, &[]).said(DUTY);
        assert!(
            said.iter().all(|(kind, _)| *kind == Kind::RoundChange),
            "it leads, and has nothing to say: {said:?}"
        );
    }
}

#[test]
fn one_validator_that_may_not_sign_costs_the_other_nothing() {
    let double = Rejection::DoubleVote { target_epoch: eth::Epoch(1) };
    for (refused, rejection, is_prepared) in [
        (vec![0], double.clone(), true),
        (vec![1], double.clone(), true),
        (vec![0, 1], double, false),
        (vec![1], Rejection::LedgerClosed, false),
    ] {
        let mut node = begun(0);
        let leaders = node.vote(10, 0);
        let proposed = node.proposed(DUTY, 1, &leaders);
        let [(duty, value, request)] = proposed.consulted()[..] else { panic!("{proposed:?}") };
        let refused = refused.into_iter().map(|place: usize| (request.items[place].key, rejection.clone()));
        let outputs = node.step(Input::Consulted { duty, value, refused: refused.collect() });
        assert_eq!(!outputs.said(DUTY).is_empty(), is_prepared, "{outputs:?}");
    }
}

#[test]
fn what_the_ledger_refuses_for_good_is_refused_once() {
    let mut node = begun(0);
    let leaders = node.vote(10, 0);
    let proposed = node.proposed(DUTY, 1, &leaders);
    let rejection = Rejection::DoubleVote { target_epoch: eth::Epoch(1) };
    let outputs = node.refuse(&proposed, &rejection);
    assert!(outputs.said(DUTY).is_empty());
    let (round, leader, reason) = (Round::FIRST, PeerIndex(1), Reason::LedgerRefusesValue);
    let refused =
        EngineEvent::ValueRefused { duty: DUTY, round, leader, reason, rejection: Some(rejection.clone()) };
    assert!(outputs.has(&refused), "the operator is told which rule it was: {outputs:?}");
    let head = node.chain.head(Slot(10), &Beacon::default());
    let updates = node.step(sim::world::head_event(head));
    assert!(
        updates.consulted().is_empty() && updates.events().is_empty(),
        "no news changes that: {updates:?}"
    );

    // Nothing else is decided: that is why the duty is missed.
    let end = node.at(19, 0);
    let reports = end.events().into_iter().filter_map(|event| match event {
        EngineEvent::Over(report) if report.duty == DUTY => Some((report.missed, report.rejection.as_ref())),
        _ => None,
    });
    assert_eq!(reports.collect::<Vec<_>>(), [(Some(reason), Some(&rejection)); 2]);
}

#[test]
fn what_nobody_shows_is_not_decided() {
    let mut node = begun(0);
    for peer in 1..4 {
        let outputs = node.receive(DUTY, said(Kind::Commit, peer, 1, Some(Hash([5; 32]))), &[]);
        assert!(outputs.events().is_empty(), "{outputs:?}");
    }
    let right = node.vote(10, 0);
    assert!(
        node.decided(DUTY, &right).events().iter().any(|event| matches!(event, EngineEvent::Decided { .. }))
    );
}

#[test]
fn how_long_a_decision_took_is_counted_from_the_start() {
    let mut node = begun(0);
    node.at(10, 4_700);
    let value = node.vote(10, 0);
    let decided = node.decided(DUTY, &value);
    let duration = decided.events().into_iter().find_map(|event| match event {
        EngineEvent::Decided { duration_ns, .. } => Some(*duration_ns),
        _ => None,
    });
    assert_eq!(duration, Some(Some(700_000_000)));
}

#[test]
fn validators_may_be_left_out_from_the_first_round_that_an_honest_leader_has_had() {
    let mut node = begun(0);
    let few = omitting(&node.vote(10, 0));
    for round in [1, 2] {
        let outputs = node.proposed(DUTY, round, &few);
        assert!(outputs.consulted().is_empty(), "round {round}: {outputs:?}");
    }
    let outputs = node.proposed(DUTY, 3, &few);
    assert_eq!(outputs.consulted().len(), 1, "two leaders had their round, of whom one may lie: {outputs:?}");
}

#[test]
fn a_node_that_started_when_others_may_have_voted_only_learns_the_decision() {
    let mut node = Node::started(&settings(), (10, 1_000), |_| {});
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    assert!(node.at(10, 4_000).fetched().is_empty(), "what its beacon node says is of no use");
    let value = node.vote(10, 0);
    let proposed = node.proposed(DUTY, 1, &value);
    assert!(proposed.consulted().is_empty() && proposed.events().is_empty(), "{proposed:?}");
    for peer in 1..4 {
        let outputs = node.receive(DUTY, said(Kind::Prepare, peer, 1, Some(value.hash)), &[&value]);
        assert!(outputs.said(DUTY).is_empty(), "it says nothing: {outputs:?}");
    }
    assert!(node.wake_through(node.time(10, 11_000)).said(DUTY).is_empty(), "nor later");
    assert_eq!(node.decided(DUTY, &value).permits().len(), 1, "its client may sign what the others decided");
    // In the next slot it takes part.
    node.at(11, 4_000);
    let next = attesting(11);
    let value = node.vote(11, 0);
    node.fetched(next, &value);
    let proposed = node.proposed(next, 1, &value);
    assert!(node.carry_out(&proposed).said(next).contains(&(Kind::Prepare, Some(value.hash))));
}

#[test]
fn one_of_three_nodes_takes_part_two_slots_after_it_has_met_a_peer() {
    let mut node = Node::started(&settings(), (7, 6_000), |config| config.peers = 3);
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    assert!(node.at(8, 4_000).fetched().is_empty(), "it has met nobody");
    node.at(9, 1_000);
    node.step(Input::Connected(PeerIndex(1)));
    let takes_part = |node: &mut Node, slot| {
        let begun = node.at(slot, 4_000);
        begun.fetched().iter().any(|(duty, _)| *duty == attesting(slot))
    };
    assert_eq!([9, 10, 11, 12].map(|slot| takes_part(&mut node, slot)), [false, false, false, true]);
}

#[test]
fn a_beacon_node_that_fails_is_retried_with_growing_delays() {
    let mut node = Node::before(10);
    let is_fetch = |output: &Output| matches!(output, Output::Fetch { duty: DUTY, .. });
    node.wake_until(node.time(11, 0), is_fetch).expect("it begins");
    let mut requested = vec![node.now];
    while requested.len() < 30 {
        let failed = node.step(Input::FetchFailed { duty: DUTY, source: None });
        assert!(failed.fetched().is_empty(), "not at once");
        node.step(Input::FetchFailed { duty: DUTY, source: None });
        node.wake_until(node.time(17, 0), is_fetch).expect("it asks again");
        requested.push(node.now);
    }
    let delays: Vec<i64> = requested.windows(2).map(|pair| (pair[1].0 - pair[0].0) / 1_000_000).collect();
    assert_eq!(delays[..4], [250, 500, 1_000, 1_000]);
    // The client gives up two slots after the duty's.
    let with_long_timeouts = requested.iter().position(|at| *at >= node.time(12, 0)).expect("that long");
    let near_end = requested.iter().position(|at| *at > node.time(11, 9_000)).expect("that long");
    assert!(delays[2..near_end].iter().all(|delay| *delay == 1_000), "{delays:?}");
    assert!(
        delays[near_end..=with_long_timeouts].iter().all(|delay| (250..1_000).contains(delay)),
        "{delays:?}"
    );
    assert!(delays[with_long_timeouts + 1..].iter().all(|delay| *delay == 8_000), "{delays:?}");
}

#[test]
fn a_new_head_has_the_beacon_node_queried_at_once() {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    node.step(Input::FetchFailed { duty: DUTY, source: None });
    node.now = node.time(10, 4_010);
    let head = node.chain.head(Slot(10), &Beacon::default());
    let outputs = node.step(sim::world::head_event(head));
    assert!(matches!(outputs.fetched()[..], [(DUTY, Fetch::Attestation(_))]), "{outputs:?}");
    assert!(node.step(sim::world::head_event(head)).fetched().is_empty(), "it is being asked");
}

#[test]
fn a_head_that_the_beacon_node_has_announced_needs_no_query() {
    let mut node = begun(0);
    let announced = Beacon { head: 1, ..Beacon::default() };
    node.step(sim::world::head_event(node.chain.head(Slot(10), &announced)));
    let (known, unknown) = (node.vote(10, 1), node.vote(10, 2));
    let proposed = node.proposed(DUTY, 1, &known);
    assert_eq!((proposed.checked_blocks().len(), proposed.consulted().len()), (0, 1));
    let proposed = node.proposed(DUTY, 2, &unknown);
    assert_eq!((proposed.checked_blocks().len(), proposed.consulted().len()), (1, 0));
}

#[test]
fn only_the_latest_head_is_known_without_a_query() {
    let mut node = begun(0);
    for head in [1, 2] {
        let announced = Beacon { head, ..Beacon::default() };
        node.step(sim::world::head_event(node.chain.head(Slot(10), &announced)));
    }
    let (latest, previous) = (node.vote(10, 2), node.vote(10, 1));
    assert_eq!(node.proposed(DUTY, 1, &previous).checked_blocks(), [block_root(Slot(10), 1)]);
    let proposed = node.proposed(DUTY, 2, &latest);
    assert_eq!((proposed.checked_blocks().len(), proposed.consulted().len()), (0, 1));
}

#[test]
fn a_head_that_is_not_verified_is_polled_until_it_is_and_no_longer() {
    let mut node = begun(0);
    let leaders = node.vote(10, 1);
    let block = block_root(Slot(10), 1);
    assert_eq!(node.proposed(DUTY, 1, &leaders).checked_blocks(), [block]);
    let checked = |node: &mut Node, status| {
        node.step(Input::BlockChecked {
            duty: DUTY,
            block,
            source: None,
            status,
            position: Default::default(),
        })
    };
    let reported = EngineEvent::BlockOptimistic { duty: DUTY, block };
    let is_check = |output: &Output| matches!(output, Output::CheckBlock { .. });
    for turn in 0..3 {
        let outputs = checked(&mut node, BlockStatus::Optimistic);
        assert_eq!(outputs.has(&reported), turn == 0, "it is said once");
        assert!(outputs.consulted().is_empty());
        let again = node.wake_until(node.time(10, 9_000), is_check).expect("it is asked about again");
        assert_eq!(again.checked_blocks(), [block]);
        let own = node.vote(10, 0);
        node.fetched(DUTY, &own);
    }
    let outputs = checked(&mut node, BlockStatus::Known { is_of_slot: true });
    assert_eq!(outputs.consulted().len(), 1, "{outputs:?}");
    assert!(node.wake_until(node.time(10, 11_000), is_check).is_none());
}

/// From Gloas on a vote says whether the payload of its block was there. Of a block of the vote's own slot it cannot be.
#[test]
fn whether_a_head_is_of_the_own_slot_is_known_from_its_announcement() {
    for (head_slot, expected) in [(10, vec![Reason::PayloadTooEarly]), (9, vec![])] {
        let mut node = Node::started(&settings(), (9, 6_000), |config| config.spec = spec(Fork::Gloas));
        (0..3).for_each(|epoch| _ = node.resolve(epoch));
        let head = node.chain.head(Slot(head_slot), &Beacon::default());
        node.at(10, 3_990);
        node.step(sim::world::head_event(head));
        node.at(10, 4_000);
        let Content::Attester(set) = node.vote(10, 0).content else { panic!("it is an attester's") };
        let with_payload = set.iter().map(|(key, datum)| {
            let mut datum = datum.clone();
            (datum.data.index.0, datum.data.beacon_block_root) = (1, head.root);
            (*key, datum)
        });
        let own = value(Content::Attester(with_payload.collect()));
        let outputs = node.fetched(DUTY, &own);
        let refused = outputs.events().into_iter().filter_map(|event| match event {
            EngineEvent::ValueRefused { reason, .. } => Some(*reason),
            _ => None,
        });
        assert_eq!(refused.collect::<Vec<_>>(), expected, "a head of slot {head_slot}");
    }
}

#[test]
fn a_block_is_requested_when_it_is_time_and_its_reveal_is_complete() {
    let mut node = Node::before(12);
    let proposer = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let (revealing, reveal) =
        (Duty::new(Slot(12), DutyKind::Randao), duty::Signed::Randao { epoch: eth::Epoch(1) });
    node.at(11, 11_000);
    // A peer speaks of the block before it is due here.
    node.receive(proposing(12), said(Kind::RoundChange, 1, 2, None), &[]);
    let complete = node.completed(revealing, proposer, &reveal);
    assert!(complete.fetched().is_empty(), "the slot has not begun: {complete:?}");
    let begun = node.at(12, 0);
    let [(duty, Fetch::Block { key, randao_reveal, .. })] = begun.fetched()[..] else { panic!("{begun:?}") };
    assert_eq!((duty, *key), (proposing(12), proposer));
    assert_eq!(*randao_reveal, group_sign(&proposer, reveal.signing_root(&node.spec)).into());
}

/// A block of slot 12, where validator 3 proposes, with its complete RANDAO reveal.
fn block(node: &Node) -> Value {
    let key = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let reveal = duty::Signed::Randao { epoch: eth::Epoch(1) }.signing_root(&node.spec);
    let parent = block_root(Slot(11), 0);
    let block = node.chain.block(Slot(12), group_sign(&key, reveal), parent, FEE_RECIPIENT);
    value(Content::Proposer { key, proposal: block.into() })
}

#[test]
fn what_is_decided_is_validated_no_more() {
    let mut node = Node::before(12);
    node.at(12, 0);
    let value = block(&node);
    assert!(
        node.proposed(proposing(12), 1, &value).consulted().is_empty(),
        "the reveal is not complete here"
    );
    assert_eq!(node.decided(proposing(12), &value).permits().len(), 1);
    let key = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let reveal = duty::Signed::Randao { epoch: eth::Epoch(1) };
    let complete = node.completed(Duty::new(Slot(12), DutyKind::Randao), key, &reveal);
    assert!(complete.fetched().is_empty() && complete.checked_blocks().is_empty(), "{complete:?}");
    assert!(complete.consulted().is_empty());
}

#[test]
fn a_block_pays_the_fee_recipient_of_its_own_validator() {
    for (validator, is_wrong) in [(3, true), (0, false)] {
        let mut node = Node::started(&settings(), (11, 6_000), |config| {
            let other = config.validators.get_mut(&key(validator)).expect("it is the cluster's");
            other.fee_recipient = eth::Address([9; 20]);
        });
        (0..3).for_each(|epoch| _ = node.resolve(epoch));
        node.at(12, 0);
        let value = block(&node);
        let decided = node.decided(proposing(12), &value);
        assert_eq!(decided.permits().is_empty(), is_wrong, "{decided:?}");
    }
}

#[test]
fn a_running_node_takes_another_fee_recipient_and_the_previous_one_until_its_last_epoch() {
    let (paid, other) = (sim::world::chain::FEE_RECIPIENT, eth::Address([9; 20]));
    for (fee_recipient, previous, is_signed) in
        [(paid, (other, 1), true), (other, (paid, 1), true), (other, (paid, 0), false)]
    {
        let mut node = Node::before(12);
        let previous_recipients = vec![(previous.0, eth::Epoch(previous.1))];
        let changed = duty::ValidatorConfig { fee_recipient, previous_recipients };
        node.step(Input::FeeRecipients([(key(3), changed)].into()));
        node.at(12, 0);
        let value = block(&node);
        let proposed = node.proposed(proposing(12), 1, &value);
        let is_rejection = |event: &&EngineEvent| {
            matches!(event, EngineEvent::ValueRefused { reason: Reason::WrongFeeRecipient, .. })
        };
        assert_eq!(proposed.events().iter().any(is_rejection), !is_signed, "{proposed:?}");
        assert_eq!(node.decided(proposing(12), &value).permits().len(), usize::from(is_signed));
    }
}

#[test]
fn who_is_no_peer_is_not_met() {
    let mut node = Node::before(10);
    node.at(10, 6_000);
    for nobody in [0, 4, 200] {
        assert!(node.step(Input::Connected(PeerIndex(nobody))).0.is_empty(), "{nobody}");
    }
    assert!(!node.step(Input::Connected(PeerIndex(3))).0.is_empty());
}

#[test]
fn a_message_of_a_duty_that_is_not_agreed_on_is_ignored() {
    let mut node = begun(0);
    let value = node.vote(10, 0);
    let before = node.engine.holdings();
    for kind in [DutyKind::SyncMessage, DutyKind::Randao] {
        let message: Message = said(Kind::Prepare, 1, 1, Some(value.hash));
        let (duty, values) = (Duty::new(Slot(10), kind), vec![value.clone()]);
        assert!(node.step(sim::world::from_signer(ConsensusMessage { duty, message, values })).0.is_empty());
    }
    assert_eq!(node.engine.holdings(), before);
}

#[test]
fn a_peer_that_breaks_a_rule_is_named() {
    let mut node = begun(0);
    let value = node.vote(10, 0);
    let outputs = node.receive(DUTY, said(Kind::PrePrepare, 3, 1, Some(value.hash)), &[&value]);
    let why = DutyFault::Consensus(qbft::FaultKind::NotLeader);
    assert!(outputs.has(&EngineEvent::Fault { peer: PeerIndex(3), duty: DUTY, why }), "{outputs:?}");
    assert!(outputs.consulted().is_empty());
}
