//! Limits of what a peer may send and request.

use qbft::limits::{self, Excess};
use qbft::{Input, PeerIndex, Time};

use crate::script::*;

#[test]
fn a_message_is_refused_from_one_too_many_on() {
    let frame = 32 * 1024 * 1024;
    assert_eq!((limits::size(frame), limits::size(frame + 1)), (Ok(()), Err(excess_of_bytes(frame))));
    assert_eq!(limits::signed(512), Ok(()));
    assert_eq!(limits::signed(513), Err(Excess::Signed { have: 513, limit: 512 }));
    // A leader's justification has a ROUND_CHANGE and a PREPARE of each peer. Each entry and the message itself name two values.
    assert_eq!(limits::counts(4, 8, 18), Ok(()));
    assert_eq!(limits::counts(4, 9, 0), Err(Excess::Justifications { have: 9, limit: 8 }));
    assert_eq!(limits::counts(4, 8, 19), Err(Excess::Values { have: 19, limit: 18 }));
    assert_eq!(limits::counts(4, 0, 3), Err(Excess::Values { have: 3, limit: 2 }));
}

fn excess_of_bytes(limit: usize) -> Excess {
    Excess::Bytes { have: limit + 1, limit }
}

#[test]
fn an_excess_names_what_is_too_much() {
    let excess = Excess::Justifications { have: 9, limit: 8 };
    assert_eq!(excess.to_string(), "the peer sent a consensus message with 9 justifications, more than 8");
}

#[test]
fn a_peer_gets_the_proof_once_for_each_later_round_and_at_most_sixteen_times() {
    let mut node = Node::started(3);
    node.receive_all(commits(&[0, 1, 2], 1, A));
    let mut has_response = |round| !sent(&node.receive(round_change(1, round))).is_empty();
    assert!(has_response(5));
    assert!(!has_response(5) && !has_response(4), "it has asked from a later round");
    let responses = (6..100).filter(|round| has_response(*round)).count();
    assert_eq!(responses, 15, "with the first one sixteen");
    assert!(!sent(&node.receive(round_change(2, 2))).is_empty(), "another peer has its own");
}

#[test]
fn no_round_ends_before_the_start() {
    let mut node = Node::new(config(4), 3);
    node.now = Time(0).plus_ms(60_000);
    assert!(node.step(Input::Tick).is_empty());
    assert_eq!(node.deadline_ms(), None);
}

#[test]
fn peers_rounds_and_values_are_printed_as_numbers() {
    assert_eq!((PeerIndex(3).to_string(), round(4).to_string()), ("3".to_owned(), "4".to_owned()));
    assert_eq!(format!("{:?}", value(0xa)), "0a".repeat(32));
}

#[test]
fn a_rejection_names_the_count_and_the_limit() {
    let refused = Excess::Values { have: 19, limit: 18 }.to_string();
    assert!(refused.ends_with("with 19 values, more than 18"), "{refused}");
    assert_eq!(qbft::PeerIndex(3).to_string(), "3");
}
