//! From Gloas on a proposer that built the payload itself signs it too: after the decision, and on its own.

use cluster::GroupKey;
use duty::{
    ClientQuery, ClientResponse, Content, Duty, DutyFault, DutyKind, EngineEvent, Output, Publication,
    Reason, Signed, Submission, Value,
};
use eth::containers::gloas::SELF_BUILD;
use eth::containers::minimal::gloas::{BeaconBlock, BlockContents};
use eth::{Container, Fork, PayloadSignature, Proposal, Root, Slot};

use sim::world::beacon::value;
use sim::world::chain::FEE_RECIPIENT;
use sim::world::fake::group_sign;
use sim::world::proposing;

use crate::node::{Node, Outputs, settings, spec};

const SLOT: Slot = Slot(12);
const PAYLOAD: Duty = Duty::new(SLOT, DutyKind::Payload);

/// A node of a chain of Gloas in a slot in which a validator of the cluster proposes.
fn begun() -> (Node, GroupKey) {
    let mut node = Node::started(&settings(), (11, 6_000), |config| config.spec = spec(Fork::Gloas));
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    node.at(12, 0);
    let key = node.chain.proposer(SLOT).expect("one proposes in every fourth slot").key;
    (node, key)
}

fn contents(node: &Node) -> BlockContents {
    let mut contents = BlockContents::default();
    contents.block.slot = SLOT;
    contents.block.proposer_index = node.chain.proposer(SLOT).expect("it is ours").validator;
    let envelope = &mut contents.execution_payload_envelope;
    let bid = &mut contents.block.body.signed_execution_payload_bid.message;
    bid.execution_requests_root = envelope.execution_requests.root();
    (bid.builder_index, envelope.builder_index) = (SELF_BUILD, SELF_BUILD);
    envelope.payload.slot_number = SLOT.0;
    envelope.payload.fee_recipient = FEE_RECIPIENT;
    envelope.beacon_block_root = contents.block.root();
    contents
}

fn block(key: GroupKey, proposal: &Proposal) -> Value {
    value(Content::Proposer { key, proposal: proposal.clone().into() })
}

/// The payloads that are published, with the root of each.
fn published(outputs: &Outputs) -> Vec<(Root, Vec<u8>)> {
    let payload = |output: &Output| match output {
        Output::Publish { duty: PAYLOAD, what: Publication::Payload(signed), .. } => {
            Some((signed.payload().root(), signed.to_ssz()))
        }
        _ => None,
    };
    outputs.0.iter().filter_map(payload).collect()
}

#[test]
fn the_decided_payload_is_signed_by_a_threshold_and_published_with_its_blobs() {
    let (mut node, key) = begun();
    let proposal = Proposal::new(Fork::Gloas, &contents(&node)).expect("Gloas has such blocks");
    let root = proposal.own_payload_root().expect("a full block");
    let hand_in = |node: &mut Node, root| {
        let signature = node.partial(0, &key, Signed::Payload { slot: SLOT, root }).signature;
        let submitted = node.submit(Submission::Payload(PayloadSignature { slot: SLOT, root, signature }));
        let verified = node.carry_out(&submitted);
        Outputs([submitted.0, verified.0].into_iter().flatten().collect())
    };
    assert_eq!(hand_in(&mut node, root).received(), [Err(Reason::NotTheDecidedValue)], "nothing is decided");

    let decided = node.decided(proposing(12), &block(key, &proposal));
    assert!(decided.has(&EngineEvent::Expected { duty: PAYLOAD, key }), "{decided:?}");
    assert_eq!(hand_in(&mut node, root).received(), [Err(Reason::Undecided)], "the block has no permit yet");
    node.carry_out(&decided);
    assert_eq!(hand_in(&mut node, Root([9; 32])).received(), [Err(Reason::NotTheDecidedValue)]);
    let own = hand_in(&mut node, root);
    assert_eq!((own.received(), own.sent().len()), (vec![Ok(())], 1));

    let signed = Signed::Payload { slot: SLOT, root };
    let astray = node.signed(1, PAYLOAD, key, Signed::Payload { slot: SLOT, root: Root([9; 32]) });
    assert!(
        astray
            .events()
            .iter()
            .any(|event| matches!(event, EngineEvent::Fault { why: DutyFault::OtherDuty, .. })),
        "{astray:?}"
    );
    let complete = node.completed(PAYLOAD, key, &signed);
    let signature = group_sign(&key, signed.signing_root(&node.spec));
    let expected = proposal.own_payload().expect("a full block").sign(signature);
    assert_eq!(published(&complete), [(root, expected.to_ssz())]);
}

