//! Attestation data, checkpoints, and the attestation of a single validator.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::{CommitteeIndex, Epoch, Root, SignatureBytes, Slot, ValidatorIndex};

/// A finality checkpoint: an epoch, and the block at its start.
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
pub struct Checkpoint {
    /// The epoch whose start this checkpoint marks.
    pub epoch: Epoch,
    /// Root of the last block at or before the epoch's first slot.
    pub root: Root,
}

/// The data that an attester signs. Its SSZ encoding is 128 bytes.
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
pub struct AttestationData {
    /// The slot of the attestation.
    pub slot: Slot,
    /// The committee index before Electra, and zero since (EIP-7549). From Gloas on, 1 means that the chain has the payload of the attested
    /// block (EIP-7732).
    pub index: CommitteeIndex,
    /// The head of the chain as the attester sees it.
    pub beacon_block_root: Root,
    /// The source of the finality vote: the latest justified checkpoint.
    pub source: Checkpoint,
    /// The target of the finality vote: the checkpoint of the attestation's epoch.
    pub target: Checkpoint,
}

/// A single validator's attestation, in the format published since Electra. Its SSZ encoding is 240 bytes.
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
pub struct SingleAttestation {
    /// The validator's committee.
    pub committee_index: CommitteeIndex,
    /// The attesting validator's index in the validator registry, not its position in the committee.
    pub attester_index: ValidatorIndex,
    /// The attestation data that was signed.
    pub data: AttestationData,
    /// The signature over `data`, in the [`BeaconAttester`](crate::DomainType::BeaconAttester) domain of the target epoch.
    pub signature: SignatureBytes,
}
