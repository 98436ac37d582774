//! Containers of Gloas that are the same in every preset: the payload, which is now separate from the block, and the
//! bid by which a block is bound to it (EIP-7732).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::operations::{ConsolidationRequest, DepositRequest, Withdrawal, WithdrawalRequest};
use crate::collection::{ByteList, ByteVector, List, ProgressiveBytes, ProgressiveList};
use crate::primitives::quoted_u64;
use crate::proposal::{BLOB_BYTES, MAX_BLOBS};
use crate::{
    Address, AttestationData, BeaconBlockHeader, Container, Hash32, KzgCommitment, KzgProof, PublicKeyBytes,
    Root, SignatureBytes, Slot, Uint256, ValidatorIndex,
};

/// `BUILDER_INDEX_SELF_BUILD`: the builder in the bid of a proposer that builds the payload itself.
pub const SELF_BUILD: u64 = u64::MAX;

/// Proofs for the cells of a block's blobs; `FIELD_ELEMENTS_PER_EXT_BLOB * MAX_BLOB_COMMITMENTS_PER_BLOCK`.
pub type CellProofs = List<KzgProof, 33_554_432>;
/// A block's blobs, each of `FIELD_ELEMENTS_PER_BLOB` elements of 32 bytes.
pub type Blobs = List<ByteVector<BLOB_BYTES>, MAX_BLOBS>;

/// A vote with the validators listed.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct IndexedAttestation {
    /// The validators that voted.
    pub attesting_indices: ProgressiveList<ValidatorIndex>,
    /// The vote.
    pub data: AttestationData,
    /// Aggregate of their signatures.
    pub signature: SignatureBytes,
}

/// The proof that validators signed two votes which contradict each other.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct AttesterSlashing {
    /// One vote.
    pub attestation_1: IndexedAttestation,
    /// The other.
    pub attestation_2: IndexedAttestation,
}

/// A deposit of a builder (EIP-8282).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BuilderDepositRequest {
    /// The builder's key.
    pub pubkey: PublicKeyBytes,
    /// Where its balance goes in the end.
    pub withdrawal_credentials: Hash32,
    /// How much, Gwei.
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
    /// The address that requested it.
    pub source_address: Address,
    /// The builder's key.
    pub pubkey: PublicKeyBytes,
}

/// The requests of the execution layer to the beacon chain.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionRequests {
    /// Deposits.
    pub deposits: ProgressiveList<DepositRequest>,
    /// Withdrawals and exits.
    pub withdrawals: ProgressiveList<WithdrawalRequest>,
    /// Consolidations.
    pub consolidations: ProgressiveList<ConsolidationRequest>,
    /// Deposits of builders.
    pub builder_deposits: ProgressiveList<BuilderDepositRequest>,
    /// Exits of builders.
    pub builder_exits: ProgressiveList<BuilderExitRequest>,
}

/// What a builder, or the proposer itself, offers: the payload it binds itself to, and what it pays. A block has one.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionPayloadBid {
    /// The execution block that the payload builds on.
    pub parent_block_hash: Hash32,
    /// The beacon block that the block builds on.
    pub parent_block_root: Root,
    /// The payload's hash.
    pub block_hash: Hash32,
    /// The beacon chain's randomness before it.
    pub prev_randao: Hash32,
    /// Where the builder's payment goes.
    pub fee_recipient: Address,
    /// Gas the payload may use.
    #[serde(with = "quoted_u64")]
    pub gas_limit: u64,
    /// The builder; [`SELF_BUILD`] for the proposer itself.
    #[serde(with = "quoted_u64")]
    pub builder_index: u64,
    /// The block's slot.
    pub slot: Slot,
    /// What the beacon chain takes from the builder for the proposer, Gwei.
    #[serde(with = "quoted_u64")]
    pub value: u64,
    /// What the builder promises to pay on the execution layer, Gwei. Nothing enforces it.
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
    /// Signature over it, domain [`BeaconBuilder`](crate::DomainType::BeaconBuilder); the point at infinity in a bid of
    /// the proposer itself.
    pub signature: SignatureBytes,
}

