//! Errors for invalid keys, signatures and sets of key shares.

use std::fmt;

use blst::BLST_ERROR;

use crate::ShareIndex;

/// A key, a signature, a threshold or a set of key shares is invalid. The fault lies in the input, such as a keystore or a peer's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The bytes are not a valid secret key.
    #[error("secret key is zero or not below the group order: check the keystore it came from")]
    SecretKey,
    /// The source of randomness produced a zero secret. By chance, this happens only once in 2²⁵⁵ draws.
    #[error("the random source produced a zero secret key: it is broken or returned no data")]
    Randomness,
    /// The bytes are not a valid public key.
    #[error("public key {0}: check the file or message it came from")]
    PublicKey(Defect),
    /// The bytes are not a valid signature. The [`Defect`] says why.
    #[error("signature {0}: the sender is at fault")]
    Signature(Defect),
    /// The threshold is not between 1 and the number of shares.
    #[error(
        "invalid threshold {threshold} for {shares} key shares: it must be between 1 and the number of shares"
    )]
    Threshold {
        /// The requested number of shares needed to sign.
        threshold: u8,
        /// The total number of shares.
        shares: u8,
    },
    /// There are more than 255 shares, so they cannot all have a share index.
    #[error("{count} key shares exceed the maximum of 255")]
    TooManyShares {
        /// The number of shares that were given.
        count: usize,
    },
    /// The same share index appears more than once.
    #[error("key share {0} was given twice: remove one")]
    DuplicateShare(ShareIndex),
    /// An operation that needs at least one input was given an empty list.
    #[error("nothing to aggregate: at least one input is needed")]
    Empty,
    /// A share's public key is inconsistent with the other shares. The lock file was created wrongly or has been altered.
    #[error("public key share {0} is inconsistent with the other key shares: the sharing is invalid")]
    ForeignShare(ShareIndex),
    /// The shares are consistent with each other, but do not interpolate to the group's public key.
    #[error(
        "the key shares do not combine to the validator's public key: they belong to a different validator"
    )]
    ForeignGroup,
}

/// The reason why bytes do not decode to a valid public key or signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// The flag bits are invalid, or a coordinate is not reduced modulo the field's prime.
    Encoding,
    /// The encoded point is not on the curve.
    Curve,
    /// The point is on the curve, but outside the prime-order subgroup.
    Subgroup,
    /// The point is the identity, which is not valid as a key or as a signature.
    Identity,
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Defect::Encoding => "is not a canonical compressed point",
            Defect::Curve => "is not on the curve",
            Defect::Subgroup => "is not in the prime order subgroup",
            Defect::Identity => "is the identity",
        })
    }
}

impl From<BLST_ERROR> for Defect {
    fn from(error: BLST_ERROR) -> Defect {
        match error {
            BLST_ERROR::BLST_POINT_NOT_ON_CURVE => Defect::Curve,
            BLST_ERROR::BLST_POINT_NOT_IN_GROUP => Defect::Subgroup,
            BLST_ERROR::BLST_PK_IS_INFINITY => Defect::Identity,
            _ => Defect::Encoding,
        }
    }
}
