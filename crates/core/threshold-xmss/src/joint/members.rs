//! Who makes a batch, and which sets of operators have failed at it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::batch::Batch;

/// A set of operators, one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Members(pub(crate) u16);

/// The most liars from whom a batch is hidden. Among three operators that is one, although they tolerate no fault.
pub(crate) fn liars(operators: u8) -> usize {
    qbft::faults(operators.into()).max(1)
}

/// The members that compute Keccak. The others only add their masks.
pub(crate) fn computing(operators: u8) -> usize {
    2 * liars(operators) + 1
}

pub(crate) fn size(operators: u8) -> usize {
    qbft::quorum(operators.into()).max(computing(operators))
}

impl Members {
    /// The operators must be below 16.
    pub(crate) fn of(operators: impl IntoIterator<Item = u8>) -> Members {
        Members(operators.into_iter().fold(0, |bits, operator| bits | 1 << operator))
    }

    /// A salt begins with the members that have made its batch.
    pub(crate) fn of_batch(batch: &Batch) -> Members {
        Members(u16::from_be_bytes([batch.salt()[0], batch.salt()[1]]))
    }

    /// All sets that can make a batch.
    pub(crate) fn all(operators: u8) -> impl Iterator<Item = Members> {
        (0..1_u16 << operators).map(Members).filter(move |set| set.can_make(operators))
    }

    pub(crate) fn can_make(self, operators: u8) -> bool {
        self.0 >> operators == 0 && self.0.count_ones() as usize == size(operators)
    }

    /// Who may be at fault if the terms of these senders do not open the members' batch. The members' own terms would be enough.
    pub(crate) fn with_witnesses<T>(self, me: u8, senders: &BTreeMap<u8, T>) -> Members {
        let has_all = self.iter().all(|member| member == me || senders.contains_key(&member));
        Members::of(self.iter().chain(senders.keys().copied().filter(|_| !has_all)))
    }

    pub(crate) fn contains(self, operator: u8) -> bool {
        self.0 >> operator & 1 == 1
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = u8> + Clone {
        (0..16).filter(move |operator| self.contains(*operator))
    }
}

/// One operator's word that a trial has failed. Every operator can refuse the finished key anyway, so all honour it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Accusation {
    pub(crate) accuser: u8,
    /// Their batches are discarded, and they make no others together.
    pub(crate) members: Members,
    /// One of these is faulty, unless the accuser lies.
    pub(crate) blamed: Members,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Accusations(BTreeSet<Accusation>);

impl Accusations {
    /// Keeps one for each accuser and set. Returns whether it was new.
    pub(crate) fn add(&mut self, new: Accusation) -> bool {
        !self.0.iter().any(|it| (it.accuser, it.members) == (new.accuser, new.members)) && self.0.insert(new)
    }

    pub(crate) fn by(&self, accuser: u8) -> impl Iterator<Item = Accusation> {
        self.0.iter().copied().filter(move |it| it.accuser == accuser)
    }

    pub(crate) fn bars(&self, members: Members) -> bool {
        self.0.iter().any(|it| it.members == members)
    }

    pub(crate) fn barred(&self) -> usize {
        BTreeSet::from_iter(self.0.iter().map(|it| it.members)).len()
    }

    /// The operators whom the most accusations implicate. A lone cheater is in all of them.
    pub(crate) fn suspects(&self, operators: u8) -> Members {
        let most = (0..operators).map(|operator| self.suspicion(operator)).max().filter(|most| *most > 0);
        Members::of((0..operators).filter(|operator| Some(self.suspicion(*operator)) == most))
    }

    /// Returns the members of the king's next attempt, in their order.
    ///
    /// A king keeps its usual set until that is barred. Otherwise the batches that the set has spoiled might never show.
    pub(crate) fn choose(
        &self,
        king: u8,
        operators: u8,
        is_linked: impl Fn(u8, u8) -> bool,
    ) -> Option<Vec<u8>> {
        let distance = |operator: &u8| (operator + operators - king) % operators;
        let spread = |set: &Members| set.iter().map(|operator| distance(&operator)).sum::<u8>();
        let is_connected = |set: &Members| set.iter().all(|a| set.iter().all(|b| a == b || is_linked(a, b)));

        let possible =
            Vec::from_iter(Members::all(operators).filter(|set| set.contains(king)).filter(is_connected));
        let usual = possible.iter().copied().min_by_key(spread).filter(|set| !self.bars(*set));
        let chosen = usual.or_else(|| {
            let suspicion =
                |set: &Members| set.iter().map(|operator| self.suspicion(operator)).sum::<usize>();
            possible
                .into_iter()
                .filter(|set| !self.bars(*set))
                .min_by_key(|set| (suspicion(set), spread(set)))
        })?;

        let mut order = Vec::from_iter(chosen.iter());
        order.sort_by_key(distance);
        Some(order)
    }

    fn suspicion(&self, operator: u8) -> usize {
        self.0.iter().filter(|it| it.accuser == operator || it.blamed.contains(operator)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_king_takes_the_next_operators_that_are_linked_and_not_barred() {
        let mut accusations = Accusations::default();
        assert_eq!(accusations.choose(2, 4, |_, _| true), Some(vec![2, 3, 0]));
        assert_eq!(accusations.choose(2, 4, |a, b| a + b != 3 || a * b != 0), Some(vec![2, 3, 1]));
        assert_eq!(accusations.choose(2, 4, |a, b| a != 2 && b != 2), None);

        for members in [[2, 3, 0], [1, 2, 3]].map(Members::of) {
            assert!(accusations.add(Accusation { accuser: 2, members, blamed: members }));
        }
        assert_eq!(accusations.choose(2, 4, |_, _| true), Some(vec![2, 0, 1]));
        assert_eq!(accusations.suspects(4), Members::of([2, 3]));
    }
}
