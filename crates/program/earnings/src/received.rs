//! Determines how much an execution payload paid the fee recipient.
//!
//! The exact amount is not always visible. A transfer in the payload may have failed, and the recipient's balance also changes with
//! unrelated income and spending. So this module computes a lower and an upper bound. The lower bound can prove that the recipient was paid
//! enough, and the upper bound that it was paid too little.

use beacon::api::payment::Payload;
use eth::Address;
use serde::{Deserialize, Serialize};

use crate::transaction::Transaction;

const WEI_PER_GWEI: u128 = 1_000_000_000;

/// How this node determined the amount that a block paid the fee recipient, such as from a receipt or a balance change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FeeEvidence {
    /// The evidence is the fee recipient's balance: its increase in this block, excluding withdrawals, shows the amount paid.
    Balance,
    /// The evidence is the receipt of the block's last transaction, in which a builder pays the fee recipient. The receipt shows whether
    /// that transaction succeeded.
    Receipt,
    /// The amount is the sum of the transactions in the block that send ETH to the fee recipient. Such a transaction may have failed, so
    /// the sum is only an upper bound.
    ///
    /// An upper bound cannot prove that the fees were paid. But stored fee checks may have the outcome `Paid`
    /// on this evidence alone.
    Transfer,
    /// The amount paid was derived from the builder's bid. The beacon chain itself pays the bid's value out of the builder's stake.
    Bid,
    /// The amount paid is known to be zero, because the block has no transactions.
    EmptyPayload,
    /// There is no evidence of how much the fee recipient was paid.
    #[default]
    #[serde(other)]
    None,
}

/// Why the node cannot determine what a block paid the fee recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnknownReason {
    /// No beacon node returned a block that the fee check needs. The check always needs the cluster's block. From Gloas on it also needs
    /// the next block, which shows whether the payload became part of the chain.
    BlockNotShown,
    /// The execution payload of the cluster's Gloas block is on the chain, because the following block builds on it. But no beacon node
    /// returned that payload.
    PayloadNotShown,
    /// It is unknown whether the builder's bid was paid, because the next block skipped the payload of the cluster's block (Gloas). The bid
    /// for a skipped payload is paid only if enough validators attested to the block in time. This node does not check those attestations.
    PayloadNotAdopted,
    NoExecutionNode,
    /// The execution client did not return the receipt or the balances.
    ExecutionNodeFailed,
    /// The fee recipient is a contract, or has other income or spending in the block, so its balance change does not show how much the payload paid it.
    OtherPayments,
    /// The builder's payload is empty, and this node fetched no block of its own for that slot to compare it with. So it cannot tell
    /// whether the builder withheld fees, or whether there were none to earn.
    NoOwnBlock,
    /// A reason stored by a newer release, which this one does not recognise.
    #[serde(other)]
    Other,
}

/// Receipt and balance data from the execution client, used to verify what a payload paid the fee recipient.
#[derive(Clone, Debug, Default)]
pub struct Execution {
    /// Whether the payload's last transaction succeeded, or `None` without its receipt. A builder usually pays the fee recipient in that
    /// transaction.
    pub has_last_succeeded: Option<bool>,
    /// The payload's effect on each fee recipient's account, if known.
    pub accounts: Option<Vec<AccountChange>>,
}

#[derive(Clone, Copy, Debug)]
pub struct AccountChange {
    pub address: Address,
    /// The account's balance after the payload minus its balance before, in Wei.
    pub wei: i128,
    /// Whether the account's nonce changed, which means that it probably spent something.
    pub has_sent: bool,
    /// Whether the account may have code that passes its income on. Its balance is then no upper bound on that income.
    pub may_pay_out: bool,
}

/// A lower or upper bound on what a payload paid the fee recipient, and the source of that figure, such as a receipt or a balance change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bound {
    wei: u128,
    pub(crate) evidence: FeeEvidence,
}

