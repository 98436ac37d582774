//! Validator deposit messages for the deposit contract, and their signature domain.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::primitives::quoted_u64;
use crate::{Domain, DomainType, Hash32, PublicKeyBytes, Root, SignatureBytes, Version, compute_domain};

/// The message that is signed to deposit stake for a validator.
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
pub struct DepositMessage {
    /// The validator's key.
    pub pubkey: PublicKeyBytes,
    /// The credentials that determine where withdrawals go: a type byte, followed by an address or a hash.
    pub withdrawal_credentials: Hash32,
    /// The deposit amount, in Gwei.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
}

impl DepositMessage {
    /// Attaches a signature to this message, producing the deposit data.
    pub fn sign(self, signature: SignatureBytes) -> DepositData {
        let DepositMessage { pubkey, withdrawal_credentials, amount } = self;
        DepositData { pubkey, withdrawal_credentials, amount, signature }
    }
}

/// A signed deposit. Its root is the `deposit_data_root` that the contract expects.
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
pub struct DepositData {
    /// The validator's key.
    pub pubkey: PublicKeyBytes,
    /// The credentials that determine where withdrawals go: a type byte, followed by an address or a hash.
    pub withdrawal_credentials: Hash32,
    /// The deposit amount, in Gwei.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
    /// Signature over the [`DepositMessage`] in the [`deposit_domain`].
    pub signature: SignatureBytes,
}

impl DepositData {
    /// Returns the deposit message that the signature covers.
    pub fn message(&self) -> DepositMessage {
        let DepositData { pubkey, withdrawal_credentials, amount, .. } = *self;
        DepositMessage { pubkey, withdrawal_credentials, amount }
    }
}

/// Returns the signature domain for deposits. It depends only on the genesis fork version, so that a deposit can be signed before the chain
/// starts.
pub fn deposit_domain(genesis_fork_version: Version) -> Domain {
    compute_domain(DomainType::Deposit, genesis_fork_version, Root::ZERO)
}
