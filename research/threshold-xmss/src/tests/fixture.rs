//! A cluster's secrets and one key, from a seed.

use crate::bytes::Secret;
use crate::channel::Keyring;
use crate::{Dealer, Envelope, Hasher, RootBuilder, Scheme, Secrets, SparseTree, StoredLeaf, Tree, TreeRoot};

pub(super) const SMALL: Scheme = Scheme::SMALL_FOR_TESTS;
pub(super) const BOTH_SCHEMES: [Scheme; 2] = [SMALL, Scheme::WIDE_FOR_TESTS];
/// The number of the fixture's validator.
pub(super) const VALIDATOR: u32 = 5;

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
        let hasher = secrets[0].generation().new_key(scheme, VALIDATOR).expect("a valid table");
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

    /// The keys with which the envelope's sender has sealed it.
    pub(super) fn sealing_keys(&self, envelope: &Envelope) -> &Keyring {
        &self.secrets[envelope.sender].channel_keys
    }

    /// The content of an authentic envelope.
    pub(super) fn content(&self, envelope: &Envelope) -> Vec<u8> {
        let key = &self.sealing_keys(envelope).keys[&envelope.recipient];
        self.open_with(key, envelope).expect("an authentic envelope")
    }

    /// The envelope's content, if it was sealed with this key.
    pub(super) fn open_with(&self, key: &Secret, envelope: &Envelope) -> Option<Vec<u8>> {
        let keyring = self.keyring(envelope.recipient, envelope.sender, key);
        envelope.open(&keyring, &self.hasher, envelope.sealed.len()).ok()
    }

    /// The keyring of somebody who poses as `owner` to `peer`, with any key.
    pub(super) fn keyring(&self, owner: usize, peer: usize, key: &Secret) -> Keyring {
        Keyring { generation: self.secrets[0].generation().id, owner, keys: [(peer, key.clone())].into() }
    }

    /// All seeds and keys that an operator holds for the whole generation.
    pub(super) fn lasting_keys(&self, operator: usize) -> Vec<Secret> {
        let secrets = &self.secrets[operator];
        let mut keys: Vec<Secret> = secrets.seeds.values().cloned().collect();
        keys.extend(secrets.channel_keys.keys.values().cloned());
        keys
    }

    /// The same key with the next generation's secrets.
    pub(super) fn next(&self, newcomer: usize, seed: u64) -> Fixture {
        let secrets = Secrets::distribute_next(&entropy(seed), self.secrets[0].generation(), newcomer);
        Fixture { secrets: secrets.expect("four to six operators"), hasher: self.hasher.clone() }
    }
}