/// Lower and upper bounds on what a payload paid the fee recipient.
#[derive(Debug)]
pub(crate) struct Received {
    /// What the payload's last transaction paid the fee recipient, as proven by its receipt or by the recipient's balance. Zero if neither
    /// proves a payment.
    ///
    /// Builders pay in the last transaction. The recipient may have received more in other ways, so this is a lower bound.
    pub(crate) payment: Bound,
    /// The priority fees that the validator's fee recipient earned. They are taken to be the part of its balance increase that transfers
    /// and withdrawals do not explain.
    ///
    /// `None` if the payload sends its priority fees to another address, or if the balance is unknown. Also `None` unless that part is
    /// positive and no more than the block's transactions can have paid in fees.
    pub(crate) priority_fees: Option<Bound>,
    /// The fee recipient's balance increase, minus withdrawals and transfers from all but the last transaction. A builder's payment would
    /// show up here, but so would unrelated income.
    ///
    /// `None` if the balance is unknown or the result would be negative. Also `None` if the builder seems not to have paid: the last
    /// transaction failed, and the block's priority fees go to another address.
    unexplained: Option<Bound>,
    /// An upper bound on what the fee recipient received from this payload, as transfers or priority fees. `None` if the available data
    /// gives no bound.
    pub(crate) most: Option<Bound>,
    /// Why the exact amount paid is unknown, such as a missing execution client. Used only if this struct's lower and upper bounds cannot
    /// show whether the fee recipient was paid enough.
    pub(crate) reason: UnknownReason,
}

/// The total amount by which one block raised the balances of a validator's fee recipients, in Wei and excluding withdrawals. A validator
/// has more than one valid fee recipient for a short time after the address is changed.
#[derive(Clone, Copy)]
struct Gain {
    wei: u128,
    /// Whether a fee recipient also spent funds in the block. If so, `wei` may understate its income.
    has_spent: bool,
    may_have_paid_out: bool,
}

impl FeeEvidence {
    /// Returns the name, as used in text and JSON, of this kind of evidence for a payment to the fee recipient.
    pub fn name(self) -> &'static str {
        match self {
            FeeEvidence::Balance => "balance",
            FeeEvidence::Receipt => "receipt",
            FeeEvidence::Transfer => "transfer",
            FeeEvidence::Bid => "bid",
            FeeEvidence::EmptyPayload => "empty_payload",
            FeeEvidence::None => "none",
        }
    }
}

impl UnknownReason {
    pub fn name(self) -> &'static str {
        match self {
            UnknownReason::BlockNotShown => "block_not_shown",
            UnknownReason::PayloadNotShown => "payload_not_shown",
            UnknownReason::PayloadNotAdopted => "payload_not_adopted",
            UnknownReason::NoExecutionNode => "no_execution_node",
            UnknownReason::ExecutionNodeFailed => "execution_node_failed",
            UnknownReason::OtherPayments => "other_payments",
            UnknownReason::NoOwnBlock => "no_own_block",
            UnknownReason::Other => "other",
        }
    }
}

impl Bound {
    fn by_balance(wei: u128) -> Bound {
        Bound { wei, evidence: FeeEvidence::Balance }
    }

    pub(crate) fn gwei(self) -> u64 {
        u64::try_from(self.wei / WEI_PER_GWEI).unwrap_or(u64::MAX)
    }

    pub(crate) fn is_nothing(self) -> bool {
        self.wei == 0
    }
}

impl Gain {
    fn of(accounts: &[AccountChange], payload: &Payload) -> Gain {
        let mut gain = Gain { wei: 0, has_spent: false, may_have_paid_out: false };
        for account in accounts {
            let withdrawals = payload.withdrawals.iter().filter(|one| one.address == account.address);
            let withdrawn_gwei: i128 = withdrawals.map(|one| i128::from(one.amount)).sum();
            let change = account.wei.saturating_sub(withdrawn_gwei.saturating_mul(WEI_PER_GWEI as i128));
            // Spending by a previous recipient must not hide what the current one receives.
            gain.wei = gain.wei.saturating_add(u128::try_from(change).unwrap_or(0));
            gain.has_spent |= change < 0 || account.has_sent;
            gain.may_have_paid_out |= account.may_pay_out;
        }
        gain
    }
}

struct LastTransaction {
    value: u128,
    /// The Wei that the payload's last transaction pays the fee recipient if it succeeds. `None` if that depends on a contract's code.
    offer: Option<u128>,
    is_forwarded: bool,
    has_succeeded: Option<bool>,
}

