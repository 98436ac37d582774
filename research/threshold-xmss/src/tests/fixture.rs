//! A cluster's secrets and one key, from a seed.

use crate::{Dealer, Hasher, RootBuilder, Scheme, Secrets, SparseTree, StoredLeaf, Tree, TreeRoot};

pub(super) const SMALL: Scheme = Scheme::SMALL_FOR_TESTS;
pub(super) const BOTH_SCHEMES: [Scheme; 2] = [SMALL, Scheme::WIDE_FOR_TESTS];

#[derive(Clone)]
pub(super) struct Fixture {
    pub(super) secrets: Vec<Secrets>,
    pub(super) hasher: Hasher,
}

pub(super) fn entropy(seed: u64) -> [u8; 32] {
    blake3::hash(&seed.to_le_bytes()).into()
}

impl Fixture {
    pub(super) fn new(scheme: Scheme, operators: usize, seed: u64) -> Fixture {
        let secrets = Secrets::distribute(&entropy(seed), operators).expect("a supported size");
        let hasher = secrets[0].generation().new_key(scheme, 0).expect("a valid table");
        Fixture { secrets, hasher }
    }

    /// The first `count` leaves of a tree, from the dealer.
    pub(super) fn deal(&self, tree: Tree, count: u32) -> Vec<StoredLeaf> {
        let dealer = Dealer::new(&self.secrets).expect("all seeds");
        let leaves =
            (0..count).map(|offset| tree.leaf(self.hasher.scheme(), offset).expect("a place in the tree"));
        leaves.map(|leaf| dealer.deal(&self.hasher, leaf).expect("a leaf of the scheme")).collect()
    }

    pub(super) fn sparse_tree(&self, tree: Tree, stock: &[StoredLeaf]) -> SparseTree {
        let hashes = stock.iter().map(|stored| stored.hash(&self.hasher).expect("a leaf of this key"));
        SparseTree::new(&self.hasher, tree, hashes.collect()).expect("the leaves fit")
    }

    pub(super) fn root(&self, tree: Tree, stock: &[StoredLeaf]) -> TreeRoot {
        let mut builder = RootBuilder::new(&self.hasher, tree);
        for stored in stock {
            builder.push(stored).expect("the next leaf");
        }
        builder.finish().expect("a tree with leaves")
    }

    pub(super) fn message(&self, byte: u8) -> Vec<u8> {
        vec![byte; self.hasher.scheme().message_bytes]
    }

    /// The index of a leaf in tree 1, the first tree for duties.
    pub(super) fn duty_index(&self, offset: u32) -> u32 {
        (1 << self.hasher.scheme().height) + offset
    }

    /// The same key with the next generation's secrets.
    pub(super) fn next(&self, newcomer: usize, seed: u64) -> Fixture {
        let secrets = Secrets::distribute_next(&entropy(seed), self.secrets[0].generation(), newcomer);
        Fixture { secrets: secrets.expect("four to six operators"), hasher: self.hasher.clone() }
    }
}