#[test]
fn a_payload_whose_signature_is_complete_before_the_decision_is_known_is_published_then() {
    let (node, _) = begun();
    let proposal = Proposal::new(Fork::Gloas, &contents(&node)).expect("Gloas has such blocks");
    let decided_root = proposal.own_payload_root().expect("a full block");
    for (root, publications) in [(decided_root, 1), (Root([9; 32]), 0)] {
        let (mut node, key) = begun();
        let complete = node.completed(PAYLOAD, key, &Signed::Payload { slot: SLOT, root });
        assert_eq!(published(&complete), []);
        let decided = node.decided(proposing(12), &block(key, &proposal));
        assert_eq!(published(&decided).len(), publications, "{decided:?}");
    }
}

#[test]
fn a_client_gets_the_payload_of_the_decided_block_and_of_no_other() {
    let (mut node, key) = begun();
    let proposal = Proposal::new(Fork::Gloas, &contents(&node)).expect("Gloas has such blocks");
    let query = ClientQuery::Payload { slot: SLOT, block: proposal.block_root() };
    assert_eq!(node.request(query.clone()).rejections(), [Reason::NotTheDecidedValue], "nothing is decided");
    let decided = node.decided(proposing(12), &block(key, &proposal));
    node.carry_out(&decided);
    let outputs = node.request(query);
    let [ClientResponse::Payload(payload)] = outputs.responses()[..] else { panic!("{outputs:?}") };
    assert_eq!(Some(payload.root()), proposal.own_payload_root());
    let other = node.request(ClientQuery::Payload { slot: SLOT, block: Root([9; 32]) });
    assert_eq!(other.rejections(), [Reason::NotTheDecidedValue]);
}

#[test]
fn the_payload_of_a_block_that_may_not_be_signed_is_not_signed_either() {
    for reason in [Reason::NotTheDecidedValue, Reason::LedgerRefused] {
        let (mut node, key) = begun();
        let mut contents = contents(&node);
        if reason == Reason::NotTheDecidedValue {
            contents.execution_payload_envelope.payload.fee_recipient = eth::Address([9; 20]);
        }
        let proposal = Proposal::new(Fork::Gloas, &contents).expect("Gloas has such blocks");
        let decided = node.decided(proposing(12), &block(key, &proposal));
        for mut other in decided.permits().into_iter().cloned() {
            other.items[0].signing_root = Root([9; 32]);
            assert_eq!(node.ledger.permit(other).expect("memory can be written").refused(), []);
        }
        node.carry_out(&decided);
        assert_eq!(
            node.request(ClientQuery::Payload { slot: SLOT, block: proposal.block_root() }).rejections(),
            [reason]
        );
        let root = proposal.own_payload_root().expect("a full block");
        let signature = node.partial(0, &key, Signed::Payload { slot: SLOT, root }).signature;
        let submitted = node.submit(Submission::Payload(PayloadSignature { slot: SLOT, root, signature }));
        assert_eq!(submitted.received(), [Err(reason)]);
    }
}

#[test]
fn nobody_signs_the_payload_of_a_builder() {
    let (mut node, key) = begun();
    let mut alone: BeaconBlock = contents(&node).block;
    let bid = &mut alone.body.signed_execution_payload_bid.message;
    (bid.builder_index, bid.fee_recipient) = (3, FEE_RECIPIENT);
    let proposal = Proposal::new(Fork::Gloas, &alone).expect("Gloas has such blocks");
    let decided = node.decided(proposing(12), &block(key, &proposal));
    assert!(!decided.has(&EngineEvent::Expected { duty: PAYLOAD, key }), "{decided:?}");
}
