//! What several beacon nodes confirm together.

use std::cmp::Reverse;

use super::report::Role;

/// The vote of a beacon node that answers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ballot<T> {
    pub(super) role: Role,
    /// Whether it admits that it cannot verify blocks. It then has a vote only while no other beacon node answers.
    pub(super) lacks_execution: bool,
    /// Whether it has had no block at all since one that others have built on, which is how a lost execution client looks.
    pub(super) is_stalled: bool,
    /// `None` while its response is awaited.
    pub(super) choice: Option<T>,
}

/// The choice that is confirmed, whatever the awaited beacon nodes will say. The ballots are in the configured order.
///
/// Only the first role that has a ballot votes. Most votes win, and a tie goes to the first configured beacon node that is not stalled.
/// A `quorum` demands in addition that so many beacon nodes of any role have made that choice.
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
    (is_certain && support >= quorum.map_or(1, usize::from)).then_some(winner)
}
