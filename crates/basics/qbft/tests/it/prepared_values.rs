//! A prepared value may have been decided, so every later leader must propose it.

use qbft::{Draft, FaultKind, Input, Kind, Message, Output};

use crate::script::*;

/// Peers 0, 2 and 3 of four. A quorum prepared A in round 1, and no COMMIT arrived. The leader of round 2 is silent, so all have
/// sent ROUND_CHANGE for round 3, which peer 2 leads.
fn after_two_failed_rounds() -> (Vec<Node>, Vec<Message>) {
    let mut nodes: Vec<Node> = [0, 2, 3].map(Node::started).into();
    let mut round_changes = Vec::new();
    for node in &mut nodes {
        node.accept(A);
        node.accept(B);
        node.receive(pre_prepare(1, A, vec![]));
        let out = node.receive_all(prepares(&[0, 2, 3], 1, A));
        assert_eq!(said(&out, Kind::Commit), [(1, Some(A))]);
        // A leader that may choose would propose B.
        node.step(Input::Propose(B));
        let out = node.at_ms(2000);
        assert_eq!(rounds_entered(&out).last().map(|(round, _)| *round), Some(3));
        let last = broadcasts(&out).into_iter().rfind(|draft| draft.kind == Kind::RoundChange);
        round_changes.push(sign(last.expect("it changes rounds"), node.me.0));
    }
    (nodes, round_changes)
}

fn proposal(out: &[Output]) -> Option<Draft> {
    broadcasts(out).into_iter().find(|draft| draft.kind == Kind::PrePrepare)
}

#[test]
fn after_two_failed_rounds_the_third_leader_proposes_the_prepared_value() {
    let (mut nodes, round_changes) = after_two_failed_rounds();
    for message in &round_changes {
        assert_eq!((message.prepared_round, message.prepared_value), (1, Some(A)), "still known in round 3");
    }
    let proposed = proposal(&nodes[1].receive_all(round_changes)).expect("it leads round 3");
    assert_eq!((proposed.round.number(), proposed.value), (3, Some(A)));
    let out = nodes[2].receive(sign(proposed, 2));
    assert_eq!((faults(&out), said(&out, Kind::Prepare)), (vec![], vec![(3, Some(A))]));
}

#[test]
fn after_two_failed_rounds_another_value_is_refused() {
    let (mut nodes, round_changes) = after_two_failed_rounds();
    let proposed = proposal(&nodes[1].receive_all(round_changes.clone())).expect("it leads round 3");
    let bare_changes: Vec<Message> = round_changes.into_iter().map(bare).collect();
    // With the correct justification, without the PREPAREs, and with PREPAREs that the leader can sign itself.
    let made_up = [&bare_changes[..], &prepares(&[2, 2, 2], 2, B)].concat();
    let without_any = vec![round_change(2, 3)];
    for justification in [proposed.justification, bare_changes, made_up, without_any, vec![]] {
        let out = nodes[2].receive(pre_prepare(3, B, justification));
        assert_eq!(faults(&out), [(2, FaultKind::UnjustifiedPrePrepare)]);
        assert!(broadcasts(&out).is_empty());
    }
}

#[test]
fn a_leader_proposes_the_highest_prepared_value_of_any_peer() {
    // Peer 3 leads round 4 and has prepared nothing itself.
    for (lower, higher) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
        let mut round_changes =
            [prepared_round_change(lower, 4, 1, A), prepared_round_change(higher, 4, 2, B)];
        for _ in 0..2 {
            let mut leader = Node::in_round(3, 4);
            leader.step(Input::Propose(value(0xc)));
            let proposed = proposal(&leader.receive_all(round_changes.clone())).expect("a quorum");
            assert_eq!(proposed.value, Some(B), "{round_changes:?}");
            round_changes.reverse();
        }
    }
}

#[test]
fn the_leaders_own_prepared_value_counts_like_any_other() {
    for (own_round, other_round, expected) in [(1, 2, B), (2, 1, A)] {
        let mut leader = Node::started(3);
        leader.at_ms(1000 * (own_round as i64 - 1));
        leader.receive_all(prepares(&[0, 1, 2], own_round, A));
        leader.at_ms(3000);
        leader.step(Input::Propose(value(0xc)));
        let others = [prepared_round_change(0, 4, other_round, B), round_change(1, 4)];
        let proposed = proposal(&leader.receive_all(others)).expect("a quorum");
        assert_eq!(proposed.value, Some(expected), "prepared in rounds {own_round} and {other_round}");
    }
}

#[test]
fn only_the_highest_prepared_value_is_justified_in_any_order() {
    let orders = [[0, 1, 3], [0, 3, 1], [1, 0, 3], [1, 3, 0], [3, 0, 1], [3, 1, 0]];
    for [unprepared, lower, higher] in orders {
        let round_changes = [
            round_change(unprepared, 4),
            prepared_round_change(lower, 4, 1, A),
            prepared_round_change(higher, 4, 2, B),
        ];
        for turn in 0..3 {
            let mut entries = round_changes.clone().map(bare);
            entries.rotate_left(turn);
            let with = |prepares: Vec<Message>| [&entries[..], &prepares].concat();
            let (lower, higher) = (prepares(&[0, 1, 3], 1, A), prepares(&[0, 1, 3], 2, B));
            let validated = |value, justification| {
                faults(&Node::started(1).receive(pre_prepare(4, value, justification)))
            };
            assert_eq!(validated(B, with(higher.clone())), []);
            let unjustified = [(3, FaultKind::UnjustifiedPrePrepare)];
            assert_eq!(validated(A, with(lower)), unjustified, "the lower one, with its own PREPAREs");
            assert_eq!(validated(A, with(higher)), unjustified);
            assert_eq!(validated(value(0xc), with(vec![])), unjustified);
        }
    }
}
