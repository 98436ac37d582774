//! A signer that holds a whole key, with three real leaves in each tree.

use fastrand::Rng;
use threshold_xmss::{
    Hasher, LayerSignature, Leaf, Scheme, SparseTree, Tree, encode_signature, public_key, search,
};

pub(crate) struct Signed {
    pub(crate) key: Vec<u8>,
    pub(crate) message: Vec<u8>,
    pub(crate) signature: Vec<u8>,
}

pub(crate) fn random_bytes(random: &mut Rng, length: usize) -> Vec<u8> {
    (0..length).map(|_| random.u8(..)).collect()
}

/// A random message, signed with a random key at the leaf `offset` of the bottom tree `number`.
pub(crate) fn sign(scheme: Scheme, seed: u64, number: u16, offset: u32) -> Signed {
    let mut random = Rng::with_seed(seed);
    let hasher = Hasher::new(scheme, &random_bytes(&mut random, scheme.hash_bytes)).expect("a valid table");
    let message = random_bytes(&mut random, scheme.message_bytes);
    let (bottom_root, bottom) = sign_in_tree(&hasher, &mut random, Tree::Bottom(number), offset, &message);
    if scheme.layers == 1 {
        let signature = encode_signature(offset, &[&bottom]);
        return Signed { key: public_key(&hasher, &bottom_root), message, signature };
    }
    let (top_root, top) = sign_in_tree(&hasher, &mut random, Tree::Top, number.into(), &bottom_root);
    let leaf = Tree::Bottom(number).leaf(&scheme, offset).expect("a real leaf");
    Signed {
        key: public_key(&hasher, &top_root),
        message,
        signature: encode_signature(leaf.index, &[&bottom, &top]),
    }
}

fn sign_in_tree(
    hasher: &Hasher,
    random: &mut Rng,
    tree: Tree,
    offset: u32,
    message: &[u8],
) -> (Vec<u8>, LayerSignature) {
    let scheme = hasher.scheme();
    let starts = random_bytes(random, scheme.chains * scheme.hash_bytes);
    let values_at = |leaf: Leaf, positions: &[usize]| -> Vec<Vec<u8>> {
        let chains = starts.chunks(scheme.hash_bytes).enumerate();
        chains.map(|(chain, start)| hasher.walk_chain(leaf, chain, start, 0, positions[chain])).collect()
    };
    let leaves: Vec<Leaf> = (0..3).map(|offset| tree.leaf(scheme, offset).expect("a real leaf")).collect();
    let ends = vec![scheme.steps(); scheme.chains];
    let hashes = leaves.iter().map(|leaf| hasher.leaf_hash(*leaf, &values_at(*leaf, &ends).concat()));
    let sparse = SparseTree::new(hasher, tree, hashes.collect()).expect("three leaves fit");

    let leaf = leaves[offset as usize];
    let start = random_bytes(random, scheme.hash_bytes);
    let (randomizer, codeword) = search(hasher, leaf, message, &start).expect("right lengths");
    let path = sparse.path(leaf).expect("a real leaf");
    (sparse.root().to_vec(), LayerSignature { randomizer, chain_values: values_at(leaf, &codeword), path })
}

/// Asserts that `accepts` takes the signature, but not with one bit changed in any field of key, message or signature.
pub(crate) fn assert_only_unchanged_verifies(
    scheme: Scheme,
    signed: &Signed,
    mut accepts: impl FnMut(&[u8], &[u8], &[u8]) -> bool,
) {
    let Signed { key, message, signature } = signed;
    let changed = |bytes: &[u8], at: usize| {
        let mut changed = bytes.to_vec();
        changed[at] ^= 1;
        changed
    };
    assert!(accepts(key, message, signature));
    assert!(!accepts(&changed(key, 0), message, signature));
    assert!(!accepts(&changed(key, scheme.hash_bytes), message, signature));
    assert!(!accepts(key, &changed(message, 0), signature));
    for at in (0..4).chain((4..signature.len()).step_by(scheme.hash_bytes)) {
        assert!(!accepts(key, message, &changed(signature, at)), "byte {at}");
    }
}
