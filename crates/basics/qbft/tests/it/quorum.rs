//! Derives the size of a quorum from its purpose.

use std::collections::BTreeSet;

use qbft::{Cause, FaultKind, Input, Kind, Message, minimum_threshold, quorum};

use crate::script::*;

/// All cluster sizes that an instance supports.
const SIZES: std::ops::RangeInclusive<usize> = 1..=256;

/// The fewest peers that two groups of that size share: the first and the last ones do.
fn least_in_common(peers: usize, size: usize) -> usize {
    let (first, last): (BTreeSet<usize>, BTreeSet<usize>) =
        ((0..size).collect(), (peers - size..peers).collect());
    first.intersection(&last).count()
}

/// Whether any two groups of that size share an honest peer if so many lie. Otherwise both can decide, and for different values.
fn is_safe(peers: usize, size: usize, liars: usize) -> bool {
    least_in_common(peers, size) > liars
}

/// Whether enough peers are left if so many are silent.
fn is_live(peers: usize, size: usize, silent: usize) -> bool {
    peers - silent >= size
}

#[test]
fn a_quorum_is_the_smallest_safe_size_and_needs_no_faulty_peer() {
    for peers in SIZES {
        let (size, faulty) = (quorum(peers), qbft::faults(peers));
        assert!(is_safe(peers, size, faulty), "n = {peers}: two quorums without an honest peer in common");
        assert!(is_live(peers, size, faulty), "n = {peers}: {faulty} silent peers stop it");
        assert!(!is_safe(peers, size - 1, faulty), "n = {peers}: one less would do");
    }
}

#[test]
fn no_size_tolerates_more_faults() {
    for peers in SIZES {
        let one_more = qbft::faults(peers) + 1;
        let tolerates = |size| is_safe(peers, size, one_more) && is_live(peers, size, one_more);
        assert!(!(1..=peers).any(tolerates), "n = {peers}");
    }
}

/// The first and the last peers are the worst case, as [`least_in_common`] assumes.
#[test]
fn no_two_quorums_share_fewer_peers_than_the_first_and_the_last() {
    for peers in 3..=13 {
        for size in [quorum(peers) - 1, quorum(peers)] {
            let groups: Vec<u32> =
                (0u32..1 << peers).filter(|group| group.count_ones() as usize == size).collect();
            let shared = |one: &u32| groups.iter().map(|other| (one & other).count_ones()).min();
            let least = groups.iter().filter_map(shared).min().expect("there are groups");
            assert_eq!(least as usize, least_in_common(peers, size), "n = {peers}, {size} of them");
        }
    }
}

/// Consensus and signatures need the same number of peers.
#[test]
fn signatures_need_as_many_as_consensus() {
    for peers in SIZES {
        assert_eq!(minimum_threshold(peers), quorum(peers), "n = {peers}");
    }
}

/// Every rule of an instance uses the formula.
#[test]
fn each_rule_needs_a_quorum_and_no_more() {
    for peers in (3..=13).chain([31, 100, 256]) {
        let sources: Vec<u8> = (0..quorum(peers)).map(|peer| peer as u8).collect();
        let (last, fewer) = sources.split_last().expect("a quorum is not empty");

        let mut node = started(peers, peers - 1);
        assert_eq!(decision(&node.receive_all(commits(fewer, 1, A))), None, "n = {peers}");
        assert_eq!(decision(&node.receive(commit(*last, 1, A))), Some((A, 1)), "n = {peers}");

        let mut node = started(peers, peers - 1);
        assert!(said(&node.receive_all(prepares(fewer, 1, A)), Kind::Commit).is_empty(), "n = {peers}");
        assert_eq!(said(&node.receive(prepare(*last, 1, A)), Kind::Commit), [(1, Some(A))], "n = {peers}");

        let mut node = started(peers, peers - 1);
        let proof = |sources: &[u8]| decided(0, 1, A, commits(sources, 1, A));
        assert_eq!(decision(&node.receive(proof(fewer))), None, "n = {peers}");
        assert_eq!(decision(&node.receive(proof(&sources))), Some((A, 1)), "n = {peers}");

        let claim = |sources: &[u8]| Message {
            justification: prepares(sources, 1, A),
            ..prepared_round_change(0, 2, 1, A)
        };
        let validated = |message| faults(&started(peers, peers - 1).receive(message));
        assert_eq!(validated(claim(fewer)), [(0, FaultKind::UnjustifiedRoundChange)], "n = {peers}");
        assert_eq!(validated(claim(&sources)), [], "n = {peers}");
    }
}

#[test]
fn a_leader_needs_a_quorum_of_round_changes() {
    for peers in (3..=13).chain([31, 100, 256]) {
        let leader = config(peers).leader(round(2)).0;
        let others: Vec<u8> = (0..peers).map(|peer| peer as u8).filter(|peer| *peer != leader).collect();
        // Its own is one of them: it enters the round by its timer, or after f + 1 others.
        let (early, rest) = others.split_at(quorum(peers) - 2);
        let mut node = started(peers, leader.into());
        node.step(Input::Propose(A));
        assert!(said(&node.receive_all(round_changes(early, 2)), Kind::PrePrepare).is_empty(), "n = {peers}");
        assert!(said(&node.at_ms(1000), Kind::PrePrepare).is_empty(), "n = {peers}");
        let out = node.receive(round_change(rest[0], 2));
        assert_eq!(said(&out, Kind::PrePrepare), [(2, Some(A))], "n = {peers}");

        let proposal = broadcasts(&out).into_iter().find(|draft| draft.kind == Kind::PrePrepare);
        let proposal = sign(proposal.expect("just said"), leader);
        let validated = |message| faults(&started(peers, rest[0].into()).receive(message));
        let mut unjustified = proposal.clone();
        unjustified.justification.pop();
        assert_eq!(validated(unjustified), [(leader, FaultKind::UnjustifiedPrePrepare)], "n = {peers}");
        assert_eq!(validated(proposal), [], "n = {peers}");
    }
}

/// One of f + 1 peers is honest, so a node follows them to their round. All of f may lie.
#[test]
fn a_node_follows_one_more_than_the_faulty_to_their_round() {
    for peers in (3..=13).chain([31, 100, 256]) {
        let sources: Vec<u8> = (0..=qbft::faults(peers)).map(|peer| peer as u8).collect();
        let (last, faulty) = sources.split_last().expect("one at least");
        let mut node = started(peers, peers - 1);
        assert!(rounds_entered(&node.receive_all(round_changes(faulty, 5))).is_empty(), "n = {peers}");
        let entered = rounds_entered(&node.receive(round_change(*last, 5)));
        assert_eq!(entered, [(5, Cause::RoundChanges)], "n = {peers}");
    }
}

fn started(peers: usize, me: usize) -> Node {
    let mut node = Node::new(config(peers), me as u8);
    node.step(Input::Start);
    node
}
