//! Assertions that run after the ledger is read and before it is written. A failed assertion stops the node, because a missed duty is
//! better than the risk of a slashing.
//!
//! Only a bug in this crate can make an assertion fail. An import can add conflicting records, so the assertions must hold for any set of
//! records.

use std::collections::BTreeMap;

use cluster::GroupKey;

use crate::history::History;
use crate::{Batch, Contents, Record, Watermark};

/// Asserts that each validator's highest epochs and slot are the same in memory (`histories`) as on disk (`contents`).
///
/// When the slashing DB is loaded, only the newest records are kept in memory. If dropping the older records lowered one of these values,
/// the DB could allow a slashable signature.
pub(super) fn assert_all_read(histories: &BTreeMap<GroupKey, History>, contents: &Contents) {
    let floors = contents.validators.iter().map(|(key, floor)| (key, Watermark::from(*floor)));
    let records = contents.records.iter().map(|(key, record)| (key, Watermark::of(record.what)));
    let mut stored = BTreeMap::<&GroupKey, Watermark>::new();
    for (key, mark) in floors.chain(records) {
        let highest = stored.entry(key).or_default();
        *highest = highest.raised_to(mark);
    }
    let in_memory = histories.iter().map(|(key, history)| (key, history.watermark()));
    assert!(in_memory.eq(stored), "the watermarks in memory do not match the database");
}

/// Asserts that a newly permitted message has no slashable conflict with any record in the history.
pub(super) fn assert_not_slashable(history: &History, record: &Record) {
    assert_eq!(history.conflict(record), None, "a slashable signature was about to be permitted");
}

/// Panics if committing `batch` to the slashing DB would register a validator twice, decrease a validator's lower bound for signing, or
/// write data for an unknown validator.
pub(super) fn assert_only_restricts(histories: &BTreeMap<GroupKey, History>, batch: &Batch) {
    assert!(
        !batch.validators.iter().any(|key| histories.contains_key(key)),
        "a validator's history was about to be reset"
    );
    assert!(
        batch.records.iter().all(|(key, _)| histories.contains_key(key)),
        "a record is for an unknown validator"
    );
    for (key, floor) in &batch.floors {
        let old = histories.get(key).expect("every floor is for a known validator").floor();
        let new = Watermark::from(*floor);
        assert_eq!(new.raised_to(old.into()), new, "a low watermark was about to decrease");
    }
}

#[cfg(test)]
mod tests {
    use eth::{PublicKeyBytes, Root, Slot};

    use super::*;
    use crate::{Floor, Signable};

    const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));

    fn block(slot: u64, root: u8) -> Record {
        Record { what: Signable::Block { slot: Slot(slot) }, signing_root: Some(Root([root; 32])) }
    }

    /// A validator that has signed a block in slot 5.
    fn histories() -> BTreeMap<GroupKey, History> {
        let mut history = History::default();
        history.record(block(5, 1));
        [(KEY, history)].into()
    }

    #[test]
    #[should_panic = "do not match the database"]
    fn a_stored_record_that_was_not_read_is_noticed() {
        let (validators, records) =
            (vec![(KEY, Floor::default())], vec![(KEY, block(5, 1)), (KEY, block(6, 1))]);
        assert_all_read(
            &histories(),
            &Contents { genesis_validators_root: Root::ZERO, validators, records, handover: None },
        );
    }

    #[test]
    #[should_panic = "a slashable signature"]
    fn a_second_block_of_a_slot_is_noticed() {
        assert_not_slashable(&histories()[&KEY], &block(5, 2));
    }

    #[test]
    #[should_panic = "about to decrease"]
    fn a_lower_floor_is_noticed() {
        let floors = vec![(KEY, Floor { vote: None, block: Some(Slot(4)) })];
        assert_only_restricts(&histories(), &Batch { floors, ..Batch::default() });
    }

    #[test]
    #[should_panic = "about to be reset"]
    fn a_second_registration_is_noticed() {
        assert_only_restricts(&histories(), &Batch { validators: vec![KEY], ..Batch::default() });
    }
}