impl SignedExecutionPayloadBid {
    /// What the builder offers. `None` if the proposer has built the payload itself.
    pub fn of_builder(&self) -> Option<crate::BuilderBid> {
        if self.message.builder_index == SELF_BUILD {
            return None;
        }
        Some(crate::BuilderBid {
            value_gwei: self.message.value,
            promised_gwei: self.message.execution_payment,
            root: crate::Container::root(&self.message),
            signature: self.signature,
        })
    }
}

/// An execution block.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionPayload {
    /// The execution block it builds on.
    pub parent_hash: Hash32,
    /// Where fees go.
    pub fee_recipient: Address,
    /// Root of the execution state after it.
    pub state_root: Hash32,
    /// Root of its receipts.
    pub receipts_root: Hash32,
    /// Filter of its logs; `BYTES_PER_LOGS_BLOOM`.
    pub logs_bloom: ByteVector<256>,
    /// The beacon chain's randomness before it.
    pub prev_randao: Hash32,
    /// Its number.
    #[serde(with = "quoted_u64")]
    pub block_number: u64,
    /// Gas it may use.
    #[serde(with = "quoted_u64")]
    pub gas_limit: u64,
    /// Gas it does use.
    #[serde(with = "quoted_u64")]
    pub gas_used: u64,
    /// Unix time, seconds.
    #[serde(with = "quoted_u64")]
    pub timestamp: u64,
    /// The builder's extra data; `MAX_EXTRA_DATA_BYTES`.
    pub extra_data: ByteList<32>,
    /// Wei burnt per gas.
    pub base_fee_per_gas: Uint256,
    /// Its hash.
    pub block_hash: Hash32,
    /// Its transactions.
    pub transactions: ProgressiveList<ProgressiveBytes>,
    /// Its withdrawals.
    pub withdrawals: ProgressiveList<Withdrawal>,
    /// Gas its blobs use.
    #[serde(with = "quoted_u64")]
    pub blob_gas_used: u64,
    /// Gas that blobs before it used above the target.
    #[serde(with = "quoted_u64")]
    pub excess_blob_gas: u64,
    /// The accounts and storage it touches (EIP-7928).
    pub block_access_list: ProgressiveBytes,
    /// The beacon block's slot (EIP-7843).
    #[serde(with = "quoted_u64")]
    pub slot_number: u64,
}

/// The payload that a block's bid promised. Whoever made the bid signs it and publishes it after the block.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct ExecutionPayloadEnvelope {
    /// The payload.
    pub payload: ExecutionPayload,
    /// Its requests to the beacon chain.
    pub execution_requests: ExecutionRequests,
    /// The builder; [`SELF_BUILD`] for the proposer itself.
    #[serde(with = "quoted_u64")]
    pub builder_index: u64,
    /// The block whose bid promised it.
    pub beacon_block_root: Root,
    /// That block's parent.
    pub parent_beacon_block_root: Root,
}

impl ExecutionPayloadEnvelope {
    /// Whether this is the payload that the bid in a block promised, in all that can be told without the chain's state.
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

/// An envelope with its builder's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedExecutionPayloadEnvelope {
    /// The envelope.
    pub message: ExecutionPayloadEnvelope,
    /// Signature over it, domain [`BeaconBuilder`](crate::DomainType::BeaconBuilder) of the slot's epoch. The proposer
    /// signs what it built itself.
    pub signature: SignatureBytes,
}

/// A signed envelope with its blobs, for a beacon node that did not produce the block.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedExecutionPayloadEnvelopeContents {
    /// The envelope.
    pub signed_execution_payload_envelope: SignedExecutionPayloadEnvelope,
    /// A proof for each cell of each blob.
    pub kzg_proofs: CellProofs,
    /// The blobs.
    pub blobs: Blobs,
}
