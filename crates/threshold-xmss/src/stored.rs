//! The stored form of a leaf, and the dealer who computes it in the clear.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::bytes::{Secret, xor_into};
use crate::error::Error;
use crate::operators::OperatorSet;
use crate::scheme::{Digest, Hasher, Leaf};
use crate::secrets::{Generation, GenerationId, Secrets, mask_term};

/// All values of a leaf's chains, each under its own mask, and the chains' ends in the clear. The stored form is no secret.
///
/// Its integrity matters, because a keeper certifies the root over these ends. So this type cannot be made from arbitrary bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredLeaf {
    key: Vec<u8>,
    pub(crate) generation: GenerationId,
    leaf: Leaf,
    values: Vec<u8>,
}

impl StoredLeaf {
    pub(crate) fn new(generation: &Generation, hasher: &Hasher, leaf: Leaf, values: Vec<u8>) -> StoredLeaf {
        StoredLeaf { key: hasher.label(), generation: generation.id, leaf, values }
    }

    /// The leaf's place.
    pub fn leaf(&self) -> Leaf {
        self.leaf
    }

    /// The masked values, position by position, and then the ends.
    pub fn values(&self) -> &[u8] {
        &self.values
    }

    /// The leaf's hash in its tree.
    ///
    /// # Errors
    /// The leaf belongs to another key.
    pub fn hash(&self, hasher: &Hasher) -> Result<Digest, Error> {
        self.check_key(hasher)?;
        let ends = hasher.scheme().stored_range(0, hasher.scheme().steps()).start;
        Ok(hasher.leaf_hash(self.leaf, &self.values[ends..]))
    }

    pub(crate) fn check_key(&self, hasher: &Hasher) -> Result<(), Error> {
        if self.key != hasher.label() {
            return Err(Error::WrongLeaves);
        }
        Ok(())
    }
}

/// A party that holds all seeds, and therefore all keys.
pub struct Dealer {
    generation: Generation,
    seeds: BTreeMap<OperatorSet, Secret>,
}

impl Dealer {
    /// The dealer with the seeds of these operators. Any f + 1 operators suffice, and two if f is 0.
    ///
    /// # Errors
    /// The secrets belong to different generations, or lack a seed.
    pub fn new(operators: &[Secrets]) -> Result<Dealer, Error> {
        let generation = *operators.first().ok_or(Error::WrongOperators)?.generation();
        let mut seeds = BTreeMap::new();
        for secrets in operators {
            if *secrets.generation() != generation {
                return Err(Error::WrongGeneration);
            }
            seeds.extend(secrets.seeds.clone());
        }
        if seeds.len() != generation.terms().len() {
            return Err(Error::WrongOperators);
        }
        Ok(Dealer { generation, seeds })
    }

    /// The stored form of a new leaf. Each chain starts at the mask of its first position.
    ///
    /// # Errors
    /// The scheme has no such leaf.
    pub fn deal(&self, hasher: &Hasher, leaf: Leaf) -> Result<StoredLeaf, Error> {
        let scheme = hasher.scheme();
        if !scheme.contains(leaf) {
            return Err(Error::WrongLeaves);
        }
        let mut values = vec![0; scheme.stored_bytes()];
        for seed in self.seeds.values() {
            xor_into(&mut values, &mask_term(seed, hasher, leaf));
        }
        for chain in 0..scheme.chains {
            let mut value = Zeroizing::new(values[scheme.stored_range(chain, 0)].to_vec());
            for position in 0..=scheme.steps() {
                xor_into(&mut values[scheme.stored_range(chain, position)], &value);
                value = Zeroizing::new(hasher.walk_chain(leaf, chain, &value, position, position + 1));
            }
        }
        Ok(StoredLeaf::new(&self.generation, hasher, leaf, values))
    }
}
