//! The outcomes of blocks, by what their payloads offer and what the execution node shows.

use beacon::api::payment::Withdrawal;

use super::FeeOutcome::{Diverted, Missing, Paid, Underpaid, Unknown};
use super::*;
use crate::received::AccountChange;
use crate::received::FeeEvidence as By;
use crate::received::UnknownReason::{ExecutionNodeFailed, NoExecutionNode, NoOwnBlock, OtherPayments};
use crate::transaction::tests::{encoded, forwarded};

const OURS: Address = Address([1; 20]);
const PREVIOUS: Address = Address([2; 20]);
const OTHER: Address = Address([3; 20]);
const OWN: u64 = 40_000_000;
const GAIN: i128 = OWN as i128;
const DEPOSIT: i128 = 32_000_000_000;
const TIME: u32 = 0x6a01_0101;
const SUCCESS: Option<bool> = Some(true);
const FAILURE: Option<bool> = Some(false);

fn sending(to: Address, gwei: u64) -> Vec<u8> {
    encoded(to, u128::from(gwei) * 1_000_000_000, 21_000, &[])
}

fn forwarding(to: Address, gwei: u64) -> Vec<u8> {
    forwarded(to, u128::from(gwei) * 1_000_000_000, 29_022, TIME)
}

/// A call of a contract, which may pay anybody.
fn call() -> Vec<u8> {
    sending(OTHER, 9)
}

/// Every payload also has a withdrawal for the fee recipient that is as large as the expected payment.
fn payload(named: Address, transactions: Vec<Vec<u8>>) -> Payload {
    let withdrawals = [OURS, OTHER].map(|address| Withdrawal { address, amount: OWN }).to_vec();
    Payload { fee_recipient: named, transactions, withdrawals, ..Payload::default() }
}

/// An execution node that shows this receipt, and this gain in Gwei beside the withdrawal.
fn shown(has_last_succeeded: Option<bool>, gain: Option<i128>) -> Execution {
    let account = |gwei| AccountChange {
        address: OURS,
        wei: (gwei + GAIN) * 1_000_000_000,
        has_sent: false,
        may_pay_out: false,
    };
    Execution { has_last_succeeded, accounts: gain.map(|gwei| vec![account(gwei)]) }
}

fn unchecked() -> Fee {
    Fee { own_block_gwei: Some(OWN), time: TIME.into(), leader: Some("eve".to_owned()), ..Fee::default() }
}

fn outcome(named: Address, transactions: Vec<Vec<u8>>, execution: Option<&Execution>) -> Fee {
    let fee = unchecked().of_payload(&payload(named, transactions), &[PREVIOUS, OURS], execution);
    assert_eq!(fee.text().contains("eve"), fee.outcome != Unknown);
    assert_eq!(fee.reason.is_some(), fee.outcome == Unknown);
    fee
}

fn listed(trusted_gwei: u64) -> Builder {
    Builder { url: String::new(), data: b"relay.example".to_vec(), keys: Vec::new(), trusted_gwei }
}

fn bid(value: u64, execution_payment: u64) -> Bid {
    Bid { builder_index: 7, fee_recipient: OURS, value, execution_payment, ..Bid::default() }
}

