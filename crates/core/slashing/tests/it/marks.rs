//! Watermarks, and signatures of other processes.

use std::collections::BTreeSet;

use eth::Slot;
use slashing::{
    Behind, Fault, Interchange, Ledger, MemoryStore, Rejection, Signable, Store as _, Strategy, Watermark,
};

use crate::setting::*;

fn blocks(slot: u64) -> Watermark {
    Watermark { vote: None, block: Some(Slot(slot)) }
}

#[test]
fn a_watermark_is_compared_by_source_target_and_slot() {
    let known = votes(4, 6).raised_to(blocks(9));
    let nothing = Watermark::default();
    assert_eq!(known.beyond(known), nothing);
    assert_eq!(known.beyond(nothing), known);
    assert_eq!(nothing.beyond(known), nothing);
    assert_eq!(votes(5, 6).beyond(known), votes(5, 0));
    assert_eq!(votes(4, 7).beyond(known), votes(0, 7));
    assert_eq!(votes(3, 5).raised_to(blocks(10)).beyond(known), blocks(10));
    assert_eq!(blocks(9).beyond(known), nothing);
}

#[test]
fn only_what_is_higher_and_surrounds_nothing_is_safe_beside_a_watermark() {
    let known = votes(4, 6).raised_to(blocks(9));
    for (source, target, conflicts) in
        [(4, 7, false), (5, 7, false), (3, 7, true), (4, 6, true), (4, 5, true)]
    {
        let what = vote(key(1), source, target, root(1)).what;
        assert_eq!(known.conflicts_with(what), conflicts, "{what:?}");
        assert!(!blocks(9).conflicts_with(what), "no vote is known");
    }
    for (slot, conflicts) in [(8, true), (9, true), (10, false)] {
        let what = Signable::Block { slot: Slot(slot) };
        assert_eq!(known.conflicts_with(what), conflicts, "{what:?}");
        assert!(!votes(4, 6).conflicts_with(what), "no block is known");
    }
}

#[test]
fn a_block_of_another_process_forbids_own_ones_up_to_it() {
    let mut before = ledger_of([key(1)]);
    assert_eq!(verdict(&mut before, block(key(1), 3, root(1))), "granted");
    let mut ledger = Ledger::open(before.into_store()).expect("loads");
    for slot in 4..=6 {
        assert_eq!(verdict(&mut ledger, block(key(1), slot, root(1))), "granted");
    }
    let behind = ledger.reconcile(&[(key(1), blocks(5)), (key(2), blocks(9))]).expect("the store works");
    assert_eq!(behind, [Behind { key: key(1), ledger: blocks(3), seen: blocks(5) }]);
    let granted = |slot| ledger.check(&request(vec![block(key(1), slot, root(1))]))[0].is_ok();
    // Slot 3 was known before, and no peer has seen slot 6. Blocks between them may conflict with the other process.
    assert_eq!([3, 4, 5, 6].map(granted), [true, false, false, true]);
}

#[test]
fn imported_signatures_are_not_those_of_another_process() {
    let mut other = ledger_of([key(1)]);
    assert_eq!(verdict(&mut other, vote(key(1), 7, 8, root(1))), "granted");
    assert_eq!(verdict(&mut other, block(key(1), 30, root(1))), "granted");
    for strategy in [Strategy::Minimal, Strategy::Complete] {
        let mut ledger = ledger_of([key(1)]);
        ledger.import(&other.export(), strategy).expect("imports");
        let seen = [(key(1), votes(7, 8).raised_to(blocks(30)))];
        assert_eq!((ledger.lacking(&seen), ledger.behind(&seen)), (vec![], vec![]), "{strategy:?}");
    }
}

#[test]
fn a_process_that_reopens_its_ledger_does_not_inherit_its_own_records() {
    let mut before = ledger_of([key(1)]);
    assert_eq!(verdict(&mut before, vote(key(1), 1, 2, root(1))), "granted");
    let mut ledger = Ledger::open(before.into_store()).expect("loads");
    assert_eq!(verdict(&mut ledger, vote(key(1), 3, 4, root(1))), "granted");
    let inherited = ledger.inherited().clone();
    let seen = [(key(1), votes(3, 4))];
    let of_another = Behind { key: key(1), ledger: votes(1, 2), seen: votes(3, 4) };
    let reopened = Ledger::open(ledger.into_store()).expect("loads");
    assert_eq!(reopened.lacking(&seen), [], "a new process knows what the file had");
    assert_eq!(reopened.continuing(inherited).lacking(&seen), [of_another]);
}

