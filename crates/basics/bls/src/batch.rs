//! Batch verification of BLS signatures, which needs fewer pairings than verifying each signature separately.

mod coefficients;
mod keys;
mod mixture;
mod sharings;
#[cfg(test)]
mod soundness;
mod verifier;

pub(crate) use coefficients::Coefficients;
pub use keys::decode_keys;
pub use sharings::{CompressedSharing, decode_sharings};
pub(crate) use verifier::{Entry, Verifier, is_nonzero_in_subgroup};

use blst::min_pk;

use crate::signature::is_identity;
use crate::{HashedMessage, PublicKey, Signature};

/// A signature to verify, with the public key and signing root that it claims to be valid for.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    /// The public key of the claimed signer.
    pub key: &'a PublicKey,
    /// The signing root.
    pub root: [u8; 32],
    /// The signature in its 96-byte compressed form.
    pub signature: &'a [u8; 96],
}

/// Verifies many signatures together. Returns the decoded signature for each valid claim, and `None` for each invalid claim.
///
/// If all claims have the same signing root, the check needs two pairings. Each further root adds one pairing. `seed` must be fresh
/// cryptographic randomness for every call. An attacker who can predict the seed can make two invalid signatures cancel out.
pub fn verify_batch(claims: &[Claim<'_>], seed: [u8; 32]) -> Vec<Option<Signature>> {
    let results = verify_batch_with_hashes(claims, seed);
    results.into_iter().map(|result| result.map(|(signature, _)| signature)).collect()
}

/// Like [`verify_batch`], but also returns the hash-to-curve point of each valid signature's signing root. The caller can reuse these
/// points to combine the signatures. Each of the `claims` is a signature with the public key and signing root to verify it against.
pub fn verify_batch_with_hashes(
    claims: &[Claim<'_>],
    seed: [u8; 32],
) -> Vec<Option<(Signature, HashedMessage)>> {
    let mut verifier = Verifier::new(Some(Coefficients::new(seed)));
    // Collect the claims whose signature is a point on the curve other than the identity.
    let mut positions = Vec::with_capacity(claims.len());
    let mut entries = Vec::with_capacity(claims.len());
    for (position, claim) in claims.iter().enumerate() {
        let Ok(signature) = min_pk::Signature::uncompress(claim.signature) else { continue };
        let message = verifier.message(&claim.root);
        if !is_identity(&signature) {
            positions.push(position);
            entries.push(Entry { key: claim.key.0, message, signature });
        }
    }

    let are_valid = verifier.check_subgroup_and_verify_each(&entries);
    let mut results = vec![None; claims.len()];
    for (index, entry) in entries.iter().enumerate() {
        if are_valid[index] {
            results[positions[index]] = Some((Signature(entry.signature), verifier.hash(entry.message)));
        }
    }
    results
}
