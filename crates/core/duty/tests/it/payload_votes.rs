//! The payload timeliness committee: members vote on the payload of the slot's block, if there is a block.

use std::sync::Arc;

use cluster::GroupKey;
use duty::{
    ClientQuery, ClientResponse, Content, Duty, DutyKind, EngineEvent, Fetch, Input, Output, PayloadMember,
    Publication, Reason, Signed, Submission, Value,
};
use eth::{Epoch, Fork, PayloadAttestationData, PayloadAttestationMessage, Root, Slot, ValidatorIndex};
use qbft::Kind;
use sim::world::beacon::value;
use sim::world::fake::group_sign;
use sim::world::leader;

use crate::node::{Node, Outputs, settings, spec};

const SLOT: Slot = Slot(12);
const VOTING: Duty = Duty::new(SLOT, DutyKind::PayloadAttestation);
const SEEN: PayloadAttestationData = PayloadAttestationData {
    beacon_block_root: Root([1; 32]),
    slot: SLOT,
    payload_present: true,
    blob_data_available: true,
};

/// A node of a chain of Gloas, before the payload is due. Two validators are in the slot's committee.
fn before() -> (Node, [(GroupKey, ValidatorIndex); 2]) {
    let mut node = Node::started(&settings(), (11, 6_000), |config| config.spec = spec(Fork::Gloas));
    let mut duties = node.chain.duties(Epoch(1));
    let mut known = duties.validators.iter().map(|(index, key)| (*key, *index));
    let members = [known.next(), known.next()].map(|member| member.expect("there are sixteen"));
    let member = |(key, validator)| PayloadMember { slot: SLOT, key, validator };
    duties.payload_committee = members.map(member).to_vec();
    node.step(Input::Resolved(duties));
    node.at(12, 5_999);
    (node, members)
}

fn votes(members: &[(GroupKey, ValidatorIndex)], data: PayloadAttestationData) -> Value {
    let votes = members.iter().map(|(key, _)| (*key, data)).collect();
    value(Content::PayloadAttestation(Arc::new(votes)))
}

fn requested(outputs: &Outputs) -> usize {
    outputs.fetched().iter().filter(|(duty, what)| *duty == VOTING && is_vote(what)).count()
}

fn is_vote(what: &Fetch) -> bool {
    matches!(what, Fetch::PayloadAttestation(members) if members.len() == 2)
}

fn begun(node: &mut Node, value: &Value) {
    assert_eq!(requested(&node.at(12, 6_000)), 1, "the payload is due");
    node.fetched(VOTING, value);
    node.decided(VOTING, value);
}

#[test]
fn what_was_decided_is_returned_signed_and_published() {
    let (mut node, members) = before();
    let held = node.request(ClientQuery::PayloadAttestationData { slot: SLOT });
    assert!(held.responses().is_empty(), "nothing is decided");
    assert_eq!(requested(&node.at(12, 6_000)), 1);
    let own = votes(&members, SEEN);
    let fetched = node.fetched(VOTING, &own);
    assert!(fetched.has(&EngineEvent::Expected { duty: VOTING, key: members[0].0 }), "{fetched:?}");
    let decided = node.decided(VOTING, &own);
    assert!(matches!(decided.responses()[..], [ClientResponse::PayloadAttestationData(SEEN)]), "{decided:?}");

    let vote = |node: &Node, (key, validator_index): (GroupKey, ValidatorIndex), data| {
        let signed = Signed::PayloadAttestation { data, validator: validator_index };
        let signature = node.partial(0, &key, signed).signature;
        PayloadAttestationMessage { validator_index, data, signature }
    };
    let other = PayloadAttestationData { payload_present: false, ..SEEN };
    let handed_in = vec![vote(&node, members[0], SEEN), vote(&node, members[1], other)];
    let submitted = node.submit(Submission::PayloadAttestations(handed_in));
    let verified = node.carry_out(&submitted);
    assert_eq!(verified.received(), [Ok(()), Err(Reason::NotTheDecidedValue)]);

    let (key, validator_index) = members[0];
    let signed = Signed::PayloadAttestation { data: SEEN, validator: validator_index };
    let complete = node.completed(VOTING, key, &signed);
    let published = complete.0.iter().find_map(|output| match output {
        Output::Publish { duty: VOTING, what: Publication::PayloadAttestations(votes), .. } => Some(votes),
        _ => None,
    });
    let signature = group_sign(&key, signed.signing_root(&node.spec));
    let expected = PayloadAttestationMessage { validator_index, data: SEEN, signature };
    assert_eq!(published, Some(&vec![expected]));
}

#[test]
fn nobody_votes_and_nobody_misses_a_duty_where_there_is_no_block() {
    let (mut node, _) = before();
    node.request(ClientQuery::PayloadAttestationData { slot: SLOT });
    let begun = node.at(12, 6_000);
    assert!(!begun.events().iter().any(|event| matches!(event, EngineEvent::Expected { duty: VOTING, .. })));
    node.at(12, 9_500);
    assert_eq!(node.step(Input::FetchFailed { duty: VOTING, source: None }).rejections(), [Reason::NoBlock]);
    assert_eq!(
        node.request(ClientQuery::PayloadAttestationData { slot: SLOT }).rejections(),
        [Reason::NoBlock]
    );
    let end = node.time(15, 0);
    let over = node.wake_through(end);
    assert!(over.reported(VOTING).is_empty() && !over.has(&EngineEvent::Undecided(VOTING)), "{over:?}");
}

