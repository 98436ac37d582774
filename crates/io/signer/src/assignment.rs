//! Which of a node's signers have which key shares, by name. Monitoring reads this, and so holds nothing that signs.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use parking_lot::RwLock;

/// What signs for a validator of which no signer has a share.
pub const VALIDATOR_CLIENT: &str = "the validator client";

/// The validators of each signer. A signer is known by its position in the order of preference.
#[derive(Debug)]
pub struct Assignment {
    names: Vec<String>,
    /// Which signers have a validator's key share.
    pub(crate) holders: RwLock<BTreeMap<GroupKey, Vec<usize>>>,
    /// Which signer last had a validator's key share, also if it has lost it.
    last: RwLock<BTreeMap<GroupKey, usize>>,
}

impl Assignment {
    /// Signers of these names, without validators.
    pub fn new(names: Vec<String>) -> Assignment {
        Assignment { names, holders: RwLock::default(), last: RwLock::default() }
    }

    /// Asks for the validators of the signer at each position.
    pub fn update(&self, validators_of: impl Fn(usize) -> BTreeSet<GroupKey>) {
        // Held throughout, so that an older assignment of another thread cannot replace this one.
        let mut last = self.last.write();
        let mut holders: BTreeMap<GroupKey, Vec<usize>> = BTreeMap::new();
        for position in 0..self.names.len() {
            for key in validators_of(position) {
                holders.entry(key).or_default().push(position);
            }
        }
        // Maps that are built at once have full nodes, and take about half the memory of those that have grown.
        let firsts = holders.iter().map(|(key, holders)| (*key, holders[0]));
        *last = std::mem::take(&mut *last).into_iter().chain(firsts).collect();
        *self.holders.write() = holders.into_iter().collect();
    }

    /// The number of validators of which a signer has the key share.
    pub fn validator_count(&self) -> usize {
        self.holders.read().len()
    }

    /// Whether any signer has the key share of this validator.
    pub fn has_share_of(&self, key: &GroupKey) -> bool {
        self.holders.read().contains_key(key)
    }

    /// Whether a signer has this name.
    pub fn includes(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }

    /// Whether only the signers with these names have some validator's key share.
    pub fn depends_on(&self, names: &BTreeSet<String>) -> bool {
        self.holders
            .read()
            .values()
            .any(|holders| holders.iter().all(|position| names.contains(&self.names[*position])))
    }

    /// What should sign for a validator, for operators. If no signer ever had its key share, any of them may be meant to.
    pub fn name_for(&self, key: &GroupKey) -> String {
        if let Some(position) = self.last.read().get(key) {
            return self.names[*position].clone();
        }
        self.names.iter().map(String::as_str).chain([VALIDATOR_CLIENT]).collect::<Vec<_>>().join(" or ")
    }
}
