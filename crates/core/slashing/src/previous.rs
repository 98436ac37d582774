//! An upper bound on the slots and epochs that a node could have signed before it restarted. The bound holds even if the slashing DB has
//! lost those records (docs/decisions/0014).

use eth::{Epoch, Slot};

use crate::{AttestationEpochs, Signable, Watermark};

/// An upper bound on the slots and epochs that this node signed before a restart. It depends only on the clock, so it holds even if the
/// slashing DB was lost or restored.
///
/// A node never signs for a slot later than the next one on its clock. So the bound for blocks is the slot after the restart. The bound for
/// attestation targets is that slot's epoch, and the bound for sources is the epoch before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreviousSignatures {
    slot: Slot,
    slots_per_epoch: u64,
}

impl PreviousSignatures {
    /// Returns an upper bound on what a node can have signed by slot `present`. A cluster decides on a duty at most one slot ahead. So the
    /// bound for blocks is slot `present + 1`. The bound for attestation targets is the epoch of slot `present + 1`.
    ///
    /// `slots_per_epoch` must not be zero.
    pub fn by(present: Slot, slots_per_epoch: u64) -> PreviousSignatures {
        PreviousSignatures { slot: Slot(present.0.saturating_add(1)), slots_per_epoch }
    }

    /// Returns the highest slot for which this node could have signed a block before it restarted.
    pub fn last_slot(&self) -> Slot {
        self.slot
    }

    /// Returns the highest target epoch for which this node could have signed an attestation before it restarted.
    pub fn last_target(&self) -> Epoch {
        Epoch(self.slot.0 / self.slots_per_epoch)
    }

    /// Returns the lowest source epoch that is safe for a new attestation. With a lower source, the new attestation could surround an old
    /// one.
    pub fn first_source(&self) -> Epoch {
        // A source is below its target, so no old attestation has a source above `last_target - 1`.
        Epoch(self.last_target().0.saturating_sub(1))
    }

    /// Whether the message `what` is safe to sign. It is safe if it cannot conflict with anything that this node may have signed before it
    /// restarted.
    pub fn allow(&self, what: Signable) -> bool {
        match what {
            Signable::Attestation { source, target } => {
                // A target above all old targets rules out a double vote. To surround an old attestation, the new one needs a lower source.
                // No old source is above `first_source`, so any source from `first_source` upwards is safe.
                target > self.last_target() && source >= self.first_source()
            }
            Signable::Block { slot } => slot > self.last_slot(),
        }
    }

    /// Returns the target epoch and block slot at or below which the slashing DB should refuse to sign. They are the highest that the node
    /// could have signed before it restarted.
    ///
    /// Each value is `None` until that epoch or slot has ended, as of slot `present`. The reason is that a limit stored in the DB is
    /// permanent. Peers may yet confirm that the DB has lost no records, and the node could then sign the current duties after all.
    ///
    /// Until the limits are stored, the caller must check each duty with `PreviousSignatures::allow`.
    pub fn floor_in(&self, present: Slot) -> Watermark {
        let is_epoch_over = present.0 / self.slots_per_epoch > self.last_target().0;
        // If the chain stops justifying new epochs, valid attestations keep an old source epoch. So put no limit on the source.
        let vote = AttestationEpochs { source: Epoch(0), target: self.last_target() };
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
        let previous = PreviousSignatures::by(Slot(39), 8);
        assert_eq!((previous.last_slot(), previous.last_target()), (Slot(40), Epoch(5)));
        assert!(!previous.allow(Signable::Block { slot: Slot(40) }));
        assert!(previous.allow(Signable::Block { slot: Slot(41) }));
        assert!(!previous.allow(vote(4, 5)), "it may have been signed");
        assert!(!previous.allow(vote(3, 6)), "it may surround a vote from 4 to 5");
        assert!(previous.allow(vote(4, 6)));
        let first = PreviousSignatures::by(Slot(0), 8);
        assert!(!first.allow(vote(0, 0)) && first.allow(vote(0, 1)));
    }

    #[test]
    fn floors_are_stored_when_they_cost_nothing() {
        let previous = PreviousSignatures::by(Slot(41), 8);
        let vote = Some(AttestationEpochs { source: Epoch(0), target: Epoch(5) });
        for (present, expected) in [
            (42, Watermark::default()),
            (43, Watermark { vote: None, block: Some(Slot(42)) }),
            (47, Watermark { vote: None, block: Some(Slot(42)) }),
            (48, Watermark { vote, block: Some(Slot(42)) }),
        ] {
            assert_eq!(previous.floor_in(Slot(present)), expected, "slot {present}");
        }
    }
}
