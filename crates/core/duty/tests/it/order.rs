//! What comes first: nothing that can be slashed is shown to a validator client, or leaves the node, before the ledger has
//! recorded that very thing; and what it takes back counts for nothing.

use std::collections::BTreeMap;

use cluster::GroupKey;
use duty::{
    AttestationEpochs, ClientQuery, ClientResponse, EngineEvent, Input, PartialSet, Reason, Submission,
    Value, Watermark,
};
use eth::{AttestationData, CommitteeIndex, Epoch, Root, Slot};
use qbft::PeerIndex;
use slashing::{Behind, DutyId, Item, Kind, Rejection, Request, Signable};

use sim::world::chain::{FEE_RECIPIENT, block_root};
use sim::world::{attesting, proposing};

use crate::node::{Node, Outputs, data, vote_of};

fn query(slot: u64) -> ClientQuery {
    ClientQuery::AttestationData { slot: Slot(slot), committee: CommitteeIndex(0) }
}

fn votes(node: &Node, data: AttestationData) -> BTreeMap<GroupKey, Root> {
    let root = |duty: &eth::AttesterDuty| vote_of(data, duty).signing_root(&node.spec);
    node.chain.attesters(data.slot).iter().map(|duty| (GroupKey(duty.pubkey), root(duty))).collect()
}

fn shown(outputs: &Outputs) -> Option<AttestationData> {
    match outputs.responses()[..] {
        [ClientResponse::AttestationData(data)] => Some(*data),
        [] => None,
        _ => panic!("{outputs:?}"),
    }
}

/// A node in slot 10 whose client waits for data, just after the cluster has decided.
fn decided() -> (Node, Value, Outputs) {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    assert!(node.request(query(10)).responses().is_empty());
    // The own beacon node sees another head: what counts is the decision.
    let own = node.vote(10, 1);
    node.fetched(attesting(10), &own);
    let value = node.vote(10, 0);
    let outputs = node.decided(attesting(10), &value);
    (node, value, outputs)
}

#[test]
fn a_vote_is_recorded_then_shown_then_signed_then_verified_then_sent() {
    let (mut node, value, decided) = decided();
    let (data, validators) = (data(&value), votes(&node, data(&value)));
    assert_eq!(validators.len(), 2);

    let [request] = decided.permits()[..] else { panic!("the ledger is asked once: {decided:?}") };
    assert_eq!(request.duty, DutyId { slot: Slot(10), kind: Kind::Attestation });
    let requested: BTreeMap<_, _> = request.items.iter().map(|item| (item.key, item.signing_root)).collect();
    assert_eq!(requested, validators);
    let vote = Signable::Attestation { source: Epoch(0), target: Epoch(1) };
    assert!(request.items.iter().all(|item| item.what == vote));

    assert_eq!(shown(&decided), None, "the ledger has not answered");
    assert_eq!(shown(&node.request(query(10))), None);
    let early = node.submit(node.attestations(data));
    assert_eq!(early.received(), [Err(Reason::Undecided); 2]);
    assert!(early.verified().is_empty() && early.sent().is_empty());

    let permitted = node.carry_out(&decided);
    let responses = permitted.responses();
    assert_eq!(responses.len(), 2, "both requests end");
    assert!(
        responses
            .iter()
            .all(|response| matches!(response, ClientResponse::AttestationData(shown) if *shown == data))
    );

    let signed = node.submit(node.attestations(data));
    let [(_, items)] = signed.verified()[..] else { panic!("{signed:?}") };
    let verified: BTreeMap<_, _> = items.iter().map(|item| (item.key, item.signing_root)).collect();
    assert_eq!(verified, validators);
    assert!(
        items.iter().all(|item| item.share.map(|share| share.number()) == Some(1)),
        "under the own share"
    );
    assert!(signed.sent().is_empty() && signed.responses().is_empty(), "nothing leaves unverified");

    let sent = node.carry_out(&signed);
    assert_eq!(sent.received(), [Ok(()); 2]);
    let [set] = sent.sent()[..] else { panic!("{sent:?}") };
    assert!(set.partials.keys().eq(validators.keys()));
    assert!(node.submit(node.attestations(data)).sent().is_empty(), "the same again leaves once");
}

