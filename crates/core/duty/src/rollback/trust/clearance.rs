//! Limits that apply during the rollback check, which detects an outdated slashing ledger. `Clearance` limits what this node may sign.
//! `ChainTime` caps the epochs and slots that peers claim to have seen this node sign.

use eth::{Epoch, Slot};
use slashing::{AttestationEpochs, PreviousSignatures, Signable, Watermark};

/// The chain's current epoch and slot. The rollback check assumes that nothing later has been signed yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChainTime {
    pub(crate) epoch: Epoch,
    pub(crate) slot: Slot,
}

impl ChainTime {
    /// Caps the epochs and slot that a peer claims to have seen this node sign. Epochs are lowered to at most `self.epoch`, and the block's
    /// slot to at most `self.slot`.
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
    /// The ledger may have lost signatures up to the epoch and slot in `PreviousSignatures`, so the node may sign only for later ones.
    ///
    /// A restart would forget that restriction. So signing also waits until the ledger's own lower bound, stored on disk, is at least as
    /// high. The `Watermark` is that stored bound.
    Above(PreviousSignatures, Watermark),
    /// The node may sign whatever the ledger permits.
    Everything,
}

impl Clearance {
    /// Whether the attestation or block may be signed now.
    pub(crate) fn allows(self, message: Signable) -> bool {
        match self {
            Clearance::Nothing => false,
            Clearance::Above(lost_bound, stored_floor) => {
                // The ledger may have lost signatures. No lost signature has a higher epoch or slot than `lost_bound`.
                let is_above_lost_signatures = lost_bound.allow(message);
                // A restart would lose `lost_bound`. So the node does not sign until the ledger has stored a floor that is at least as
                // high.
                let has_ledger_stored_bound = floor_covers_bound(stored_floor, lost_bound, message);
                is_above_lost_signatures && has_ledger_stored_bound
            }
            Clearance::Everything => true,
        }
    }

    /// Whether the attestation is withheld only because its source epoch is too low. With such a source, it could surround an attestation
    /// that the ledger has lost.
    pub(crate) fn awaits_later_source(self, message: Signable) -> bool {
        let Clearance::Above(lost_bound, stored_floor) = self else { return false };
        let Signable::Attestation { source, target } = message else { return false };
        let is_target_safe = target > lost_bound.last_target();
        let is_source_too_early = source < lost_bound.first_source();
        floor_covers_bound(stored_floor, lost_bound, message) && is_target_safe && is_source_too_early
    }
}

/// Whether the ledger's lower bound for signing (`stored_floor`) has reached the highest epoch or slot of any lost signature
/// (`lost_bound`). Compares target epochs if `message` is an attestation, and slots if it is a block.
fn floor_covers_bound(stored_floor: Watermark, lost_bound: PreviousSignatures, message: Signable) -> bool {
    match message {
        Signable::Attestation { .. } => {
            stored_floor.vote.is_some_and(|vote| vote.target >= lost_bound.last_target())
        }
        Signable::Block { .. } => stored_floor.block.is_some_and(|slot| slot >= lost_bound.last_slot()),
    }
}
