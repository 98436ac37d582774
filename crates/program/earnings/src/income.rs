//! Updates a block's execution reward with what the fee recipient actually received on chain. Until that check, the earnings use the value
//! that the beacon node reported. If the recipient got less than it was owed, the difference is recorded as a loss.
//!
//! The database stores the reported value and the check's result separately, and they are joined when read. So they can be stored in any
//! order, and a reorg can replace either.

use crate::accounts::LARGEST_PAYLOAD;
use crate::causes::{FEES_DIVERTED, FEES_MISSING, FEES_UNDERPAID};
use crate::fees::{Fee, FeeOutcome};
use crate::figures::{Loss, PaidDuty, Proposal, Totals};
use crate::received::FeeEvidence;

/// A block proposal from the earnings database. `fee` is the on-chain check of what its fee recipient received, or `None` if no check is
/// stored.
pub(crate) struct Block {
    pub(crate) forecast: Proposal,
    pub(crate) fee: Option<Fee>,
}

impl Block {
    /// Returns the record of this block proposal, with its best known execution reward. That is the payment to the fee recipient found on
    /// chain, if there is one, and otherwise the beacon node's prediction.
    pub(crate) fn proposal(&self) -> Proposal {
        let forecast = self.forecast.clone();
        let Some(fee) = &self.fee else { return forecast };

        let (gwei, is_verified) = match (fee.outcome, fee.paid_gwei) {
            // The prediction has only the part that the chain enforces.
            (FeeOutcome::Unknown, _) if let Some(promised @ 1..) = fee.promised_gwei => {
                return Proposal {
                    execution_gwei: unchecked_promise_gwei(fee, promised).map(amount),
                    is_execution_estimated: true,
                    is_execution_verified: false,
                    ..forecast
                };
            }
            (FeeOutcome::Unknown, _) | (FeeOutcome::Paid, None) => return forecast,
            // A transaction that offers a payment may have failed.
            (_, Some(gwei)) => (gwei, gwei == 0 || fee.evidence != FeeEvidence::Transfer),
            // Without the payload, the chain may or may not take the bid from the builder's stake.
            (_, None) => {
                let gwei = fee.bid_gwei.unwrap_or(0);
                (gwei, gwei == 0)
            }
        };
        Proposal {
            execution_gwei: Some(amount(gwei)),
            is_execution_estimated: !is_verified,
            is_execution_verified: is_verified,
            ..forecast
        }
    }

    /// Returns the fees that the fee recipient was owed for this block but did not receive. `None` if the fees were paid, or if the payment
    /// is unchecked or unknown.
    ///
    /// A builder's bid can promise any sum, but the cluster relies on a promise only up to a cap for that builder. If the builder breaks
    /// its promise, the loss is measured against the capped amount (`trusted_gwei`).
    pub(crate) fn loss(&self) -> Option<Loss> {
        let fee = self.fee.as_ref()?;
        let reason = match fee.outcome {
            FeeOutcome::Paid | FeeOutcome::Unknown => return None,
            FeeOutcome::Underpaid => FEES_UNDERPAID,
            FeeOutcome::Diverted => FEES_DIVERTED,
            FeeOutcome::Missing => FEES_MISSING,
        };

        // Anybody can promise any sum, so only the part that the cluster has relied on is lost.
        let (due, paid) = if fee.is_promise_broken() {
            (fee.trusted_gwei, fee.promise_paid_gwei)
        } else {
            (fee.own_block_gwei.or(fee.bid_gwei), fee.paid_gwei)
        };
        Some(Loss {
            slot: self.forecast.slot,
            time: self.forecast.time,
            duty: PaidDuty::Block,
            count: 1,
            validator: Some(self.forecast.validator),
            lost_gwei: amount(due.unwrap_or(0).saturating_sub(paid.unwrap_or(0))),
            reason: reason.to_owned(),
            missing: Vec::new(),
        })
    }

    /// Updates `totals` with the result of this block's fee check.
    ///
    /// `totals` must already include the block's execution reward as the beacon node predicted it. If the check found the actual payment on
    /// chain, the payment replaces the prediction. If the fee recipient got less than it was owed, the shortfall is added to the lost fees.
    pub(crate) fn correct(&self, totals: &mut Totals) {
        let forecast = self.forecast.execution_gwei.unwrap_or(0);
        totals.add(fees_of(&self.forecast, forecast.saturating_neg()));

        let checked = self.proposal();
        totals.add(Totals {
            lost_fees_gwei: self.loss().map_or(0, |loss| loss.lost_gwei),
            blocks_with_unknown_fees: (!checked.is_missed && checked.execution_gwei.is_none()).into(),
            ..fees_of(&checked, checked.execution_gwei.unwrap_or(0))
        });
    }
}

/// Estimates the payment of a bid whose promise could not be checked. Anybody can promise any sum, so only a trusted builder's plausible
/// promise counts. Returns `None` if that leaves nothing to go by.
fn unchecked_promise_gwei(fee: &Fee, promised: u64) -> Option<u64> {
    let is_credible = fee.trusted_gwei > Some(0) && promised <= LARGEST_PAYLOAD;
    let gwei = fee.bid_gwei.unwrap_or(0).saturating_add(if is_credible { promised } else { 0 });
    (gwei > 0).then_some(gwei)
}

/// Returns a `Totals` that is zero except for an execution reward of `gwei`. The field depends on how certain the proposal's reward is:
///
/// - Only estimated: `execution_estimated_gwei`.
/// - Reported by the beacon node: `execution_reported_gwei`.
/// - Verified on chain: both `execution_reported_gwei` and `verified_fees_gwei`.
fn fees_of(proposal: &Proposal, gwei: i64) -> Totals {
    if proposal.is_execution_estimated {
        return Totals { execution_estimated_gwei: gwei, ..Totals::default() };
    }
    let verified_fees_gwei = if proposal.is_execution_verified { gwei } else { 0 };
    Totals { execution_reported_gwei: gwei, verified_fees_gwei, ..Totals::default() }
}

fn amount(gwei: u64) -> i64 {
    i64::try_from(gwei).unwrap_or(i64::MAX)
}
