//! The limits that the rollback check puts on this node's signatures and on its peers' claims.

use eth::{Epoch, Slot};
use slashing::{AttestationEpochs, FormerSignatures, Signable, Watermark};

/// An epoch and a slot of the chain. The rollback check uses them as the highest epoch and slot that can have been signed by now.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChainTime {
    pub(crate) epoch: Epoch,
    pub(crate) slot: Slot,
}

impl ChainTime {
    /// Lowers the epochs and the slot in a peer's claim, so that they are not later than this time.
    pub(super) fn cap_claim(self, seen: Watermark) -> Watermark {
        let vote = seen.vote.map(|vote| AttestationEpochs {
            source: vote.source.min(vote.target).min(self.epoch),
            target: vote.target.min(self.epoch),
        });
        Watermark { vote, block: seen.block.map(|slot| slot.min(self.slot)) }
    }
}

/// Which attestations and blocks the rollback check lets this node sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clearance {
    /// The node must sign no attestation and no block.
    Nothing,
    /// The node may sign a message only if the message cannot conflict with a signature that the ledger has lost.
    ///
    /// In `Above(lost, floor)`, `lost` has the highest epoch and slot of any lost signature. `floor` is the stored limit at or below which
    /// the ledger refuses to sign. The node signs only once `floor` has reached `lost`.
    Above(FormerSignatures, Watermark),
    /// The node may sign whatever the ledger permits.
    Everything,
}

impl Clearance {
    /// Whether the attestation or block may be signed now.
    pub(crate) fn allows(self, message: Signable) -> bool {
        match self {
            Clearance::Nothing => false,
            Clearance::Above(possibly_lost, stored_floor) => {
                let cannot_conflict_with_lost_signature = possibly_lost.allow(message);
                cannot_conflict_with_lost_signature && has_floor_reached(stored_floor, possibly_lost, message)
            }
            Clearance::Everything => true,
        }
    }

    /// Whether the message is an attestation that is withheld only because its source is too early. Such an attestation could surround one
    /// that the ledger has lost. So the node has to wait until the chain justifies a later epoch.
    pub(crate) fn awaits_later_source(self, message: Signable) -> bool {
        let Clearance::Above(lost_bound, stored_floor) = self else { return false };
        let Signable::Attestation { source, target } = message else { return false };
        let is_target_safe = target > lost_bound.last_target();
        let is_source_too_early = source < lost_bound.first_source();
        has_floor_reached(stored_floor, lost_bound, message) && is_target_safe && is_source_too_early
    }
}

/// Whether the ledger's stored floor is at least as high as any signature that the ledger may have lost. If `message` is an attestation,
/// the target epochs are compared. If it is a block, the slots are compared.
fn has_floor_reached(stored_floor: Watermark, lost_bound: FormerSignatures, message: Signable) -> bool {
    match message {
        Signable::Attestation { .. } => {
            stored_floor.vote.is_some_and(|vote| vote.target >= lost_bound.last_target())
        }
        Signable::Block { .. } => stored_floor.block.is_some_and(|slot| slot >= lost_bound.last_slot()),
    }
}
