//! The messages that validators sign from Izar on, with leanXMSS signatures. Blocks and payloads are [`Proposal`](crate::Proposal)s.

use std::fmt;

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use crate::collection::{ByteVector, Vector};
use crate::{
    AttestationData, Bytes40, CommitteeIndex, Container, PayloadAttestationData, ProposerPreferences, Reveal,
    ValidatorIndex,
};

/// A leanXMSS signature. It is not verified here.
pub type XmssSignature = ByteVector<2264>;

/// Returns the index of the one-time key that has made a signature.
pub fn leaf_of(signature: &XmssSignature) -> u32 {
    u32::from_be_bytes(*signature.first_chunk().expect("it has 2,264 bytes"))
}

/// A proposer's secret for a slot, followed by its branch in the VRF tree. It is shown as one hex string, as in a query.
#[derive(Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot)]
#[ssz(transparent)]
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub struct VrfProof(Vector<Bytes40, 33>);

impl VrfProof {
    /// Identifies the proof.
    pub fn reveal(&self) -> Reveal {
        Reveal::VrfProof(self.root())
    }
}

impl fmt::Display for VrfProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&const_hex::encode_prefixed(self.to_ssz()))
    }
}

/// A single validator's attestation.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SingleAttestation {
    /// The validator's committee.
    pub committee_index: CommitteeIndex,
    /// The validator.
    pub attester_index: ValidatorIndex,
    /// What is signed.
    pub data: AttestationData,
    /// In the [`BeaconAttester`](crate::DomainType::BeaconAttester) domain.
    pub signature: XmssSignature,
}

/// A single validator's vote on a payload.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct PayloadAttestationMessage {
    /// The validator.
    pub validator_index: ValidatorIndex,
    /// What is signed.
    pub data: PayloadAttestationData,
    /// In the [`PtcAttester`](crate::DomainType::PtcAttester) domain.
    pub signature: XmssSignature,
}

/// A message with its signature: a block, a header, a bid, an envelope or preferences.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct Signed<M: crate::container::Field> {
    /// What is signed.
    pub message: M,
    /// In the message's domain. All zeros in the bid of a proposer that builds its own payload.
    pub signature: XmssSignature,
}

/// A proposer's signed preferences.
pub type SignedProposerPreferences = Signed<ProposerPreferences>;
