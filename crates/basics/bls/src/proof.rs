//! A Schnorr proof that a dealer knows the secret behind its commitment (FROST, Komlo and Goldberg 2020, figure 1, round 1). The proof
//! keeps a dealer from choosing a key that cancels the other dealers' keys.
//!
//! The challenge is the hash of `dealer ‖ 0 ‖ A₀ ‖ R`, where A₀ is the commitment's first point and R is the public nonce.
//!
//! The zero byte is FROST's context, which normally binds a proof to one ceremony. In our protocol the context is always 0
//! (docs/protocol/wire.md 6.4). Instead, the proof travels in a signed broadcast, and that broadcast is bound to the ceremony.

use blst::blst_p1_affine;
use zeroize::Zeroizing;

use crate::native::public_multiples::TwoTermSum;
use crate::native::{Scalar, hash_to_scalar};
use crate::{Commitment, Error, Polynomial, PublicKey, SecretKey, ShareIndex};

const CHALLENGE_TAG: &[u8] = b"BLS12381_XMD:SHA-256_SSWU_RO_";

/// A Schnorr proof that a dealer knows its secret, in wire format: two big-endian integers modulo the group order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The Schnorr challenge: a hash of the prover's share number, the public key of its secret, and the public nonce. It keeps the proof
    /// from being reused for another prover or key.
    pub challenge: [u8; 32],
    /// The Schnorr response: nonce + secret × `challenge`. The secret is the value of the prover's polynomial at 0, and only someone who
    /// knows it can compute the response.
    pub response: [u8; 32],
}

impl Polynomial {
    /// Proves knowledge of this polynomial's value at 0. `commitment` must be this polynomial's own commitment. `dealer` is the prover's
    /// share number, and the proof is valid only for that number.
    ///
    /// `randomness` must be fresh, because two proofs with the same nonce reveal the secret.
    ///
    /// # Errors
    /// [`Error::Randomness`]: `randomness` is broken.
    pub fn prove(
        &self,
        commitment: &Commitment,
        dealer: ShareIndex,
        randomness: &mut dyn FnMut(&mut [u8]),
    ) -> Result<Proof, Error> {
        let nonce = SecretKey::random(randomness)?;
        let challenge = challenge(dealer, &commitment.constant(), &nonce.public_key());
        let response = nonce.to_scalar().add(&self.secret().multiply(&challenge));
        Ok(Proof { challenge: to_bytes(&challenge), response: to_bytes(&response) })
    }
}

/// Verifies a dealer's proofs of knowledge, and returns one result per proof. Verifying many proofs together is faster.
pub fn are_proved(dealer: ShareIndex, claims: &[(&Commitment, &Proof)]) -> Vec<bool> {
    // Recompute each proof's public nonce from its response and its challenge. The proof holds if that nonce yields the same challenge.
    let formulas: Vec<TwoTermSum> =
        claims.iter().map(|(commitment, proof)| formula_for_nonce(commitment, proof)).collect();
    let nonces = TwoTermSum::evaluate_all(&formulas);
    let mut results = Vec::with_capacity(claims.len());
    for ((commitment, proof), nonce) in claims.iter().zip(nonces) {
        // The identity is never a valid nonce.
        if nonce == blst_p1_affine::default() {
            results.push(false);
            continue;
        }
        let expected = challenge(dealer, &commitment.constant(), &PublicKey(nonce.into()));
        results.push(to_bytes(&expected) == proof.challenge);
    }
    results
}

/// Returns the formula that recovers a Schnorr proof's public nonce, for the caller to evaluate: response·G − challenge·A₀. G is the
/// generator, and A₀ is the commitment's first point, the public key of the prover's secret.
fn formula_for_nonce(commitment: &Commitment, proof: &Proof) -> TwoTermSum {
    let zero = Scalar::from_u64(0);
    let point = commitment.constant().0.into();
    // Both numbers are public. They are parsed as secret keys only to check that they are non-zero and below the group order.
    match (SecretKey::from_bytes(&proof.challenge), SecretKey::from_bytes(&proof.response)) {
        (Ok(sent_challenge), Ok(response)) => TwoTermSum {
            point,
            factor: zero.subtract(&sent_challenge.to_scalar()),
            generator_factor: response.to_scalar(),
        },
        // For a malformed proof, return a sum that equals the identity, which the caller rejects.
        _ => TwoTermSum { point, factor: zero.clone(), generator_factor: zero },
    }
}

/// Computes the challenge for a Schnorr proof that `dealer` knows the constant term of its secret polynomial.
///
/// `constant` is the public key of that term. `nonce` is the public key of the proof's one-time secret.
fn challenge(dealer: ShareIndex, constant: &PublicKey, nonce: &PublicKey) -> Scalar {
    // The hashed message has one byte for a context, which is always zero.
    const CONTEXT: u8 = 0;
    let message = [&[dealer.number(), CONTEXT][..], &constant.to_bytes(), &nonce.to_bytes()].concat();
    Scalar::from_blst(&hash_to_scalar(&message, CHALLENGE_TAG))
}

/// Encodes a scalar in big-endian order, as the wire format requires.
fn to_bytes(scalar: &Scalar) -> [u8; 32] {
    let mut bytes = Zeroizing::new(scalar.to_blst().b);
    bytes.reverse();
    *bytes
}
