//! Heze containers that are the same in every preset: the execution requests, which gain the registrations of post-quantum keys
//! (EIP-8483). The bid and the payload are those of Gloas.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::envelope::{Envelope, SignedEnvelope, SignedEnvelopeContents};
use super::gloas::{self, BuilderDepositRequest, BuilderExitRequest, ExecutionPayload};
use super::operations::{ConsolidationRequest, DepositRequest, WithdrawalRequest};
use crate::collection::{ByteVector, ProgressiveList};
use crate::primitives::quoted_u16;
use crate::{Address, PublicKeyBytes};

/// The payload that a block's bid committed to.
pub type ExecutionPayloadEnvelope = Envelope<ExecutionPayload, ExecutionRequests>;
/// A payload envelope with its builder's signature.
pub type SignedExecutionPayloadEnvelope = SignedEnvelope<ExecutionPayloadEnvelope>;
/// A signed payload envelope with its blobs.
pub type SignedExecutionPayloadEnvelopeContents = SignedEnvelopeContents<ExecutionPayloadEnvelope>;

/// A request to register a validator's post-quantum key.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct ValidatorPqRegistrationRequest {
    /// The execution address that sent the request. It must be the validator's withdrawal address.
    pub source_address: Address,
    /// The validator's BLS key.
    pub validator_pubkey: PublicKeyBytes,
    /// The new key and its VRF root. For a consolidation, 32 zero bytes and the target's BLS key.
    pub pq_data: ByteVector<80>,
    /// The balance above which rewards are withdrawn once the new key applies, in ETH.
    #[serde(with = "quoted_u16")]
    pub sweep_threshold: u16,
}

/// A request to register a builder's post-quantum key.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderPqRegistrationRequest {
    /// The execution address that sent the request.
    pub source_address: Address,
    /// The builder's BLS key.
    pub builder_pubkey: PublicKeyBytes,
    /// The new key.
    pub pq_data: ByteVector<40>,
}

/// The requests that an execution payload makes to the beacon chain.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionRequests {
    /// Validator deposits (EIP-6110).
    pub deposits: ProgressiveList<DepositRequest>,
    /// Withdrawals and exits.
    pub withdrawals: ProgressiveList<WithdrawalRequest>,
    /// Consolidations, and switches to compounding withdrawal credentials (EIP-7251).
    pub consolidations: ProgressiveList<ConsolidationRequest>,
    /// Builder deposits (EIP-8282).
    pub builder_deposits: ProgressiveList<BuilderDepositRequest>,
    /// Builder exits (EIP-8282).
    pub builder_exits: ProgressiveList<BuilderExitRequest>,
    /// Registrations of validators' post-quantum keys.
    pub validator_pq_registrations: ProgressiveList<ValidatorPqRegistrationRequest>,
    /// Registrations of builders' post-quantum keys.
    pub builder_pq_registrations: ProgressiveList<BuilderPqRegistrationRequest>,
}

impl From<gloas::ExecutionRequests> for ExecutionRequests {
    fn from(requests: gloas::ExecutionRequests) -> ExecutionRequests {
        ExecutionRequests {
            deposits: requests.deposits,
            withdrawals: requests.withdrawals,
            consolidations: requests.consolidations,
            builder_deposits: requests.builder_deposits,
            builder_exits: requests.builder_exits,
            ..ExecutionRequests::default()
        }
    }
}
