//! The list of a key's batches. For each, it has the batch's hash (32 bytes) and the root of its leaves (20 bytes).

use eth::Root;

use crate::batch::{BATCH_BYTES, BATCH_LEAVES, BATCH_LEVELS, Batch};
use crate::derive::hash;
use crate::scheme::{HEIGHT, Parameter, PublicKey, cut};
use crate::tree::Tree;

const HASH_BYTES: usize = 32;
const ENTRY_BYTES: usize = 52;

/// 13.6 GB of stock.
pub(crate) const MAX_LEAVES: u32 = 1 << 21;
pub const MAX_MANIFEST_BYTES: usize = (MAX_LEAVES / BATCH_LEAVES) as usize * ENTRY_BYTES;

#[derive(Clone)]
pub(crate) struct Manifest {
    pub(crate) parameter: Parameter,
    pub(crate) bytes: Vec<u8>,
}

impl Manifest {
    pub(crate) fn push(&mut self, batch: &Batch) {
        self.bytes.extend(batch.hash(&self.parameter).0);
        self.bytes.extend(batch.tree(&self.parameter).root());
    }

    pub(crate) fn hash(&self) -> Root {
        hash("manifest", &[&self.parameter.0, &self.bytes])
    }

    pub(crate) fn batches(&self) -> u32 {
        (self.bytes.len() / ENTRY_BYTES) as u32
    }

    pub(crate) fn has_leaves(&self, leaves: u32) -> bool {
        self.bytes.len() == (leaves / BATCH_LEAVES) as usize * ENTRY_BYTES
    }

    /// Returns the batch if it has the listed hash. A changed row could open a leaf at a second codeword.
    pub(crate) fn check(&self, number: u32, bytes: Vec<u8>) -> Option<Batch> {
        let (entry, batch) = (self.entry(number)?, Batch { number, bytes });
        (batch.bytes.len() == BATCH_BYTES && batch.hash(&self.parameter).0 == entry[..HASH_BYTES])
            .then_some(batch)
    }

    /// Whether the listed root is that of the batch's leaves. Otherwise the key would contain leaves of the dealer's own.
    pub(crate) fn has_root_of(&self, batch: &Batch) -> bool {
        self.entry(batch.number)
            .is_some_and(|entry| entry[HASH_BYTES..] == batch.tree(&self.parameter).root())
    }

    /// The tree above the batches.
    pub(crate) fn tree(&self) -> Tree {
        let roots = self.entries().iter().map(|entry| cut(&entry[HASH_BYTES..]));
        Tree::new(self.parameter, BATCH_LEVELS..HEIGHT, 0, roots.collect())
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        PublicKey::new(self.parameter, self.tree().root())
    }

    fn entries(&self) -> &[[u8; ENTRY_BYTES]] {
        self.bytes.as_chunks().0
    }

    fn entry(&self, number: u32) -> Option<&[u8; ENTRY_BYTES]> {
        self.entries().get(number as usize)
    }
}
