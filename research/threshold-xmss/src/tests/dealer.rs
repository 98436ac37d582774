//! Seeds, the stored form and roots.

use std::collections::BTreeSet;

use super::fixture::{BOTH_SCHEMES, Fixture, SMALL, entropy};
use crate::bytes::xor_into;
use crate::secrets::mask_term;
use crate::{Dealer, Error, Leaf, RootBuilder, Scheme, Secrets, Tree};

#[test]
fn each_operator_lacks_a_seed_and_any_two_hold_all() {
    for operators in 4..=6 {
        let secrets = Fixture::new(SMALL, operators, 1).secrets;
        for size in [1, 2] {
            for coalition in secrets[0].generation().operators().subsets(size) {
                let pooled: Vec<Secrets> =
                    coalition.iter().map(|operator| secrets[operator].clone()).collect();
                assert_eq!(Dealer::new(&pooled).is_ok(), size == 2, "{coalition:?} of {operators}");
            }
        }
    }
}

#[test]
fn clusters_of_other_sizes_and_mixed_generations_are_refused() {
    for operators in [0, 1, 2, 3, 7, 10, usize::MAX] {
        assert_eq!(Secrets::distribute(&entropy(1), operators).err(), Some(Error::WrongOperators));
    }
    let mixed = [Fixture::new(SMALL, 4, 1).secrets.remove(0), Fixture::new(SMALL, 4, 2).secrets.remove(1)];
    assert_eq!(Dealer::new(&mixed).err(), Some(Error::WrongGeneration));
}

#[test]
fn the_stored_form_without_its_masks_is_a_hash_chain() {
    for scheme in BOTH_SCHEMES {
        let fixture = Fixture::new(scheme, 4, 1);
        let stored = fixture.deal(Tree::Bottom(1), 1).remove(0);
        let mut seeds = fixture.secrets[0].seeds.clone();
        seeds.extend(fixture.secrets[1].seeds.clone());
        let mut values = stored.values().to_vec();
        for seed in seeds.values() {
            xor_into(&mut values, &mask_term(seed, &fixture.hasher, stored.leaf()));
        }
        for chain in 0..scheme.chains {
            let start = &values[scheme.stored_range(chain, 0)];
            for position in 0..=scheme.steps() {
                let value = fixture.hasher.walk_chain(stored.leaf(), chain, start, 0, position);
                let range = scheme.stored_range(chain, position);
                assert_eq!(values[range.clone()], value);
                assert_eq!(
                    stored.values()[range] == value,
                    position == scheme.steps(),
                    "only the end is in the clear"
                );
            }
        }
    }
}

#[test]
fn no_mask_repeats_between_keys_tables_leaves_chains_or_positions() {
    let secrets = Fixture::new(SMALL, 4, 1).secrets.remove(0);
    let mut masks = BTreeSet::new();
    for (scheme, validator) in [(SMALL, 0), (SMALL, 1), (Scheme::NOVEMBER_2026, 0)] {
        let hasher = secrets.generation().new_key(scheme, validator).expect("a valid table");
        for leaf in [Leaf::top(0), Leaf::bottom(0), Leaf::bottom(1)] {
            for seed in secrets.seeds.values() {
                let term = mask_term(seed, &hasher, leaf);
                for mask in term.chunks(16).take(scheme.chains * scheme.steps()) {
                    assert!(masks.insert(mask.to_vec()));
                }
            }
        }
    }
}

#[test]
fn novembers_stored_form_has_3712_bytes() {
    assert_eq!(Fixture::new(Scheme::NOVEMBER_2026, 4, 1).deal(Tree::Top, 1)[0].values().len(), 3712);
}

#[test]
fn the_builder_gives_the_root_of_the_sparse_tree() {
    let fixture = Fixture::new(Scheme { height: 4, ..SMALL }, 4, 1);
    for tree in [Tree::Top, Tree::Bottom(0), Tree::Bottom(15)] {
        let stock = fixture.deal(tree, 16);
        for count in 1..=16 {
            assert_eq!(
                fixture.root(tree, &stock[..count]).bytes(),
                fixture.sparse_tree(tree, &stock[..count]).root()
            );
        }
    }
}

#[test]
fn the_builder_takes_only_the_next_leaf_of_its_tree_and_key() {
    let fixture = Fixture::new(SMALL, 4, 1);
    let mut builder = RootBuilder::new(&fixture.hasher, Tree::Bottom(1));
    let other_key = Fixture::new(SMALL, 4, 2).deal(Tree::Bottom(1), 1).remove(0);
    let other_tree = fixture.deal(Tree::Bottom(2), 1).remove(0);
    let second_leaf = fixture.deal(Tree::Bottom(1), 2).remove(1);
    for stored in [other_key, other_tree, second_leaf] {
        assert_eq!(builder.push(&stored), Err(Error::WrongLeaves));
    }
    assert_eq!(builder.finish(), Err(Error::WrongLeaves));
}