impl LastTransaction {
    fn has_failed(&self) -> bool {
        self.has_succeeded == Some(false)
    }

    /// Returns what the payload's last transaction is proven to have paid the fee recipient, or zero if there is no proof. The result is
    /// thus a lower bound.
    ///
    /// The usual proof is a successful receipt. Without one, the recipient's balance can serve: `unexplained` must be at least the amount
    /// sent, and exceed that amount by at most `most_fees`.
    ///
    /// - `gain` is the recipient's balance increase in the block.
    /// - `unexplained` is `gain` minus what earlier transactions sent to the recipient, in Wei.
    /// - `most_fees` is the most that the recipient can have earned in priority fees, in Wei.
    fn payment(&self, gain: Option<Gain>, unexplained: Option<u128>, most_fees: u128) -> Bound {
        if self.has_failed() {
            return Bound::default();
        }
        let Some(offer) = self.offer else {
            // A gain of exactly the transaction's value shows that a contract has passed that value on.
            if most_fees == 0 && unexplained == Some(self.value) {
                return Bound::by_balance(self.value);
            }
            return Bound::default();
        };
        // A call of the forwarder's address also succeeds on a chain that lacks the contract.
        let is_contradicted =
            self.is_forwarded && gain.is_some_and(|gain| !gain.has_spent && gain.wei < offer);
        if self.has_succeeded == Some(true) && !is_contradicted {
            return Bound { wei: offer, evidence: FeeEvidence::Receipt };
        }
        let beyond_offer = unexplained.and_then(|wei| wei.checked_sub(offer));
        if beyond_offer.is_some_and(|wei| wei <= most_fees) {
            return Bound::by_balance(offer);
        }
        Bound::default()
    }

    /// Returns the amount, in Wei, that the fee recipient may have received from this transaction and immediately passed on.
    ///
    /// The recipient may be a contract that forwards whatever it receives. Its balance would then not show the payment. So the result is
    /// normally the whole amount sent to the recipient. It is zero if, for example, the transaction failed.
    fn may_be_passed_on(&self) -> u128 {
        match self.has_succeeded {
            Some(false) => 0,
            // The forwarder runs no code of the recipient, so without a receipt the balance decides.
            None if self.is_forwarded => 0,
            _ => self.offer.unwrap_or(0),
        }
    }
}

impl Received {
    /// Computes lower and upper bounds on what `payload` paid to `recipients`, since the chain does not always show the exact amount.
    /// `timestamp` is the block's timestamp. `execution` is `None` if no execution client is configured.
    pub(crate) fn of(
        payload: &Payload,
        recipients: &[Address],
        timestamp: u64,
        execution: Option<&Execution>,
    ) -> Received {
        let transactions: Vec<_> =
            payload.transactions.iter().map(|bytes| Transaction::read(bytes)).collect();
        let Some((last, earlier)) = transactions.split_last() else {
            return Received::of_empty_payload();
        };
        let offer_of = |one: &Option<Transaction<'_>>| one.as_ref()?.offers(recipients, timestamp);
        let last = LastTransaction {
            value: last.as_ref().map_or(0, |last| last.value),
            offer: offer_of(last),
            is_forwarded: last.as_ref().is_some_and(Transaction::is_forwarded),
            has_succeeded: execution.and_then(|shown| shown.has_last_succeeded),
        };
        let offered_earlier = earlier.iter().filter_map(offer_of).fold(0, u128::saturating_add);
        let accounts = execution.and_then(|shown| shown.accounts.as_deref());
        let gain = accounts.map(|accounts| Gain::of(accounts, payload));
        let unexplained = gain.and_then(|gain| gain.wei.checked_sub(offered_earlier));

        let is_named = recipients.contains(&payload.fee_recipient);
        let mut most_fees = 0;
        if is_named {
            most_fees =
                transactions.iter().flatten().map(Transaction::largest_fee).fold(0, u128::saturating_add);
        }
        let payment = last.payment(gain, unexplained, most_fees);
        let beyond_payment = unexplained.and_then(|wei| wei.checked_sub(payment.wei));
        let priority_fees = beyond_payment.filter(|wei| (1..=most_fees).contains(wei)).map(Bound::by_balance);

        let passed_on = offered_earlier.saturating_add(last.may_be_passed_on());
        let mut most = gain.and_then(|gain| most_by_balance(gain, passed_on));
        let has_only_transfers = !is_named && earlier.iter().all(|one| offer_of(one).is_some());
        if has_only_transfers
            && let Some(offered) = most_by_transfers(offered_earlier, &last)
            && most.is_none_or(|most| offered.wei < most.wei)
        {
            most = Some(offered);
        }

        let reason = match execution {
            None => UnknownReason::NoExecutionNode,
            Some(_) if gain.is_none() => UnknownReason::ExecutionNodeFailed,
            Some(_) if last.offer.is_some() && last.has_succeeded.is_none() => {
                UnknownReason::ExecutionNodeFailed
            }
            Some(_) => UnknownReason::OtherPayments,
        };
        let mut received = Received { payment, priority_fees, unexplained: None, most, reason };
        if is_named || !last.has_failed() {
            received.unexplained = unexplained.map(Bound::by_balance);
        }
        received
    }

