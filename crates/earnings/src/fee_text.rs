//! The check of a block's fees in sentences, for the report, the log and alerts.

use cluster::words::{eth, eth_cut};

use crate::fees::{Fee, FeeOutcome};
use crate::received::{FeeEvidence, UnknownReason};

impl UnknownReason {
    /// What the node lacks, and what the operator can do about it.
    pub fn text(self) -> &'static str {
        match self {
            UnknownReason::BlockNotShown => {
                "No beacon node has told whom the block pays. Check the beacon node, and see another operator's report."
            }
            UnknownReason::PayloadNotShown => {
                "No beacon node has shown the block's payload. Check the beacon node, and see another operator's report."
            }
            UnknownReason::PayloadNotAdopted => {
                "The chain has gone on without the payload, and pays the bid only if enough validators have attested to the block in \
                 time. Look for the bid among the fee recipient's withdrawals of the next epochs."
            }
            UnknownReason::NoExecutionNode => {
                "Only an execution node shows whether a builder's payment has arrived. Name one with --execution-client-rpc-endpoint."
            }
            UnknownReason::ExecutionNodeFailed => {
                "The execution node has not shown the payment's receipt or the fee recipient's balance. Check that the node of \
                 --execution-client-rpc-endpoint answers and is synced."
            }
            UnknownReason::OtherPayments => {
                "The payment cannot be told from the fee recipient's other income and spending. Look at the block in a block explorer."
            }
            UnknownReason::NoOwnBlock => {
                "The builder's block is empty, and this node does not know whether there were fees to earn. See another operator's report."
            }
            UnknownReason::Other => {
                "A newer release has checked the block. Install that release to see the reason."
            }
        }
    }
}

impl Fee {
    /// What the chain shows and who has led the block, in sentences.
    pub fn text(&self) -> String {
        if self.outcome == FeeOutcome::Unknown {
            return self
                .reason
                .map_or("The chain does not show what the block has paid.", UnknownReason::text)
                .to_owned();
        }
        let mut sentences = vec![self.finding()];
        // This node's own block may have had the same false promise.
        if self.outcome.is_fault()
            && !self.is_promise_broken()
            && let Some(gwei) = self.own_block_gwei
        {
            sentences.push(format!("This node's own block would have paid {} ETH.", short_eth(gwei)));
        }
        sentences.push(match &self.leader {
            Some(leader) => format!("It was chosen by {leader}."),
            None => "This node has not seen which operator chose it.".to_owned(),
        });
        sentences.join(" ")
    }

    /// What the operators can do about a fault.
    pub fn remedy(&self) -> &'static str {
        if !self.is_promise_broken() {
            return "Compare with the other operators' `phalanx report`, and ask where the block came from.";
        }
        if self.trusted_gwei.unwrap_or(0) == 0 {
            return "The cluster does not trust this builder, so the promise has not counted. If the builder is listed, you can run \
                    `phalanx suggest builders` without it (docs/operate/mev-boost.md#list-the-builders).";
        }
        "Compare with the other operators' `phalanx report`. Then run `phalanx suggest builders` with less trust in this builder, or \
         without it (docs/operate/mev-boost.md#list-the-builders)."
    }

    fn finding(&self) -> String {
        if self.is_promise_broken() {
            return self.broken_promise();
        }
        let named = self.named_address.map(|address| address.to_string()).unwrap_or_default();
        match (self.outcome, self.evidence, self.paid_gwei) {
            (FeeOutcome::Diverted, FeeEvidence::Transfer | FeeEvidence::Receipt, _) => format!(
                "Its fees go to {named}, and the payment in its last transaction gives the fee recipient nothing."
            ),
            (FeeOutcome::Diverted, ..) => {
                format!("Its fees go to {named}, and the fee recipient gains nothing.")
            }
            (FeeOutcome::Missing, FeeEvidence::EmptyPayload, _) => "It has no transactions.".to_owned(),
            (FeeOutcome::Missing, ..) => "The chain has gone on without its payload.".to_owned(),
            (FeeOutcome::Underpaid, FeeEvidence::Transfer | FeeEvidence::Balance, Some(gwei)) => {
                format!("The fee recipient gets at most {} ETH.", short_eth(gwei))
            }
            (_, _, Some(gwei)) => format!("The fee recipient gets {} ETH.", short_eth(gwei)),
            (_, _, None) => "The fee recipient gets its priority fees.".to_owned(),
        }
    }

    /// The amounts have all their digits, because a promise can be broken by one Gwei.
    fn broken_promise(&self) -> String {
        let builder = self.builder.as_deref().unwrap_or_default();
        let promised = eth(self.promised_gwei.unwrap_or(0));
        let mut promise = format!("The builder {builder} has promised {promised} ETH");
        if let Some(trusted) = self.trusted_gwei
            && trusted > 0
            && Some(trusted) < self.promised_gwei
        {
            promise.push_str(&format!(", of which the cluster trusts {} ETH", eth(trusted)));
        }
        match self.promise_paid_gwei {
            _ if self.outcome == FeeOutcome::Missing => format!(
                "{promise}, but the chain has gone on without the payload. The builder may have withheld it, or the block may have come \
                 too late."
            ),
            Some(paid @ 1..) => format!("{promise}, but the payload pays at most {} ETH.", eth(paid)),
            _ => format!("{promise}, but the payload pays nothing."),
        }
    }
}

fn short_eth(gwei: u64) -> String {
    eth_cut(i64::try_from(gwei).unwrap_or(i64::MAX), 4)
}
