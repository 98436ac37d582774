//! Makes the slashing DB refuse to sign ahead of the clock. It refuses a block after the next slot, and an attestation whose target is
//! after that slot's epoch, even if the cluster's nodes have agreed on it.

use eth::{Epoch, Slot};

use crate::{Rejection, Signable};

/// The current slot, according to the wall clock.
///
/// The ledger needs the current slot to refuse far-future attestations. An attestation with a target far ahead would surround the
/// validator's following attestations, so the validator could not attest until that target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Present {
    /// The current slot, or slot 0 before genesis.
    pub slot: Slot,
    /// The number of slots per epoch. Never zero.
    pub slots_per_epoch: u64,
}

impl Present {
    /// Refuses a block if its slot is after the next slot. Refuses an attestation if its target is after the epoch of the next slot. The
    /// peers' clocks may be slightly ahead, so the next slot itself is allowed.
    pub(crate) fn check(self, what: Signable) -> Result<(), Rejection> {
        let next_slot = Slot(self.slot.0.saturating_add(1));
        // The rejection reports a slot. For an attestation, that is the first slot of the target epoch.
        let (is_too_far_ahead, slot_to_report) = match what {
            Signable::Attestation { target, .. } => {
                let epoch_of_next_slot = Epoch(next_slot.0 / self.slots_per_epoch);
                (target > epoch_of_next_slot, self.first_slot(target))
            }
            Signable::Block { slot } => (slot > next_slot, slot),
        };
        if is_too_far_ahead {
            Err(Rejection::BeyondPresent { slot: slot_to_report, present: self.slot })
        } else {
            Ok(())
        }
    }

    fn first_slot(self, epoch: Epoch) -> Slot {
        Slot(epoch.0.saturating_mul(self.slots_per_epoch))
    }
}
