//! Tests of what a proposer presents to builders when it requests a payload.

use cluster::GroupKey;
use duty::{Duty, DutyFault, DutyKind, EngineEvent, Output, Publication, Reason, Signed, Submission};
use eth::{BuilderRequestAuth, Fork, SignedBuilderRequestAuth, Slot};
use sim::world::fake::group_sign;

use crate::node::{Node, Outputs, settings, spec};

const SLOT: Slot = Slot(12);
const EARLY_DUTY: Duty = Duty::new(SLOT, DutyKind::BuilderRequests);

fn before(fork: Fork) -> (Node, GroupKey) {
    let mut node = Node::started(&settings(), (2, 6_000), |config| config.spec = spec(fork));
    (0..3).for_each(|epoch| _ = node.resolve(epoch));
    let proposer = node.chain.proposer(SLOT).expect("one proposes in every fourth slot");
    (node, proposer.key)
}

fn request(data: &[u8]) -> BuilderRequestAuth {
    BuilderRequestAuth { data: data.to_vec().try_into().expect("it is short"), slot: SLOT }
}

fn hand_in(node: &mut Node, key: &GroupKey, messages: &[BuilderRequestAuth]) -> Outputs {
    let item = |message: &BuilderRequestAuth| {
        let signature = node.partial(0, key, Signed::BuilderRequest(message.clone())).signature;
        SignedBuilderRequestAuth { message: message.clone(), signature }
    };
    let items = messages.iter().map(item).collect();
    let submitted = node.submit(Submission::BuilderRequests(items));
    let verified = node.carry_out(&submitted);
    Outputs([submitted.0, verified.0].into_iter().flatten().collect())
}

#[test]
fn a_client_that_knows_the_next_proposers_first_makes_the_node_fetch_them_at_once() {
    let mut node = Node::started(&settings(), (2, 1_000), |config| config.spec = spec(Fork::Gloas));
    let key = node.chain.proposer(SLOT).expect("one proposes in every fourth slot").key;
    let requests_for_next_epoch =
        |outputs: Outputs| outputs.0.iter().any(|output| matches!(output, Output::Resolve(eth::Epoch(1))));
    assert!(!requests_for_next_epoch(node.resolve(0)));

    assert!(requests_for_next_epoch(hand_in(&mut node, &key, &[request(b"one.example")])));
    node.resolve(1);
    assert_eq!(hand_in(&mut node, &key, &[request(b"one.example")]).received(), [Ok(())]);
}

#[test]
fn each_builder_gets_a_proof_of_its_own() {
    let (mut node, key) = before(Fork::Gloas);
    let builders = [request(b"one.example"), request(b"other.example")];
    let own = hand_in(&mut node, &key, &builders);
    assert_eq!((own.received(), own.sent().len()), (vec![Ok(()); 2], 2));
    for message in builders {
        let signed = Signed::BuilderRequest(message.clone());
        let complete = node.completed(EARLY_DUTY, key, &signed);
        let published = complete.0.iter().find_map(|output| match output {
            Output::Publish { duty: EARLY_DUTY, what: Publication::BuilderRequests(items), .. } => {
                Some(items)
            }
            _ => None,
        });
        let signature = group_sign(&key, signed.signing_root(&node.spec));
        assert_eq!(published, Some(&vec![SignedBuilderRequestAuth { message, signature }]));
    }
}

#[test]
fn only_the_proposer_of_gloas_queries_builders_and_with_a_short_proof() {
    let (mut node, key) = before(Fork::Gloas);
    let elsewhere = BuilderRequestAuth { slot: Slot(13), ..request(b"one.example") };
    let refused = hand_in(&mut node, &key, &[elsewhere, request(b""), request(&[b'a'; 256])]);
    assert_eq!(refused.received(), [Err(Reason::NotOurDuty); 3]);
    let far = BuilderRequestAuth { slot: Slot(400), ..request(b"one.example") };
    assert_eq!(hand_in(&mut node, &key, &[far]).received(), [Err(Reason::DutiesUnknown)]);
    let (mut node, key) = before(Fork::Fulu);
    assert_eq!(hand_in(&mut node, &key, &[request(b"one.example")]).received(), [Err(Reason::NotOurDuty)]);
}

#[test]
fn a_peer_cannot_fill_the_memory_with_builders() {
    let (mut node, key) = before(Fork::Gloas);
    let mut faults = Vec::new();
    for number in 0..100 {
        let message = request(format!("{number}.example").as_bytes());
        let outputs = node.signed(1, EARLY_DUTY, key, Signed::BuilderRequest(message));
        faults.push(outputs.has(&EngineEvent::Fault {
            peer: qbft::PeerIndex(1),
            duty: EARLY_DUTY,
            why: DutyFault::OtherDuty,
        }));
    }
    let taken = faults.iter().filter(|is_fault| !**is_fault).count();
    assert_eq!(
        taken,
        4 * cluster::builders::BUILDERS_MAX,
        "so many validators may turn out to be the proposer"
    );
    assert_eq!(node.engine.holdings().partials, taken);
}
