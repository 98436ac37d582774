//! An operator's seeds and channel keys, and the terms of masks that they give.

use std::collections::BTreeMap;
use std::fmt;

use zeroize::Zeroizing;

use crate::bytes::{Secret, derive, expand};
use crate::channel::Channels;
use crate::error::Error;
use crate::operators::{MAX_OPERATORS, MIN_OPERATORS, OperatorSet};
use crate::scheme::{Hasher, Leaf, Scheme};

/// The public name of one distribution of seeds.
pub(crate) type GenerationId = [u8; 32];

/// What is public about one distribution of seeds. Each replacement of an operator begins a new generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    pub(crate) id: GenerationId,
    operators: usize,
}

impl Generation {
    /// The operators who hold this generation's seeds.
    pub fn operators(&self) -> OperatorSet {
        OperatorSet::all(self.operators)
    }

    /// The hashes of a validator's key. A key keeps the hashes of its first generation for life.
    ///
    /// # Errors
    /// The table is outside its limits.
    pub fn new_key(&self, scheme: Scheme, validator: u32) -> Result<Hasher, Error> {
        let parameter = derive(&self.id, "public parameter", &[&validator.to_le_bytes()]);
        Hasher::new(scheme, parameter.get(..scheme.hash_bytes).ok_or(Error::InvalidScheme)?)
    }

    /// The generation in which a newcomer has taken this index.
    pub(crate) fn next(&self, entropy: &[u8; 32], newcomer: usize) -> Generation {
        let id = derive(entropy, "next generation", &[&self.id, &[newcomer as u8]]);
        Generation { id, operators: self.operators }
    }

    /// How many operators may lie, leak their seeds or have restored an old ledger.
    pub(crate) fn faults(&self) -> usize {
        qbft::faults(self.operators)
    }

    pub(crate) fn quorum(&self) -> usize {
        qbft::quorum(self.operators)
    }

    /// The names of all terms.
    pub(crate) fn terms(&self) -> Vec<OperatorSet> {
        self.operators().subsets(self.faults())
    }
}

/// What one operator's keeper holds, for all validators of the cluster.
#[derive(Clone)]
pub struct Secrets {
    generation: Generation,
    operator: usize,
    /// The seed of each term whose name lacks this operator.
    pub(crate) seeds: BTreeMap<OperatorSet, Secret>,
    /// The key that this operator shares with each other one.
    pub(crate) channel_keys: Channels,
    /// The keys that open the former generation's reports to this operator. They seal no report to anybody else.
    pub(crate) report_keys: Channels,
}

impl Secrets {
    /// The secrets of all operators, in the order of their indices.
    ///
    /// This function stands in for a ceremony. **Whoever knows `entropy` holds all keys.**
    ///
    /// # Errors
    /// The cluster has fewer than [`MIN_OPERATORS`] or more than [`MAX_OPERATORS`] operators.
    pub fn distribute(entropy: &[u8; 32], operators: usize) -> Result<Vec<Secrets>, Error> {
        if !(MIN_OPERATORS..=MAX_OPERATORS).contains(&operators) {
            return Err(Error::WrongOperators);
        }
        let id = derive(entropy, "first generation", &[&[operators as u8]]);
        let generation = Generation { id, operators };
        Ok(Secrets::of_all(entropy, generation))
    }

    /// The secrets of all operators, as yet without keys for reports.
    pub(crate) fn of_all(entropy: &[u8; 32], generation: Generation) -> Vec<Secrets> {
        let secret = |purpose, set: OperatorSet| {
            Zeroizing::new(derive(entropy, purpose, &[&generation.id, &set.to_bytes()]))
        };
        let mut all = Vec::new();
        for operator in generation.operators().iter() {
            let held_terms = generation.terms().into_iter().filter(|term| !term.contains(operator));
            let peers = generation.operators().without(operator);
            let pair = |peer| OperatorSet::default().with(operator).with(peer);
            let keys = peers.iter().map(|peer| (peer, secret("channel key", pair(peer)))).collect();
            all.push(Secrets {
                generation,
                operator,
                seeds: held_terms.map(|term| (term, secret("seed", term))).collect(),
                channel_keys: Channels { generation: generation.id, owner: operator, keys },
                report_keys: Channels::new(generation.id, operator),
            });
        }
        all
    }

    /// The generation of these secrets.
    pub fn generation(&self) -> &Generation {
        &self.generation
    }

    /// The index of the operator who holds these secrets.
    pub fn operator(&self) -> usize {
        self.operator
    }

    /// All other operators.
    pub(crate) fn peers(&self) -> OperatorSet {
        self.generation.operators().without(self.operator)
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Secrets").field("operator", &self.operator).finish_non_exhaustive()
    }
}

/// One seed's term of all masks of a leaf, in the order of [`crate::StoredLeaf`]'s values. The masks of the chains' ends are zero.
pub(crate) fn mask_term(seed: &Secret, hasher: &Hasher, leaf: Leaf) -> Zeroizing<Vec<u8>> {
    let scheme = hasher.scheme();
    let mut term = expand(seed, "mask", &[&hasher.label(), &leaf.to_bytes()], scheme.stored_bytes());
    term[scheme.stored_range(0, scheme.steps()).start..].fill(0);
    Zeroizing::new(term)
}
