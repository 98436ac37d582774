//! Describes whether a proposed block paid the fee recipient what it was owed. The sentences are used in `phalanx report`, the log and
//! alerts.

use cluster::words::{eth, eth_cut};

use crate::fees::{Fee, FeeOutcome};
use crate::received::{FeeEvidence, UnknownReason};

impl UnknownReason {
    /// Explains why the fees could not be checked, and what the operator can do about it.
    pub fn text(self) -> &'static str {
        match self {
            UnknownReason::BlockNotShown => {
                "No beacon node reported the block's fee recipient. Check the beacon node, and compare with another operator's report."
            }
            UnknownReason::PayloadNotShown => {
                "No beacon node returned the block's payload. Check the beacon node, and compare with another operator's report."
            }
            UnknownReason::PayloadNotAdopted => {
                "The chain continued without the payload, so the bid is paid only if enough validators attested to the block in time. \
                 Look for the bid in the fee recipient's withdrawals over the next few epochs."
            }
            UnknownReason::NoExecutionNode => {
                "Verifying a builder's payment requires an execution client. Set one with --execution-client-rpc-endpoint."
            }
            UnknownReason::ExecutionNodeFailed => {
                "The execution client did not return the payment receipt or the fee recipient's balance. Check that \
                 --execution-client-rpc-endpoint is reachable and synced."
            }
            UnknownReason::OtherPayments => {
                "The fee recipient has other transactions in the block, or is a contract that may pass payments on, so its balance does \
                 not show the payment. Check the block in a block explorer."
            }
            UnknownReason::NoOwnBlock => {
                "The builder's block is empty, and this node cannot tell whether any fees were available. Compare with another \
                 operator's report."
            }
            UnknownReason::Other => {
                "This block was checked by a newer Phalanx release. Install that release to see the reason."
            }
        }
    }
}

impl Fee {
    /// Describes what the block paid, and which operator's node proposed the block to the cluster as consensus leader.
    pub fn text(&self) -> String {
        if self.outcome == FeeOutcome::Unknown {
            return self
                .reason
                .map_or("The block's payment cannot be determined from the chain.", UnknownReason::text)
                .to_owned();
        }
        let mut sentences = vec![self.finding()];
        // This node's own block may have had the same false promise.
        if self.outcome.is_fault()
            && !self.is_promise_broken()
            && let Some(gwei) = self.own_block_gwei
        {
            sentences.push(format!("A locally built block would have paid {} ETH.", short_eth(gwei)));
        }
        sentences.push(match &self.leader {
            Some(leader) => format!("The block was chosen by {leader}."),
            None => "This node did not see which operator chose the block.".to_owned(),
        });
        sentences.join(" ")
    }

    /// Returns the next step for the operators after a block's fees were underpaid, sent to another address, or not earned at all.
    pub fn advice(&self) -> &'static str {
        if !self.is_promise_broken() {
            return "Compare with the other operators' `phalanx report`, and ask where the block came from.";
        }
        if self.trusted_gwei.unwrap_or(0) == 0 {
            return "The cluster does not trust this builder, so its promised payment was not counted. If it is on the cluster's builder \
                list, you can remove it with `phalanx suggest builders` (docs/operate/mev-boost.md#list-the-builders).";
        }
        "Compare with the other operators' `phalanx report`. Then run `phalanx suggest builders` to lower your trust in this builder \
         or remove it (docs/operate/mev-boost.md#list-the-builders)."
    }

    fn finding(&self) -> String {
        if self.is_promise_broken() {
            return self.broken_promise();
        }
        let named = self.named_address.map(|address| address.to_string()).unwrap_or_default();
        match (self.outcome, self.evidence, self.paid_gwei) {
            (FeeOutcome::Diverted, FeeEvidence::Transfer | FeeEvidence::Receipt, _) => format!(
                "The block's fees went to {named}, and its final transaction paid nothing to the fee recipient."
            ),
            (FeeOutcome::Diverted, ..) => {
                format!("The block's fees went to {named}, and the fee recipient received nothing.")
            }
            (FeeOutcome::Missing, FeeEvidence::EmptyPayload, _) => {
                "The block has no transactions.".to_owned()
            }
            (FeeOutcome::Missing, ..) => "The chain continued without the block's payload.".to_owned(),
            (FeeOutcome::Underpaid, FeeEvidence::Transfer | FeeEvidence::Balance, Some(gwei)) => {
                format!("The fee recipient received at most {} ETH.", short_eth(gwei))
            }
            (_, _, Some(gwei)) => format!("The fee recipient received {} ETH.", short_eth(gwei)),
            (_, _, None) => "The fee recipient received the block's priority fees.".to_owned(),
        }
    }

    /// Describes a builder's broken payment promise. Amounts are not rounded, because the shortfall may be a single Gwei.
    fn broken_promise(&self) -> String {
        let builder = self.builder.as_deref().unwrap_or_default();
        let promised = eth(self.promised_gwei.unwrap_or(0));
        let mut promise = format!("The builder {builder} promised {promised} ETH");
        if let Some(trusted) = self.trusted_gwei
            && trusted > 0
            && Some(trusted) < self.promised_gwei
        {
            promise.push_str(&format!(", of which the cluster trusted {} ETH", eth(trusted)));
        }
        match self.promise_paid_gwei {
            _ if self.outcome == FeeOutcome::Missing => format!(
                "{promise}, but the chain continued without the payload. The builder may have withheld it, or the block may have been \
                 late."
            ),
            Some(paid @ 1..) => format!("{promise}, but the payload paid at most {} ETH.", eth(paid)),
            _ => format!("{promise}, but the payload paid nothing."),
        }
    }
}

fn short_eth(gwei: u64) -> String {
    eth_cut(i64::try_from(gwei).unwrap_or(i64::MAX), 4)
}