#[test]
fn a_builders_payment_counts_only_by_its_receipt_or_by_the_balance() {
    let unknown = (Unknown, None, By::None);
    let cases = [
        (vec![sending(OURS, OWN)], SUCCESS, None, (Paid, Some(OWN), By::Receipt)),
        (vec![sending(OURS, OWN / 2)], SUCCESS, None, (Paid, Some(OWN / 2), By::Receipt)),
        (vec![sending(OURS, OWN)], SUCCESS, Some(DEPOSIT + GAIN), (Paid, Some(OWN), By::Receipt)),
        (vec![forwarding(OURS, OWN)], SUCCESS, Some(GAIN), (Paid, Some(OWN), By::Receipt)),
        (vec![forwarding(OURS, OWN)], None, Some(GAIN), (Paid, Some(OWN), By::Balance)),
        // The recipient is a contract that passes its income on.
        (vec![sending(OURS, OWN)], SUCCESS, Some(0), (Paid, Some(OWN), By::Receipt)),
        (vec![sending(OURS, OWN)], None, Some(0), unknown),
        // The payment fails.
        (vec![call(), sending(OURS, OWN)], FAILURE, Some(0), (Diverted, Some(0), By::Balance)),
        (vec![sending(OURS, OWN)], FAILURE, None, (Diverted, Some(0), By::Receipt)),
        (vec![call(), forwarding(OURS, OWN)], FAILURE, Some(0), (Diverted, Some(0), By::Balance)),
        (vec![forwarding(OURS, OWN)], None, Some(0), (Diverted, Some(0), By::Balance)),
        (vec![call(), sending(OURS, OWN)], FAILURE, None, unknown),
        // The chain lacks the forwarder.
        (vec![forwarding(OURS, OWN)], SUCCESS, Some(0), unknown),
        // The balance rises for another reason.
        (vec![call(), sending(OURS, OWN)], FAILURE, Some(GAIN), unknown),
        (vec![call(), sending(OURS, OWN)], None, Some(DEPOSIT), unknown),
        (vec![sending(OURS, OWN), sending(OURS, OWN)], None, Some(GAIN), unknown),
        (vec![sending(OURS, OWN), call()], SUCCESS, Some(GAIN), unknown),
        (vec![sending(OURS, OWN), sending(OURS, 1)], SUCCESS, Some(GAIN + 1), unknown),
        // The last transaction calls a contract.
        (vec![sending(OTHER, OWN)], SUCCESS, Some(GAIN), (Paid, Some(OWN), By::Balance)),
        (vec![sending(OTHER, OWN)], SUCCESS, Some(0), (Diverted, Some(0), By::Balance)),
        (vec![call(), sending(OTHER, OWN)], FAILURE, Some(GAIN), unknown),
        (vec![sending(OTHER, OWN)], SUCCESS, Some(DEPOSIT), unknown),
        (vec![sending(OTHER, OWN)], SUCCESS, Some(-GAIN), unknown),
        (vec![call(), sending(OURS, 5)], SUCCESS, Some(5), (Underpaid, Some(5), By::Balance)),
    ];
    for (number, (transactions, receipt, gain, expected)) in cases.into_iter().enumerate() {
        let fee = outcome(OTHER, transactions, Some(&shown(receipt, gain)));
        assert_eq!((fee.outcome, fee.paid_gwei, fee.evidence), expected, "case {number}");
    }
}

#[test]
fn without_an_execution_node_no_transfer_is_paid_and_a_fault_needs_a_block_without_other_calls() {
    let unknown = (Unknown, None, By::None);
    let cases = [
        (vec![sending(OURS, OWN)], unknown),
        (vec![forwarding(OURS, OWN)], unknown),
        (vec![call()], unknown),
        (vec![vec![0x7f, 1]], unknown),
        (vec![call(), forwarding(OTHER, OWN)], unknown),
        (vec![call(), sending(OURS, 1)], unknown),
        (vec![forwarding(OTHER, OWN)], (Diverted, Some(0), By::Transfer)),
        (vec![sending(OURS, OWN / 2 - 1)], (Underpaid, Some(OWN / 2 - 1), By::Transfer)),
    ];
    for (number, (transactions, expected)) in cases.into_iter().enumerate() {
        let fee = outcome(OTHER, transactions, None);
        assert_eq!((fee.outcome, fee.paid_gwei, fee.evidence), expected, "case {number}");
    }
}

#[test]
fn an_unknown_outcome_says_what_is_lacking() {
    let mut spending = shown(SUCCESS, Some(0));
    spending.accounts.as_mut().expect("they are shown")[0].has_sent = true;
    for (last, execution, reason) in [
        (sending(OURS, OWN), None, NoExecutionNode),
        (sending(OURS, OWN), Some(shown(None, None)), ExecutionNodeFailed),
        (sending(OURS, OWN), Some(shown(None, Some(0))), ExecutionNodeFailed),
        (call(), Some(shown(SUCCESS, Some(DEPOSIT))), OtherPayments),
        (call(), Some(spending), OtherPayments),
    ] {
        let fee = outcome(OTHER, vec![last], execution.as_ref());
        assert_eq!(fee.reason, Some(reason));
        assert_eq!(fee.text(), reason.text());
        assert_eq!(serde_json::to_value(reason).expect("JSON"), reason.name());
    }
}

#[test]
fn an_empty_payload_is_checked_by_the_own_block() {
    for (named, own_block_gwei, expected) in [
        (OURS, Some(NOTABLE_GWEI), (Missing, None)),
        (OTHER, Some(NOTABLE_GWEI - 1), (Paid, None)),
        (OURS, None, (Paid, None)),
        (OTHER, None, (Unknown, Some(NoOwnBlock))),
    ] {
        let fee =
            Fee { own_block_gwei, ..unchecked() }.of_payload(&payload(named, Vec::new()), &[OURS], None);
        assert_eq!((fee.outcome, fee.reason), expected);
    }
}

