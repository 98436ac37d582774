//! Operations of a ceremony's ephemeral keys: Diffie-Hellman key agreement, and signatures with a separate domain separation tag.
//!
//! As docs/protocol/wire.md 6.5 requires, the signatures use the tag of the basic scheme (draft-irtf-cfrg-bls-signature, section 4.2.1).
//! The beacon chain uses a different tag. So a ceremony's signature never verifies on the beacon chain, and a beacon chain signature never
//! verifies in a ceremony.

use blst::BLST_ERROR;
use zeroize::Zeroizing;

use crate::native::points::{Curve, G1};
use crate::{Error, PublicKey, SecretKey, Signature};

const BASIC_TAG: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_NUL_";

impl SecretKey {
    /// Returns the Diffie-Hellman shared secret of this key and `their_key`, as a compressed point. Do not encrypt with the result
    /// directly, but derive a key from it.
    ///
    /// # Errors
    /// The shared point is the identity. That cannot happen, because a public key is never the identity and a secret key is never zero.
    pub fn agree(&self, their_key: &PublicKey) -> Result<Zeroizing<[u8; 48]>, Error> {
        let theirs = G1::to_projective(&their_key.0.into());
        let shared = PublicKey::from_projective(&G1::multiply(&theirs, &self.to_scalar()))?;
        Ok(Zeroizing::new(shared.to_bytes()))
    }

    /// Signs a message of a ceremony with the *basic* BLS scheme. That scheme has its own domain separation tag, so the signature is never
    /// valid on the beacon chain.
    pub fn sign_basic(&self, message: &[u8]) -> Signature {
        Signature(self.0.sign(message, BASIC_TAG, &[]))
    }
}

impl Signature {
    /// Whether this is `key`'s signature of `message` under the *basic* scheme of the BLS signature standard. Key ceremonies use that
    /// scheme, whose domain separation tag differs from the beacon chain's.
    #[must_use]
    pub fn verify_basic(&self, message: &[u8], key: &PublicKey) -> bool {
        // Subgroups were checked when signature and key were decoded.
        self.0.verify(false, message, BASIC_TAG, &[], &key.0, false) == BLST_ERROR::BLST_SUCCESS
    }
}
