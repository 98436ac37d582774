//! Operator-facing explanations of the slashing ledger's rejection codes.

/// A (code, explanation) pair for each variant of [`slashing::Rejection`], in declaration order. The code is the variant's machine-readable
/// name, such as `double_vote`. The explanation says what happened and what to do.
pub const REJECTIONS: [(&str, &str); 18] = [
    (
        "unknown_validator",
        "The validator is not in this node's slashing protection database. Check that the database belongs to this cluster lock.",
    ),
    (
        "duty_mismatch",
        "The node requested a signature that does not match the duty, which is a bug in Phalanx. Nothing was signed. Please report it \
         and include the log.",
    ),
    (
        "number_out_of_range",
        "The duty data has an impossibly high epoch or slot. The beacon node that supplied it is faulty: update it.",
    ),
    (
        "beyond_present",
        "The duty data is for a future slot or epoch according to this machine's clock. Signing it could stop the validator from ever \
         attesting again. Check the clock; if it is correct, please report this and include the log.",
    ),
    (
        "source_after_target",
        "The attestation's source is later than its target. The beacon node that supplied it is faulty: update it.",
    ),
    (
        "double_vote",
        "The validator already signed a different attestation for the same target epoch. This is expected after a reorg that moved its \
         duty within the epoch. Otherwise, check that nothing else is signing with these keys.",
    ),
    (
        "surrounding",
        "The attestation would surround an earlier one: its source is older and its target is newer. Check that the beacon nodes are \
         synced and on the same chain, and that nothing else is signing with these keys.",
    ),
    (
        "surrounded",
        "The attestation would be surrounded by an earlier one, which has an older source and a newer target. Check that the beacon \
         nodes are synced and on the same chain, and that nothing else is signing with these keys.",
    ),
    (
        "source_below_watermark",
        "The attestation's source epoch is below the validator's low watermark, the lowest epoch that can still be signed. Check that \
         the beacon nodes are synced. If the watermark came from an imported history or from peers, wait until the chain has justified \
         that epoch.",
    ),
    (
        "target_below_watermark",
        "The attestation's target epoch is not above the validator's low watermark, so it may already have been signed. Importing a \
         history or catching up from peers raises the watermark. The validator will attest again in the first epoch above the \
         watermark shown in the message.",
    ),
    (
        "conflicting_block",
        "The validator already signed a different block for the same slot. Check that nothing else is signing with these keys.",
    ),
    (
        "slot_below_watermark",
        "The block's slot is not above the validator's low watermark, so it may already have been signed. Importing a history or \
         catching up from peers raises the watermark. Later blocks will be signed.",
    ),
    (
        "turn_over",
        "The cluster has changed, and new key shares have replaced this node's. Run the node with the new cluster lock and stop this one.",
    ),
    (
        "keys_watched",
        "These key shares were split from full keys, and the node is checking that no other client is still signing with them. No \
         action needed: it will sign after two epochs with no activity.",
    ),
    (
        "signed_elsewhere",
        "Another client is attesting for this validator. Stop it permanently, or the validator will be slashed. This node will sign \
         after two epochs with no activity from that client.",
    ),
    (
        "validator_slashed",
        "The validator has been slashed, so the node no longer signs for it. Find out what else signed with its keys before you use \
         any other keys.",
    ),
    (
        "store_failed",
        "Writing to the slashing protection database failed, so nothing was signed. Check the disk's free space and health. The node \
         will retry automatically.",
    ),
    (
        "ledger_closed",
        "The slashing protection database was closed after a failed write, so nothing is being signed. Check the disk's free space and \
         health. The node will reopen it automatically.",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_of_the_ledger_is_explained() {
        assert_eq!(REJECTIONS.map(|(code, _)| code), slashing::Rejection::CODES);
        assert!(REJECTIONS.iter().all(|(_, text)| text.len() > 60 && text.ends_with('.')));
    }
}
