//! Izar containers that are the same in every preset: slashings with leanXMSS signatures, and the requests of the new deposit contract.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::envelope::{Blobs, CellProofs, Envelope};
use super::gloas::{self, BuilderExitRequest, ExecutionPayload, ExecutionPayloadBid};
use super::heze::{self, BuilderPqRegistrationRequest, ValidatorPqRegistrationRequest};
use super::operations::{ConsolidationRequest, DepositRequest, WithdrawalRequest};
use crate::collection::ProgressiveList;
use crate::izar::{Signed, XmssSignature};
use crate::primitives::quoted_u64;
use crate::{Address, AttestationData, BeaconBlockHeader, Bytes40, ValidatorIndex};

/// A bid with its builder's signature.
pub type SignedExecutionPayloadBid = Signed<ExecutionPayloadBid>;
/// The payload that a block's bid committed to.
pub type ExecutionPayloadEnvelope = Envelope<ExecutionPayload, ExecutionRequests>;
/// A payload envelope with its builder's signature.
pub type SignedExecutionPayloadEnvelope = Signed<ExecutionPayloadEnvelope>;

/// A signed payload envelope with its blobs.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedExecutionPayloadEnvelopeContents {
    /// The signed envelope.
    pub signed_execution_payload_envelope: SignedExecutionPayloadEnvelope,
    /// A proof for each cell of each blob.
    pub kzg_proofs: CellProofs,
    /// The blobs.
    pub blobs: Blobs,
}

/// Proof that a proposer signed two blocks for one slot.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ProposerSlashing {
    /// The first header.
    pub signed_header_1: Signed<BeaconBlockHeader>,
    /// The second header.
    pub signed_header_2: Signed<BeaconBlockHeader>,
}

/// An attestation that lists its attesters by validator index.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct IndexedAttestation {
    /// The attesters.
    pub attesting_indices: ProgressiveList<ValidatorIndex>,
    /// What they have signed.
    pub data: AttestationData,
    /// One signature for each attester.
    pub signature: ProgressiveList<XmssSignature>,
}

/// Proof that validators signed two conflicting attestations.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct AttesterSlashing {
    /// The first attestation.
    pub attestation_1: IndexedAttestation,
    /// The second attestation.
    pub attestation_2: IndexedAttestation,
}

/// A validator's deposit through the new contract (EIP-8394).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ValidatorDepositRequest {
    /// The validator's key.
    pub pubkey: Bytes40,
    /// The root of its VRF tree.
    pub vrf_root: Bytes40,
    /// Its withdrawal address.
    pub execution_address: Address,
    /// The balance above which rewards are withdrawn, in Gwei.
    #[serde(with = "quoted_u64")]
    pub max_effective_balance: u64,
    /// In Gwei.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
}

/// A builder's deposit through the new contract (EIP-8394).
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderDepositRequest {
    /// The builder's key.
    pub pubkey: Bytes40,
    /// Its withdrawal address.
    pub execution_address: Address,
    /// In Gwei.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
}

/// The requests that an execution payload makes to the beacon chain.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionRequests {
    /// Deposits through the old contract, which are refunded.
    pub deposits: ProgressiveList<DepositRequest>,
    /// Withdrawals and exits.
    pub withdrawals: ProgressiveList<WithdrawalRequest>,
    /// Consolidations.
    pub consolidations: ProgressiveList<ConsolidationRequest>,
    /// Builder deposits through the old contract, which are refunded.
    pub legacy_builder_deposits: ProgressiveList<gloas::BuilderDepositRequest>,
    /// Builder exits.
    pub builder_exits: ProgressiveList<BuilderExitRequest>,
    /// Registrations of validators' keys, which come too late.
    pub validator_pq_registrations: ProgressiveList<ValidatorPqRegistrationRequest>,
    /// Registrations of builders' keys, which come too late.
    pub builder_pq_registrations: ProgressiveList<BuilderPqRegistrationRequest>,
    /// Validator deposits.
    pub validator_deposits: ProgressiveList<ValidatorDepositRequest>,
    /// Builder deposits.
    pub builder_deposits: ProgressiveList<BuilderDepositRequest>,
}

impl From<heze::ExecutionRequests> for ExecutionRequests {
    fn from(requests: heze::ExecutionRequests) -> ExecutionRequests {
        ExecutionRequests {
            deposits: requests.deposits,
            withdrawals: requests.withdrawals,
            consolidations: requests.consolidations,
            legacy_builder_deposits: requests.builder_deposits,
            builder_exits: requests.builder_exits,
            validator_pq_registrations: requests.validator_pq_registrations,
            builder_pq_registrations: requests.builder_pq_registrations,
            ..ExecutionRequests::default()
        }
    }
}
