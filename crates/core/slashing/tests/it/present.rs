//! Nothing is granted beyond the present.

use eth::Slot;
use slashing::{Present, Rejection, Watermark};

use crate::setting::{block, key, ledger_of, request, root, verdict, vote};

fn at(slot: u64) -> Present {
    Present { slot: Slot(slot), slots_per_epoch: 32 }
}

#[test]
fn the_next_slot_and_its_epoch_are_the_last_that_are_granted() {
    for (present, item, expected) in [
        (62, block(key(1), 63, root(1)), "granted"),
        (62, block(key(1), 64, root(1)), "beyond_present"),
        (62, vote(key(1), 0, 1, root(1)), "granted"),
        (62, vote(key(1), 0, 2, root(1)), "beyond_present"),
        (63, vote(key(1), 0, 2, root(1)), "granted"),
        (63, vote(key(1), 0, 3, root(1)), "beyond_present"),
        (63, vote(key(1), 0, u64::MAX, root(1)), "beyond_present"),
    ] {
        let mut ledger = ledger_of([key(1)]);
        ledger.set_present(at(present));
        assert_eq!(verdict(&mut ledger, item), expected, "{item:?} in slot {present}");
    }
}

#[test]
fn a_vote_far_ahead_leaves_no_record_that_would_surround_the_real_ones() {
    let mut ledger = ledger_of([key(1)]);
    ledger.set_present(at(1_004 * 32));
    let far = vote(key(1), 1_002, 2_009, root(1));
    let rejection = Rejection::BeyondPresent { slot: Slot(2_009 * 32), present: Slot(1_004 * 32) };
    assert_eq!(ledger.check(&request(vec![far])), [Err(rejection)]);
    assert_eq!(verdict(&mut ledger, far), "beyond_present");
    assert_eq!(ledger.watermark(&key(1)), Some(Watermark::default()));
    assert_eq!(verdict(&mut ledger, vote(key(1), 1_003, 1_004, root(2))), "granted");
}
