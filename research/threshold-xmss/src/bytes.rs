//! XOR and keyed hashes of byte strings.
//!
//! BLAKE3 derives everything that only the operators see. A verifier never computes those values, so they do not depend on the draft.

use zeroize::Zeroizing;

/// Changes whenever a mask, a pad or a message is computed differently.
const PROTOCOL: &str = "phalanx threshold-xmss 3";

/// A seed or a channel key.
pub(crate) type Secret = Zeroizing<[u8; 32]>;

/// The keyed hash of a label. Each part carries its length, so different labels are different inputs.
pub(crate) fn keyed_hash(key: &[u8; 32], purpose: &str, label: &[&[u8]]) -> blake3::Hasher {
    let mut hash = blake3::Hasher::new_keyed(key);
    for part in [PROTOCOL.as_bytes(), purpose.as_bytes()].iter().chain(label) {
        hash.update(&(part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    hash
}

/// The first 32 bytes of [`keyed_hash`].
pub(crate) fn derive(key: &[u8; 32], purpose: &str, label: &[&[u8]]) -> [u8; 32] {
    keyed_hash(key, purpose, label).finalize().into()
}

/// The first `length` bytes of [`keyed_hash`].
pub(crate) fn expand(key: &[u8; 32], purpose: &str, label: &[&[u8]], length: usize) -> Vec<u8> {
    let mut stream = vec![0; length];
    keyed_hash(key, purpose, label).finalize_xof().fill(&mut stream);
    stream
}

/// Adds `summand` to `sum`. Both have the same length.
pub(crate) fn xor_into(sum: &mut [u8], summand: &[u8]) {
    assert_eq!(sum.len(), summand.len(), "the caller has checked both lengths");
    for (byte, other) in sum.iter_mut().zip(summand) {
        *byte ^= other;
    }
}
