//! Verifies many signatures at once.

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
pub(crate) use verifier::{Entry, Verifier, is_sound};

use blst::min_pk;

use crate::signature::is_identity;
use crate::{HashedMessage, PublicKey, Signature};

/// A signature with its claimed key and root.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    /// The key.
    pub key: &'a PublicKey,
    /// The signing root.
    pub root: [u8; 32],
    /// The signature in its 96-byte compressed form.
    pub signature: &'a [u8; 96],
}

/// The valid signatures, each at its claim's position. An invalid one costs extra work but does not affect the others.
///
/// Claims with the same root share two pairings among all of them, each further root adds one. `seed` is 32
/// bytes from a source of cryptographic randomness, new for every call: an attacker who can predict it can make two
/// invalid signatures cancel out.
pub fn verify_batch(claims: &[Claim<'_>], seed: [u8; 32]) -> Vec<Option<Signature>> {
    verify_batch_with_hashes(claims, seed).into_iter().map(|valid| Some(valid?.0)).collect()
}

/// [`verify_batch`], and with each valid signature the hash of its root, which a later combination need not compute again.
pub fn verify_batch_with_hashes(
    claims: &[Claim<'_>],
    seed: [u8; 32],
) -> Vec<Option<(Signature, HashedMessage)>> {
    let mut verifier = Verifier::new(Some(Coefficients::new(seed)));
    let entries: Vec<Option<Entry>> = claims
        .iter()
        .map(|claim| {
            let signature = min_pk::Signature::uncompress(claim.signature).ok()?;
            let message = verifier.message(&claim.root);
            (!is_identity(&signature)).then_some(Entry { key: claim.key.0, message, signature })
        })
        .collect();
    let points: Vec<Entry> = entries.iter().flatten().copied().collect();
    let mut verdicts = verifier.judge_unchecked(&points).into_iter();
    let verified = |entry: Option<Entry>| {
        let Entry { signature, message, .. } = entry?;
        (verdicts.next()?).then(|| (Signature(signature), verifier.hash(message)))
    };
    entries.into_iter().map(verified).collect()
}
