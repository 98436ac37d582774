//! Gloas containers that are the same in every preset: the execution payload, which is separate from the block, and the bid that commits a
//! block to its payload (EIP-7732).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::envelope::{Envelope, SignedEnvelope, SignedEnvelopeContents};
use super::operations::{ConsolidationRequest, DepositRequest, Withdrawal, WithdrawalRequest};
use crate::collection::{ByteList, ByteVector, ProgressiveBytes, ProgressiveList};
use crate::container::Field;
use crate::primitives::quoted_u64;
use crate::{
    Address, AttestationData, BeaconBlockHeader, Container, Hash32, KzgCommitment, PublicKeyBytes, Root,
    SignatureBytes, Slot, Uint256, ValidatorIndex,
};

/// `BUILDER_INDEX_SELF_BUILD`: the builder index that a bid has when the proposer builds the payload itself.
pub const SELF_BUILD: u64 = u64::MAX;

/// An attestation that lists its attesters by validator index.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct IndexedAttestation {
    /// The indices of the attesting validators.
    pub attesting_indices: ProgressiveList<ValidatorIndex>,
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

/// A builder's deposit request (EIP-8282).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderDepositRequest {
    /// The builder's key.
    pub pubkey: PublicKeyBytes,
    /// The credentials that determine where the builder's balance is withdrawn to.
    pub withdrawal_credentials: Hash32,
    /// The deposit amount, in Gwei.
    #[serde(with = "quoted_u64")]
    pub amount: u64,
    /// Signature over the deposit message.
    pub signature: SignatureBytes,
}

/// A builder's exit (EIP-8282).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderExitRequest {
    /// The execution address that requested the exit.
    pub source_address: Address,
    /// The builder's key.
    pub pubkey: PublicKeyBytes,
}

/// The requests that an execution payload makes to the beacon chain.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionRequests {
    /// The validator deposits made to the deposit contract in this payload (EIP-6110).
    pub deposits: ProgressiveList<DepositRequest>,
    /// Withdrawals and exits.
    pub withdrawals: ProgressiveList<WithdrawalRequest>,
    /// Requests to merge one validator's balance into another, or to switch a validator to compounding withdrawal credentials (EIP-7251).
    pub consolidations: ProgressiveList<ConsolidationRequest>,
    /// Builder deposit requests.
    pub builder_deposits: ProgressiveList<BuilderDepositRequest>,
    /// Requests to exit a builder that is registered on the beacon chain (EIP-8282).
    pub builder_exits: ProgressiveList<BuilderExitRequest>,
}

/// An offer by a builder, or by the proposer itself, that commits to a payload and states the payment for it. Every block contains one bid.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionPayloadBid {
    /// The hash of the execution block that the payload builds on.
    pub parent_block_hash: Hash32,
    /// The root of the parent beacon block.
    pub parent_block_root: Root,
    /// The payload's hash.
    pub block_hash: Hash32,
    /// The beacon chain's RANDAO mix before this block.
    pub prev_randao: Hash32,
    /// The address that receives the builder's payment.
    pub fee_recipient: Address,
    /// The payload's gas limit.
    #[serde(with = "quoted_u64")]
    pub gas_limit: u64,
    /// The builder's index, or [`SELF_BUILD`] if the proposer built the payload.
    #[serde(with = "quoted_u64")]
    pub builder_index: u64,
    /// The block's slot.
    pub slot: Slot,
    /// The amount that the beacon chain transfers from the builder to the proposer, in Gwei.
    #[serde(with = "quoted_u64")]
    pub value: u64,
    /// The amount that the builder promises to pay on the execution layer, in Gwei. The chain does not enforce this payment.
    #[serde(with = "quoted_u64")]
    pub execution_payment: u64,
    /// Commitments to the payload's blobs.
    pub blob_kzg_commitments: ProgressiveList<KzgCommitment>,
    /// Root of the payload's [`ExecutionRequests`].
    pub execution_requests_root: Root,
}

