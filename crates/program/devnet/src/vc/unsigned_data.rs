//! Checks that all validator clients in a cluster receive the same data to sign.

use std::collections::{BTreeMap, BTreeSet};

use eth::{CommitteeIndex, Root, Slot, SubcommitteeIndex};
use parking_lot::Mutex;

/// The maximum number of duties for which the roots of the data to sign are kept, for comparison between validator clients. This is enough
/// for a few hundred slots.
const ROOTS_KEPT: usize = 8192;

/// The kind of data that a validator client received to sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Attestation,
    Block,
    Aggregate(CommitteeIndex),
    /// The head block root for a sync committee message. It does not go through consensus, so a client that sees a block late may have a
    /// different one.
    Head,
    /// The sync committee contribution (aggregated sync committee messages) of this subcommittee.
    Contribution(SubcommitteeIndex),
    /// The payload of a block (Gloas).
    Payload,
    /// Payload attestation data (Gloas).
    PayloadVote,
}

/// A log of the data that a cluster's validator clients received to sign, by slot. If they receive different data for the same duty, the
/// cluster is faulty, even if slashing protection prevents the signature.
#[derive(Debug, Default)]
pub struct UnsignedDataLog {
    roots: Mutex<BTreeMap<(Slot, Kind), BTreeSet<Root>>>,
}

impl UnsignedDataLog {
    pub fn note(&self, slot: Slot, kind: Kind, root: Root) {
        let mut roots = self.roots.lock();
        roots.entry((slot, kind)).or_default().insert(root);
        while roots.len() > ROOTS_KEPT {
            roots.pop_first();
        }
    }

    /// Returns the distinct roots of the data that the validator clients received to sign, each with its slot and kind of data.
    pub fn roots(&self) -> Vec<(Slot, Kind, Root)> {
        let roots = self.roots.lock();
        let each = |((slot, kind), roots): (&(Slot, Kind), &BTreeSet<Root>)| {
            let what = (*slot, *kind);
            roots.iter().map(move |root| (what.0, what.1, *root)).collect::<Vec<_>>()
        };
        roots.iter().flat_map(each).collect()
    }

    pub fn disagreements(&self) -> Vec<(Slot, Kind)> {
        self.that_differ(|kind| kind != Kind::Head)
    }

    pub fn heads_that_differ(&self) -> Vec<Slot> {
        self.that_differ(|kind| kind == Kind::Head).into_iter().map(|(slot, _)| slot).collect()
    }

    fn that_differ(&self, wanted: impl Fn(Kind) -> bool) -> Vec<(Slot, Kind)> {
        let roots = self.roots.lock();
        let differ = roots.iter().filter(|((_, kind), roots)| roots.len() > 1 && wanted(*kind));
        differ.map(|(what, _)| *what).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_different_roots_for_the_same_are_a_disagreement() {
        let unsigned_data = UnsignedDataLog::default();
        unsigned_data.note(Slot(1), Kind::Attestation, Root([1; 32]));
        unsigned_data.note(Slot(1), Kind::Attestation, Root([1; 32]));
        unsigned_data.note(Slot(1), Kind::Block, Root([2; 32]));
        unsigned_data.note(Slot(2), Kind::Block, Root([3; 32]));
        assert_eq!(unsigned_data.disagreements(), []);
        unsigned_data.note(Slot(2), Kind::Block, Root([4; 32]));
        assert_eq!(unsigned_data.disagreements(), [(Slot(2), Kind::Block)]);
    }

    #[test]
    fn heads_may_differ_contributions_may_not() {
        let unsigned_data = UnsignedDataLog::default();
        for root in [Root([1; 32]), Root([2; 32])] {
            unsigned_data.note(Slot(1), Kind::Head, root);
            unsigned_data.note(Slot(2), Kind::Contribution(SubcommitteeIndex(3)), root);
        }
        unsigned_data.note(Slot(2), Kind::Contribution(SubcommitteeIndex(0)), Root([3; 32]));
        assert_eq!(unsigned_data.heads_that_differ(), [Slot(1)]);
        assert_eq!(unsigned_data.disagreements(), [(Slot(2), Kind::Contribution(SubcommitteeIndex(3)))]);
    }
}
