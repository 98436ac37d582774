//! Gloas containers whose sizes depend on the preset: attestations and blocks.
//!
//! A Gloas attestation has the same encoding as in Electra but a different root, because EIP-7688 makes it a progressive container. Phalanx
//! stores attestations in the Electra types, and converts them to these types only for hashing.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::preset::{COMMITTEES_PER_SLOT, PRESET, PTC_SIZE};
use super::sync::SyncAggregate;
use crate::collection::{Bitvector, ProgressiveBits, ProgressiveList};
use crate::containers::gloas::{
    AttesterSlashing, Blobs, CellProofs, ExecutionPayloadEnvelope, ExecutionRequests, SELF_BUILD,
    SignedExecutionPayloadBid,
};
use crate::containers::operations::{Deposit, Eth1Data, ProposerSlashing, SignedBlsToExecutionChange};
use crate::proposal::{CELLS_PER_BLOB, ProposalContainer, ProposalParts, blobs_fit, split_off_blobs};
use crate::{
    AttestationData, BeaconBlockHeader, Container, DecodeError, Fork, Graffiti, PayloadAttestationData,
    Preset, Root, SignatureBytes, SignedVoluntaryExit, Slot, ValidatorIndex,
};

/// An aggregated attestation by validators from one or more committees.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct Attestation {
    /// One bit per member of the committees in `committee_bits`, concatenated in order. A set bit means that the member attested.
    pub aggregation_bits: ProgressiveBits,
    /// The attestation data that was signed.
    pub data: AttestationData,
    /// The aggregate signature of the attesting validators.
    pub signature: SignatureBytes,
    /// One bit per committee in the slot, set for the committees that this attestation covers.
    pub committee_bits: Bitvector<COMMITTEES_PER_SLOT>,
}

/// An aggregate with its selection proof.
#[derive(Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot)]
pub struct AggregateAndProof {
    /// The aggregator.
    pub aggregator_index: ValidatorIndex,
    /// The aggregate.
    pub aggregate: Attestation,
    /// The aggregator's signature of the slot, which proves that it was selected to aggregate.
    pub selection_proof: SignatureBytes,
}

/// An aggregate with its aggregator's signature.
#[derive(Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot)]
pub struct SignedAggregateAndProof {
    /// The aggregate.
    pub message: AggregateAndProof,
    /// The aggregator's signature over `message`.
    pub signature: SignatureBytes,
}

/// An aggregated attestation by members of the payload timeliness committee.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct PayloadAttestation {
    /// One bit per committee member, set if the member attested.
    pub aggregation_bits: Bitvector<PTC_SIZE>,
    /// The payload attestation data that was signed.
    pub data: PayloadAttestationData,
    /// The aggregate signature of the attesting committee members.
    pub signature: SignatureBytes,
}

/// A block body. The execution payload is published later, in an [`ExecutionPayloadEnvelope`].
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
#[ssz(progressive_container)]
pub struct BeaconBlockBody {
    /// The proposer's RANDAO reveal, which contributes to the chain's randomness.
    pub randao_reveal: SignatureBytes,
    /// The proposer's vote on the deposit contract's state.
    pub eth1_data: Eth1Data,
    /// The 32 bytes of arbitrary data that the proposer put in the block.
    pub graffiti: Graffiti,
    /// Proofs that proposers signed conflicting blocks.
    pub proposer_slashings: ProgressiveList<ProposerSlashing>,
    /// Proofs that validators signed conflicting attestations.
    pub attester_slashings: ProgressiveList<AttesterSlashing>,
    /// The attestations included in the block.
    pub attestations: ProgressiveList<Attestation>,
    /// The deposits from the deposit contract that this block includes, each with its Merkle proof.
    pub deposits: ProgressiveList<Deposit>,
    /// Exits.
    pub voluntary_exits: ProgressiveList<SignedVoluntaryExit>,
    /// The sync committee's signature.
    pub sync_aggregate: SyncAggregate,
    /// Changes of withdrawal credentials.
    pub bls_to_execution_changes: ProgressiveList<SignedBlsToExecutionChange>,
    /// The bid that identifies the block's payload and its builder.
    pub signed_execution_payload_bid: SignedExecutionPayloadBid,
    /// Attestations to the timeliness of the previous block's payload.
    pub payload_attestations: ProgressiveList<PayloadAttestation>,
    /// The execution requests of the payload that this block builds on.
    pub parent_execution_requests: ExecutionRequests,
}

