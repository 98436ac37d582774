//! The thread that owns the slashing ledger.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::GroupKey;
use custody::handover::{Command, Reply};
use custody::{Custody, EpochClock};
use eth::{Epoch, PublicKeyBytes, Root, Slot};
use slashing::{DutyId, Fault, Handover, Item, Kind, Ledger, MemoryStore, Rejection, Request, Signable};

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));
const CLOCK: EpochClock = EpochClock { genesis_time: 0, slot_duration_ms: 12_000, slots_per_epoch: 32 };

fn vote(target: u64, root: u8) -> Request {
    let what = Signable::Attestation { source: Epoch(0), target: Epoch(target) };
    let items = vec![Item { key: KEY, what, signing_root: Root([root; 32]) }];
    Request { duty: DutyId { slot: Slot(target * 32), kind: Kind::Attestation }, items }
}

/// A store that knows the key.
fn store() -> MemoryStore {
    let mut ledger = Ledger::open(MemoryStore::new(Root([7; 32]))).expect("an empty store");
    ledger.register([KEY]).expect("it takes the key");
    ledger.into_store()
}

#[tokio::test]
async fn permits_are_recorded_and_checks_are_not() {
    let ledger = Ledger::open(store()).expect("it loads");
    let ledger = Custody::start(ledger, CLOCK, || Ledger::open(store()));
    for root in [1, 2] {
        assert_eq!(ledger.check(vote(5, root)).await, [Ok(())], "asking commits to nothing");
    }
    assert_eq!(ledger.permit(vote(5, 1)).await.expect("the store works").granted().len(), 1);
    ledger.compact().await;
    assert_eq!(ledger.permit(vote(5, 1)).await.expect("the same again").granted().len(), 1);
    let other = ledger.permit(vote(5, 2)).await.expect("an answer");
    assert!(other.granted().is_empty());
    assert_eq!(other.refused()[0].1.code(), "double_vote");
}

#[tokio::test]
async fn after_a_failed_write_nothing_is_permitted_until_the_ledger_is_reopened() {
    let (mut broken, intact) = (store(), store());
    broken.fail_next(Fault::Write);
    let disk_is_back = Arc::new(AtomicBool::new(false));
    let is_back = Arc::clone(&disk_is_back);
    let reopen = move || match is_back.load(Ordering::SeqCst) {
        true => Ledger::open(intact.clone()).map_err(|error| error.to_string()),
        false => Err("the disk is away".to_owned()),
    };
    let ledger = Custody::start(Ledger::open(broken).expect("it loads"), CLOCK, reopen);
    assert_eq!(ledger.permit(vote(5, 1)).await.expect_err("the write failed").code(), "store_failed");
    assert_eq!(ledger.permit(vote(6, 1)).await.expect_err("closed"), Rejection::LedgerClosed);
    assert_eq!(ledger.check(vote(6, 1)).await, [Err(Rejection::LedgerClosed)]);
    disk_is_back.store(true, Ordering::SeqCst);
    assert_eq!(ledger.permit(vote(6, 1)).await.expect("open again").granted().len(), 1);
}

#[tokio::test]
async fn a_reopened_older_copy_gets_the_missing_records() {
    let copy = store();
    let handover = Handover { last_epoch: Epoch(9), slots_per_epoch: 32 };
    let mut ledger = Ledger::open(store()).expect("it loads");
    ledger.promise_handover(handover).expect("the store works").expect("nothing later is on record");
    assert_eq!(ledger.permit(vote(5, 1)).expect("the store works").granted().len(), 1);
    let mut failing = ledger.into_store();
    failing.fail_next(Fault::Write);
    let ledger =
        Custody::start(Ledger::open(failing).expect("it loads"), CLOCK, move || Ledger::open(copy.clone()));
    assert_eq!(ledger.permit(vote(6, 1)).await.expect_err("the write failed").code(), "store_failed");
    // The copy has neither the vote nor the promise.
    let code = async |request| {
        let permit = ledger.permit(request).await.expect("open again");
        permit.refused().first().map(|(_, rejection)| rejection.code())
    };
    assert_eq!(code(vote(5, 2)).await, Some("target_below_watermark"));
    assert_eq!(code(vote(10, 1)).await, Some("turn_over"));
    assert_eq!(code(vote(6, 1)).await, None, "what was not granted may be signed");
    let behind = ledger.fast_forward(Vec::new()).await.expect("open");
    assert_eq!(behind.iter().map(|behind| behind.key).collect::<Vec<_>>(), [KEY], "peers are asked again");
    ledger.close().await;
    assert_eq!(ledger.permit(vote(7, 1)).await.expect_err("it is closed"), Rejection::LedgerClosed);
}

#[tokio::test]
async fn nothing_is_permitted_beyond_wall_time_also_after_the_ledger_was_opened_again() {
    let (now, mut failing) = (CLOCK.current_epoch().0, store());
    failing.fail_next(Fault::Write);
    let ledger = Custody::start(Ledger::open(failing).expect("it loads"), CLOCK, || Ledger::open(store()));
    assert!(matches!(ledger.check(vote(now + 3, 1)).await[..], [Err(Rejection::BeyondPresent { .. })]));
    assert_eq!(ledger.permit(vote(now, 1)).await.expect_err("the write failed").code(), "store_failed");
    let ahead = ledger.permit(vote(now + 3, 1)).await.expect("open again");
    assert!(matches!(ahead.refused(), [(KEY, Rejection::BeyondPresent { .. })]), "{ahead:?}");
    assert_eq!(ledger.permit(vote(now, 1)).await.expect("the store works").granted().len(), 1);
}

#[tokio::test]
async fn an_end_holds_after_later_signatures_a_withdrawal_and_a_failed_write() {
    for disk_fails in [false, true] {
        let mut signed = Ledger::open(store()).expect("it loads");
        assert_eq!(signed.permit(vote(5, 1)).expect("the store works").granted().len(), 1);
        let mut disk = signed.into_store();
        if disk_fails {
            disk.fail_next(Fault::Write);
        }
        let ledger = Custody::start(Ledger::open(disk).expect("it loads"), CLOCK, || Ledger::open(store()));
        ledger.expire(Epoch(3)).await;
        assert_eq!(ledger.execute(Command::Release, CLOCK).await, Reply::Done);
        assert_eq!(ledger.execute(Command::Promise(Epoch(3)), CLOCK).await, Reply::Late(Epoch(5)));
        assert_eq!(ledger.check(vote(6, 1)).await, [Err(Rejection::SharesExpired { last_epoch: Epoch(3) })]);
    }
}
