//! The reasons for which the ledger rejects a signing request or one of its items.

use eth::{Epoch, Slot};
use serde::{Deserialize, Serialize};

/// Why the ledger does not permit an item, or a whole request.
///
/// [`StoreFailed`](Rejection::StoreFailed) and [`LedgerClosed`](Rejection::LedgerClosed) refuse the whole request. The other variants refuse
/// one item, and appear in [`Permit::refused`](crate::Permit::refused).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Rejection {
    /// The validator was never added to this slashing protection database.
    #[error(
        "the validator is not in this node's slashing DB: check that the database belongs to this cluster lock"
    )]
    UnknownValidator,
    /// An item in a request does not match the request's duty: the kind or the slot differs. This is a bug in the caller.
    #[error("the message to sign does not match the requested duty")]
    DutyMismatch,
    /// An epoch or slot is 2^63 or more. No chain gets that far, and recording the number would block the validator permanently.
    #[error("epoch or slot {number} is impossibly high")]
    NumberOutOfRange {
        /// The epoch or slot that is too high.
        number: u64,
    },
    /// The block's slot or the attestation's target is in the future (see [`Present`](crate::Present)).
    #[error(
        "the signature is for slot {slot} or later, but the current slot is only {present} according to this machine's clock"
    )]
    BeyondPresent {
        /// The slot of the block, or the first slot of the attestation's target epoch.
        slot: Slot,
        /// The current slot.
        present: Slot,
    },
    /// The attestation's source is later than its target.
    #[error("source epoch {source_epoch} is after target epoch {target_epoch}")]
    SourceAfterTarget {
        /// The source epoch of the rejected attestation.
        source_epoch: Epoch,
        /// The target epoch of the rejected attestation.
        target_epoch: Epoch,
    },
    /// A different attestation with the same target is recorded (slashable: double vote).
    #[error("a different attestation for target epoch {target_epoch} is already recorded (double vote)")]
    DoubleVote {
        /// The target of both the requested and the recorded attestation.
        target_epoch: Epoch,
    },
    /// The attestation would surround a recorded attestation (slashable).
    #[error("the attestation would surround the recorded attestation {earlier_source}→{earlier_target}")]
    Surrounding {
        /// The source of the recorded attestation.
        earlier_source: Epoch,
        /// The target of the recorded attestation.
        earlier_target: Epoch,
    },
    /// The attestation would be surrounded by a recorded attestation (slashable).
    #[error(
        "the attestation would be surrounded by the recorded attestation {earlier_source}→{earlier_target}"
    )]
    Surrounded {
        /// The source of the recorded attestation.
        earlier_source: Epoch,
        /// The target of the recorded attestation.
        earlier_target: Epoch,
    },
    /// The attestation's source epoch is below the lowest one that the slashing DB allows for this validator (EIP-3076 condition 4).
    #[error("source epoch {source_epoch} is below the validator's minimum source epoch {floor}")]
    SourceBelowFloor {
        /// The source epoch of the rejected attestation.
        source_epoch: Epoch,
        /// The lowest source epoch that is allowed.
        floor: Epoch,
    },
    /// The target epoch is not above the validator's low watermark, the ledger's lower bound for signing (EIP-3076 condition 5).
    #[error("target epoch {target_epoch} is not above the validator's low watermark, epoch {floor}")]
    TargetBelowFloor {
        /// The target epoch of the rejected attestation.
        target_epoch: Epoch,
        /// Target epochs up to and including this one are rejected.
        floor: Epoch,
    },
    /// Another block for the same slot is recorded (slashable: double proposal).
    #[error("a different block for slot {slot} is already recorded (double proposal)")]
    ConflictingBlock {
        /// The slot of both the requested and the recorded block.
        slot: Slot,
    },
    /// The slot is not above the validator's low watermark, the ledger's lower bound for signing (EIP-3076 condition 1).
    #[error("slot {slot} is not above the validator's low watermark, slot {floor}")]
    SlotBelowFloor {
        /// The slot of the rejected block.
        slot: Slot,
        /// The validator's lower bound for signing blocks. A new block must be for a later slot than this.
        floor: Slot,
    },
    /// These key shares have expired, and new shares of the same validators have taken over (see [`Handover`](crate::Handover)).
    #[error(
        "the cluster has changed and these key shares expired after epoch {last_epoch}. Run the node with the new cluster lock and \
         stop this one"
    )]
    SharesExpired {
        /// The last epoch in which this node's key shares were allowed to sign, before new shares replaced them.
        last_epoch: Epoch,
    },
    /// The shares were split from existing validator keys, and the doppelganger check for those keys has not ended yet.
    #[error(
        "the doppelganger check for the split keys is still running. This node will sign once the validator has been active for \
         two epochs without attesting"
    )]
    DoppelgangerCheck,
    /// Another validator client is signing for this validator.
    #[error(
        "another client is attesting for this validator: stop it permanently, or the validator will be slashed. This node will sign \
         after two epochs with no activity from that client"
    )]
    SignedElsewhere,
    /// The validator is slashed on the chain.
    #[error("the validator has been slashed, so this node no longer signs for it")]
    ValidatorSlashed,
    /// The records could not be written to disk, so nothing in the request may be signed. The slashing DB rejects all further requests
    /// until it is reopened.
    #[error("failed to write to the slashing DB, so nothing was signed: {cause}")]
    StoreFailed {
        /// The store's error message.
        cause: String,
    },
    /// An earlier write failed, and the ledger has not been reopened since.
    #[error("the slashing DB was closed after a failed write and must be reopened")]
    LedgerClosed,
}

