//! BLS public key types: a validated key, a validator's group key, and the public key of one key share.

use std::fmt;

use blst::{blst_p1, min_pk};

use crate::native::points::{Curve, G1};
use crate::{Defect, Error, hex};

/// A validated public key: a point of G1 that is in the prime-order subgroup and is not the identity.
///
/// Decoding takes about 40 µs, so keys are decoded once and kept in tables. A decoded key is 96 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PublicKey(pub(crate) min_pk::PublicKey);

impl PublicKey {
    /// Decodes the 48-byte compressed form.
    ///
    /// # Errors
    /// [`Error::PublicKey`]: the bytes are not a valid public key.
    pub fn from_bytes(bytes: &[u8; 48]) -> Result<PublicKey, Error> {
        min_pk::PublicKey::key_validate(bytes)
            .map(PublicKey)
            .map_err(|error| Error::PublicKey(Defect::from(error)))
    }

    /// Decodes a key that has been validated before. Skips the subgroup check, and so takes a third of the time.
    ///
    /// # Errors
    /// [`Error::PublicKey`]: the bytes are not a point on the curve, so they cannot be the bytes that were validated.
    pub fn from_verified_bytes(bytes: &[u8; 48]) -> Result<PublicKey, Error> {
        min_pk::PublicKey::uncompress(bytes)
            .map(PublicKey)
            .map_err(|error| Error::PublicKey(Defect::from(error)))
    }

    /// The 48-byte compressed form.
    pub fn to_bytes(&self) -> [u8; 48] {
        self.0.to_bytes()
    }

    /// Converts a point that was computed from valid keys. Fails if the point is the identity.
    pub(crate) fn from_projective(point: &blst_p1) -> Result<PublicKey, Error> {
        if G1::is_identity(point) {
            return Err(Error::PublicKey(Defect::Identity));
        }
        Ok(PublicKey(min_pk::AggregatePublicKey::from(*point).to_public_key()))
    }

    /// Converts several points as `from_projective` does, but faster than one at a time.
    pub(crate) fn all_from_projective(points: &[blst_p1]) -> Result<Vec<PublicKey>, Error> {
        if points.iter().any(G1::is_identity) {
            return Err(Error::PublicKey(Defect::Identity));
        }
        Ok(G1::to_affine(points).into_iter().map(|point| PublicKey(point.into())).collect())
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        hex::write(f, &self.to_bytes())
    }
}

/// A validator's public key, under which the beacon chain verifies the combined signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupPublicKey(pub PublicKey);

impl GroupPublicKey {
    /// Decodes the 48-byte compressed form.
    ///
    /// # Errors
    /// [`Error::PublicKey`]: the bytes are not a valid public key.
    pub fn from_bytes(bytes: &[u8; 48]) -> Result<GroupPublicKey, Error> {
        PublicKey::from_bytes(bytes).map(GroupPublicKey)
    }

    /// The 48-byte compressed form.
    pub fn to_bytes(&self) -> [u8; 48] {
        self.0.to_bytes()
    }
}

/// The public key of one key share of a validator. It is used to verify one member's partial signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharePublicKey(pub PublicKey);

impl SharePublicKey {
    /// Decodes the 48-byte compressed form.
    ///
    /// # Errors
    /// [`Error::PublicKey`]: the bytes are not a valid public key.
    pub fn from_bytes(bytes: &[u8; 48]) -> Result<SharePublicKey, Error> {
        PublicKey::from_bytes(bytes).map(SharePublicKey)
    }

    /// The 48-byte compressed form.
    pub fn to_bytes(&self) -> [u8; 48] {
        self.0.to_bytes()
    }
}
