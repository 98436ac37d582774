//! What former processes of a node can have signed, whatever its ledger holds of it (docs/decisions/0014).

use eth::{Epoch, Slot};

use crate::{Signable, VoteMark, Watermark};

/// The highest that a node's former processes can have signed by some moment, even if the ledger was lost or restored.
///
/// A cluster decides on a slot at most one slot ahead. A vote's target is the epoch of its slot, and its source is earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormerSignatures {
    slot: Slot,
    slots_per_epoch: u64,
}

impl FormerSignatures {
    /// What can have been signed by a moment in that slot. `slots_per_epoch` is not zero.
    pub fn by(present: Slot, slots_per_epoch: u64) -> FormerSignatures {
        FormerSignatures { slot: Slot(present.0.saturating_add(1)), slots_per_epoch }
    }

    /// The last slot of which there can be a block.
    pub fn last_slot(&self) -> Slot {
        self.slot
    }

    /// The last epoch that can be the target of a vote.
    pub fn last_target(&self) -> Epoch {
        Epoch(self.slot.0 / self.slots_per_epoch)
    }

    /// The earliest source of a vote that surrounds none of theirs.
    pub fn first_source(&self) -> Epoch {
        Epoch(self.last_target().0.saturating_sub(1))
    }

    /// Whether none of these signatures can be slashable together with that one.
    pub fn allow(&self, what: Signable) -> bool {
        match what {
            Signable::Attestation { source, target } => {
                target > self.last_target() && source >= self.first_source()
            }
            Signable::Block { slot } => slot > self.last_slot(),
        }
    }

    /// The floors that refuse all of them but cost no duty, because their epoch or slot is over in the present slot. A source is
    /// never among them: while the chain does not finalize, it would end all votes.
    pub fn floor_in(&self, present: Slot) -> Watermark {
        let is_epoch_over = present.0 / self.slots_per_epoch > self.last_target().0;
        let vote = VoteMark { source: Epoch(0), target: self.last_target() };
        let mut floor = Watermark { vote: None, block: None };
        if is_epoch_over {
            floor.vote = Some(vote);
        }
        if present > self.last_slot() {
            floor.block = Some(self.last_slot());
        }
        floor
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(source: u64, target: u64) -> Signable {
        Signable::Attestation { source: Epoch(source), target: Epoch(target) }
    }

    #[test]
    fn a_node_signs_above_what_the_next_slot_allows() {
        // The next slot is the first of epoch 5.
        let former = FormerSignatures::by(Slot(39), 8);
        assert_eq!((former.last_slot(), former.last_target()), (Slot(40), Epoch(5)));
        assert!(!former.allow(Signable::Block { slot: Slot(40) }));
        assert!(former.allow(Signable::Block { slot: Slot(41) }));
        assert!(!former.allow(vote(4, 5)), "it may have been signed");
        assert!(!former.allow(vote(3, 6)), "it may surround a vote from 4 to 5");
        assert!(former.allow(vote(4, 6)));
        let first = FormerSignatures::by(Slot(0), 8);
        assert!(!first.allow(vote(0, 0)) && first.allow(vote(0, 1)));
    }

    #[test]
    fn floors_are_stored_when_they_cost_nothing() {
        let former = FormerSignatures::by(Slot(41), 8);
        let vote = Some(VoteMark { source: Epoch(0), target: Epoch(5) });
        for (present, expected) in [
            (42, Watermark::default()),
            (43, Watermark { vote: None, block: Some(Slot(42)) }),
            (47, Watermark { vote: None, block: Some(Slot(42)) }),
            (48, Watermark { vote, block: Some(Slot(42)) }),
        ] {
            assert_eq!(former.floor_in(Slot(present)), expected, "slot {present}");
        }
    }
}
