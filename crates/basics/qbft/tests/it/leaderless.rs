//! In round 1 a node may prepare its own value without a proposal.

use qbft::{Input, Kind, Missing, Output, PeerIndex};

use crate::script::*;

/// Peer `me` of four, which has prepared its own value.
fn with_view(me: u8, view: qbft::Hash) -> Node {
    let mut node = Node::started(me);
    node.accept(view);
    assert_eq!(said(&node.step(Input::PrepareOwn(view)), Kind::Prepare), [(1, Some(view))]);
    node
}

#[test]
fn a_quorum_of_equal_views_decides_without_a_proposal() {
    let mut node = with_view(3, A);
    assert_eq!(said(&node.receive_all(prepares(&[1, 2], 1, A)), Kind::Commit), [(1, Some(A))]);
    assert_eq!(decision(&node.receive_all(commits(&[1, 2], 1, A))), Some((A, 1)));
}

#[test]
fn an_own_value_is_prepared_only_after_the_start_and_a_verdict_that_accepts_it() {
    let mut node = Node::started(3);
    assert_eq!(node.step(Input::PrepareOwn(A)), [], "the caller judges it unasked");
    for input in [
        Input::Verdict { value: A, accept: false },
        Input::Dismiss(A),
        Input::Verdict { value: B, accept: true },
    ] {
        assert_eq!(node.step(input), []);
    }
    assert_eq!(said(&node.accept(A), Kind::Prepare), [(1, Some(A))]);

    let mut early = Node::new(config(4), 3);
    early.accept(A);
    assert_eq!(early.step(Input::PrepareOwn(A)), []);
    assert_eq!(said(&early.step(Input::Start), Kind::Prepare), [(1, Some(A))]);
}

#[test]
fn a_node_with_another_view_commits_what_a_quorum_has_prepared() {
    let out = with_view(3, B).receive_all(prepares(&[0, 1, 2], 1, A));
    assert_eq!(said(&out, Kind::Commit), [(1, Some(A))]);
}

#[test]
fn split_views_commit_nothing_and_the_next_leader_decides() {
    let mut node = with_view(3, A);
    assert_eq!(node.receive_all([prepare(0, 1, B), prepare(1, 1, B), prepare(2, 1, A)]), []);
    let votes = [(0, B), (1, B), (2, A), (3, A)].map(|(peer, value)| (PeerIndex(peer), value));
    assert_eq!(node.instance.prepares().collect::<Vec<_>>(), votes);

    let changes = broadcasts(&node.at_ms(1_000));
    assert_eq!(
        changes.iter().map(|draft| draft.prepared_value).collect::<Vec<_>>(),
        [None],
        "its view does not bind it"
    );
    node.receive(pre_prepare(2, B, round_changes(&[0, 1, 2], 2)));
    assert_eq!(said(&node.accept(B), Kind::Prepare), [(2, Some(B))]);
    node.receive_all(prepares(&[0, 1], 2, B));
    assert_eq!(decision(&node.receive_all(commits(&[0, 1], 2, B))), Some((B, 2)));
}

#[test]
fn neither_a_new_view_nor_a_proposal_causes_a_second_prepare() {
    let mut node = with_view(3, A);
    node.accept(B);
    assert_eq!(node.step(Input::PrepareOwn(B)), []);
    assert_eq!(node.receive(pre_prepare(1, B, vec![])), []);
}

#[test]
fn a_node_that_has_prepared_the_proposal_does_not_prepare_its_own_value() {
    let mut node = Node::started(3);
    node.step(Input::PrepareOwn(A));
    node.receive(pre_prepare(1, B, vec![]));
    assert_eq!(said(&node.accept(B), Kind::Prepare), [(1, Some(B))]);
    assert_eq!(node.accept(A), []);
}

#[test]
fn nothing_is_prepared_without_a_proposal_after_round_one() {
    let mut late_view = Node::in_round(3, 2);
    late_view.accept(A);
    assert_eq!(late_view.step(Input::PrepareOwn(A)), []);

    let mut late_verdict = Node::started(3);
    late_verdict.step(Input::PrepareOwn(A));
    late_verdict.at_ms(1_000);
    assert_eq!(late_verdict.accept(A), []);

    assert_eq!(said(&with_view(3, A).at_ms(5_000), Kind::Prepare), []);
}

#[test]
fn the_leader_still_proposes_for_nodes_that_wait() {
    let out = with_view(0, A).step(Input::Propose(A));
    assert_eq!(said(&out, Kind::PrePrepare), [(1, Some(A))]);
    assert_eq!(said(&out, Kind::Prepare), []);
}

#[test]
fn a_peer_that_connects_gets_the_prepare_of_the_own_value() {
    let out = with_view(3, A).step(Input::Connected(PeerIndex(1)));
    assert_eq!(sent(&out), [(PeerIndex(1), Kind::Prepare, 1)]);
}

#[test]
fn a_round_without_a_leader_that_times_out_lacks_prepares_and_no_proposal() {
    let missing = |output: &Output| match output {
        Output::RoundTimedOut { missing, .. } => Some(*missing),
        _ => None,
    };
    let out = with_view(3, A).at_ms(2_000);
    assert_eq!(out.iter().filter_map(missing).collect::<Vec<_>>(), [Missing::Prepares, Missing::Proposal]);
}
