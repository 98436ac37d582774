//! Old key shares stop where new ones begin.

use eth::{Epoch, Slot};
use slashing::{
    AttestationEpochs, Error, Fault, Handover, Interchange, Ledger, MemoryStore, Rejection,
    SignedAttestation, Strategy, ValidatorHistory, Watermark,
};

use crate::setting::*;

fn until(last: u64) -> Handover {
    Handover { last_epoch: Epoch(last), slots_per_epoch: 32 }
}

/// A ledger whose key shares expire after epoch 10.
fn promised() -> Ledger<MemoryStore> {
    let mut ledger = ledger_of([key(1), key(2)]);
    assert_eq!(ledger.promise_handover(until(10)).expect("the store works"), Ok(()));
    ledger
}

#[test]
fn after_the_handover_a_ledger_permits_no_vote_and_no_block() {
    let mut ledger = promised();
    assert_eq!(until(10).last_slot(), Slot(351));
    assert_eq!(verdict(&mut ledger, vote(key(1), 9, 10, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 11, root(1))), "turn_over");
    assert_eq!(verdict(&mut ledger, block(key(2), 351, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, block(key(2), 352, root(1))), "turn_over");
    let refused = ledger.check(&request(vec![vote(key(2), 10, 11, root(1))]));
    assert_eq!(
        refused,
        [Err(Rejection::SharesExpired { last_epoch: Epoch(10) })],
        "the same word before it is decided"
    );
}

#[test]
fn a_ledger_that_signed_later_promises_nothing_and_says_so() {
    let mut ledger = ledger_of([key(1), key(2)]);
    assert_eq!(ledger.signed_up_to(32), Epoch(0));
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 11, root(1))), "granted");
    assert_eq!(ledger.promise_handover(until(10)).expect("the store works"), Err(Epoch(11)));
    assert_eq!(verdict(&mut ledger, block(key(2), 12 * 32, root(1))), "granted");
    assert_eq!(ledger.promise_handover(until(11)).expect("the store works"), Err(Epoch(12)));
    assert_eq!(ledger.handover(), None);
    assert_eq!(verdict(&mut ledger, vote(key(1), 11, 12, root(1))), "granted", "and goes on");
    assert_eq!(ledger.promise_handover(until(12)).expect("the store works"), Ok(()));
}

#[test]
fn what_peers_have_seen_counts_as_signed() {
    let mut ledger = ledger_of([key(1)]);
    let vote = AttestationEpochs { source: Epoch(19), target: Epoch(20) };
    ledger.raise(&[(key(1), Watermark { vote: Some(vote), block: None })]).expect("the store works");
    assert_eq!(ledger.promise_handover(until(19)).expect("the store works"), Err(Epoch(20)));
}

/// A peer may report higher signatures after the promise. A repeated request still gets the same result.
#[test]
fn a_promise_that_stands_is_made_again_whatever_is_on_record() {
    let mut ledger = promised();
    let vote = AttestationEpochs { source: Epoch(19), target: Epoch(20) };
    ledger.raise(&[(key(1), Watermark { vote: Some(vote), block: None })]).expect("the store works");
    assert_eq!(ledger.promise_handover(until(10)).expect("the store works"), Ok(()));
    assert_eq!(ledger.handover(), Some(until(10)));
}

#[test]
fn a_promise_outlives_the_process_and_upkeep_until_it_is_taken_back() {
    let mut ledger = Ledger::open(promised().into_store().crash(false)).expect("loads");
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 11, root(1))), "turn_over");
    ledger.compact().expect("the store works");
    let mut ledger = Ledger::open(ledger.into_store().crash(false)).expect("loads");
    assert_eq!(ledger.handover(), Some(until(10)));
    ledger.withdraw_handover().expect("the store works");
    let mut ledger = Ledger::open(ledger.into_store().crash(false)).expect("loads");
    assert_eq!(ledger.handover(), None);
    assert_eq!(verdict(&mut ledger, vote(key(1), 10, 11, root(1))), "granted");
}

#[test]
fn a_promise_counts_when_it_is_on_disk() {
    for fault in [Fault::Write, Fault::Sync] {
        for survives in [false, true] {
            let mut store = ledger_of([key(1)]).into_store();
            store.fail_next(fault);
            let mut ledger = Ledger::open(store).expect("loads");
            let failed = ledger.promise_handover(until(10)).expect_err("the disk failed");
            assert!(matches!(failed, Error::Refused(Rejection::StoreFailed { .. })), "{failed}");
            assert!(ledger.is_closed(), "nobody knows whether it is promised, so nothing is signed");
            let mut ledger = Ledger::open(ledger.into_store().crash(survives)).expect("loads");
            assert_eq!(ledger.handover().is_some(), survives && fault == Fault::Sync);
            assert_eq!(ledger.promise_handover(until(10)).expect("the disk is back"), Ok(()), "asked again");
            assert_eq!(verdict(&mut ledger, vote(key(1), 10, 11, root(1))), "turn_over");
        }
    }
}

#[test]
fn a_promise_that_could_not_be_taken_back_stands() {
    let mut store = promised().into_store();
    store.fail_next(Fault::Write);
    let mut ledger = Ledger::open(store).expect("loads");
    ledger.withdraw_handover().expect_err("the disk failed");
    let ledger = Ledger::open(ledger.into_store().crash(true)).expect("loads");
    assert_eq!(ledger.handover(), Some(until(10)));
}

#[test]
fn another_promise_only_moves_the_end_forward() {
    let mut ledger = promised();
    for (requested, kept) in [(10, 10), (12, 10), (8, 8), (10, 8)] {
        assert_eq!(ledger.promise_handover(until(requested)).expect("the store works"), Ok(()));
        assert_eq!(ledger.handover(), Some(until(kept)));
    }
    assert_eq!(ledger.into_store().commits(), 3, "registration and two promises");
}

#[test]
fn what_was_imported_since_is_not_repeated_after_the_handover() {
    let mut ledger = promised();
    let signing_root = Some(root(1));
    let later = SignedAttestation { source_epoch: Epoch(11), target_epoch: Epoch(12), signing_root };
    let history =
        ValidatorHistory { pubkey: key(1).0, signed_blocks: vec![], signed_attestations: vec![later] };
    let file = Interchange::new(NETWORK, vec![history]);
    assert_eq!(ledger.import(&file, Strategy::Complete).expect("imports").validators, [key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 11, 12, root(1))), "turn_over");
    assert_eq!(ledger.export().data.len(), 2, "an export is as it always was");
}

#[test]
fn an_epoch_that_no_chain_reaches_is_no_promise() {
    let refused = ledger_of([key(1)]).promise_handover(until(u64::MAX)).expect_err("too large for a store");
    assert!(matches!(refused, Error::Refused(Rejection::NumberOutOfRange { .. })), "{refused}");
}
