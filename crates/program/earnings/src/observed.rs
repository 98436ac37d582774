//! Passes recent rewards, the latest proposal's outcome and blocks' fee payments to the `diagnosis` crate, which derives the node's status
//! and alerts from them.

use diagnosis::Observations;
use diagnosis::attempts::{FeeLoss, Miss};
use diagnosis::facts::BookedBlock;
use duty::Reason;
use eth::Slot;

use crate::causes::ORPHANED;
use crate::fees::{Fee, FeeOutcome};
use crate::figures::{PaidDuty, Proposal, Summary};

impl Summary {
    /// Updates `observed` with the recent attestation rewards and the outcome of the latest proposal.
    pub fn report_to(&self, observed: &mut Observations) {
        observed.earning = self.earning;
        observed.latest_booked_block = self
            .proposals
            .first()
            .map(|proposal| BookedBlock { slot: Slot(proposal.slot), miss: self.miss_of(proposal) });
    }

    fn miss_of(&self, proposal: &Proposal) -> Option<Miss> {
        if !proposal.is_missed {
            return None;
        }

        let loss = self.losses.iter().find(|loss| loss.duty == PaidDuty::Block && loss.slot == proposal.slot);
        let steps = proposal.steps.clone().unwrap_or_default();
        Some(match steps.reason.as_deref().or(loss.map(|loss| loss.reason.as_str())) {
            _ if steps.is_left_to_relay() => Miss::AtRelay,
            Some(code) if Reason::with_code(code).is_some() => Miss::Reason(code.to_owned()),
            Some(ORPHANED) => Miss::LeftOut,
            _ if steps.published_ms.is_some() => Miss::LeftOut,
            // A stored proposal may have no steps, and the summary has only the latest losses. The report still has the cause.
            None if proposal.steps.is_none() => Miss::Reason(String::new()),
            _ => Miss::Unseen,
        })
    }
}

impl Fee {
    /// Records in `observed` whether this block paid the fee recipient. The node's status and alerts are derived from `observed`.
    pub fn report_to(&self, observed: &mut Observations) {
        let loss = match self.outcome {
            FeeOutcome::Unknown => return,
            // That finding follows from the stored checks, and lasts as long as the trust.
            FeeOutcome::Underpaid if self.is_trust_broken() => return,
            FeeOutcome::Paid => None,
            _ if self.is_promise_broken() => {
                Some(FeeLoss::BrokenPromise(self.builder.clone().unwrap_or_default()))
            }
            FeeOutcome::Diverted => Some(FeeLoss::Diverted),
            FeeOutcome::Underpaid => Some(FeeLoss::Underpaid),
            FeeOutcome::Missing => Some(FeeLoss::Missing),
        };
        observed.note_fees(Slot(self.slot), self.builder.as_ref(), loss);
    }
}
