//! Turns released masks into a layer's signature. This step needs no secret.

use crate::bytes::xor_into;
use crate::error::Error;
use crate::scheme::{Digest, Hasher, Leaf};
use crate::signature::LayerSignature;
use crate::stored::StoredLeaf;
use crate::tree::SparseTree;

/// The masks of a leaf at the codeword of one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The leaf that signs.
    pub leaf: Leaf,
    /// A message, or the root of a bottom tree.
    pub message: Vec<u8>,
    /// The only randomizer that this leaf ever has.
    pub randomizer: Digest,
    /// One mask for each chain.
    pub(crate) masks: Vec<u8>,
}

impl Opened {
    /// Unmasks the stored leaf, and verifies the result against the root of the leaf's tree.
    ///
    /// # Errors
    /// The stored leaf or the tree is not that of the opened leaf, or the stored leaf has the masks of another generation.
    pub fn combine(
        &self,
        hasher: &Hasher,
        stored: &StoredLeaf,
        tree: &SparseTree,
    ) -> Result<LayerSignature, Error> {
        let scheme = hasher.scheme();
        stored.check_key(hasher)?;
        if stored.leaf() != self.leaf || self.masks.len() != scheme.chains * scheme.hash_bytes {
            return Err(Error::WrongLeaves);
        }
        let codeword =
            hasher.codeword(self.leaf, &self.message, &self.randomizer).ok_or(Error::InvalidSignature)?;
        let mut chain_values = Vec::new();
        for (chain, mask) in self.masks.chunks(scheme.hash_bytes).enumerate() {
            let mut value = stored.values()[scheme.stored_range(chain, codeword[chain])].to_vec();
            xor_into(&mut value, mask);
            chain_values.push(value);
        }
        let signature =
            LayerSignature { randomizer: self.randomizer.clone(), chain_values, path: tree.path(self.leaf)? };
        if signature.root(hasher, self.leaf, &self.message).as_deref() != Some(tree.root()) {
            return Err(Error::InvalidSignature);
        }
        Ok(signature)
    }
}
