//! The verifier and the sparse trees.

use std::collections::BTreeSet;

use sha3::{Digest, Keccak256, Sha3_256};
use threshold_xmss::{Error, HashFunction, Hasher, Leaf, Scheme, SparseTree, Tree, verify};

use crate::plain_signer::{Signed, assert_only_unchanged_verifies, sign};

#[test]
fn a_signature_verifies_and_fails_with_any_field_changed() {
    for scheme in [Scheme::SMALL_FOR_TESTS, Scheme::WIDE_FOR_TESTS] {
        for (number, offset) in [(0, 0), (1, 2), (2, 1)] {
            let signed = sign(scheme, 1, number, offset);
            assert_only_unchanged_verifies(scheme, &signed, |key, message, signature| {
                verify(scheme, key, message, signature)
            });
        }
    }
}

#[test]
fn novembers_keys_have_32_bytes_and_its_signatures_2404() {
    let Signed { key, message, signature } = sign(Scheme::NOVEMBER_2026, 1, 2, 1);
    assert_eq!(key.len(), 32);
    assert_eq!(signature.len(), 2404);
    assert!(verify(Scheme::NOVEMBER_2026, &key, &message, &signature));
}

#[test]
fn both_guesses_at_december_verify_with_keys_of_36_bytes() {
    for (scheme, bytes) in [(Scheme::GUESS_WITH_ONE_LAYER, 1894), (Scheme::GUESS_WITH_LONG_CHAINS, 1912)] {
        let signed = sign(scheme, 1, 0, 2);
        assert_eq!(signed.key.len(), 36);
        assert_eq!(signed.signature.len(), bytes);
        assert_only_unchanged_verifies(scheme, &signed, |key, message, signature| {
            verify(scheme, key, message, signature)
        });
    }
}

#[test]
fn each_step_of_a_long_chain_has_its_own_address() {
    let hasher = Hasher::new(Scheme::GUESS_WITH_LONG_CHAINS, &[0; 18]).expect("a valid table");
    let step = |position| hasher.walk_chain(Leaf::bottom(0), 0, &[0; 18], position, position + 1);
    assert_eq!((0..15).map(step).collect::<BTreeSet<_>>().len(), 15);
}

#[test]
fn one_layer_has_one_tree() {
    let scheme = Scheme::GUESS_WITH_ONE_LAYER;
    assert_eq!(Tree::Bottom(0).leaf(&scheme, u32::MAX), Ok(Leaf::bottom(u32::MAX)));
    for tree in [Tree::Top, Tree::Bottom(1)] {
        assert_eq!(tree.leaf(&scheme, 0), Err(Error::WrongLeaves));
    }
}

#[test]
fn inputs_of_other_lengths_never_verify() {
    let scheme = Scheme::SMALL_FOR_TESTS;
    let Signed { key, message, signature } = sign(scheme, 2, 0, 0);
    let other_lengths =
        |bytes: &[u8]| [Vec::new(), bytes[..bytes.len() - 1].to_vec(), [bytes, &[0]].concat()];
    assert!(other_lengths(&key).iter().all(|key| !verify(scheme, key, &message, &signature)));
    assert!(other_lengths(&message).iter().all(|message| !verify(scheme, &key, message, &signature)));
    assert!(other_lengths(&signature).iter().all(|signature| !verify(scheme, &key, &message, signature)));
}

#[test]
fn a_table_outside_its_limits_is_refused() {
    let november = Scheme::NOVEMBER_2026;
    for scheme in [
        Scheme { chains: 59, ..november },
        Scheme { digit_bits: 64, ..november },
        Scheme { target_sum: 175, ..november },
        Scheme { height: 17, ..november },
        Scheme { layers: 0, ..november },
        Scheme { layers: 3, height: 8, ..november },
        Scheme { layers: 1, height: 33, ..november },
        Scheme { message_bytes: 49, ..november },
    ] {
        assert_eq!(Hasher::new(scheme, &[0; 16]), Err(Error::InvalidScheme), "{scheme:?}");
    }
}

#[test]
fn a_tree_has_paths_only_for_its_real_leaves() {
    let hasher = Hasher::new(Scheme::NOVEMBER_2026, &[0; 16]).expect("a valid table");
    let last_tree =
        SparseTree::new(&hasher, Tree::Bottom(u16::MAX), vec![vec![1; 16]; 2]).expect("two leaves fit");
    assert!(last_tree.path(Leaf::bottom(0xffff_0001)).is_ok());
    for leaf in [Leaf::bottom(0xffff_0002), Leaf::bottom(1), Leaf::top(0xffff_0001)] {
        assert_eq!(last_tree.path(leaf), Err(Error::WrongLeaves));
    }
}

#[test]
fn a_tree_that_is_empty_or_too_full_is_refused() {
    let hasher = Hasher::new(Scheme::SMALL_FOR_TESTS, &[0; 16]).expect("a valid table");
    for (tree, leaves) in [(Tree::Top, 0), (Tree::Top, 257), (Tree::Bottom(256), 1)] {
        assert_eq!(SparseTree::new(&hasher, tree, vec![vec![1; 16]; leaves]).err(), Some(Error::WrongLeaves));
    }
}

#[test]
fn hashes_equal_those_of_the_crate_sha3_at_every_length() {
    let hash = |function, ends: &[u8]| {
        let hasher =
            Hasher::new(Scheme { function, ..Scheme::NOVEMBER_2026 }, &[0; 16]).expect("a valid table");
        hasher.leaf_hash(Leaf::bottom(0), ends)
    };
    let mut parameter_and_address = [0; 32];
    parameter_and_address[23] = 2;
    for length in 0..300 {
        let ends = vec![7; length];
        let input = [&parameter_and_address[..], &ends].concat();
        assert_eq!(hash(HashFunction::Keccak256, &ends), Keccak256::digest(&input)[..16]);
        assert_eq!(hash(HashFunction::Sha3_256, &ends), Sha3_256::digest(&input)[..16]);
    }
}
