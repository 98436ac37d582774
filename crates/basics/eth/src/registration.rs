//! Validator registrations, which give builders a validator's fee recipient and gas limit.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::primitives::quoted_u64;
use crate::{Address, Domain, DomainType, PublicKeyBytes, Root, SignatureBytes, Version, compute_domain};

/// A validator's registration with builders (`ValidatorRegistrationV1` of the builder specification).
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    SszEncode,
    SszDecode,
    HashTreeRoot,
    Serialize,
    Deserialize,
)]
pub struct ValidatorRegistration {
    /// The address that receives the validator's fees.
    pub fee_recipient: Address,
    /// The validator's preferred gas limit.
    #[serde(with = "quoted_u64")]
    pub gas_limit: u64,
    /// The registration's Unix timestamp, in seconds. A later registration replaces an earlier one.
    #[serde(with = "quoted_u64")]
    pub timestamp: u64,
    /// The validator's key.
    pub pubkey: PublicKeyBytes,
}

/// A signed validator registration. Its SSZ encoding is 180 bytes.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    SszEncode,
    SszDecode,
    HashTreeRoot,
    Serialize,
    Deserialize,
)]
pub struct SignedValidatorRegistration {
    /// The signed data, which tells builders the validator's fee recipient and gas limit.
    pub message: ValidatorRegistration,
    /// The validator's signature over `message`, in the [`registration_domain`].
    pub signature: SignatureBytes,
}

/// Returns the signature domain for validator registrations, which depends only on the genesis fork version.
pub fn registration_domain(genesis_fork_version: Version) -> Domain {
    compute_domain(DomainType::ApplicationBuilder, genesis_fork_version, Root::ZERO)
}
