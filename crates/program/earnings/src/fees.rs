//! Checks on chain whether the cluster's blocks paid their fees to the fee recipient.
//!
//! The nodes cannot verify the payment when they sign. Before Gloas, they do not see whom a builder's block pays. From Gloas on, they sign
//! a bid, whose payment may be no more than a promise. Only this later check can detect a leader or a builder that keeps the fees.

use beacon::api::payment::{Bid, Payload};
use cluster::builders::Builder;
use eth::Address;
use eth::containers::gloas::SELF_BUILD;
use serde::{Deserialize, Serialize};

use crate::received::{Bound, Execution, FeeEvidence, Received, UnknownReason};

#[cfg(test)]
mod tests;

/// The minimum value (0.01 ETH) that this node's own block must have to serve as a benchmark for underpayment.
///
/// This node fetches its own block for each proposal, but the cluster may choose another. If the own block is worth at least this much and
/// the chosen block pays less than half of that value, the chosen block counts as underpaid.
const NOTABLE_GWEI: u64 = 10_000_000;

/// The result of checking whether a block's fees reached the fee recipient.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeOutcome {
    Paid,
    /// The fee recipient received less than the builder promised, or less than half the value of the candidate block that this node fetched
    /// for the same slot.
    Underpaid,
    /// The fees went to another address, and the chain shows that the fee recipient received nothing.
    Diverted,
    /// The block earned no fees, although it should have. This happens in two ways:
    ///
    /// - The block's execution payload did not become part of the chain, which is possible from Gloas on.
    /// - The payload has no transactions, although fees were available. The evidence is that this node's beacon node offered a block worth
    ///   at least 0.01 ETH (`NOTABLE_GWEI`) for the same slot.
    Missing,
    /// It is unknown whether the fee recipient was paid: the chain does not show it, or no beacon node returned the data.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The fee check for one of the cluster's blocks: what the fee recipient was owed, what it received, and the evidence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fee {
    pub slot: u64,
    /// The slot's start time, in Unix seconds.
    pub time: u64,
    pub outcome: FeeOutcome,
    /// The fee recipient address in the block itself. In a builder's block this is usually the builder's address.
    pub named_address: Option<Address>,
    /// What the fee recipient received, or `None` if the check found no amount.
    ///
    /// The chain does not always show the exact payment, so this may be a bound. If `outcome` is a fault, such as `Underpaid`, it is
    /// normally an upper bound. The exception is a Gloas builder that provably paid what it promised. The amount is then a lower bound,
    /// even if it is small enough to count as `Underpaid`.
    pub paid_gwei: Option<u64>,
    /// How `paid_gwei` was determined, such as from a transaction receipt or from the fee recipient's balance.
    pub evidence: FeeEvidence,
    /// What the candidate block that this node fetched for the slot would have paid the fee recipient, in Gwei. `None` if this node had no
    /// candidate.
    pub own_block_gwei: Option<u64>,
    /// The operator whose node chose the block as consensus leader, if known. Always `None` if `outcome` is `Unknown`, so that no operator
    /// is blamed without evidence.
    pub leader: Option<String>,
    pub reason: Option<UnknownReason>,
    /// The builder whose bid is in the block (Gloas): its name in the cluster's builder list, or else its on-chain index.
    pub builder: Option<String>,
    /// The value of the builder's bid, which the protocol pays to the fee recipient out of the builder's balance on the beacon chain.
    /// `None` unless the block has a builder's bid (Gloas).
    pub bid_gwei: Option<u64>,
    /// The amount that the builder promised to transfer to the fee recipient within the execution payload. It is in addition to `bid_gwei`,
    /// but the protocol does not enforce it. `None` unless the block has a builder's bid (Gloas).
    pub promised_gwei: Option<u64>,
    /// The part of the builder's promised payment (`promised_gwei`) that the cluster counts when comparing bids. `None` unless the block
    /// has a builder's bid (Gloas).
    ///
    /// A builder can break its promise, so the cluster sets a cap for each builder. This value uses the cap at the time of the fee check,
    /// which runs after the proposal.
    pub trusted_gwei: Option<u64>,
    /// How much the builder paid the fee recipient inside the execution payload, if known. The builder's bid promised to pay
    /// `promised_gwei` in that way.
    pub promise_paid_gwei: Option<u64>,
}

/// Whether the execution payload of a Gloas bid became part of the chain, with the payload's contents if this node has fetched them.
#[derive(Clone, Copy, Debug)]
pub enum BidPayload<'a> {
    /// The bid's execution payload did not become part of the chain, because the following beacon block does not build on it.
    Dropped,
    /// The payload became part of the chain, because the next block builds on it. But this node could not fetch the payload's contents.
    Adopted,
    /// The bid's execution payload became part of the chain, because the following beacon block builds on it, and this node has fetched the
    /// payload. The second field holds the execution client's data about the payload, if a client is configured.
    Shown(&'a Payload, Option<&'a Execution>),
}

impl FeeOutcome {
    pub fn name(self) -> &'static str {
        match self {
            FeeOutcome::Paid => "paid",
            FeeOutcome::Underpaid => "underpaid",
            FeeOutcome::Diverted => "diverted",
            FeeOutcome::Missing => "missing",
            FeeOutcome::Unknown => "unknown",
        }
    }

    /// Returns true if the fees were underpaid, diverted or missing, which the operators need to investigate.
    pub fn is_fault(self) -> bool {
        !matches!(self, FeeOutcome::Paid | FeeOutcome::Unknown)
    }
}

impl Fee {
    /// Checks whether a pre-Gloas block, which contains its payload, paid the fee recipient, and returns `self` with the result filled in.
    /// `recipients` are the valid fee recipients for the block's epoch. `execution` is `None` if no execution client is configured.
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

    /// Checks whether a Gloas block paid the fee recipient. Returns `self` with the outcome, the amounts and the evidence filled in.
    ///
    /// `signer` is the builder that signed the bid, or `None` if no builder on the cluster's list of builders did.
    ///
    /// A bid can promise a payment inside the payload (`execution_payment`). The builder owes that whole amount, even if the cluster
    /// counted only a part of it when comparing bids.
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

    /// Whether the builder failed to pay the part of its promise that the cluster trusted it for.
    ///
    /// On top of its bid's value, a builder can promise an extra payment that the protocol does not enforce. When comparing bids, the
    /// cluster counts that promise only up to a cap for each builder. With a promise of 5 ETH and a cap of 1 ETH, this returns true if the
    /// extra payment was below 1 ETH.
    pub fn is_trust_broken(&self) -> bool {
        self.promise_paid_gwei.is_some_and(|paid| Some(paid) < self.trusted_gwei)
    }

    /// Marks the block's fee payment as unknown, for the given `reason`.
    ///
    /// Also clears `leader`, the operator whose node proposed the block in the cluster's consensus. That operator must not be blamed for
    /// lost fees without evidence.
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

    /// Corrects a `Fee` that was read from the database, so that it blames no operator for an unproven fault.
    ///
    /// A stored check may have the outcome `Diverted` (the fees went to another address) with `FeeEvidence::None`. Such an outcome
    /// becomes `Unknown`. For every unknown outcome, `leader` (the operator who chose the block) is cleared.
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
