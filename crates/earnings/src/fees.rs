//! Whom a block of the cluster has paid, by what the chain shows.
//!
//! Before Gloas the nodes sign a builder's block without seeing whom it pays, so only this check finds a leader or a builder that keeps
//! the fees.

use beacon::api::payment::{Bid, Payload};
use cluster::words::eth_cut;
use eth::Address;
use eth::containers::gloas::SELF_BUILD;
use serde::{Deserialize, Serialize};

use crate::transaction::transfer;

const WEI_PER_GWEI: u128 = 1_000_000_000;

/// An own block that pays less than this, 0.01 ETH, is no evidence that another one pays too little.
const NOTABLE_GWEI: u64 = 10_000_000;

/// What became of a block's fees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeOutcome {
    /// The fee recipient gets them.
    Paid,
    /// It gets less than half of what this node's own block for the slot would have paid.
    Underpaid,
    /// They go to another address, and no payment to the fee recipient shows.
    Diverted,
    /// The block has no payload on the chain, or an empty one although there were fees to earn.
    Missing,
    /// The chain does not show it, or no beacon node has told.
    #[default]
    #[serde(other)]
    Unknown,
}

/// How an amount is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeEvidence {
    /// The fee recipient's balance has risen by so much with the block, without withdrawals.
    Balance,
    /// The block's last transaction sends so much to the fee recipient.
    Transfer,
    /// The beacon chain pays it out of the builder's stake.
    Bid,
    /// The block has no transactions.
    EmptyPayload,
    /// No amount is known.
    #[default]
    #[serde(other)]
    None,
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
    /// What the fee recipient gets, if the chain shows an amount.
    pub paid_gwei: Option<u64>,
    /// How that is known.
    pub evidence: FeeEvidence,
    /// What this node's own block for the slot would have paid, if it had one.
    pub own_block_gwei: Option<u64>,
    /// The operator whose node has chosen the block, if this node has seen that.
    pub leader: Option<String>,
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

impl FeeEvidence {
    /// The name in text and JSON.
    pub fn name(self) -> &'static str {
        match self {
            FeeEvidence::Balance => "balance",
            FeeEvidence::Transfer => "transfer",
            FeeEvidence::Bid => "bid",
            FeeEvidence::EmptyPayload => "empty_payload",
            FeeEvidence::None => "none",
        }
    }
}

impl Fee {
    /// Judges a block with its payload. `recipients` may be paid in its epoch. `gained_wei` is how their balances have changed with the
    /// block, if an execution node has told.
    ///
    /// A recipient that passes its income on gains nothing, so the greater of the gain and the transfer counts.
    #[must_use]
    pub fn of_payload(self, payload: &Payload, recipients: &[Address], gained_wei: Option<i128>) -> Fee {
        let gwei = |wei: u128| u64::try_from(wei / WEI_PER_GWEI).unwrap_or(u64::MAX);
        let withdrawn = payload.withdrawals.iter().filter(|one| recipients.contains(&one.address));
        let withdrawn = withdrawn.fold(0, |sum: u64, one| sum.saturating_add(one.amount));
        let gained = gained_wei.map(|wei| gwei(wei.max(0).unsigned_abs()).saturating_sub(withdrawn));
        let sent = payload.last_transaction.as_deref().and_then(transfer);
        let sent = sent.filter(|(to, _)| recipients.contains(to)).map(|(_, wei)| gwei(wei));
        let is_named = recipients.contains(&payload.fee_recipient);
        // Beside priority fees of unknown size, a transfer is not the amount.
        let amounts = [(gained, FeeEvidence::Balance), (sent.filter(|_| !is_named), FeeEvidence::Transfer)];
        let best = amounts
            .into_iter()
            .filter_map(|(gwei, evidence)| Some((gwei?, evidence)))
            .max_by_key(|(gwei, _)| *gwei);
        let (outcome, paid) = match best {
            _ if payload.last_transaction.is_none() => {
                let outcome = if self.is_too_little(0) { FeeOutcome::Missing } else { FeeOutcome::Paid };
                (outcome, Some((0, FeeEvidence::EmptyPayload)))
            }
            _ if is_named => (FeeOutcome::Paid, best.filter(|(gwei, _)| *gwei > 0)),
            Some((gwei @ 1.., _)) => (self.outcome_of(gwei), best),
            _ => (FeeOutcome::Diverted, gained.map(|gwei| (gwei, FeeEvidence::Balance))),
        };
        self.with(outcome, payload.fee_recipient, paid)
    }