#[test]
fn no_withdrawal_and_no_transfer_counts_as_a_priority_fee_however_many_there_are() {
    let amounts: [&[u64]; 4] = [&[], &[500], &[500, 500], &[100, 900, 300]];
    for (withdrawn, sent) in amounts.into_iter().flat_map(|one| amounts.map(|other| (one, other))) {
        let withdrawals = withdrawn.iter().map(|gwei| Withdrawal { address: OURS, amount: *gwei }).collect();
        let transactions = sent.iter().map(|gwei| sending(OURS, *gwei)).chain([call()]).collect();
        let mut payload = Payload { fee_recipient: OURS, transactions, withdrawals, ..Payload::default() };
        let check = |payload: &Payload, fees: u64| {
            let wei = i128::from(withdrawn.iter().chain(sent).sum::<u64>() + fees) * 1_000_000_000;
            let accounts = vec![AccountChange { address: OURS, wei, has_sent: false, may_pay_out: false }];
            let execution = Execution { has_last_succeeded: SUCCESS, accounts: Some(accounts) };
            let fee = Fee::default().of_payload(payload, &[OURS], Some(&execution));
            (fee.outcome, fee.paid_gwei)
        };
        // Each transaction can pay 21,000 Gwei in tips. The last one has a value of 9 Gwei.
        let most = 21_000 * (sent.len() as u64 + 1);
        assert_eq!(
            [0, 1, 9, most, most + 1].map(|fees| check(&payload, fees)),
            [None, Some(1), Some(9), Some(most), None].map(|paid| (Paid, paid)),
            "{withdrawn:?} {sent:?}"
        );
        payload.fee_recipient = OTHER;
        let expected = if sent.is_empty() { (Diverted, Some(0)) } else { (Unknown, None) };
        assert_eq!(check(&payload, 0), expected, "{withdrawn:?} {sent:?}");
    }
}

#[test]
fn what_a_previous_recipient_spends_does_not_hide_the_payment() {
    let mut execution = shown(None, Some(GAIN));
    let previous = AccountChange { address: PREVIOUS, wei: -DEPOSIT, has_sent: true, may_pay_out: false };
    execution.accounts.as_mut().expect("they are shown").push(previous);
    assert_eq!(outcome(OTHER, vec![sending(OURS, OWN)], Some(&execution)).paid_gwei, Some(OWN));
}

#[test]
fn a_diverted_fee_that_was_stored_without_evidence_is_unknown() {
    let stored = Fee { outcome: Diverted, leader: Some("eve".to_owned()), ..Fee::default() };
    assert_eq!(stored.without_guesses(), Fee::default());
}

#[test]
fn a_bid_pays_what_the_chain_enforces_and_an_own_payload_only_if_it_is_adopted() {
    let own = Bid { builder_index: SELF_BUILD, ..bid(0, 0) };
    for (bid, payload, expected) in [
        (own.clone(), BidPayload::Adopted, (Paid, None, None)),
        (own, BidPayload::Dropped, (Missing, None, None)),
        (bid(OWN, 0), BidPayload::Adopted, (Paid, Some(OWN), None)),
        (bid(OWN, 0), BidPayload::Dropped, (Unknown, None, Some(UnknownReason::PayloadNotAdopted))),
        (bid(1, 0), BidPayload::Adopted, (Underpaid, Some(1), None)),
        (bid(1, OWN), BidPayload::Adopted, (Unknown, Some(1), Some(UnknownReason::PayloadNotShown))),
        (bid(1, OWN), BidPayload::Dropped, (Missing, None, None)),
        (Bid { fee_recipient: OTHER, ..bid(OWN, 0) }, BidPayload::Adopted, (Diverted, Some(0), None)),
    ] {
        let fee = unchecked().of_bid(&bid, None, &[OURS], payload);
        assert_eq!((fee.outcome, fee.paid_gwei, fee.reason), expected, "{bid:?}");
        assert_eq!(fee.is_promise_broken(), fee.outcome == Missing && bid.execution_payment > 0);
    }
}

