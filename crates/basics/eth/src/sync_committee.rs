//! Sync committee messages, with which the committee's members sign the head of the chain.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::{Root, SignatureBytes, Slot, SubcommitteeIndex, ValidatorIndex};

/// One sync committee member's signature over the head block. Its SSZ encoding is 144 bytes.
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
pub struct SyncCommitteeMessage {
    /// The slot of the message.
    pub slot: Slot,
    /// The root of the head block, which is the signed object.
    pub beacon_block_root: Root,
    /// The sync committee member that signed.
    pub validator_index: ValidatorIndex,
    /// The signature over the block root, in the [`SyncCommittee`](crate::DomainType::SyncCommittee) domain of the slot's epoch.
    pub signature: SignatureBytes,
}

/// The data that a sync committee member signs to determine whether it aggregates for a subcommittee. It is signed in the
/// [`SyncCommitteeSelectionProof`](crate::DomainType::SyncCommitteeSelectionProof) domain.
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
pub struct SyncAggregatorSelectionData {
    /// The slot in which the validator may be selected to aggregate sync committee messages.
    pub slot: Slot,
    /// The subcommittee.
    pub subcommittee_index: SubcommitteeIndex,
}
