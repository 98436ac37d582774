//! What the codes of the slashing ledger mean to an operator.

/// Every code of [`slashing::Refusal`], in its order, with what happened and what to do.
pub const REFUSALS: [(&str, &str); 18] = [
    (
        "unknown_validator",
        "The validator is not in this node's ledger. Check that the ledger belongs to this cluster lock.",
    ),
    (
        "duty_mismatch",
        "The node asked for a signature that does not belong to the duty: a fault of Phalanx. Nothing was signed; report it \
         with the log.",
    ),
    (
        "number_out_of_range",
        "The value names an epoch or a slot that no chain reaches. The beacon node that it came from is wrong: update it.",
    ),
    (
        "beyond_present",
        "The value is for a slot or an epoch that has not come yet by this machine's clock. Such a signature could keep the \
         validator from ever attesting again. Check the clock; if it is right, report this with the log.",
    ),
    (
        "source_after_target",
        "The attestation's source is later than its target. The beacon node that it came from is wrong: update it.",
    ),
    (
        "double_vote",
        "The validator has signed another attestation for the same target epoch. After a reorganisation that moved its duty within \
         the epoch this is as it should be. Otherwise check that nothing else signs with these keys.",
    ),
    (
        "surrounding",
        "The attestation would surround an earlier one: its source is older and its target newer. Check that the beacon nodes are \
         synced and follow the same chain, and that nothing else signs with these keys.",
    ),
    (
        "surrounded",
        "An earlier attestation surrounds this one: its source is older and its target newer. Check that the beacon nodes are \
         synced and follow the same chain, and that nothing else signs with these keys.",
    ),
    (
        "source_below_watermark",
        "The attestation's source epoch is below the validator's floor, the lowest that may still be signed. Check that the beacon \
         nodes are synced. If the floor comes from an imported history or from what peers have seen, wait until the chain \
         has justified that epoch.",
    ),
    (
        "target_below_watermark",
        "The attestation's target epoch is not above the validator's floor: attestations up to there may have been signed before. It rises \
         with an imported history and with what peers have seen. The validator attests again in the first epoch above the floor, \
         which the message names.",
    ),
    (
        "conflicting_block",
        "The validator has signed another block for the same slot. Check that nothing else signs with these keys.",
    ),
    (
        "slot_below_watermark",
        "The block's slot is not above the validator's floor: blocks up to there may have been signed before. It rises with \
         an imported history and with what peers have seen. Later blocks are signed.",
    ),
    (
        "turn_over",
        "The cluster was changed, and its new key shares sign instead of this node's. Run the node of the new lock and stop \
         this one.",
    ),
    (
        "keys_watched",
        "The keys were split from whole ones, and the node watches whether another client still signs with those. Nothing to \
         do: it signs when two epochs were quiet.",
    ),
    (
        "signed_elsewhere",
        "Another client attests for this validator. Stop it for good, or the validator is slashed. This node signs when two \
         epochs were quiet.",
    ),
    (
        "validator_slashed",
        "The validator is slashed on the chain, so the node signs nothing for it any more. Find out what else signed with \
         its keys before you use others.",
    ),
    (
        "store_failed",
        "The ledger could not be written, so nothing was signed. Check free space and health of the disk. The node tries \
         again by itself.",
    ),
    (
        "ledger_closed",
        "The ledger is closed after a write that failed, so nothing is signed. Check free space and health of the disk. The \
         node opens it again by itself.",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_of_the_ledger_is_explained() {
        assert_eq!(REFUSALS.map(|(code, _)| code), slashing::Refusal::CODES);
        assert!(REFUSALS.iter().all(|(_, text)| text.len() > 60 && text.ends_with('.')));
    }
}
