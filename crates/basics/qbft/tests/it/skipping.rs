//! Nodes leave a round before its timer ends if a quorum wants to.

use qbft::{Cause, Input, Kind, Output, PeerIndex};

use crate::script::*;

fn skips(out: &[Output]) -> Vec<u64> {
    let rounds = out.iter().filter_map(|output| match output {
        Output::Skip(round) => Some(round.number()),
        _ => None,
    });
    rounds.collect()
}

/// Peer 6 of seven, where f is 2 and a quorum is 5.
fn one_of_seven() -> Node {
    let mut node = Node::new(config(7), 6);
    node.step(Input::Start);
    node
}

#[test]
fn a_lone_wish_is_sent_once_and_the_node_goes_on_voting() {
    let mut node = Node::started(3);
    assert_eq!(node.skip(3, 2), [Output::Skip(round(2))]);
    assert_eq!(node.skip(3, 2), []);
    assert_eq!((node.instance.round(), node.instance.wish()), (Some(round(1)), Some(round(2))));
    assert_eq!(node.deadline_ms(), Some(1_000));
    node.receive(pre_prepare(1, A, vec![]));
    assert_eq!(said(&node.accept(A), Kind::Prepare), [(1, Some(A))]);
    assert_eq!(said(&node.receive_all(prepares(&[0, 1], 1, A)), Kind::Commit), [(1, Some(A))]);
}

#[test]
fn f_liars_start_no_skip_however_often_and_far_they_request_one() {
    let mut node = one_of_seven();
    for number in (1..200).chain([u64::MAX]) {
        assert_eq!(node.skip(0, number), []);
        assert_eq!(node.skip(1, number), []);
    }
    assert_eq!(node.skip(7, 2), [], "it is no peer");
    assert_eq!(node.skip(2, 3), [Output::Skip(round(3))], "the honest peer's round is the limit");
}

#[test]
fn f_plus_one_wishes_are_echoed_and_only_a_quorum_enters_the_round() {
    let mut node = one_of_seven();
    node.skip(0, 2);
    node.skip(1, 2);
    assert_eq!(node.skip(2, 2), [Output::Skip(round(2))]);
    let out = node.skip(3, 2);
    assert_eq!(rounds_entered(&out), [(2, Cause::Skips)]);
    assert_eq!(said(&out, Kind::RoundChange), [(2, None)]);
    assert_eq!((node.instance.wish(), node.deadline_ms()), (None, Some(2_000)));
    assert_eq!(node.skip(4, 2), []);
}

#[test]
fn the_round_change_after_a_skip_reports_what_the_node_has_prepared() {
    let mut node = Node::started(3);
    node.skip(3, 2);
    node.receive_all(prepares(&[0, 1, 2], 1, A));
    node.skip(0, 2);
    let [change] = &broadcasts(&node.skip(1, 2))[..] else { panic!("one ROUND_CHANGE") };
    assert_eq!((change.prepared_round, change.prepared_value, change.justification.len()), (1, Some(A), 3));
}

#[test]
fn a_justified_round_change_counts_as_its_senders_wish() {
    let mut node = Node::started(3);
    node.receive(round_change(0, 2));
    assert_eq!(node.skip(0, 2), [], "a peer counts once");
    let out = node.skip(1, 2);
    assert_eq!((skips(&out), rounds_entered(&out)), (vec![2], vec![(2, Cause::Skips)]));

    let mut node = Node::started(3);
    node.receive(bare(prepared_round_change(0, 2, 1, A)));
    assert_eq!(node.skip(1, 2), []);
}

#[test]
fn round_changes_alone_cause_no_skip() {
    let out = Node::started(3).receive_all([round_change(0, 5), round_change(1, 3), round_change(2, 4)]);
    assert!(skips(&out).is_empty());
    assert_eq!(rounds_entered(&out), [(3, Cause::RoundChanges), (4, Cause::RoundChanges)]);
}