impl Rejection {
    /// Every code that [`code`](Rejection::code) can return: for documentation, metrics and their tests.
    pub const CODES: [&'static str; 18] = [
        "unknown_validator",
        "duty_mismatch",
        "number_out_of_range",
        "beyond_present",
        "source_after_target",
        "double_vote",
        "surrounding",
        "surrounded",
        "source_below_watermark",
        "target_below_watermark",
        "conflicting_block",
        "slot_below_watermark",
        "turn_over",
        "keys_watched",
        "signed_elsewhere",
        "validator_slashed",
        "store_failed",
        "ledger_closed",
    ];

    /// Returns a stable code for this rejection, for metrics and logs.
    ///
    /// A code never changes after its release, so some codes differ from the names of their variants. For example, `SlotBelowFloor` is
    /// `slot_below_watermark`, `SharesExpired` is `turn_over`, and `DoppelgangerCheck` is `keys_watched`.
    pub fn code(&self) -> &'static str {
        match self {
            Rejection::UnknownValidator => "unknown_validator",
            Rejection::DutyMismatch => "duty_mismatch",
            Rejection::NumberOutOfRange { .. } => "number_out_of_range",
            Rejection::BeyondPresent { .. } => "beyond_present",
            Rejection::SourceAfterTarget { .. } => "source_after_target",
            Rejection::DoubleVote { .. } => "double_vote",
            Rejection::Surrounding { .. } => "surrounding",
            Rejection::Surrounded { .. } => "surrounded",
            Rejection::SourceBelowFloor { .. } => "source_below_watermark",
            Rejection::TargetBelowFloor { .. } => "target_below_watermark",
            Rejection::ConflictingBlock { .. } => "conflicting_block",
            Rejection::SlotBelowFloor { .. } => "slot_below_watermark",
            Rejection::SharesExpired { .. } => "turn_over",
            Rejection::DoppelgangerCheck => "keys_watched",
            Rejection::SignedElsewhere => "signed_elsewhere",
            Rejection::ValidatorSlashed => "validator_slashed",
            Rejection::StoreFailed { .. } => "store_failed",
            Rejection::LedgerClosed => "ledger_closed",
        }
    }

    /// Whether the signature would have been slashable. Other rejections are precautions.
    pub fn is_slashable(&self) -> bool {
        matches!(
            self,
            Rejection::DoubleVote { .. }
                | Rejection::Surrounding { .. }
                | Rejection::Surrounded { .. }
                | Rejection::ConflictingBlock { .. }
        )
    }
}
