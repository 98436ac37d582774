//! The stored form of 16 leaves. It is public.
//!
//! ```text
//! batch = salt (32 bytes) ‖ 16 rows
//! row   = for each of 81 chains, its three masked values ‖ the 81 chains' ends      (20 bytes each)
//! ```

use std::ops::Range;

use eth::Root;

use crate::derive::hash;
use crate::scheme::{Address, CHAINS, Parameter, STEPS, cut};
use crate::sponge::{DIGEST_BYTES, Digest};
use crate::tree::Tree;

pub(crate) const BATCH_LEVELS: u32 = 4;
pub(crate) const BATCH_LEAVES: u32 = 1 << BATCH_LEVELS;

/// The chain that is no part of the tree. The search starts from its first value, and its end commits to that value.
pub(crate) const START_CHAIN: usize = CHAINS;
pub(crate) const ROW_CHAINS: usize = CHAINS + 1;

pub(crate) const SALT_BYTES: usize = 32;
pub(crate) const MASKED_BYTES: usize = ROW_CHAINS * STEPS * DIGEST_BYTES;
pub(crate) const ROW_BYTES: usize = MASKED_BYTES + ROW_CHAINS * DIGEST_BYTES;
pub const BATCH_BYTES: usize = SALT_BYTES + BATCH_LEAVES as usize * ROW_BYTES;

/// One value of a leaf. The step `STEPS` is the chain's end, which has no mask.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    pub(crate) chain: usize,
    pub(crate) step: usize,
}

impl Place {
    pub(crate) const START: Place = Place { chain: START_CHAIN, step: 0 };

    /// Where the value is in a row, and in a term of its masks.
    pub(crate) fn range(self) -> Range<usize> {
        let start = match self.step {
            STEPS => MASKED_BYTES + self.chain * DIGEST_BYTES,
            step => (self.chain * STEPS + step) * DIGEST_BYTES,
        };
        start..start + DIGEST_BYTES
    }

    pub(crate) fn read(self, row: &[u8]) -> Digest {
        cut(&row[self.range()])
    }
}

#[derive(Clone)]
pub(crate) struct Batch {
    pub(crate) number: u32,
    /// Always [`BATCH_BYTES`] long.
    pub(crate) bytes: Vec<u8>,
}

impl Batch {
    pub(crate) fn leaves(&self) -> Range<u32> {
        self.number * BATCH_LEAVES..(self.number + 1) * BATCH_LEAVES
    }

    pub(crate) fn salt(&self) -> &[u8] {
        &self.bytes[..SALT_BYTES]
    }

    pub(crate) fn row(&self, leaf: u32) -> &[u8] {
        &self.bytes[SALT_BYTES + (leaf % BATCH_LEAVES) as usize * ROW_BYTES..][..ROW_BYTES]
    }

    pub(crate) fn hash(&self, parameter: &Parameter) -> Root {
        hash("batch", &[&parameter.0, &self.number.to_be_bytes(), &self.bytes])
    }

    pub(crate) fn tree(&self, parameter: &Parameter) -> Tree {
        let ends = |leaf| (Address::Leaf(leaf), &self.row(leaf)[MASKED_BYTES..][..CHAINS * DIGEST_BYTES]);
        let leaves = parameter.hash_all(self.leaves().map(ends));
        Tree::new(*parameter, 0..BATCH_LEVELS, self.leaves().start, leaves.to_vec())
    }
}
