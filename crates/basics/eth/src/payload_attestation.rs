//! Votes of the payload timeliness committee: whether a block's payload came in time (Gloas).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::{Root, SignatureBytes, Slot, ValidatorIndex};

/// What a member signs, domain [`PtcAttester`](crate::DomainType::PtcAttester) of the slot's epoch. 42 bytes of SSZ.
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
pub struct PayloadAttestationData {
    /// The slot's block. A member that saw none does not vote.
    pub beacon_block_root: Root,
    /// The slot.
    pub slot: Slot,
    /// Whether the block's payload came before [`Spec::payload_due_ns`](crate::Spec::payload_due_ns).
    pub payload_present: bool,
    /// Whether its blobs are available.
    pub blob_data_available: bool,
}

/// One member's vote. 146 bytes of SSZ.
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
pub struct PayloadAttestationMessage {
    /// The member.
    pub validator_index: ValidatorIndex,
    /// The vote.
    pub data: PayloadAttestationData,
    /// Signature over it.
    pub signature: SignatureBytes,
}
