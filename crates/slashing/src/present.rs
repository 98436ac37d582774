//! The ledger's limit in time: it permits nothing beyond the next slot, even if consensus has decided on a later slot.

use eth::{Epoch, Slot};

use crate::{FormerSignatures, Refusal, Signable};

/// The current slot, according to the wall clock.
///
/// The ledger needs the current slot to refuse far-future attestations. An attestation with a target far ahead would surround the
/// validator's following attestations, so the validator could not attest until that target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Present {
    /// The current slot, or slot 0 before genesis.
    pub slot: Slot,
    /// The chain's slots in an epoch; never zero.
    pub slots_per_epoch: u64,
}

impl Present {
    /// Refuses a block or a target epoch beyond the next slot. The next slot is allowed because the peers' clocks may be slightly ahead.
    pub(crate) fn judge(self, what: Signable) -> Result<(), Refusal> {
        let limit = FormerSignatures::by(self.slot, self.slots_per_epoch);
        let slot = match what {
            Signable::Attestation { target, .. } if target > limit.last_target() => self.first_slot(target),
            Signable::Block { slot } if slot > limit.last_slot() => slot,
            _ => return Ok(()),
        };
        Err(Refusal::BeyondPresent { slot, present: self.slot })
    }

    fn first_slot(self, epoch: Epoch) -> Slot {
        Slot(epoch.0.saturating_mul(self.slots_per_epoch))
    }
}
