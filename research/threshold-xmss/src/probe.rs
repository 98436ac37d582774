//! Only in tests: plants bugs that leave all results correct, and records pads.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A keeper releases as soon as it knows the start of the search.
    SkippedQuorum,
    /// The joint computation sends sums of products without pads.
    MissingPads,
    /// A keeper counts the reports, but forgets their floors.
    ForgottenFloors,
    /// A keeper reports only its own votes, and so cedes leaves that an earlier generation has used.
    ForgottenInheritance,
}

thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
    static PADS: RefCell<Option<BTreeSet<Vec<u8>>>> = const { RefCell::new(None) };
}

/// Runs `test` with the bug, on this thread only.
pub(crate) fn with_bug<T>(bug: Bug, test: impl FnOnce() -> T) -> T {
    PLANTED.set(Some(bug));
    let result = test();
    PLANTED.set(None);
    result
}

pub(crate) fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// The first bytes of all pads that `test` uses.
pub(crate) fn record_pads(test: impl FnOnce()) -> BTreeSet<Vec<u8>> {
    PADS.set(Some(BTreeSet::new()));
    test();
    PADS.take().unwrap_or_default()
}

pub(crate) fn observe_pad(pad: &mut [u8]) {
    if is_planted(Bug::MissingPads) {
        pad.fill(0);
    }
    PADS.with_borrow_mut(|pads| {
        if let Some(pads) = pads {
            pads.insert(pad[..16].to_vec());
        }
    });
}
