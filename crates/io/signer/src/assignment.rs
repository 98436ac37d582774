//! Tracks which of a node's signers hold which key shares. It stores only the signers' names, so monitoring can read it without being able
//! to sign.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use parking_lot::RwLock;

/// How messages to the operator refer to an external validator client.
///
/// If the node has never found a key share in its keystores or at a remote signer, it cannot know where the share belongs. So its message
/// lists the validator client as one possible place, whether or not the operator runs one.
pub const VALIDATOR_CLIENT: &str = "the validator client";

/// Maps each validator to the signers that hold its key share. A signer is identified by its position in the order of preference.
#[derive(Debug)]
pub struct Assignment {
    names: Vec<String>,
    /// For each validator, the signers that hold its key share, as indices into `names`. The preferred signer comes first.
    pub(crate) holders: RwLock<BTreeMap<GroupKey, Vec<usize>>>,
    /// The signer that most recently held each validator's key share, even if it has since lost the share.
    last: RwLock<BTreeMap<GroupKey, usize>>,
}

impl Assignment {
    /// Creates an empty map from validators to the signers that hold their key shares. `names` lists the signers in order of preference.
    pub fn new(names: Vec<String>) -> Assignment {
        Assignment { names, holders: RwLock::default(), last: RwLock::default() }
    }

    /// Rebuilds the map from validators to the signers that hold their key shares.
    ///
    /// `validators_of(i)` must return the validators whose key shares signer `i` holds. Signers are numbered in the order in which they
    /// were passed to `new`.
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

    /// Returns the number of validators whose key share is held by at least one signer.
    pub fn validator_count(&self) -> usize {
        self.holders.read().len()
    }

    pub fn has_share_of(&self, key: &GroupKey) -> bool {
        self.holders.read().contains_key(key)
    }

    /// Returns true if the node has a signer called `name`, whether or not that signer holds any key shares.
    pub fn includes(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }

    /// Returns true if some validator would be left without a signer for its key share, if all the signers called `names` were unavailable.
    pub fn depends_on(&self, names: &BTreeSet<String>) -> bool {
        self.holders
            .read()
            .values()
            .any(|holders| holders.iter().all(|position| names.contains(&self.names[*position])))
    }

    /// Returns the name of the signer that last held the validator's key share, for messages to the operator.
    ///
    /// If no signer has ever held the share, the node cannot know where the operator meant to put it. The share could also belong in an
    /// external validator client. So the result then names every signer and the validator client, joined with "or".
    pub fn name_for(&self, key: &GroupKey) -> String {
        if let Some(position) = self.last.read().get(key) {
            return self.names[*position].clone();
        }
        self.names.iter().map(String::as_str).chain([VALIDATOR_CLIENT]).collect::<Vec<_>>().join(" or ")
    }
}