/// An unsigned beacon block, which contains a bid instead of an execution payload.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BeaconBlock {
    /// The block's slot.
    pub slot: Slot,
    /// The proposer.
    pub proposer_index: ValidatorIndex,
    /// The parent block's root.
    pub parent_root: Root,
    /// The beacon state root after this block.
    pub state_root: Root,
    /// The block's body.
    pub body: BeaconBlockBody,
}

/// A block with its proposer's signature, as it is published.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBeaconBlock {
    /// The block.
    pub message: BeaconBlock,
    /// The proposer's signature over the block, in the [`BeaconProposer`](crate::DomainType::BeaconProposer) domain.
    pub signature: SignatureBytes,
}

/// A block with the payload that its proposer built, as a beacon node produces it.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BlockContents {
    /// The block.
    pub block: BeaconBlock,
    /// The payload envelope, which the proposer signs separately from the block.
    pub execution_payload_envelope: ExecutionPayloadEnvelope,
    /// A proof for each cell of each blob.
    pub kzg_proofs: CellProofs,
    /// The blobs.
    pub blobs: Blobs,
}

/// Treats a Gloas `BeaconBlock` as a blinded proposal. From Gloas on, the execution payload is in a separate envelope, so the block itself
/// contains no transactions.
impl ProposalContainer for BeaconBlock {
    type Signed = SignedBeaconBlock;
    const PRESET: Preset = PRESET;
    const FORKS: &'static [Fork] = &[Fork::Gloas];
    const BLINDED: bool = true;

    fn parts(&self) -> ProposalParts {
        let bid = &self.body.signed_execution_payload_bid.message;
        ProposalParts {
            header: BeaconBlockHeader {
                slot: self.slot,
                proposer_index: self.proposer_index,
                parent_root: self.parent_root,
                state_root: self.state_root,
                body_root: self.body.root(),
            },
            randao_reveal: self.body.randao_reveal,
            graffiti: self.body.graffiti,
            fee_recipient: bid.fee_recipient,
            is_self_built: bid.builder_index == SELF_BUILD,
            // Only the beacon node that built it would have the payload.
            has_payload: bid.builder_index != SELF_BUILD,
            lacks_blobs: false,
            own_payload_root: None,
            transactions_root: None,
            blobs_fit: true,
            is_payload_empty: false,
            builder_bid: self.body.signed_execution_payload_bid.of_builder(),
            parent_payload: Some(bid.parent_block_hash),
        }
    }
}

impl ProposalContainer for BlockContents {
    type Signed = SignedBeaconBlock;
    const PRESET: Preset = PRESET;
    const FORKS: &'static [Fork] = &[Fork::Gloas];
    const BLINDED: bool = false;

    fn parts(&self) -> ProposalParts {
        self.parts_with_blobs(self.blobs.len())
    }

    fn parts_of_ssz(ssz: &[u8]) -> Result<ProposalParts, DecodeError> {
        let (without_blobs, blobs) = split_off_blobs::<4>(ssz);
        Ok(BlockContents::from_ssz(without_blobs)?.parts_with_blobs(blobs))
    }
}

impl BlockContents {
    /// Like [`ProposalContainer::parts`], but takes the blob count as an argument, so that the blobs need not be decoded.
    fn parts_with_blobs(&self, blobs: usize) -> ProposalParts {
        let block = self.block.parts();
        let bid = &self.block.body.signed_execution_payload_bid.message;
        let envelope = &self.execution_payload_envelope;
        let is_own = bid.builder_index == SELF_BUILD && envelope.is_promised_by(bid, &block.header);
        let proofs = self.kzg_proofs.len();
        let lacks_blobs = blobs != bid.blob_kzg_commitments.len();
        ProposalParts {
            fee_recipient: envelope.payload.fee_recipient,
            // The blobs may stay with the node whose beacon node built them.
            has_payload: is_own && (!lacks_blobs || blobs == 0),
            lacks_blobs,
            own_payload_root: Some(envelope.root()),
            blobs_fit: (lacks_blobs && blobs == 0)
                || blobs_fit(bid.blob_kzg_commitments.len(), blobs, proofs, CELLS_PER_BLOB),
            is_payload_empty: envelope.payload.transactions.is_empty(),
            ..block
        }
    }
}
