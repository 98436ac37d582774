//! Whom a block of the cluster has paid, by what the chain shows.
//!
//! Before Gloas the nodes sign a builder's block without seeing whom it pays. From Gloas on they sign a bid, which may only promise its
//! payment. So only this check finds a leader or a builder that keeps the fees.

use beacon::api::payment::{Bid, Payload};
use cluster::builders::Builder;
use eth::Address;
use eth::containers::gloas::SELF_BUILD;
use serde::{Deserialize, Serialize};

use crate::received::{Bound, Execution, FeeEvidence, Received, UnknownReason};

#[cfg(test)]
mod tests;

/// An own block that pays less than this, 0.01 ETH, is no evidence that another one pays too little.
const NOTABLE_GWEI: u64 = 10_000_000;

/// What became of a block's fees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeOutcome {
    /// The fee recipient gets them.
    Paid,
    /// It gets less than the builder has promised, or less than half of what this node's own block for the slot would have paid.
    Underpaid,
    /// They go to another address, and the chain shows that the fee recipient gets nothing.
    Diverted,
    /// The block has no payload on the chain, or an empty one although there were fees to earn.
    Missing,
    /// The chain does not show it, or no beacon node has told.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The check of one block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fee {
    /// The block's slot.
    pub slot: u64,
    /// When that began.
    pub time: u64,
    /// What became of the fees.
    pub outcome: FeeOutcome,
    /// The address that the block itself names for its fees. In a builder's block that is usually the builder's.
    pub named_address: Option<Address>,
    /// What the fee recipient gets, if the chain shows an amount. For a fault, this is the most that can have arrived.
    pub paid_gwei: Option<u64>,
    /// How that is known.
    pub evidence: FeeEvidence,
    /// What this node's own block for the slot would have paid, if it had one.
    pub own_block_gwei: Option<u64>,
    /// The operator whose node has chosen the block, if this node has seen that. An unknown outcome names nobody.
    pub leader: Option<String>,
    /// Why the outcome is unknown.
    pub reason: Option<UnknownReason>,
    /// The builder whose bid the block has: its name in the cluster's list, or else its index on the chain (Gloas).
    pub builder: Option<String>,
    /// What that bid pays from the builder's stake.
    pub bid_gwei: Option<u64>,
    /// What the builder has promised to pay inside the payload, on top of that.
    pub promised_gwei: Option<u64>,
    /// How much of the promise the cluster trusted at the time of the check.
    pub trusted_gwei: Option<u64>,
    /// What the payload has paid towards the promise, if that is known.
    pub promise_paid_gwei: Option<u64>,
}

/// What became of the payload of a bid.
#[derive(Clone, Copy, Debug)]
pub enum BidPayload<'a> {
    /// The next block does not build on the payload.
    Dropped,
    /// The next block builds on the payload, whose content the node has not seen.
    Adopted,
    /// The next block builds on this payload. The execution node, if there is one, has shown that of it.
    Shown(&'a Payload, Option<&'a Execution>),
}

impl FeeOutcome {
    /// The name in text, JSON and metrics.
    pub fn name(self) -> &'static str {
        match self {
            FeeOutcome::Paid => "paid",
            FeeOutcome::Underpaid => "underpaid",
            FeeOutcome::Diverted => "diverted",
            FeeOutcome::Missing => "missing",
            FeeOutcome::Unknown => "unknown",
        }
    }

    /// Whether the operators have to look into it.
    pub fn is_fault(self) -> bool {
        !matches!(self, FeeOutcome::Paid | FeeOutcome::Unknown)
    }
}

impl Fee {
    /// Judges a block with its payload. `recipients` may be paid in its epoch. `execution` is `None` without an execution node.
    #[must_use]
    pub fn of_payload(self, payload: &Payload, recipients: &[Address], execution: Option<&Execution>) -> Fee {
        let fee = Fee { named_address: Some(payload.fee_recipient), ..self };
        let is_named = recipients.contains(&payload.fee_recipient);
        let received = Received::of(payload, recipients, fee.time, execution);
        if payload.transactions.is_empty() {
            if fee.is_too_little(0) {
                return fee.with_bound(FeeOutcome::Missing, received.payment);
            }
            if is_named || fee.own_block_gwei.is_some() {
                return fee.with_bound(FeeOutcome::Paid, received.payment);
            }
            return fee.unknown(received.reason);
        }
        // The chain itself gives the priority fees to the address that a payload names.
        if is_named {
            return match received.priority_fees {
                Some(fees) => fee.with_bound(FeeOutcome::Paid, fees),
                None => Fee { outcome: FeeOutcome::Paid, ..fee },
            };
        }
        if !received.payment.is_nothing() && !fee.is_too_little(received.payment.gwei()) {
            return fee.with_bound(FeeOutcome::Paid, received.payment);
        }
        match received.most {
            Some(most) if most.is_nothing() => fee.with_bound(FeeOutcome::Diverted, most),
            Some(most) if fee.is_too_little(most.gwei()) => fee.with_bound(FeeOutcome::Underpaid, most),
            _ => fee.unknown(received.reason),
        }
    }

