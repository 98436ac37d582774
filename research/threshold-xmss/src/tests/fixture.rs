//! A cluster's secrets and one key, from a seed.

use crate::bytes::Secret;
use crate::channel::Channels;
use crate::ledger::Floors;
use crate::{
    Dealer, Envelope, HandoverKeys, Hasher, Input, RootBuilder, Scheme, Secrets, SparseTree, StoredLeaf,
    Subject, Successor, Tree, TreeRoot,
};

pub(super) const SMALL: Scheme = Scheme::SMALL_FOR_TESTS;
pub(super) const BOTH_SCHEMES: [Scheme; 2] = [SMALL, Scheme::WIDE_FOR_TESTS];
/// The highest floors that a new key with the small table can have.
pub(super) const HIGHEST_FLOORS: [u64; 3] = [4, 4, 4 << SMALL.height];
/// The number of the fixture's validator.
pub(super) const VALIDATOR: u32 = 5;

#[derive(Clone)]
pub(super) struct Fixture {
    pub(super) secrets: Vec<Secrets>,
    pub(super) hasher: Hasher,
    /// The keys of the handover to this generation, by party. The first generation has none.
    pub(super) handover_keys: Vec<HandoverKeys>,
}

pub(super) fn entropy(seed: u64) -> [u8; 32] {
    blake3::hash(&seed.to_le_bytes()).into()
}

impl Fixture {
    pub(super) fn new(scheme: Scheme, operators: usize, seed: u64) -> Fixture {
        let secrets = Secrets::distribute(&entropy(seed), operators).expect("a supported size");
        let hasher = secrets[0].generation().new_key(scheme, VALIDATOR).expect("a valid table");
        Fixture { secrets, hasher, handover_keys: Vec::new() }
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
    pub(super) fn sealing_keys(&self, envelope: &Envelope) -> &Channels {
        match envelope.subject {
            Subject::Remask { .. } => &self.handover_keys[envelope.sender].remask_keys,
            Subject::Report => &self.handover_keys[envelope.sender].report_keys,
            _ => &self.secrets[envelope.sender].channel_keys,
        }
    }

    /// The content of an authentic envelope.
    pub(super) fn content(&self, envelope: &Envelope) -> Vec<u8> {
        let key = &self.sealing_keys(envelope).keys[&envelope.recipient];
        self.open_with(key, envelope).expect("an authentic envelope")
    }

    /// The envelope's content, if it was sealed with this key.
    pub(super) fn open_with(&self, key: &Secret, envelope: &Envelope) -> Option<Vec<u8>> {
        let channels = self.channels(envelope.recipient, envelope.sender, key);
        envelope.open(&channels, &self.hasher, envelope.sealed.len()).ok()
    }

    /// The channels of somebody who poses as `owner` to `peer`, with any key.
    pub(super) fn channels(&self, owner: usize, peer: usize, key: &Secret) -> Channels {
        Channels { generation: self.secrets[0].generation().id, owner, keys: [(peer, key.clone())].into() }
    }

    /// All seeds and keys that an operator holds for the whole generation.
    pub(super) fn lasting_keys(&self, operator: usize) -> Vec<Secret> {
        let secrets = &self.secrets[operator];
        let mut keys: Vec<Secret> = secrets.seeds.values().cloned().collect();
        keys.extend(secrets.channel_keys.keys.values().cloned());
        keys.extend(secrets.report_keys.keys.values().cloned());
        keys
    }

    /// All keys that a party holds only during the handover to this generation.
    pub(super) fn one_time_keys(&self, party: usize) -> Vec<Secret> {
        let Some(keys) = self.handover_keys.get(party) else { return Vec::new() };
        keys.remask_keys.keys.values().chain(keys.report_keys.keys.values()).cloned().collect()
    }

    pub(super) fn newcomer(&self) -> usize {
        self.handover_keys[0].newcomer
    }

    /// The party that an operator of the former generation is in the handover to this one.
    pub(super) fn party_of(&self, former_operator: usize) -> usize {
        if former_operator == self.newcomer() { self.secrets.len() } else { former_operator }
    }

    /// The input that retires a keeper of the former generation for this one.
    pub(super) fn retirement(&self, former_operator: usize) -> Input {
        Input::Retire(self.handover_keys[self.party_of(former_operator)].clone())
    }

    /// An authentic report of any floors.
    pub(super) fn report(&self, party: usize, recipient: usize, floors: [u64; 3]) -> Envelope {
        let channels = &self.handover_keys[party].report_keys;
        Envelope::seal(channels, &self.hasher, recipient, Subject::Report, &Floors(floors).to_bytes())
    }

    /// The same key with the next generation's secrets.
    pub(super) fn next(&self, newcomer: usize, seed: u64) -> Fixture {
        let successor = Successor::distribute(&entropy(seed), self.secrets[0].generation(), newcomer);
        let Successor { secrets, handover_keys } = successor.expect("an operator's index");
        Fixture { secrets, hasher: self.hasher.clone(), handover_keys }
    }
}