#[test]
fn a_promise_is_kept_or_broken_only_on_evidence() {
    let cases = [
        (OTHER, vec![call(), sending(OURS, OWN)], Some(shown(SUCCESS, Some(GAIN))), (Paid, Some(OWN))),
        (OTHER, vec![forwarding(OURS, OWN + 1)], Some(shown(SUCCESS, None)), (Paid, Some(OWN + 1))),
        (OTHER, vec![call()], Some(shown(SUCCESS, Some(GAIN))), (Paid, Some(OWN))),
        (OURS, vec![call()], Some(shown(FAILURE, Some(GAIN))), (Paid, Some(OWN))),
        (OURS, vec![sending(OURS, OWN - 5)], Some(shown(SUCCESS, Some(GAIN + 2))), (Paid, Some(OWN + 2))),
        (
            OTHER,
            vec![call(), sending(OURS, OWN - 1)],
            Some(shown(SUCCESS, Some(GAIN - 1))),
            (Underpaid, Some(OWN - 1)),
        ),
        (OTHER, vec![call(), sending(OURS, OWN)], Some(shown(FAILURE, Some(0))), (Underpaid, Some(0))),
        (OTHER, vec![call()], Some(shown(SUCCESS, Some(0))), (Underpaid, Some(0))),
        (OURS, vec![call()], Some(shown(SUCCESS, Some(7))), (Underpaid, Some(7))),
        (OURS, vec![], None, (Underpaid, Some(0))),
        (OTHER, vec![sending(OURS, OWN)], None, (Unknown, None)),
        (OURS, vec![sending(OURS, 1)], None, (Unknown, None)),
        (OTHER, vec![call()], Some(shown(SUCCESS, Some(DEPOSIT))), (Unknown, None)),
        (OTHER, vec![call()], Some(shown(SUCCESS, Some(-1))), (Unknown, None)),
        (OTHER, vec![sending(OURS, OWN), call()], Some(shown(SUCCESS, Some(GAIN))), (Unknown, None)),
        (OTHER, vec![call(), sending(OURS, OWN)], Some(shown(FAILURE, Some(GAIN))), (Unknown, None)),
    ];
    for (number, (named, transactions, execution, expected)) in cases.into_iter().enumerate() {
        let payload = payload(named, transactions);
        let shown = BidPayload::Shown(&payload, execution.as_ref());
        let fee = unchecked().of_bid(&bid(3, OWN), Some(&listed(OWN)), &[OURS], shown);
        assert_eq!((fee.outcome, fee.promise_paid_gwei), expected, "case {number}");
        assert_eq!(fee.paid_gwei, Some(3 + expected.1.unwrap_or(0)), "case {number}");
        assert_eq!(fee.text().contains("relay.example"), fee.outcome == Underpaid, "case {number}");
    }
}

#[test]
fn a_builder_owes_its_whole_promise_whatever_the_cluster_trusts() {
    let payload = payload(OTHER, vec![sending(OURS, OWN)]);
    let execution = shown(SUCCESS, Some(GAIN));
    let check = |signer: Option<Builder>| {
        let shown = BidPayload::Shown(&payload, Some(&execution));
        unchecked().of_bid(&bid(0, 2 * OWN), signer.as_ref(), &[OURS], shown)
    };
    let capped = check(Some(listed(OWN)));
    assert!(capped.is_promise_broken() && !capped.is_trust_broken());
    let reported = "The builder relay.example promised 0.08 ETH, of which the cluster trusted 0.04 ETH, but the payload paid at most 0.04";
    assert!(capped.text().starts_with(reported), "{}", capped.text());
    assert!(check(Some(listed(OWN + 1))).is_trust_broken());
    let unlisted = check(None);
    assert!(unlisted.text().starts_with("The builder 7 promised 0.08 ETH, but"), "{}", unlisted.text());
    assert!(unlisted.advice().starts_with("The cluster does not trust this builder"));
}

#[test]
fn a_check_is_stored_with_these_keys() {
    let payload = payload(OTHER, vec![sending(OURS, OWN)]);
    let execution = shown(SUCCESS, None);
    let fee = unchecked().of_bid(
        &bid(3, OWN),
        Some(&listed(5)),
        &[OURS],
        BidPayload::Shown(&payload, Some(&execution)),
    );
    let stored = serde_json::json!({
        "slot": 0, "time": TIME, "outcome": "paid", "named_address": OURS, "paid_gwei": OWN + 3, "evidence": "receipt",
        "own_block_gwei": OWN, "leader": "eve", "reason": null, "builder": "relay.example", "bid_gwei": 3, "promised_gwei": OWN,
        "trusted_gwei": 5, "promise_paid_gwei": OWN,
    });
    assert_eq!(serde_json::to_value(&fee).expect("JSON"), stored);
}
