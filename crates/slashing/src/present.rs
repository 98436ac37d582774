//! The last guard against a wrong idea of the time: nothing is granted beyond the present.

use eth::{Epoch, Slot};

use crate::{FormerSignatures, Refusal, Signable};

/// The running slot, by wall time and the chain's constants.
///
/// A vote with a target far ahead surrounds every vote until then, so its validator could never attest again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Present {
    /// The slot; slot 0 before genesis.
    pub slot: Slot,
    /// The chain's slots in an epoch; never zero.
    pub slots_per_epoch: u64,
}

impl Present {
    /// Refuses what lies beyond the next slot. Clocks differ, so a cluster may decide on that one already.
    pub(crate) fn judge(self, what: Signable) -> Result<(), Refusal> {
        let reach = FormerSignatures::by(self.slot, self.slots_per_epoch);
        let slot = match what {
            Signable::Attestation { target, .. } if target > reach.last_target() => self.first_slot(target),
            Signable::Block { slot } if slot > reach.last_slot() => slot,
            _ => return Ok(()),
        };
        Err(Refusal::BeyondPresent { slot, present: self.slot })
    }

    fn first_slot(self, epoch: Epoch) -> Slot {
        Slot(epoch.0.saturating_mul(self.slots_per_epoch))
    }
}
