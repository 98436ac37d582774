//! Errors of keys, signatures and sharings.

use std::fmt;

use blst::BLST_ERROR;

use crate::ShareIndex;

/// A key, a signature, a threshold or a set of key shares is invalid. The fault lies in the input, such as a keystore or a peer's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The bytes are not a secret key.
    #[error("secret key is zero or not below the group order: check the keystore it came from")]
    SecretKey,
    /// The source of randomness produced a zero secret. By chance, this happens only once in 2²⁵⁵ draws.
    #[error("the random source produced a zero secret key: it is broken or returned no data")]
    Randomness,
    /// The bytes are not a public key.
    #[error("public key {0}: check the file or message it came from")]
    PublicKey(Defect),
    /// The bytes are not a valid signature. The [`Defect`] says why.
    #[error("signature {0}: the sender is at fault")]
    Signature(Defect),
    /// A threshold outside 1 ≤ threshold ≤ shares.
    #[error(
        "invalid threshold {threshold} for {shares} key shares: it must be between 1 and the number of shares"
    )]
    Threshold {
        /// Shares needed to sign.
        threshold: u8,
        /// The total number of shares.
        shares: u8,
    },
    /// More shares than there are share numbers.
    #[error("{count} key shares exceed the maximum of 255")]
    TooManyShares {
        /// Shares given.
        count: usize,
    },
    /// The same share twice.
    #[error("key share {0} was given twice: remove one")]
    DuplicateShare(ShareIndex),
    /// The list is empty.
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

/// What is wrong with the encoding of a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// Wrong flags, or a coordinate that is not reduced.
    Encoding,
    /// No such point on the curve.
    Curve,
    /// On the curve, but outside the group of prime order.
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