#[test]
fn the_data_is_requested_until_it_is_final_or_the_attestations_are_due() {
    let without_blobs = PayloadAttestationData { blob_data_available: false, ..SEEN };
    for (responses, requests, begins) in [
        (&[None, Some(without_blobs), Some(SEEN)][..], 3, true),
        (&[Some(without_blobs)], 13, true),
        (&[None], 15, false),
    ] {
        let (mut node, members) = before();
        let (mut outputs, mut made) = (Some(node.at(12, 6_000)), 0);
        let mut has_begun = false;
        while outputs.as_ref().is_some_and(|outputs| requested(outputs) == 1) && !has_begun {
            assert_eq!(node.now, node.time(12, 6_000 + 250 * made as i64));
            let responded = match responses[made.min(responses.len() - 1)] {
                Some(data) => node.fetched(VOTING, &votes(&members, data)),
                None => node.step(Input::FetchFailed { duty: VOTING, source: None }),
            };
            (made, has_begun) = (made + 1, responded.has(&EngineEvent::Started(VOTING)));
            outputs = node
                .wake_until(node.time(13, 0), |output| matches!(output, Output::Fetch { duty: VOTING, .. }));
        }
        assert_eq!((made, has_begun, outputs.is_none()), (requests, begins, true), "{responses:?}");
    }
}

/// Beacon nodes may get the block at different moments.
#[test]
fn a_node_without_the_block_joins_peers_that_have_it() {
    let (mut node, members) = before();
    node.at(12, 6_000);
    node.step(Input::FetchFailed { duty: VOTING, source: None });
    let value = votes(&members, SEEN);
    let joined = node.proposed(VOTING, 1, &value);
    assert_eq!(requested(&joined), 1, "its beacon node may have it by now");
    assert!(!joined.said(VOTING).contains(&(Kind::Prepare, Some(value.hash))), "it knows nothing yet");
    let fetched = node.fetched(VOTING, &value);
    assert!(fetched.said(VOTING).contains(&(Kind::Prepare, Some(value.hash))), "{fetched:?}");
}

#[test]
fn a_vote_is_prepared_if_the_own_beacon_node_says_the_same() {
    let absent = PayloadAttestationData { payload_present: false, ..SEEN };
    let other_block = PayloadAttestationData { beacon_block_root: Root([2; 32]), ..SEEN };
    let other_slot = PayloadAttestationData { slot: Slot(11), ..SEEN };
    for (proposed, refused) in [
        (SEEN, None),
        (absent, Some(Reason::PayloadDiffers)),
        (other_block, Some(Reason::HeadUnknown)),
        (other_slot, Some(Reason::WrongSlot)),
    ] {
        let (mut node, members) = before();
        assert_ne!(leader(VOTING, 1, 4), 0, "a peer leads");
        node.at(12, 6_000);
        node.fetched(VOTING, &votes(&members, SEEN));
        let value = votes(&members, proposed);
        let outputs = node.proposed(VOTING, 1, &value);
        let prepared = outputs.said(VOTING).contains(&(Kind::Prepare, Some(value.hash)));
        let reasons = outputs.events().into_iter().filter_map(|event| match event {
            EngineEvent::ValueRefused { reason, .. } => Some(*reason),
            _ => None,
        });
        assert_eq!(
            (prepared, reasons.collect::<Vec<_>>()),
            (refused.is_none(), refused.into_iter().collect())
        );
    }
}

#[test]
fn rounds_in_which_nobody_knew_what_to_vote_do_not_weaken_the_check() {
    for (round, is_prepared) in [(4, false), (5, false), (7, true)] {
        let (mut node, members) = before();
        node.at(12, 6_000);
        node.at(12, 9_100);
        node.fetched(VOTING, &votes(&members, PayloadAttestationData { payload_present: false, ..SEEN }));
        for left in crate::node::round_changes(4) {
            node.receive(VOTING, left, &[]);
        }
        let value = votes(&members, SEEN);
        assert_ne!(leader(VOTING, round, 4), 0, "a peer leads");
        let said = node.proposed(VOTING, round, &value).said(VOTING);
        assert_eq!(said.contains(&(Kind::Prepare, Some(value.hash))), is_prepared, "round {round}");
    }
}

#[test]
fn what_the_beacon_node_says_later_counts() {
    let (mut node, members) = before();
    let absent = PayloadAttestationData { payload_present: false, ..SEEN };
    node.at(12, 6_000);
    node.fetched(VOTING, &votes(&members, absent));
    let value = votes(&members, SEEN);
    node.proposed(VOTING, 1, &value);
    let later = node.fetched(VOTING, &value);
    assert!(later.said(VOTING).contains(&(Kind::Prepare, Some(value.hash))), "{later:?}");
}

#[test]
fn only_members_are_served() {
    let (mut node, members) = before();
    begun(&mut node, &votes(&members, SEEN));
    assert_eq!(
        node.request(ClientQuery::PayloadAttestationData { slot: Slot(13) }).rejections(),
        [Reason::NotOurDuty],
        "no validator of the cluster is in that committee"
    );
    let outputs = node.request(ClientQuery::PayloadAttestationData { slot: SLOT });
    assert!(matches!(outputs.responses()[..], [ClientResponse::PayloadAttestationData(SEEN)]));
}
