//! A node that lacks COMMITs learns the decision from what f + 1 peers have signed.

use std::sync::Arc;

use cluster::GroupKey;
use duty::{Content, Duty, DutyKind, EngineEvent, Output, Signed, Value};
use eth::Slot;
use qbft::{Hash, Kind};

use sim::world::beacon::value;
use sim::world::chain::{FEE_RECIPIENT, block_root};
use sim::world::fake::group_sign;
use sim::world::proposing;

use crate::agreeing::omitting;
use crate::node::{Node, Outputs, data, said, vote_of};

const DUTY: Duty = Duty::new(Slot(10), DutyKind::Attester);

fn short_of_commits() -> (Node, Value) {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    let vote = node.vote(10, 0);
    node.fetched(DUTY, &vote);
    let proposed = node.proposed(DUTY, 1, &vote);
    node.carry_out(&proposed);
    node.receive(DUTY, said(Kind::Commit, 1, 1, Some(vote.hash)), &[&vote]);
    (node, vote)
}

/// These peers sign the vote for so many of its two validators.
fn sign(node: &mut Node, peers: &[u8], vote: &Value, validators: usize) {
    for duty in node.chain.attesters(DUTY.slot).iter().take(validators) {
        for peer in peers {
            let outputs = node.signed(*peer, DUTY, GroupKey(duty.pubkey), vote_of(data(vote), duty));
            assert_eq!(decision(&outputs), None, "COMMITs may still come");
        }
    }
}

fn decision(outputs: &Outputs) -> Option<Hash> {
    outputs.events().into_iter().find_map(|event| match event {
        EngineEvent::Decided { value, .. } => Some(*value),
        _ => None,
    })
}

fn decided_later(node: &mut Node) -> Option<Hash> {
    decision(&node.wake_through(node.time(11, 0)))
}

#[test]
fn what_two_of_four_have_signed_goes_to_the_ledger_after_a_quarter_of_a_second() {
    let (mut node, vote) = short_of_commits();
    sign(&mut node, &[1, 2], &vote, 2);
    // Further messages do not put it off.
    node.at(10, 4_200);
    node.receive(DUTY, said(Kind::Prepare, 1, 1, Some(vote.hash)), &[&vote]);
    let is_permit = |output: &Output| matches!(output, Output::Permit { .. });
    let followed = node.wake_until(node.time(10, 5_000), is_permit).expect("it follows");
    assert_eq!((node.now, decision(&followed)), (node.time(10, 4_250), Some(vote.hash)));
    assert_eq!(followed.permits()[0].items.len(), 2);
    assert_eq!(decision(&node.decided(DUTY, &vote)), None, "it decides once");
}

#[test]
fn one_peer_may_lie_and_a_part_of_a_value_may_be_of_another() {
    for (peers, validators) in [(&[1][..], 2), (&[1, 2], 1)] {
        let (mut node, vote) = short_of_commits();
        sign(&mut node, peers, &vote, validators);
        assert_eq!(decided_later(&mut node), None, "{peers:?} for {validators}");
    }
}

#[test]
fn signatures_of_a_value_that_is_not_here_count_when_it_comes() {
    let (mut node, _) = short_of_commits();
    let other = node.vote(10, 1);
    sign(&mut node, &[1, 2], &other, 2);
    assert_eq!(decision(&node.wake_through(node.time(10, 4_500))), None);
    node.receive(DUTY, said(Kind::Commit, 2, 2, Some(other.hash)), &[&other]);
    assert_eq!(decision(&node.wake_through(node.time(10, 4_751))), Some(other.hash));
}

#[test]
fn a_liar_that_names_a_part_of_the_value_does_not_keep_the_node_from_following() {
    let (mut node, vote) = short_of_commits();
    let short = omitting(&vote);
    node.receive(DUTY, said(Kind::Commit, 3, 1, Some(short.hash)), &[&short]);
    sign(&mut node, &[1, 2], &vote, 2);
    assert_eq!(decided_later(&mut node), Some(vote.hash));
}

#[test]
fn a_value_that_lacks_a_signed_validator_is_not_the_decision() {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    let vote = node.vote(10, 0);
    let short = omitting(&vote);
    node.receive(DUTY, said(Kind::Commit, 3, 1, Some(short.hash)), &[&short]);
    sign(&mut node, &[1, 2], &vote, 2);
    assert_eq!(decided_later(&mut node), None);
}

#[test]
fn a_node_votes_before_it_follows() {
    let mut node = Node::before(10);
    node.at(10, 4_000);
    let vote = node.vote(10, 0);
    node.proposed(DUTY, 1, &vote);
    sign(&mut node, &[1, 2], &vote, 2);
    assert_eq!(decision(&node.wake_through(node.time(10, 4_500))), None, "its beacon node has not answered");
    let fetched = node.fetched(DUTY, &vote);
    node.signed(3, DUTY, GroupKey(node.chain.attesters(DUTY.slot)[0].pubkey), {
        vote_of(data(&vote), &node.chain.attesters(DUTY.slot)[0])
    });
    assert_eq!(decision(&node.wake_through(node.time(10, 5_000))), None, "its ledger has not answered");
    assert_eq!(node.carry_out(&fetched).said(DUTY), [(Kind::Prepare, Some(vote.hash))]);
    assert_eq!(decided_later(&mut node), Some(vote.hash));
}

#[test]
fn a_block_whose_proposal_never_came_is_signed_if_it_pays_the_cluster() {
    for (fee_recipient, is_signed) in [(FEE_RECIPIENT, true), (eth::Address([9; 20]), false)] {
        let (mut node, duty) = (Node::before(12), proposing(12));
        node.at(12, 0);
        let key = node.chain.proposer(duty.slot).expect("one of ours").key;
        let reveal = group_sign(&key, Signed::Randao { epoch: eth::Epoch(1) }.signing_root(&node.spec));
        let proposal = Arc::new(node.chain.block(duty.slot, reveal, block_root(Slot(11), 0), fee_recipient));
        let block = value(Content::Proposer { key, proposal: Arc::clone(&proposal) });
        for peer in [1, 2] {
            node.receive(duty, said(Kind::Commit, peer, 1, Some(block.hash)), &[&block]);
            node.signed(peer, duty, key, Signed::Block(Arc::clone(&proposal)));
        }
        let followed = node.wake_through(node.time(12, 251));
        assert_eq!(decision(&followed), Some(block.hash));
        assert_eq!(followed.permits().len(), usize::from(is_signed));
    }
}