/// A bid with its builder's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedExecutionPayloadBid {
    /// The bid.
    pub message: ExecutionPayloadBid,
    /// The builder's signature over the bid, in the [`BeaconBuilder`](crate::DomainType::BeaconBuilder) domain. It is the point at infinity
    /// if the proposer built the payload.
    pub signature: SignatureBytes,
}

impl ExecutionPayloadBid {
    /// Returns the builder's payment with this signature, or `None` if the proposer built the payload itself.
    pub fn of_builder(&self, signature: SignatureBytes) -> Option<crate::BuilderBid> {
        (self.builder_index != SELF_BUILD).then(|| crate::BuilderBid {
            value_gwei: self.value,
            promised_gwei: self.execution_payment,
            root: self.root(),
            signature,
        })
    }
}

/// An execution block.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionPayload {
    /// The hash of the parent execution block.
    pub parent_hash: Hash32,
    /// The address that receives the transaction fees.
    pub fee_recipient: Address,
    /// The execution state root after this block.
    pub state_root: Hash32,
    /// The root of the block's transaction receipts.
    pub receipts_root: Hash32,
    /// The Bloom filter of the block's logs. Its size is `BYTES_PER_LOGS_BLOOM`.
    pub logs_bloom: ByteVector<256>,
    /// The beacon chain's RANDAO mix before this block.
    pub prev_randao: Hash32,
    /// The execution block number.
    #[serde(with = "quoted_u64")]
    pub block_number: u64,
    /// The block's gas limit.
    #[serde(with = "quoted_u64")]
    pub gas_limit: u64,
    /// The amount of gas used by the block's transactions.
    #[serde(with = "quoted_u64")]
    pub gas_used: u64,
    /// The block's Unix timestamp, in seconds.
    #[serde(with = "quoted_u64")]
    pub timestamp: u64,
    /// Arbitrary data from the block's builder, up to `MAX_EXTRA_DATA_BYTES`.
    pub extra_data: ByteList<32>,
    /// The base fee that is burnt per unit of gas, in Wei.
    pub base_fee_per_gas: Uint256,
    /// The execution block's hash.
    pub block_hash: Hash32,
    /// The block's encoded transactions.
    pub transactions: ProgressiveList<ProgressiveBytes>,
    /// The withdrawals that the block pays out.
    pub withdrawals: ProgressiveList<Withdrawal>,
    /// The amount of blob gas used by this block.
    #[serde(with = "quoted_u64")]
    pub blob_gas_used: u64,
    /// The accumulated blob gas that earlier blocks used above the target.
    #[serde(with = "quoted_u64")]
    pub excess_blob_gas: u64,
    /// The accounts and storage that the block accesses (EIP-7928).
    pub block_access_list: ProgressiveBytes,
    /// The beacon block's slot (EIP-7843).
    #[serde(with = "quoted_u64")]
    pub slot_number: u64,
}

/// The payload that a block's bid committed to.
pub type ExecutionPayloadEnvelope = Envelope<ExecutionPayload, ExecutionRequests>;
/// A payload envelope with its builder's signature.
pub type SignedExecutionPayloadEnvelope = SignedEnvelope<ExecutionPayloadEnvelope>;
/// A signed payload envelope with its blobs.
pub type SignedExecutionPayloadEnvelopeContents = SignedEnvelopeContents<ExecutionPayloadEnvelope>;

impl<R: Field> Envelope<ExecutionPayload, R> {
    /// Whether this envelope matches `bid` and `block` in every field that can be checked without the beacon state.
    pub fn is_promised_by(&self, bid: &ExecutionPayloadBid, block: &BeaconBlockHeader) -> bool {
        let payload = &self.payload;
        self.beacon_block_root == block.root()
            && self.parent_beacon_block_root == block.parent_root
            && self.builder_index == bid.builder_index
            && self.execution_requests.root() == bid.execution_requests_root
            && payload.slot_number == block.slot.0
            && payload.parent_hash == bid.parent_block_hash
            && payload.block_hash == bid.block_hash
            && payload.prev_randao == bid.prev_randao
            && payload.gas_limit == bid.gas_limit
    }
}
