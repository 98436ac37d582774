//! The reasons of losses. A duty that the cluster missed has the engine's reason; these are for all others.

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

/// What the code of a loss's reason means.
pub fn reason_text(code: &str) -> &'static str {
    match code {
        NOT_INCLUDED => "the cluster published it, but no block included it",
        INCLUDED_LATE => "a block included the attestation only after more than five slots",
        WRONG_TARGET => "the attestation named another target than the chain has",
        HEAD_MISSED => {
            "the attestation named another head than the chain has, or was not in the next slot's block"
        }
        ORPHANED => "the cluster published the block, but the chain did not keep it",
        NOT_OBSERVED => "this node did not see the duty: it was not running, or has restarted since",
        FEES_UNDERPAID => {
            "the block paid less than its builder promised, or much less than this node's own block"
        }
        FEES_DIVERTED => "the block's fees went to another address",
        FEES_MISSING => "the block brought no transactions onto the chain",
        SEVERAL => "the smallest losses of an epoch with many different reasons",
        _ => Reason::with_code(code).map_or("a reason of another release", Reason::text),
    }
}
