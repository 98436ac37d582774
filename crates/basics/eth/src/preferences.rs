//! What a proposer asks of builders before its slot (Gloas).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::primitives::quoted_u64;
use crate::{Address, Root, SignatureBytes, Slot, ValidatorIndex};

/// The wishes of one validator for one slot. Without them it gets no bids but those of builders it asks itself.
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
    /// The block on which the assignment of proposers in the slot's epoch depends.
    pub dependent_root: Root,
    /// The slot to propose in.
    pub proposal_slot: Slot,
    /// The proposer.
    pub validator_index: ValidatorIndex,
    /// Where the payment goes.
    pub fee_recipient: Address,
    /// The gas limit wanted.
    #[serde(with = "quoted_u64")]
    pub target_gas_limit: u64,
}

/// Signed preferences. 172 bytes of SSZ.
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
    /// Signature over them, domain [`ProposerPreferences`](crate::DomainType::ProposerPreferences) of the proposal
    /// slot's epoch.
    pub signature: SignatureBytes,
}
