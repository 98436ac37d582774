//! The promised handover, on disk.

use std::path::Path;

use custody::{Error, Owner, SqliteStore};
use eth::Epoch;
use slashing::{Handover, Ledger};

use crate::setting::*;

const HANDOVER: Handover = Handover { last_epoch: Epoch(10), slots_per_epoch: 32 };

fn promise(ledger: &mut Ledger<SqliteStore>) {
    assert_eq!(ledger.promise_handover(HANDOVER).expect("the disk works"), Ok(()));
}

fn schema_version(path: &Path) -> i32 {
    let connection = rusqlite::Connection::open(path).expect("opens");
    connection.pragma_query_value(None, "user_version", |row| row.get(0)).expect("reads")
}

#[test]
fn a_promise_survives_closing_upkeep_and_a_kill() {
    let (directory, owner) = (fast_directory(), owner([key(1)]));
    let path = directory.path().join("ledger.sqlite");
    let mut ledger = create(&path, &owner);
    record_votes(&mut ledger, [key(1)], 9);
    promise(&mut ledger);
    let killed = directory.path().join("killed.sqlite");
    for suffix in ["", "-wal"] {
        let left = |path: &Path| format!("{}{suffix}", path.display());
        std::fs::copy(left(&path), left(&killed)).expect("what a killed process leaves");
    }
    ledger.compact().expect("the disk works");
    drop(ledger);
    for path in [&path, &killed] {
        let mut ledger = open(path, &owner);
        assert_eq!(ledger.handover(), Some(HANDOVER));
        record_votes(&mut ledger, [key(1)], 10);
        let later = permit_votes(&mut ledger, [key(1)], 11, root(1)).expect("answers");
        assert_eq!(later.refused()[0].1.code(), "turn_over");
    }
}

#[test]
fn a_ledger_of_a_lower_version_keeps_its_promise_and_gets_the_current_version() {
    let (directory, owner) = (fast_directory(), owner([key(1)]));
    let path = directory.path().join("ledger.sqlite");
    let lower_to = |version: i32| {
        let connection = rusqlite::Connection::open(&path).expect("opens");
        connection.pragma_update(None, "user_version", version).expect("writes");
    };
    drop(create(&path, &owner));
    assert_eq!(schema_version(&path), 3);

    lower_to(1);
    SqliteStore::upgrade(&path).expect("the disk works");
    assert_eq!(schema_version(&path), 3);

    promise(&mut open(&path, &owner));
    lower_to(2);
    assert!(open(&path, &owner).handover().is_some());
    assert_eq!(schema_version(&path), 3);

    open(&path, &owner).withdraw_handover().expect("the disk works");
    let mut ledger = open(&path, &owner);
    assert_eq!(ledger.handover(), None);
    record_votes(&mut ledger, [key(1)], 11);
}

#[test]
fn a_removed_promise_is_detected() {
    for change in ["UPDATE turn SET last_epoch = 99", "DELETE FROM turn", "DROP TABLE turn"] {
        let (directory, owner) = (fast_directory(), owner([key(1)]));
        let path = directory.path().join("ledger.sqlite");
        promise(&mut create(&path, &owner));
        let connection = rusqlite::Connection::open(&path).expect("opens");
        connection.execute_batch(change).expect("well-formed");
        drop(connection);
        let refused = SqliteStore::open(&path, &owner).expect_err(change);
        assert!(matches!(refused, Error::LedgerCorrupt { .. }), "{change}: {refused}");
    }
}

#[test]
fn the_new_shares_do_not_take_over_a_ledger_with_a_promised_handover() {
    let (directory, owner) = (fast_directory(), owner([key(1)]));
    let path = directory.path().join("ledger.sqlite");
    promise(&mut create(&path, &owner));
    let reshared = Owner { lock_hash: root(99), ..owner.clone() };
    for _ in 0..2 {
        let refused = SqliteStore::open(&path, &reshared).expect_err("other shares");
        assert!(matches!(refused, Error::OtherShares { lock: LOCK, last: Epoch(10), .. }), "{refused}");
    }
    open(&path, &owner).withdraw_handover().expect("the old lock goes on");
    assert_eq!(open(&path, &reshared).handover(), None);
}
