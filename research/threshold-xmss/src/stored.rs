//! The stored form of a leaf, and the dealer who computes it in the clear.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::bytes::{Secret, xor_into};
use crate::error::Error;
use crate::operators::OperatorSet;
use crate::scheme::{Digest, Hasher, Leaf};
use crate::secrets::{Generation, GenerationId, Secrets, mask_term};

/// The most leaves that one run makes or carries over. The memory of a run depends on this limit, and not on the size of the stock.
pub const MAX_CHUNK_LEAVES: usize = 32;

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

/// A few leaves of one key, which a run handles together.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub(crate) hasher: Hasher,
    pub(crate) leaves: Vec<Leaf>,
}

impl Chunk {
    pub(crate) fn new(hasher: &Hasher, leaves: &[Leaf]) -> Result<Chunk, Error> {
        let has_right_count = (1..=MAX_CHUNK_LEAVES).contains(&leaves.len());
        if !has_right_count || !leaves.iter().all(|leaf| hasher.scheme().contains(*leaf)) {
            return Err(Error::WrongLeaves);
        }
        Ok(Chunk { hasher: hasher.clone(), leaves: leaves.to_vec() })
    }

    /// The chunk of these leaves and all their values, if they belong to this key and generation.
    pub(crate) fn of_stock(
        generation: &Generation,
        hasher: &Hasher,
        stock: &[StoredLeaf],
    ) -> Result<(Chunk, Vec<u8>), Error> {
        let leaves: Vec<Leaf> = stock.iter().map(StoredLeaf::leaf).collect();
        let chunk = Chunk::new(hasher, &leaves)?;
        let mut values = Vec::new();
        for stored in stock {
            stored.check_key(hasher)?;
            if stored.generation != generation.id {
                return Err(Error::WrongGeneration);
            }
            values.extend(&stored.values);
        }
        Ok((chunk, values))
    }

    /// The key and the leaves as a part of a label.
    pub(crate) fn label(&self) -> Vec<u8> {
        let mut label = self.hasher.label();
        label.extend(self.leaves.iter().flat_map(|leaf| leaf.to_bytes()));
        label
    }

    /// The bytes of all leaves' stored forms.
    pub(crate) fn stored_bytes(&self) -> usize {
        self.leaves.len() * self.hasher.scheme().stored_bytes()
    }

    /// One seed's term of the masks of all leaves.
    pub(crate) fn mask_term(&self, seed: &Secret) -> Zeroizing<Vec<u8>> {
        let mut term = Zeroizing::new(Vec::with_capacity(self.stored_bytes()));
        for leaf in &self.leaves {
            term.extend_from_slice(&mask_term(seed, &self.hasher, *leaf));
        }
        term
    }

    /// The leaves whose stored forms stand one after the other in `values`.
    pub(crate) fn to_stock(&self, generation: &Generation, values: &[u8]) -> Vec<StoredLeaf> {
        let forms = values.chunks(self.hasher.scheme().stored_bytes());
        let stored =
            |(leaf, form): (&Leaf, &[u8])| StoredLeaf::new(generation, &self.hasher, *leaf, form.to_vec());
        self.leaves.iter().zip(forms).map(stored).collect()
    }
}

/// A party that holds all seeds, and therefore all keys.
pub struct Dealer {
    generation: Generation,
    seeds: BTreeMap<OperatorSet, Secret>,
}

impl Dealer {
    /// The dealer with the seeds of these operators. Any f + 1 operators suffice.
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