    fn of_empty_payload() -> Received {
        let nothing = Bound { wei: 0, evidence: FeeEvidence::EmptyPayload };
        Received {
            payment: nothing,
            priority_fees: None,
            unexplained: None,
            most: Some(nothing),
            reason: UnknownReason::NoOwnBlock,
        }
    }

    /// Returns a lower bound on what the builder paid towards its promise of `promised_gwei`.
    ///
    /// A builder normally pays with the block's last transaction, or by directing the priority fees to the fee recipient. The bound is the
    /// sum of the two.
    ///
    /// A payment from inside a contract shows only in the fee recipient's balance. So if the sum falls short, but the part of the balance
    /// increase that has no known source (`unexplained`) is exactly `promised_gwei`, that part is returned instead. Unrelated income is
    /// unlikely to match to the Gwei.
    pub(crate) fn towards_promise(&self, promised_gwei: u64) -> Bound {
        let mut paid = self.payment;
        if let Some(fees) = self.priority_fees {
            paid = Bound::by_balance(paid.wei.saturating_add(fees.wei));
        }
        // A builder may pay from inside any contract. Other income would not match the promise to the Gwei.
        match self.unexplained {
            Some(gain) if paid.gwei() < promised_gwei && gain.gwei() == promised_gwei => gain,
            _ => paid,
        }
    }
}

/// Returns an upper bound on what the fee recipient received in a block, based on its balance increase `gain`. Returns `None` if the
/// recipient sent a transaction, its balance fell, or it is a contract, because it may then have spent an unknown amount.
///
/// `transferred` is what the block's transactions sent to the recipient, in Wei. If `gain` is at least that much, the recipient is assumed
/// to have kept all its income, and the bound is `gain`.
///
/// A smaller `gain` suggests a contract that immediately forwards what it receives, which needs no transaction of its own. The bound is
/// then `gain` plus `transferred`.
fn most_by_balance(gain: Gain, transferred: u128) -> Option<Bound> {
    if gain.has_spent || gain.may_have_paid_out {
        return None;
    }
    if gain.wei < transferred {
        return Some(Bound::by_balance(gain.wei.saturating_add(transferred)));
    }
    Some(Bound::by_balance(gain.wei))
}

/// Returns an upper bound on the fee recipient's income from a block, by adding up the block's transfers to that address. The bound holds
/// only if no transaction calls an unknown contract, which could pay more. The caller must check this for all transactions before `last`,
/// and also that the block's priority fees go to another address.
///
/// `offered_earlier` is the total of those earlier transfers, in Wei. The amount of `last` is added unless its receipt shows a failure.
/// Returns `None` if that amount is needed but unknown.
fn most_by_transfers(offered_earlier: u128, last: &LastTransaction) -> Option<Bound> {
    if last.has_failed() {
        return Some(Bound { wei: offered_earlier, evidence: FeeEvidence::Receipt });
    }
    Some(Bound { wei: offered_earlier.saturating_add(last.offer?), evidence: FeeEvidence::Transfer })
}
