//! The bytes of public keys and signatures, and the verifier.

use crate::scheme::{Digest, Hasher, Leaf, Scheme};

/// What one layer contributes to a signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LayerSignature {
    /// The randomizer that turns the signed value into a codeword.
    pub randomizer: Digest,
    /// For each chain, its value at the codeword's position.
    pub chain_values: Vec<Digest>,
    /// The siblings on the way from the leaf to its tree's root.
    pub path: Vec<Digest>,
}

impl LayerSignature {
    fn decode(scheme: &Scheme, bytes: &[u8]) -> LayerSignature {
        let mut hashes: Vec<Digest> = bytes.chunks(scheme.hash_bytes).map(<[u8]>::to_vec).collect();
        let path = hashes.split_off(1 + scheme.chains);
        let randomizer = hashes.remove(0);
        LayerSignature { randomizer, chain_values: hashes, path }
    }

    /// The root of the tree in which this is a signature of `message`, if the randomizer gives a codeword.
    pub(crate) fn root(&self, hasher: &Hasher, leaf: Leaf, message: &[u8]) -> Option<Digest> {
        let codeword = hasher.codeword(leaf, message, &self.randomizer)?;
        let mut chain_ends = Vec::new();
        for (chain, (value, digit)) in self.chain_values.iter().zip(codeword).enumerate() {
            chain_ends.extend(hasher.walk_chain(leaf, chain, value, digit, hasher.scheme().steps()));
        }
        let mut node = hasher.leaf_hash(leaf, &chain_ends);
        let mut index = leaf.index;
        for (level, sibling) in (1..).zip(&self.path) {
            node = if index.is_multiple_of(2) {
                hasher.node(leaf.layer, level, index / 2, &node, sibling)
            } else {
                hasher.node(leaf.layer, level, index / 2, sibling, &node)
            };
            index /= 2;
        }
        Some(node)
    }
}

/// The bytes of a public key: the root of the top tree, and the public parameter.
pub fn public_key(hasher: &Hasher, top_root: &[u8]) -> Vec<u8> {
    [top_root, hasher.parameter()].concat()
}

/// The bytes of the signature at the bottom leaf `index`, from the bottom layer's part upward. The top layer's
/// part signs the root of that leaf's tree.
pub fn encode_signature(index: u32, layers: &[&LayerSignature]) -> Vec<u8> {
    let mut bytes = index.to_le_bytes().to_vec();
    for layer in layers {
        bytes.extend(&layer.randomizer);
        bytes.extend(layer.chain_values.concat());
        bytes.extend(layer.path.concat());
    }
    bytes
}

/// Whether this is a valid signature. A key, a message or a signature of another length than the scheme's is never valid.
pub fn verify(scheme: Scheme, public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let Some((top_root, parameter)) = public_key.split_at_checked(scheme.hash_bytes) else { return false };
    let Ok(hasher) = Hasher::new(scheme, parameter) else { return false };
    if message.len() != scheme.message_bytes || signature.len() != scheme.signature_bytes() {
        return false;
    }
    let Some((index, layers)) = signature.split_first_chunk() else { return false };
    let leaf = Leaf::bottom(u32::from_le_bytes(*index));
    if !scheme.contains(leaf) {
        return false;
    }
    let (bottom, top) = layers.split_at(scheme.layer_signature_bytes());
    let Some(bottom_root) = LayerSignature::decode(&scheme, bottom).root(&hasher, leaf, message) else {
        return false;
    };
    if scheme.layers == 1 {
        return bottom_root == top_root;
    }
    let top_leaf = Leaf::top(leaf.ancestor(scheme.height));
    LayerSignature::decode(&scheme, top).root(&hasher, top_leaf, &bottom_root).as_deref() == Some(top_root)
}
