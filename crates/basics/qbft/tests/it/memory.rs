//! A flood of messages uses limited memory and drops no honest votes.

use crate::script::*;

#[test]
fn a_flood_of_one_peer_drops_no_votes_of_others() {
    let mut node = Node::started(3);
    node.receive_all([commit(0, 1, A), commit(1, 1, A), prepare(0, 2, B), prepare(1, 2, B)]);
    for round in 2..5_000 {
        node.receive_all([commit(2, round, B), prepare(2, round, B), round_change(2, round)]);
    }
    assert_eq!(decision(&node.receive(commit(3, 1, A))), Some((A, 1)));
}

#[test]
fn a_flood_drops_the_earliest_votes_of_its_sender() {
    let mut node = Node::started(3);
    node.receive_all(commits(&[0, 1], 1, A));
    node.receive_all((1..=100).map(|round| commit(2, 1 + round, B)));
    assert_eq!(decision(&node.receive(commit(2, 1, A))), None, "only its later rounds are kept");
    assert_eq!(decision(&node.receive(commit(3, 1, A))), Some((A, 1)), "an honest one is enough");
}

#[test]
fn the_votes_of_a_peer_are_limited() {
    let mut node = Node::started(3);
    node.receive_all((1..=1_000).map(|round| commit(2, round, A)));
    // Of its thousand COMMITs the last hundred are left: they count, the one before does not.
    assert_eq!(decision(&node.receive_all(commits(&[0, 1], 900, A))), None);
    assert_eq!(decision(&node.receive_all(commits(&[0, 1], 901, A))), Some((A, 901)));
}

#[test]
fn a_decided_instance_keeps_only_the_proof() {
    let mut node = Node::started(3);
    node.receive_all([pre_prepare(1, A, vec![]), prepare(0, 1, A), commit(0, 1, B), round_change(1, 2)]);
    node.receive_all(commits(&[1, 2, 3], 1, A));
    let memory = node.memory();
    assert_eq!(memory.matches("kind: Commit").count(), 3, "{memory}");
    assert!(!memory.contains("kind: Prepare") && !memory.contains("kind: RoundChange"), "{memory}");
}
