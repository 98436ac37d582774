//! A cluster node can be configured with several beacon nodes. This module takes a vote among them to settle which answer to use, such as
//! for the checkpoints or the head.

use std::cmp::Reverse;

use super::report::Role;

/// One responsive beacon node's vote in a majority decision among a node's beacon nodes, such as which checkpoints to accept.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ballot<T> {
    pub(super) role: Role,
    /// Whether the beacon node cannot verify blocks, because it is optimistic or its execution client is offline. Such a ballot can decide
    /// the vote only if all ballots have this flag.
    pub(super) lacks_execution: bool,
    /// Whether the beacon node is stuck at a block that others have since built on, which is the symptom of a lost execution client.
    pub(super) is_stalled: bool,
    /// The value that the beacon node votes for. `None` while its response is pending.
    pub(super) choice: Option<T>,
}

/// Takes a vote among this node's beacon nodes, and returns the most common answer, such as a pair of checkpoints. Returns `None` if there
/// is no answer yet, or if a pending response could change the winner. `ballots` has one entry per beacon node, in the order in which the
/// operator listed them.
///
/// 1. Beacon nodes that cannot verify blocks are set aside, unless none can.
/// 2. Of the rest, the main beacon nodes vote. If there are none, the fallbacks vote, and failing that the spares.
/// 3. A tie goes to the first voter that is not stuck at an old block.
///
/// If `quorum` is set, at least that many entries of `ballots` must have the winning answer. Beacon nodes that did not get to vote count
/// here too.
pub(super) fn elect<T: Copy + Eq>(ballots: &[Ballot<T>], quorum: Option<u8>) -> Option<T> {
    let standing = |ballot: &Ballot<T>| (ballot.lacks_execution, ballot.role);
    let first = ballots.iter().map(standing).min()?;
    let mut voters: Vec<&Ballot<T>> = ballots.iter().filter(|ballot| standing(ballot) == first).collect();
    voters.sort_by_key(|ballot| ballot.is_stalled);
    let strength = |choices: &[Option<T>]| {
        let is_for = |ballot: &&Ballot<T>| choices.contains(&ballot.choice);
        (voters.iter().copied().filter(is_for).count(), Reverse(voters.iter().position(is_for)))
    };
    let choices = || voters.iter().map(|ballot| ballot.choice);
    let winner = choices().flatten().max_by_key(|choice| strength(&[Some(*choice)]))?;
    let can_overtake = |rival: Option<T>| strength(&[rival, None]) > strength(&[Some(winner)]);
    let is_certain = !choices().filter(|choice| *choice != Some(winner)).any(can_overtake);
    let support = ballots.iter().filter(|ballot| ballot.choice == Some(winner)).count();
    if is_certain && support >= quorum.map_or(1, usize::from) { Some(winner) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a role (`m`, `f`, `s`), a choice or `?`, and `!` without an execution client or `-` if stalled.
    fn elected(words: &str, quorum: Option<u8>) -> Option<char> {
        let ballot = |word: &str| Ballot {
            role: [Role::Main, Role::Fallback, Role::Spare]["mfs".find(&word[..1]).expect("a role")],
            lacks_execution: word.contains('!'),
            is_stalled: word.contains('-'),
            choice: word.chars().nth(1).filter(|choice| *choice != '?'),
        };
        elect(&words.split_whitespace().map(ballot).collect::<Vec<_>>(), quorum)
    }

    fn assert_elected(quorum: Option<u8>, cases: &[(&str, Option<char>)]) {
        cases.iter().for_each(|(words, expected)| assert_eq!(elected(words, quorum), *expected, "{words}"));
    }

    #[test]
    fn most_votes_win_and_a_tie_goes_to_the_first_that_is_not_stalled() {
        let (a, b) = (Some('A'), Some('B'));
        assert_elected(None, &[("", None), ("mA", a), ("mA mB mB", b), ("mA mB", a), ("mA mB mC", a)]);
        assert_elected(None, &[("mA- mB", b), ("mA- mB-", a), ("mA- mA- mB", a), ("mA mB mB mA", a)]);
    }

    #[test]
    fn nothing_is_confirmed_that_an_awaited_beacon_node_can_overturn() {
        let a = Some('A');
        assert_elected(None, &[("m?", None), ("m? mA", None), ("mA m? m?", None), ("mA mB m?", None)]);
        assert_elected(None, &[("mA m?", a), ("m? mA mA", a), ("m?- mA", a), ("mA- m?", None)]);
    }

    #[test]
    fn a_later_role_votes_only_while_no_earlier_one_responds() {
        let (a, b) = (Some('A'), Some('B'));
        assert_elected(
            None,
            &[("mA fB fB", a), ("m? fB fB", None), ("mA- fB", a), ("fA sB sB", a), ("sB", b)],
        );
    }

    #[test]
    fn one_without_its_execution_client_votes_only_while_no_other_responds() {
        assert_elected(
            None,
            &[("mA! mA! mB", Some('B')), ("mA! fB", Some('B')), ("mA! f?", None), ("mA!", Some('A'))],
        );
    }

    #[test]
    fn a_fixed_quorum_counts_every_role_and_overturns_nothing() {
        let a = Some('A');
        assert_elected(Some(2), &[("mA", None), ("mA m?", None), ("mA mB", None), ("mA fB fB", None)]);
        assert_elected(Some(2), &[("mA mA", a), ("mA fA", a), ("mB mA mA", a), ("fA sA", a)]);
    }

    #[test]
    fn no_order_of_arrival_confirms_what_the_complete_vote_would_not() {
        let mut state = 33u64;
        let mut below = |bound: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % bound
        };
        let mut early = 0;
        for _ in 0..3_000 {
            let (count, quorum) = (1 + below(6), [None, None, Some(2), Some(3)][below(4)]);
            let ballot = |_| Ballot {
                role: [Role::Main, Role::Main, Role::Main, Role::Fallback, Role::Spare][below(5)],
                lacks_execution: below(8) == 0,
                is_stalled: below(4) == 0,
                choice: Some(below(3)),
            };
            let complete: Vec<Ballot<usize>> = (0..count).map(ballot).collect();
            for arrived in 0..(1 << count) - 1 {
                let so_far = |(place, ballot): (usize, &Ballot<usize>)| Ballot {
                    choice: ballot.choice.filter(|_| arrived >> place & 1 == 1),
                    ..*ballot
                };
                let partial: Vec<_> = complete.iter().enumerate().map(so_far).collect();
                let confirmed = elect(&partial, quorum);
                assert!(
                    confirmed.is_none() || confirmed == elect(&complete, quorum),
                    "{partial:?} of {complete:?}"
                );
                early += usize::from(confirmed.is_some());
            }
        }
        assert!(early > 1_000, "only {early} votes were confirmed before they were complete");
    }
}