    /// Judges a block of Gloas. `is_payload_adopted` tells whether the next block builds on its payload.
    #[must_use]
    pub fn of_bid(self, bid: &Bid, recipients: &[Address], is_payload_adopted: bool) -> Fee {
        let (outcome, paid) = match () {
            // The nodes have seen whom that payload pays before they signed it.
            () if bid.builder_index == SELF_BUILD && is_payload_adopted => (FeeOutcome::Paid, None),
            () if bid.builder_index == SELF_BUILD => (FeeOutcome::Missing, None),
            () if !recipients.contains(&bid.fee_recipient) => {
                (FeeOutcome::Diverted, Some((0, FeeEvidence::Bid)))
            }
            // Without its payload a bid is paid only if enough validators have voted for the block in time.
            () if bid.execution_payment > 0 || !is_payload_adopted => {
                (FeeOutcome::Unknown, Some((bid.value, FeeEvidence::Bid)))
            }
            () => (self.outcome_of(bid.value), Some((bid.value, FeeEvidence::Bid))),
        };
        self.with(outcome, bid.fee_recipient, paid)
    }

    fn with(self, outcome: FeeOutcome, named: Address, paid: Option<(u64, FeeEvidence)>) -> Fee {
        let (paid_gwei, evidence) = paid.unzip();
        Fee { outcome, named_address: Some(named), paid_gwei, evidence: evidence.unwrap_or_default(), ..self }
    }

    fn outcome_of(&self, gwei: u64) -> FeeOutcome {
        if self.is_too_little(gwei) { FeeOutcome::Underpaid } else { FeeOutcome::Paid }
    }

    fn is_too_little(&self, gwei: u64) -> bool {
        self.own_block_gwei.is_some_and(|own| own >= NOTABLE_GWEI && gwei < own / 2)
    }

    /// What the chain shows and who has led the block, in sentences.
    pub fn text(&self) -> String {
        let eth = |gwei: u64| eth_cut(i64::try_from(gwei).unwrap_or(i64::MAX), 4);
        let named = self.named_address.map(|address| address.to_string()).unwrap_or_default();
        let found = match (self.outcome, self.evidence, self.paid_gwei) {
            (FeeOutcome::Paid | FeeOutcome::Underpaid, _, Some(gwei)) => {
                format!("The fee recipient gets {} ETH.", eth(gwei))
            }
            (FeeOutcome::Paid | FeeOutcome::Underpaid, _, None) => {
                "The fee recipient gets its priority fees.".to_owned()
            }
            (FeeOutcome::Diverted, FeeEvidence::None, _) => format!(
                "Its fees go to {named}, and its last transaction pays the fee recipient nothing. A payment through a contract shows only \
                 if the execution node of --execution-client-rpc-endpoint answers."
            ),
            (FeeOutcome::Diverted, ..) => {
                format!("Its fees go to {named}, and the fee recipient gains nothing.")
            }
            (FeeOutcome::Missing, FeeEvidence::EmptyPayload, _) => "It has no transactions.".to_owned(),
            (FeeOutcome::Missing, ..) => "The chain has gone on without its payload.".to_owned(),
            (FeeOutcome::Unknown, FeeEvidence::Bid, _) => {
                "The chain does not show that the builder pays all that it has promised.".to_owned()
            }
            (FeeOutcome::Unknown, ..) => "No beacon node has told whom it pays.".to_owned(),
        };
        let own = self.own_block_gwei.filter(|_| self.outcome.is_fault());
        let own = own
            .map(|gwei| format!(" This node's own block would have paid {} ETH.", eth(gwei)))
            .unwrap_or_default();
        match &self.leader {
            Some(leader) => format!("{found}{own} It was chosen by {leader}."),
            None => format!("{found}{own} This node has not seen which operator chose it."),
        }
    }
}

