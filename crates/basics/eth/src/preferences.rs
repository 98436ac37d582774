//! The preferences that a proposer publishes to builders ahead of its slot (Gloas).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::primitives::quoted_u64;
use crate::{Address, Root, SignatureBytes, Slot, ValidatorIndex};

/// A validator's fee recipient and gas limit for one proposal slot. Without these preferences, it only gets bids from builders that it
/// queries directly.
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
pub struct ProposerPreferences {
    /// The root of the block that determines the proposer assignments for the slot's epoch.
    pub dependent_root: Root,
    /// The slot to propose in.
    pub proposal_slot: Slot,
    /// The proposer.
    pub validator_index: ValidatorIndex,
    /// The address that receives the builder's payment.
    pub fee_recipient: Address,
    /// The proposer's preferred gas limit.
    #[serde(with = "quoted_u64")]
    pub target_gas_limit: u64,
}

/// Proposer preferences with the proposer's signature. The SSZ encoding is 172 bytes.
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
pub struct SignedProposerPreferences {
    /// The preferences.
    pub message: ProposerPreferences,
    /// The signature over `message`, in the [`ProposerPreferences`](crate::DomainType::ProposerPreferences) domain of the proposal slot's
    /// epoch.
    pub signature: SignatureBytes,
}
