//! BLS secret keys: generation, encoding and signing.

use std::fmt;

use blst::{blst_scalar, min_pk};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::native::{self, Scalar, points};
use crate::signature::DOMAIN_SEPARATION_TAG;
use crate::{Error, PublicKey, Signature};

/// The number of random bytes per key. The bytes are reduced modulo the group order. With 48 bytes, the resulting bias is at most 2⁻¹²⁸.
const UNIFORM_BYTES: usize = 48;

/// A secret key, which is either a validator's whole key or one share. The key is erased when dropped, and never printed.
#[derive(Clone)]
pub struct SecretKey(pub(crate) min_pk::SecretKey);

impl SecretKey {
    /// Decodes a secret key from 32 big-endian bytes, the format used in keystores (EIP-2335).
    ///
    /// # Errors
    /// [`Error::SecretKey`]: the number is zero, or not below the group order.
    pub fn from_bytes(bytes: &[u8; 32]) -> Result<SecretKey, Error> {
        min_pk::SecretKey::from_bytes(bytes).map(SecretKey).map_err(|_| Error::SecretKey)
    }

    /// Generates a random key. `randomness` must fill its argument with unpredictable bytes.
    ///
    /// # Errors
    /// [`Error::Randomness`]: `randomness` is broken, or filled in nothing.
    pub fn random(randomness: &mut dyn FnMut(&mut [u8])) -> Result<SecretKey, Error> {
        let mut bytes = Zeroizing::new([0u8; UNIFORM_BYTES]);
        randomness(bytes.as_mut_slice());
        SecretKey::from_blst(&native::reduce_big_endian(bytes.as_slice())).map_err(|_| Error::Randomness)
    }

    /// Creates a key from a big-endian integer of any length, modulo the group order.
    ///
    /// # Errors
    /// [`Error::SecretKey`]: the integer is zero or another multiple of the group order.
    pub fn from_wide_be(bytes: &[u8]) -> Result<SecretKey, Error> {
        SecretKey::from_blst(&native::reduce_big_endian(bytes))
    }

    /// Creates a key from a little-endian integer of any length, modulo the group order.
    ///
    /// Test chains use this function to create the "interop keys" of the consensus specifications. For an interop key, `bytes` is the
    /// SHA-256 hash of the validator's index.
    ///
    /// # Errors
    /// [`Error::SecretKey`]: the integer is zero or another multiple of the group order.
    pub fn from_wide_le(bytes: &[u8]) -> Result<SecretKey, Error> {
        SecretKey::from_blst(&native::reduce_little_endian(bytes))
    }

    /// Adds secret keys. A member computes its share by adding the shares that it received from all dealers.
    ///
    /// # Errors
    /// [`Error::SecretKey`]: there are no keys, or their sum is zero. The sum is never zero if the dealers are honest.
    pub fn sum<'a>(keys: impl IntoIterator<Item = &'a SecretKey>) -> Result<SecretKey, Error> {
        let zero = Scalar::from_u64(0);
        SecretKey::from_scalar(&keys.into_iter().fold(zero, |sum, key| sum.add(&key.to_scalar())))
    }

    /// The key's 32 bytes, big-endian.
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.to_bytes())
    }

    /// Returns the public key of this secret key.
    pub fn public_key(&self) -> PublicKey {
        let point = points::public_point((&self.0).into());
        PublicKey::from_projective(&point).expect("no secret is a multiple of the group order")
    }

    /// Signs a message. In Ethereum, the message is a 32-byte signing root.
    pub fn sign(&self, message: &[u8]) -> Signature {
        Signature(self.0.sign(message, DOMAIN_SEPARATION_TAG, &[]))
    }

    pub(crate) fn from_scalar(scalar: &Scalar) -> Result<SecretKey, Error> {
        SecretKey::from_blst(&scalar.to_blst())
    }

    pub(crate) fn to_scalar(&self) -> Scalar {
        Scalar::from_blst((&self.0).into())
    }

    fn from_blst(scalar: &blst_scalar) -> Result<SecretKey, Error> {
        let key: &min_pk::SecretKey = scalar.try_into().map_err(|_| Error::SecretKey)?;
        Ok(SecretKey(key.clone()))
    }
}

impl PartialEq for SecretKey {
    /// Compares the keys in constant time.
    fn eq(&self, other: &SecretKey) -> bool {
        self.to_bytes().ct_eq(other.to_bytes().as_slice()).into()
    }
}

impl Eq for SecretKey {}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey")
    }
}
