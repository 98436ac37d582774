//! The ledger's rule for leaves.

use super::fixture::{Fixture, SMALL, VALIDATOR};
use crate::ledger::MAX_BINDINGS;
use crate::{Age, Leaf, Ledger, Rejection, Scheme};

const DUTY: u32 = 1 << 16;

fn new_ledger() -> Ledger {
    let fixture = Fixture::new(Scheme { height: 16, ..SMALL }, 4, 1);
    Ledger::new(fixture.secrets[0].generation(), &fixture.hasher, VALIDATOR)
}

fn at(epochs: u64) -> Age {
    Age { epochs, extra_trees: 0 }
}

#[test]
fn the_floor_passes_a_duty_after_two_epochs() {
    let mut ledger = new_ledger();
    assert_eq!(ledger.bind(Leaf::bottom(DUTY + 5), &[1; 32], at(10)), Ok(()));
    assert_eq!(ledger.bind(Leaf::bottom(DUTY + 5), &[2; 32], at(12)), Err(Rejection::Bound));
    assert_eq!(ledger.bind(Leaf::bottom(DUTY + 5), &[1; 32], at(12)), Ok(()));
    assert_eq!(ledger.bind(Leaf::bottom(DUTY + 4), &[3; 32], at(12)), Ok(()));
    assert_eq!(ledger.bind(Leaf::bottom(DUTY + 6), &[4; 32], at(13)), Ok(()));
    // A clock that runs backward does not lower the floor.
    for age in [at(13), at(0)] {
        for index in [DUTY, DUTY + 4, DUTY + 5] {
            assert_eq!(ledger.bind(Leaf::bottom(index), &[2; 32], age), Err(Rejection::BelowFloor));
        }
    }
}

#[test]
fn top_leaves_and_tree_0_keep_their_bindings_for_ever() {
    let mut ledger = new_ledger();
    for (leaf, length) in [(Leaf::top(1), 16), (Leaf::bottom(1), 32)] {
        assert_eq!(ledger.bind(leaf, &vec![1; length], at(0)), Ok(()));
        assert_eq!(ledger.bind(leaf, &vec![2; length], at(u64::MAX)), Err(Rejection::Bound));
        assert_eq!(ledger.bind(leaf, &vec![1; length], at(u64::MAX)), Ok(()));
        assert_eq!(ledger.bind(Leaf { index: 0, ..leaf }, &vec![2; length], at(u64::MAX)), Ok(()));
    }
}

#[test]
fn a_key_uses_four_trees_and_one_more_for_every_90_days() {
    for (leaf, length) in [(Leaf::top(4), 16), (Leaf::bottom(4 * DUTY), 32)] {
        let bind = |leaf, age| new_ledger().bind(leaf, &vec![1; length], age);
        assert_eq!(bind(Leaf { index: leaf.index - 1, ..leaf }, at(0)), Ok(()));
        assert_eq!(bind(leaf, at(20_249)), Err(Rejection::TreeNotAllowed));
        assert_eq!(bind(leaf, at(20_250)), Ok(()));
        assert_eq!(bind(leaf, Age { epochs: 0, extra_trees: 1 }), Ok(()));
    }
}

#[test]
fn leaves_and_messages_outside_the_table_are_refused() {
    for (leaf, length) in
        [(Leaf::bottom(4), 32), (Leaf::top(DUTY), 16), (Leaf::top(0), 32), (Leaf::bottom(0), 16)]
    {
        assert_eq!(new_ledger().bind(leaf, &vec![1; length], at(0)), Err(Rejection::Malformed));
    }
}

#[test]
fn a_full_ledger_refuses_until_the_floor_has_passed_its_bindings() {
    let mut ledger = new_ledger();
    let next = DUTY + MAX_BINDINGS as u32;
    for index in DUTY..next {
        assert_eq!(ledger.bind(Leaf::bottom(index), &[1; 32], at(0)), Ok(()));
    }
    assert_eq!(ledger.bind(Leaf::bottom(next), &[1; 32], at(2)), Err(Rejection::TooManyBindings));
    assert_eq!(ledger.bind(Leaf::bottom(next), &[1; 32], at(3)), Ok(()));
}
