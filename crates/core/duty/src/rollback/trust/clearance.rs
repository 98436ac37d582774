//! Limits used while this node checks that its slashing DB is not an outdated copy, by asking its peers what they have seen it sign.
//!
//! - `Clearance` says which attestations and blocks the node may sign in the meantime.
//! - `ChainTime` is the latest epoch and slot that the node could have signed for so far. A peer that reports a later signature must be
//!   wrong.

use eth::{Epoch, Slot};
use slashing::{AttestationEpochs, PreviousSignatures, Signable, Watermark};

/// The latest epoch and slot for which this node could have signed so far. A peer's claim to have seen a later signature is false.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChainTime {
    pub(crate) epoch: Epoch,
    pub(crate) slot: Slot,
}

impl ChainTime {
    /// Caps the epochs and slot that a peer claims to have seen this node sign, at `self.epoch` and `self.slot`. This node cannot have
    /// signed anything later, so a higher claim is false.
    pub(super) fn cap_claim(self, seen: Watermark) -> Watermark {
        let vote = seen.vote.map(|vote| AttestationEpochs {
            source: vote.source.min(vote.target).min(self.epoch),
            target: vote.target.min(self.epoch),
        });
        Watermark { vote, block: seen.block.map(|slot| slot.min(self.slot)) }
    }
}

/// Which attestations and blocks this node may sign, given how far it has got in checking that its slashing DB is not an outdated copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clearance {
    /// The node must sign no attestation and no block. Its slashing DB may be an outdated copy, and the node has not yet worked out and
    /// stored the epochs and slots from which it is safe to sign.
    Nothing,
    /// The slashing DB may be missing signatures, so the node may sign only above a limit.
    ///
    /// - The first field is the limit: the highest epoch and slot that a missing signature could have.
    /// - The second field is how much of that limit has been written to the DB so far.
    ///
    /// A restart would lose a limit that is only in memory. So an attestation must wait until the limit's epoch is written, and a block
    /// until the limit's slot is written.
    Above(PreviousSignatures, Watermark),
    /// The slashing DB is trusted to be up to date, so only its normal slashing protection rules restrict signing.
    Everything,
}

impl Clearance {
    /// Whether the check for an outdated slashing DB currently lets the node sign `message`, an attestation or a block. False if `message`
    /// could conflict with a signature that the DB has lost, or if the DB has yet to store the bound that rules out such conflicts.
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

    /// Whether `message` is an attestation that would be allowed if its source epoch were higher.
    ///
    /// For example, suppose that the slashing DB may be missing attestations with targets up to epoch 100. Their sources can be as high as
    /// 99. A new attestation with a source below 99 could surround one of them.
    pub(crate) fn awaits_later_source(self, message: Signable) -> bool {
        let Clearance::Above(lost_bound, stored_floor) = self else { return false };
        let Signable::Attestation { source, target } = message else { return false };
        let is_target_safe = target > lost_bound.last_target();
        let is_source_too_early = source < lost_bound.first_source();
        floor_covers_bound(stored_floor, lost_bound, message) && is_target_safe && is_source_too_early
    }
}

/// Whether the slashing DB's stored lower bound for signing (`stored_floor`) is high enough to protect against signatures that are missing
/// from the DB. `lost_bound` is the highest epoch and slot that a missing signature could have.
///
/// Compares target epochs if `message` is an attestation, and slots if it is a block.
fn floor_covers_bound(stored_floor: Watermark, lost_bound: PreviousSignatures, message: Signable) -> bool {
    match message {
        Signable::Attestation { .. } => {
            stored_floor.vote.is_some_and(|vote| vote.target >= lost_bound.last_target())
        }
        Signable::Block { .. } => stored_floor.block.is_some_and(|slot| slot >= lost_bound.last_slot()),
    }
}