#[test]
fn nothing_but_the_recorded_vote_is_signed_for_any_validator() {
    let (mut node, value, decided) = decided();
    node.carry_out(&decided);
    let good = data(&value);
    type Change = fn(&mut AttestationData);
    let changes: [Change; 5] = [
        |data| data.beacon_block_root.0[0] ^= 1,
        |data| data.source.root.0[0] ^= 1,
        |data| data.source.epoch.0 += 1,
        |data| data.target.root.0[0] ^= 1,
        |data| data.target.epoch.0 += 1,
    ];
    for (row, change) in changes.into_iter().enumerate() {
        let Submission::Attestations(right) = node.attestations(good) else { panic!("attestations") };
        let mut other = good;
        change(&mut other);
        let Submission::Attestations(wrong) = node.attestations(other) else { panic!("attestations") };
        let signed = node.submit(Submission::Attestations(vec![right[0], wrong[1]]));
        let received = [signed.received(), node.carry_out(&signed).received()].concat();
        assert_eq!(received, [Ok(()), Err(Reason::NotTheDecidedValue)], "row {row}");
    }
}

#[test]
fn a_client_may_query_after_the_permit_too() {
    let (mut node, value, decided) = decided();
    node.carry_out(&decided);
    assert_eq!(shown(&node.request(query(10))), Some(data(&value)));
    assert!(node.decided(attesting(10), &value).permits().is_empty(), "it is asked for once");
}

/// A node in slot 12, where validator 3 proposes, with a client that waits for a block.
fn proposes() -> (Node, Value, ClientQuery) {
    let mut node = Node::before(12);
    node.at(12, 10);
    let key = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let revealed = duty::Signed::Randao { epoch: Epoch(1) };
    let randao_reveal = node.partial(0, &key, revealed).signature;
    let query = ClientQuery::Block { slot: Slot(12), randao_reveal };
    let requested = node.request(query.clone());
    let own = node.carry_out(&requested);
    assert!(own.responses().is_empty());
    assert_eq!(own.sent().len(), 1, "its part of the RANDAO reveal");
    let block = node.chain.block(Slot(12), randao_reveal, block_root(Slot(11), 0), FEE_RECIPIENT);
    let content = duty::Content::Proposer { key, proposal: block.into() };
    (node, sim::world::beacon::value(content), query)
}

#[test]
fn a_block_is_shown_after_the_ledger_has_recorded_it() {
    let (mut node, value, _) = proposes();
    let decided = node.decided(proposing(12), &value);
    let [request] = decided.permits()[..] else { panic!("{decided:?}") };
    let [Item { what: Signable::Block { slot: Slot(12) }, .. }] = request.items[..] else {
        panic!("{request:?}")
    };
    assert!(decided.responses().is_empty());
    let permitted = node.carry_out(&decided);
    assert!(matches!(permitted.responses()[..], [ClientResponse::Block(_)]), "{permitted:?}");
}

#[test]
fn a_block_that_the_ledger_refuses_is_not_shown() {
    let (mut node, value, query) = proposes();
    let key = node.chain.proposer(Slot(12)).expect("one of ours").key;
    let other = Item { key, what: Signable::Block { slot: Slot(12) }, signing_root: Root([1; 32]) };
    let duty = DutyId { slot: Slot(12), kind: Kind::Block };
    drop(node.ledger.permit(Request { duty, items: vec![other] }).expect("the store is good"));
    let decided = node.decided(proposing(12), &value);
    let permitted = node.carry_out(&decided);
    assert_eq!(permitted.rejections(), [Reason::LedgerRefused]);
    assert!(permitted.events().iter().any(|event| matches!(
        event,
        EngineEvent::SigningRefused { key: Some(of), rejection: Rejection::ConflictingBlock { .. }, .. } if *of == key
    )));
    let again = node.request(query);
    assert_eq!(node.carry_out(&again).rejections(), [Reason::LedgerRefused]);
}

