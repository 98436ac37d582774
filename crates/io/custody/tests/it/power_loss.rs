//! Granted signatures are on disk after a power loss at any time.

use custody::SqliteStore;
use eth::Epoch;
use slashing::{Handover, Interchange, Ledger};

use crate::disk::Disk;
use crate::setting::*;

/// One step of a ledger's use. Each may grant something.
fn use_ledger(ledger: Ledger<SqliteStore>, disk: &Disk, step: u64) -> Ledger<SqliteStore> {
    let mut ledger = ledger;
    match step % 8 {
        5 => ledger.compact().expect("the disk works"),
        6 => {
            drop(ledger);
            ledger = open(&disk.ledger(), &owner([key(1), key(2)]));
        }
        7 => record_block(&mut ledger, key(1), step),
        _ => record_votes(&mut ledger, [key(1), key(2)], step),
    }
    ledger
}

fn left(path: &std::path::Path) -> Interchange {
    history_at(path).unwrap_or_else(|refused| panic!("after a power loss: {refused}"))
}

#[test]
fn granted_signatures_survive_a_power_loss() {
    let disk = Disk::new();
    let mut ledger = create(&disk.ledger(), &owner([key(1), key(2)]));
    for step in 1..=48 {
        ledger = use_ledger(ledger, &disk, step);
        assert_eq!(disk.after_power_loss(left), ledger.export(), "after step {step}");
    }
    let whole = ledger.export();
    drop(ledger);
    assert_eq!(disk.after_power_loss(left), whole, "the deleted log exists again after the power loss");
}

#[test]
fn a_power_loss_during_a_commit_loses_no_earlier_signature() {
    let disk = Disk::new();
    let mut ledger = create(&disk.ledger(), &owner([key(1), key(2)]));
    disk.after_each_power_loss(|_| ());
    let (mut before, mut syncs) = (ledger.export(), 0);
    for step in 1..=48 {
        ledger = use_ledger(ledger, &disk, step);
        let after = ledger.export();
        for left in disk.after_each_power_loss(left) {
            assert!(left == before || left == after, "in step {step}: {left:?}");
            syncs += 1;
        }
        before = after;
    }
    assert!(syncs >= 48, "{syncs}");
}

#[test]
fn a_promise_survives_a_power_loss() {
    let disk = Disk::new();
    let mut ledger = create(&disk.ledger(), &owner([key(1)]));
    let handover = |path: &std::path::Path| open(path, &owner([key(1)])).handover();
    let promised = Handover { last_epoch: Epoch(10), slots_per_epoch: 32 };
    assert_eq!(ledger.promise_handover(promised).expect("the disk works"), Ok(()));
    assert_eq!(disk.after_power_loss(handover), Some(promised));
    ledger.withdraw_handover().expect("the disk works");
    assert_eq!(disk.after_power_loss(handover), None);
}