#[test]
fn wishes_for_different_rounds_lead_to_the_highest_that_a_quorum_has_reached() {
    let mut node = Node::started(3);
    node.skip(3, 4);
    assert_eq!(node.skip(0, 9), []);
    assert_eq!(rounds_entered(&node.skip(1, 2)), [(2, Cause::Skips)]);
    assert_eq!(node.instance.wish(), Some(round(4)), "its wish stands");
    assert_eq!(node.skip(0, 2), [], "a lower wish does not replace a higher one");
    let out = node.skip(2, 6);
    assert_eq!((skips(&out), rounds_entered(&out)), (vec![6], vec![(6, Cause::Skips)]));
}

#[test]
fn wishes_for_the_current_round_or_an_earlier_one_change_nothing() {
    let mut node = Node::in_round(3, 3);
    for (peer, number) in [(0, 3), (1, 3), (2, 2), (3, 3), (3, 1)] {
        assert_eq!(node.skip(peer, number), []);
    }
}

#[test]
fn wishes_of_peers_count_from_the_start_and_an_own_one_before_it_is_dropped() {
    let mut node = Node::new(config(4), 3);
    for (peer, number) in [(0, 2), (1, 2), (3, 5)] {
        assert_eq!(node.skip(peer, number), []);
    }
    let out = node.step(Input::Start);
    assert_eq!((skips(&out), rounds_entered(&out)), (vec![2], vec![(1, Cause::Start), (2, Cause::Skips)]));
}

#[test]
fn a_wish_beyond_the_decided_round_gets_one_proof_with_the_decision() {
    let mut node = Node::in_round(3, 2);
    node.skip(0, 2);
    node.receive(round_change(1, 3));
    node.skip(1, 4);
    assert_eq!(sent(&node.receive_all(commits(&[0, 1, 2], 2, A))), [(PeerIndex(1), Kind::Decided, 2)]);
    assert_eq!(node.skip(1, 4), [], "that was its answer");
}

#[test]
fn a_decided_node_responds_to_sixteen_skips_of_a_peer_and_sends_none_itself() {
    let mut node = Node::started(3);
    node.skip(3, 2);
    assert_eq!(sent(&node.receive_all(commits(&[0, 1, 2], 1, A))), []);
    assert_eq!((node.skip(3, 3), node.instance.wish()), (vec![], None));
    let out: Vec<Output> = (2..100).flat_map(|number| node.skip(0, number)).collect();
    assert_eq!((sent(&out), out.len()), (vec![(PeerIndex(0), Kind::Decided, 1); 16], 16));
    assert_eq!(node.receive(round_change(0, 200)), [], "ROUND_CHANGEs share the limit");
    assert_eq!(sent(&node.skip(1, 2)), [(PeerIndex(1), Kind::Decided, 1)], "each peer has its own");
}

#[test]
fn a_slow_timer_ends_all_rounds_of_a_period_together_and_the_next_has_the_next_leader() {
    for (peers, period) in [(4, 13), (7, 15), (13, 14)] {
        let (mut instance, mut out) = (qbft::Instance::new(config(peers), PeerIndex(3)), Vec::new());
        let at = |seconds: u64| qbft::Time(0).plus_ms(seconds as i64 * 1_000);
        let mut step = |seconds, input| {
            instance.step(at(seconds), input, &mut out);
            instance.round().zip(instance.deadline())
        };
        step(0, Input::Start);
        assert_eq!(step(0, Input::SlowTimer(true)), Some((round(1), at(period))));
        assert_eq!(step(period - 1, Input::Tick), Some((round(1), at(period))));
        assert_eq!(step(period, Input::Tick), Some((round(period + 1), at(2 * period))));
        assert_eq!(config(peers).leader(round(period + 1)), config(peers).leader(round(2)));
        assert_eq!(step(period + 3, Input::SlowTimer(false)), Some((round(period + 4), at(period + 4))));
    }
}