#[test]
fn only_signatures_that_conflict_are_slashable() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 4, 6, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 7, 10, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, block(key(1), 9, root(1))), "granted");
    for (item, is_slashable) in [
        (vote(key(1), 4, 6, root(2)), true),
        (vote(key(1), 5, 11, root(2)), true),
        (vote(key(1), 8, 9, root(2)), true),
        (block(key(1), 9, root(2)), true),
        (vote(key(1), 3, 5, root(2)), false),
        (block(key(1), 8, root(2)), false),
        (vote(key(2), 8, 9, root(2)), false),
    ] {
        let refused = sign(&mut ledger, item).expect_err("it conflicts, or might");
        assert_eq!(refused.is_slashable(), is_slashable, "{refused}");
        assert!(Rejection::CODES.contains(&refused.code()), "{refused}");
    }
}

#[test]
fn keys_that_never_signed_have_empty_lists() {
    let mut file = Interchange::new(NETWORK, vec![]);
    file.add_never_signed([key(1).0, key(2).0]);
    assert_eq!(file.keys().into_iter().collect::<Vec<_>>(), [key(1).0, key(2).0]);
    assert!(file.data.iter().all(|one| one.signed_blocks.is_empty() && one.signed_attestations.is_empty()));
}

#[test]
fn a_block_without_votes_is_a_history() {
    let mut ledger = ledger_of([key(1), key(2), key(3)]);
    assert_eq!(verdict(&mut ledger, block(key(1), 9, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(2), 8, 9, root(1))), "granted");
    let mut file = ledger.export();
    file.drop_empty();
    assert_eq!(file.keys().into_iter().collect::<Vec<_>>(), [key(1).0, key(2).0]);
}

/// In the first epoch of a chain both checkpoints are its genesis.
#[test]
fn the_first_votes_of_a_chain_are_granted_and_no_conflict_when_imported() {
    let mut ledger = ledger_of([key(1)]);
    assert_eq!(verdict(&mut ledger, vote(key(1), 0, 0, root(1))), "granted");
    assert_eq!(verdict(&mut ledger, vote(key(1), 0, 1, root(1))), "granted");
    let imported = ledger_of([key(1)]).import(&ledger.export(), Strategy::Complete).expect("imports");
    assert_eq!(imported.conflicts, []);
}

#[test]
fn compaction_deletes_only_records_below_the_floor() {
    let mut ledger = ledger_of([key(1)]);
    for epoch in 1..=9 {
        assert_eq!(verdict(&mut ledger, vote(key(1), epoch - 1, epoch, root(1))), "granted");
        assert_eq!(verdict(&mut ledger, block(key(1), epoch, root(1))), "granted");
    }
    let mut store = ledger.into_store();
    store.compact(&[(key(1), votes(4, 6).raised_to(blocks(7)).into())]).expect("it works");
    let left: BTreeSet<Signable> =
        store.load().expect("loads").records.into_iter().map(|(_, record)| record.what).collect();
    // Of the votes, 4 to 5 is below the floor, and 5 to 6 above it in its source.
    let votes = [6, 7, 8, 9].map(|target| vote(key(1), target - 1, target, root(1)).what);
    let blocks = [7, 8, 9].map(|slot| block(key(1), slot, root(1)).what);
    assert_eq!(left, votes.into_iter().chain(blocks).collect());
}

#[test]
fn a_store_error_has_its_cause() {
    use std::error::Error as _;
    let error = slashing::StoreError::caused("cannot write", std::io::Error::other("no space"));
    assert_eq!(error.to_string(), "cannot write");
    assert_eq!(error.source().map(ToString::to_string), Some("no space".to_owned()));
}

/// Tests and the simulator use this disk.
#[test]
fn the_simulated_disk_keeps_synced_data_and_the_chosen_part_of_the_rest() {
    let mut store = MemoryStore::new(NETWORK);
    let batch = |slot| {
        let record = slashing::Record {
            what: block(key(1), slot, root(1)).what,
            signing_root: Some(root(slot as u8)),
        };
        slashing::Batch { records: vec![(key(1), record)], ..slashing::Batch::default() }
    };
    store.commit(&batch(1)).expect("it works");
    for slot in [2, 3] {
        store.fail_next(Fault::Sync);
        assert!(store.commit(&batch(slot)).is_err());
    }
    store.fail_next(Fault::Write);
    assert!(store.commit(&batch(4)).is_err());
    assert_eq!((store.commits(), store.unsynced()), (1, 2));
    assert_eq!([1, 2, 4].map(|slot| store.is_durable(&key(1), root(slot))), [true, false, false]);
    assert!(!store.is_durable(&key(2), root(1)), "another validator's");
    for (survivors, left) in [(0, 1), (1, 2), (2, 3)] {
        assert_eq!(store.clone().crash_after(survivors).load().expect("loads").records.len(), left);
    }
    assert_eq!(store.clone().crash(true).load().expect("loads").records.len(), 3);
    assert_eq!(store.crash(false).load().expect("loads").records.len(), 1);
}
