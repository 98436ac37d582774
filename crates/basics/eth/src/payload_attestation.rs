//! Payload attestations, with which the payload timeliness committee reports whether a block's payload arrived in time (Gloas).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::{Root, SignatureBytes, Slot, ValidatorIndex};

/// The data that a payload timeliness committee member signs, in the [`PtcAttester`](crate::DomainType::PtcAttester) domain of the slot's
/// epoch. Its SSZ encoding is 42 bytes.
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
    /// The root of the slot's block. A committee member that saw no block does not attest.
    pub beacon_block_root: Root,
    /// The slot of the block whose payload is being attested to.
    pub slot: Slot,
    /// Whether the block's payload arrived before [`Spec::payload_due_ns`](crate::Spec::payload_due_ns).
    pub payload_present: bool,
    /// Whether the payload's blobs are available.
    pub blob_data_available: bool,
}

/// One committee member's signed payload attestation. Its SSZ encoding is 146 bytes.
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
    /// The attesting committee member.
    pub validator_index: ValidatorIndex,
    /// The payload attestation data that was signed.
    pub data: PayloadAttestationData,
    /// The member's signature over `data`.
    pub signature: SignatureBytes,
}
