//! Tests which share bundles a node accepts, and which ones its peers keep.

use eth::{Epoch, Root};
use reconfiguration::share_bundle::{Generation, Label};

use crate::replacements::{key, lock};

fn generation(shares: u8, after: Option<u64>, validators: usize) -> Generation {
    Generation {
        lock: Root([shares; 32]),
        shares: Root([shares; 32]),
        last_old_epoch: after.map(Epoch),
        validators,
    }
}

#[test]
fn a_node_never_goes_back_and_takes_no_shares_that_overlap_its_own() {
    for (offered, end, is_taken) in [
        (generation(2, Some(10), 3), None, true),
        (generation(2, Some(10), 3), Some(20), false),
        (generation(2, Some(10), 2), None, false),
        (generation(3, Some(20), 2), None, true),
        (generation(3, Some(20), 2), Some(20), true),
        (generation(3, Some(19), 2), Some(20), false),
        // A removal of validators.
        (generation(3, Some(20), 1), None, true),
        (generation(2, Some(10), 1), None, false),
        (generation(1, Some(10), 2), None, false),
        (generation(1, None, 3), None, false),
    ] {
        assert_eq!(
            offered.replaces(&generation(2, Some(10), 2), end.map(Epoch)),
            is_taken,
            "{offered:?} {end:?}"
        );
    }
}

#[test]
fn a_previous_bundle_stays_until_its_operator_has_given_the_present_one_or_has_left() {
    let all = [(0, 1), (0, 2), (0, 3), (1, 1), (1, 3), (9, 1)].map(|(operator, lock)| Label {
        generation: generation(lock, None, 1),
        node: key(operator).public_key(),
        lock_bytes: 0,
        recipients: Root::ZERO,
    });
    let kept = all.map(|label| label.is_kept(&all, &lock(2, 2), Some(&lock(3, 3))));
    assert_eq!(kept, [false, true, true, true, true, false]);
}