#[test]
fn a_ledger_that_cannot_write_shows_nothing_and_is_retried() {
    let (mut node, value, decided) = decided();
    let [request] = decided.permits()[..] else { panic!("{decided:?}") };
    let failed = Err(Rejection::StoreFailed { cause: "no space".to_owned() });
    let outputs = node.step(Input::Permitted { duty: attesting(10), permit: failed });
    assert!(outputs.responses().is_empty());
    let early = node.submit(node.attestations(data(&value)));
    assert_eq!(early.received(), [Err(Reason::LedgerUnavailable); 2]);
    let is_permit = |output: &duty::Output| matches!(output, duty::Output::Permit { .. });
    let again = node.wake_until(node.time(11, 0), is_permit).expect("it is asked again");
    assert_eq!(node.now, node.time(10, 4_500));
    assert_eq!(again.permits(), [request]);
    assert_eq!(shown(&node.carry_out(&again)), Some(data(&value)));
}

/// Has peers report that another process of this node signed for target epoch 1, which the ledger did not know.
fn taken_back(node: &mut Node, keys: impl IntoIterator<Item = GroupKey>) -> Outputs {
    let seen =
        Watermark { vote: Some(AttestationEpochs { source: Epoch(0), target: Epoch(1) }), block: None };
    let behind: Vec<_> =
        keys.into_iter().map(|key| Behind { key, ledger: Watermark::default(), seen }).collect();
    let reply = duty::WatermarkReply {
        at: node.now,
        seen: Some(behind.iter().map(|one| (one.key, seen)).collect()),
        since: None,
        linked_since: None,
        duplicate: None,
    };
    node.step(Input::PeerClock { peer: PeerIndex(2), sample: Default::default() });
    let reported = node.step(Input::WatermarkReply { from: PeerIndex(1), reply });
    assert!(reported.0.iter().any(|output| matches!(output, duty::Output::FastForward(_))), "{reported:?}");
    node.step(Input::FastForwarded(Ok(behind)))
}

fn validators(sets: &[&PartialSet]) -> Vec<GroupKey> {
    sets.iter().flat_map(|set| set.partials.keys().copied()).collect()
}

#[test]
fn a_permit_that_was_taken_back_is_used_for_nothing() {
    let (mut node, value, decided) = decided();
    let keys: Vec<GroupKey> = votes(&node, data(&value)).into_keys().collect();
    node.carry_out(&decided);
    let signed = node.submit(node.attestations(data(&value)));
    let alarm = taken_back(&mut node, [keys[1]]);
    assert!(
        alarm.events().iter().any(|event| matches!(event, EngineEvent::LedgerBehind { validators: 1, .. }))
    );
    // The signatures were being verified when the permit was taken back.
    let verified = node.carry_out(&signed);
    assert_eq!(validators(&verified.sent()), [keys[0]]);
    let again = node.submit(node.attestations(data(&value)));
    assert_eq!(again.received(), [Ok(()), Err(Reason::LedgerRefused)]);
    assert_eq!(shown(&node.request(query(10))), Some(data(&value)), "the other validator may still sign");
}

#[test]
fn a_permit_that_is_on_its_way_when_peers_report_more_is_used_for_nothing() {
    let (mut node, value, decided) = decided();
    let keys: Vec<GroupKey> = votes(&node, data(&value)).into_keys().collect();
    taken_back(&mut node, keys);
    let permitted = node.carry_out(&decided);
    assert_eq!(permitted.rejections(), [Reason::LedgerRefused]);
    assert_eq!(node.submit(node.attestations(data(&value))).received(), [Err(Reason::LedgerRefused); 2]);
}

#[test]
fn a_decision_without_one_of_the_cluster_validators_requests_a_permit_for_the_others_only() {
    let mut node = Node::started(&crate::node::settings(), (9, 6_000), |config| {
        config.validators.retain(|key, _| *key != sim::world::fake::key(9));
    });
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    node.at(10, 4_000);
    let value = node.vote(10, 0);
    let decided = node.decided(attesting(10), &value);
    let [request] = decided.permits()[..] else { panic!("{decided:?}") };
    assert_eq!(request.items.iter().map(|item| item.key).collect::<Vec<_>>(), [sim::world::fake::key(1)]);
}
