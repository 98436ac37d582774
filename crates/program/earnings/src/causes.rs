//! Reason codes for lost rewards. If the cluster failed to perform a duty, the duty engine supplies the reason code. The codes in this
//! module cover all other losses, such as an attestation that was included late.

use duty::Reason;

pub(super) const NOT_INCLUDED: &str = "not_included";
pub(super) const INCLUDED_LATE: &str = "included_late";
pub(super) const WRONG_TARGET: &str = "wrong_target";
pub(super) const HEAD_MISSED: &str = "head_missed";
pub(super) const ORPHANED: &str = "orphaned";
pub(super) const NOT_OBSERVED: &str = "not_observed";
pub(super) const FEES_UNDERPAID: &str = "fees_underpaid";
pub(super) const FEES_DIVERTED: &str = "fees_diverted";
pub(super) const FEES_MISSING: &str = "fees_missing";
pub(super) const SEVERAL: &str = "several";

/// Returns the operator-facing explanation of a loss's reason code.
pub fn reason_text(code: &str) -> &'static str {
    match code {
        NOT_INCLUDED => "published by the cluster, but not included in any block",
        INCLUDED_LATE => "the attestation was included more than five slots late",
        WRONG_TARGET => "the attestation had the wrong target",
        HEAD_MISSED => "the attestation had the wrong head, or was not included in the next slot",
        ORPHANED => "the block was published but orphaned",
        NOT_OBSERVED => "this node has no record of the duty: it was offline, or has restarted since",
        FEES_UNDERPAID => {
            "the block paid less than its builder promised, or much less than a locally built block"
        }
        FEES_DIVERTED => "the block's fees went to a different address",
        FEES_MISSING => "the block added no transactions to the chain",
        SEVERAL => "other minor losses, grouped together because the epoch had many different causes",
        _ => Reason::with_code(code).map_or("a reason recorded by a different Phalanx release", Reason::text),
    }
}
