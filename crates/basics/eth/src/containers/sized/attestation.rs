//! The containers for aggregated attestations in Electra and Fulu.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::preset::{COMMITTEES_PER_SLOT, VALIDATORS_PER_SLOT};
use crate::collection::{Bitlist, Bitvector, List};
use crate::{AttestationData, SignatureBytes, ValidatorIndex};

/// An aggregated attestation by validators from one or more committees (EIP-7549).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct Attestation {
    /// One bit per member of the committees in `committee_bits`, concatenated in order. A set bit means that the member attested.
    pub aggregation_bits: Bitlist<VALIDATORS_PER_SLOT>,
    /// The attestation data that was signed.
    pub data: AttestationData,
    /// The aggregate signature of the attesting validators.
    pub signature: SignatureBytes,
    /// One bit per committee in the slot, set for the committees that this attestation covers.
    pub committee_bits: Bitvector<COMMITTEES_PER_SLOT>,
}

/// An aggregate with its selection proof.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct AggregateAndProof {
    /// The aggregator.
    pub aggregator_index: ValidatorIndex,
    /// The aggregate.
    pub aggregate: Attestation,
    /// The selection proof: the slot, signed in the domain [`SelectionProof`](crate::DomainType::SelectionProof).
    pub selection_proof: SignatureBytes,
}

/// An aggregate with its aggregator's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedAggregateAndProof {
    /// The aggregated attestation, with the aggregator's index and selection proof.
    pub message: AggregateAndProof,
    /// The aggregator's signature over `message`, in the [`AggregateAndProof`](crate::DomainType::AggregateAndProof) domain.
    pub signature: SignatureBytes,
}

/// An attestation that lists its attesters by validator index.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct IndexedAttestation {
    /// The indices of the attesting validators.
    pub attesting_indices: List<ValidatorIndex, VALIDATORS_PER_SLOT>,
    /// The attestation data that was signed.
    pub data: AttestationData,
    /// The aggregate signature of the attesting validators.
    pub signature: SignatureBytes,
}

/// Proof that validators signed two conflicting attestations.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct AttesterSlashing {
    /// The first of the two conflicting attestations.
    pub attestation_1: IndexedAttestation,
    /// The second of the two conflicting attestations.
    pub attestation_2: IndexedAttestation,
}