    /// Judges a block of Gloas. `signer` is the listed builder whose key has signed the bid.
    ///
    /// A builder owes its whole promise, also beyond the cluster's trust. The trust only limits what a promise counts for in a choice.
    #[must_use]
    pub fn of_bid(
        self,
        bid: &Bid,
        signer: Option<&Builder>,
        recipients: &[Address],
        payload: BidPayload<'_>,
    ) -> Fee {
        let fee = Fee { named_address: Some(bid.fee_recipient), ..self };
        if bid.builder_index == SELF_BUILD {
            // The nodes have seen whom an own payload pays before they signed it.
            return match payload {
                BidPayload::Dropped => Fee { outcome: FeeOutcome::Missing, ..fee },
                _ => Fee { outcome: FeeOutcome::Paid, ..fee },
            };
        }
        let fee = Fee {
            builder: Some(signer.map_or_else(|| bid.builder_index.to_string(), Builder::name)),
            bid_gwei: Some(bid.value),
            promised_gwei: Some(bid.execution_payment),
            trusted_gwei: Some(signer.map_or(0, |builder| builder.trusted_gwei.min(bid.execution_payment))),
            ..fee
        };
        if !recipients.contains(&bid.fee_recipient) {
            return fee.with_amount(FeeOutcome::Diverted, 0, FeeEvidence::Bid);
        }
        let has_promise = bid.execution_payment > 0;
        match payload {
            BidPayload::Dropped if has_promise => {
                Fee { outcome: FeeOutcome::Missing, promise_paid_gwei: Some(0), ..fee }
            }
            // Without its payload a bid is paid only if enough validators have attested to the block in time.
            BidPayload::Dropped => fee.unknown(UnknownReason::PayloadNotAdopted),
            _ if !has_promise => {
                let outcome = fee.outcome_of(bid.value);
                fee.with_amount(outcome, bid.value, FeeEvidence::Bid)
            }
            BidPayload::Adopted => fee
                .with_amount(FeeOutcome::Unknown, bid.value, FeeEvidence::Bid)
                .unknown(UnknownReason::PayloadNotShown),
            BidPayload::Shown(payload, execution) => {
                let received = Received::of(payload, recipients, fee.time, execution);
                fee.of_promise(bid, &received)
            }
        }
    }

    fn of_promise(self, bid: &Bid, received: &Received) -> Fee {
        let with_stake = |paid: Bound| bid.value.saturating_add(paid.gwei());
        let proven = received.towards_promise(bid.execution_payment);
        let (outcome, paid) = match received.most {
            _ if proven.gwei() >= bid.execution_payment => (self.outcome_of(with_stake(proven)), proven),
            Some(most) if most.gwei() < bid.execution_payment => (FeeOutcome::Underpaid, most),
            _ => {
                return self
                    .with_amount(FeeOutcome::Unknown, bid.value, FeeEvidence::Bid)
                    .unknown(received.reason);
            }
        };
        Fee { promise_paid_gwei: Some(paid.gwei()), ..self }.with_amount(
            outcome,
            with_stake(paid),
            paid.evidence,
        )
    }

    /// Whether the chain shows that the builder has paid less than it has promised.
    pub fn is_promise_broken(&self) -> bool {
        self.promise_paid_gwei.is_some_and(|paid| Some(paid) < self.promised_gwei)
    }

    /// Whether the builder has not even paid that part of its promise on which the cluster has relied.
    pub fn is_trust_broken(&self) -> bool {
        self.promise_paid_gwei.is_some_and(|paid| Some(paid) < self.trusted_gwei)
    }

    /// The same block with an unknown outcome.
    #[must_use]
    pub fn unknown(self, reason: UnknownReason) -> Fee {
        Fee { outcome: FeeOutcome::Unknown, reason: Some(reason), leader: None, ..self }
    }

    fn with_bound(self, outcome: FeeOutcome, paid: Bound) -> Fee {
        self.with_amount(outcome, paid.gwei(), paid.evidence)
    }

    fn with_amount(self, outcome: FeeOutcome, paid_gwei: u64, evidence: FeeEvidence) -> Fee {
        Fee { outcome, paid_gwei: Some(paid_gwei), evidence, ..self }
    }

    /// Leaves out what nothing shows: a leader of an unknown outcome, and the `diverted` that release 0.3.0 has stored without evidence.
    #[must_use]
    pub fn without_guesses(self) -> Fee {
        match (self.outcome, self.evidence) {
            (FeeOutcome::Unknown, _) | (FeeOutcome::Diverted, FeeEvidence::None) => {
                Fee { outcome: FeeOutcome::Unknown, leader: None, ..self }
            }
            _ => self,
        }
    }

    fn outcome_of(&self, gwei: u64) -> FeeOutcome {
        if self.is_too_little(gwei) { FeeOutcome::Underpaid } else { FeeOutcome::Paid }
    }

    fn is_too_little(&self, gwei: u64) -> bool {
        self.own_block_gwei.is_some_and(|own| own >= NOTABLE_GWEI && gwei < own / 2)
    }
}