#[cfg(test)]
mod tests {
    use beacon::api::payment::Withdrawal;

    use super::FeeEvidence as By;
    use super::FeeOutcome::{Diverted, Missing, Paid, Underpaid, Unknown};
    use super::*;

    const OURS: Address = Address([1; 20]);
    const FORMER: Address = Address([2; 20]);
    const OTHER: Address = Address([3; 20]);
    const OWN: u64 = 40_000_000;

    fn sending(to: Address, gwei: u64) -> Option<Vec<u8>> {
        let value = alloy_rlp::encode(u128::from(gwei) * WEI_PER_GWEI);
        let fields = [&[1, 1, 1, 1, 1, 0x94][..], &to.0, &value].concat();
        Some([&[2, 0xc0 + fields.len() as u8][..], &fields].concat())
    }

    #[test]
    fn a_payload_pays_by_its_name_by_its_last_transaction_or_by_the_balance() {
        // Whom it names, its last transaction, the gain with a withdrawal of 5 Gwei, the own block, and the result.
        for (named, last, gained, own, expected) in [
            (OURS, sending(OTHER, 9), None, OWN, (Paid, None, By::None)),
            (FORMER, sending(OURS, 9), Some(-7), OWN, (Paid, None, By::None)),
            (OURS, sending(OTHER, 9), Some(12), OWN, (Paid, Some(7), By::Balance)),
            (OURS, None, None, OWN, (Missing, Some(0), By::EmptyPayload)),
            (OTHER, None, None, NOTABLE_GWEI - 1, (Paid, Some(0), By::EmptyPayload)),
            (OTHER, sending(OURS, OWN / 2), None, OWN, (Paid, Some(OWN / 2), By::Transfer)),
            (OTHER, sending(OURS, OWN / 2 - 1), None, OWN, (Underpaid, Some(OWN / 2 - 1), By::Transfer)),
            (OTHER, sending(OURS, OWN), Some(0), OWN, (Paid, Some(OWN), By::Transfer)),
            (OTHER, sending(OTHER, OWN), Some(i128::from(OWN) + 5), OWN, (Paid, Some(OWN), By::Balance)),
            (OTHER, sending(OTHER, OWN), Some(5), 0, (Diverted, Some(0), By::Balance)),
            (OTHER, sending(OTHER, OWN), None, 0, (Diverted, None, By::None)),
            (OTHER, sending(OURS, 0), None, 0, (Diverted, None, By::None)),
        ] {
            let withdrawals = [OURS, OTHER].map(|address| Withdrawal { address, amount: 5 }).to_vec();
            let payload =
                Payload { fee_recipient: named, last_transaction: last, withdrawals, ..Payload::default() };
            let fee = Fee { own_block_gwei: Some(own), ..Fee::default() };
            let fee =
                fee.of_payload(&payload, &[FORMER, OURS], gained.map(|gwei: i128| gwei * 1_000_000_000));
            assert_eq!((fee.outcome, fee.paid_gwei, fee.evidence), expected, "{payload:?} {gained:?}");
        }
    }

    #[test]
    fn a_bid_pays_what_the_chain_enforces_and_an_own_payload_only_if_it_is_adopted() {
        for (builder_index, fee_recipient, value, execution_payment, is_adopted, expected) in [
            (SELF_BUILD, OURS, 0, 0, true, Paid),
            (SELF_BUILD, OURS, 0, 0, false, Missing),
            (7, OURS, OWN, 0, true, Paid),
            (7, OURS, OWN, 0, false, Unknown),
            (7, OURS, 1, 0, true, Underpaid),
            (7, OURS, 1, OWN, true, Unknown),
            (7, OTHER, OWN, 0, true, Diverted),
        ] {
            let bid = Bid { builder_index, fee_recipient, value, execution_payment, ..Bid::default() };
            let fee = Fee { own_block_gwei: Some(OWN), ..Fee::default() }.of_bid(&bid, &[OURS], is_adopted);
            assert_eq!(fee.outcome, expected, "{bid:?}");
        }
    }
}
