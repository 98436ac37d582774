//! Electra's block containers. Fulu uses the same blocks, and differs only in the blob proofs that are published with them.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

use super::attestation::{Attestation, AttesterSlashing};
use super::payload::{ExecutionPayload, ExecutionPayloadHeader};
use super::preset::PRESET;
use super::sync::SyncAggregate;
use crate::collection::{ByteVector, List};
use crate::containers::operations::{
    Deposit, Eth1Data, ExecutionRequests, ProposerSlashing, SignedBlsToExecutionChange,
};
use crate::proposal::{BLOB_BYTES, MAX_BLOBS, ProposalContainer, ProposalParts, blobs_fit, split_off_blobs};
use crate::{
    BeaconBlockHeader, Container, DecodeError, Fork, Graffiti, KzgCommitment, KzgProof, Preset, Root,
    SignatureBytes, SignedVoluntaryExit, Slot, ValidatorIndex,
};

/// The KZG commitments to a block's blobs, up to `MAX_BLOB_COMMITMENTS_PER_BLOCK`.
pub type BlobKzgCommitments = List<KzgCommitment, 4096>;
/// A blob; `FIELD_ELEMENTS_PER_BLOB` elements of 32 bytes.
pub type Blob = ByteVector<BLOB_BYTES>;
/// A block's blobs.
pub type Blobs = List<Blob, MAX_BLOBS>;

/// A block body with the full execution payload.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BeaconBlockBody {
    /// The proposer's RANDAO reveal, which contributes to the chain's randomness.
    pub randao_reveal: SignatureBytes,
    /// The proposer's vote on the deposit contract's state.
    pub eth1_data: Eth1Data,
    /// 32 bytes of arbitrary data chosen by the proposer.
    pub graffiti: Graffiti,
    /// Proposer slashings, up to `MAX_PROPOSER_SLASHINGS`.
    pub proposer_slashings: List<ProposerSlashing, 16>,
    /// Attester slashings, up to `MAX_ATTESTER_SLASHINGS_ELECTRA`.
    pub attester_slashings: List<AttesterSlashing, 1>,
    /// Attestations, up to `MAX_ATTESTATIONS_ELECTRA`.
    pub attestations: List<Attestation, 8>,
    /// Deposits, up to `MAX_DEPOSITS`.
    pub deposits: List<Deposit, 16>,
    /// Voluntary exits, up to `MAX_VOLUNTARY_EXITS`.
    pub voluntary_exits: List<SignedVoluntaryExit, 16>,
    /// The sync committee's signature.
    pub sync_aggregate: SyncAggregate,
    /// The execution block.
    pub execution_payload: ExecutionPayload,
    /// Changes of withdrawal credentials, up to `MAX_BLS_TO_EXECUTION_CHANGES`.
    pub bls_to_execution_changes: List<SignedBlsToExecutionChange, 16>,
    /// Commitments to the block's blobs.
    pub blob_kzg_commitments: BlobKzgCommitments,
    /// The execution payload's requests to the beacon chain.
    pub execution_requests: ExecutionRequests,
}

/// A block body with only the execution payload's header. It has the same hash tree root as the full body.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BlindedBeaconBlockBody {
    /// The proposer's RANDAO reveal, which contributes to the chain's randomness.
    pub randao_reveal: SignatureBytes,
    /// The proposer's vote on the deposit contract's state.
    pub eth1_data: Eth1Data,
    /// The graffiti.
    pub graffiti: Graffiti,
    /// Proposer slashings, up to `MAX_PROPOSER_SLASHINGS`.
    pub proposer_slashings: List<ProposerSlashing, 16>,
    /// Attester slashings, up to `MAX_ATTESTER_SLASHINGS_ELECTRA`.
    pub attester_slashings: List<AttesterSlashing, 1>,
    /// Attestations, up to `MAX_ATTESTATIONS_ELECTRA`.
    pub attestations: List<Attestation, 8>,
    /// Deposits, up to `MAX_DEPOSITS`.
    pub deposits: List<Deposit, 16>,
    /// Voluntary exits, up to `MAX_VOLUNTARY_EXITS`.
    pub voluntary_exits: List<SignedVoluntaryExit, 16>,
    /// The sync committee's signature.
    pub sync_aggregate: SyncAggregate,
    /// The execution block's header.
    pub execution_payload_header: ExecutionPayloadHeader,
    /// Changes of withdrawal credentials, up to `MAX_BLS_TO_EXECUTION_CHANGES`.
    pub bls_to_execution_changes: List<SignedBlsToExecutionChange, 16>,
    /// Commitments to the block's blobs.
    pub blob_kzg_commitments: BlobKzgCommitments,
    /// The execution payload's requests to the beacon chain.
    pub execution_requests: ExecutionRequests,
}

/// An unsigned beacon block with its full execution payload.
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

/// A beacon block with only the execution payload's header. The builder holds the payload.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BlindedBeaconBlock {
    /// The block's slot.
    pub slot: Slot,
    /// The proposer.
    pub proposer_index: ValidatorIndex,
    /// The parent block's root.
    pub parent_root: Root,
    /// The beacon state root after this block.
    pub state_root: Root,
    /// The block's blinded body.
    pub body: BlindedBeaconBlockBody,
}

/// A block with its proposer's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBeaconBlock {
    /// The block.
    pub message: BeaconBlock,
    /// The proposer's signature over the block.
    pub signature: SignatureBytes,
}

/// A blinded block with its proposer's signature.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBlindedBeaconBlock {
    /// The block.
    pub message: BlindedBeaconBlock,
    /// The proposer's signature over the block.
    pub signature: SignatureBytes,
}

/// A block with its blobs, as a beacon node produces it.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BlockContents {
    /// The block.
    pub block: BeaconBlock,
    /// One proof for each blob.
    pub kzg_proofs: List<KzgProof, 4096>,
    /// The blobs.
    pub blobs: Blobs,
}

/// A signed block with its blobs, as it is published.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBlockContents {
    /// The block.
    pub signed_block: SignedBeaconBlock,
    /// One proof for each blob.
    pub kzg_proofs: List<KzgProof, 4096>,
    /// The data of the block's blobs (EIP-4844). The block itself contains only their KZG commitments.
    pub blobs: Blobs,
}

impl BeaconBlock {
    /// Returns the blinded block, which omits the payload's transactions and withdrawals but has the same root.
    pub fn blind(&self) -> BlindedBeaconBlock {
        self.blind_with(self.body.execution_payload.transactions.root())
    }

    /// Returns the blinded form of this block. `transactions_root` must be the hash tree root of the payload's transactions.
    ///
    /// Hashing the transactions is most of the work on a block, so this method lets a caller reuse a root that is already known.
    pub(crate) fn blind_with(&self, transactions_root: Root) -> BlindedBeaconBlock {
        let body = &self.body;
        BlindedBeaconBlock {
            slot: self.slot,
            proposer_index: self.proposer_index,
            parent_root: self.parent_root,
            state_root: self.state_root,
            body: BlindedBeaconBlockBody {
                randao_reveal: body.randao_reveal,
                eth1_data: body.eth1_data,
                graffiti: body.graffiti,
                proposer_slashings: body.proposer_slashings.clone(),
                attester_slashings: body.attester_slashings.clone(),
                attestations: body.attestations.clone(),
                deposits: body.deposits.clone(),
                voluntary_exits: body.voluntary_exits.clone(),
                sync_aggregate: body.sync_aggregate.clone(),
                execution_payload_header: body.execution_payload.header_with(transactions_root),
                bls_to_execution_changes: body.bls_to_execution_changes.clone(),
                blob_kzg_commitments: body.blob_kzg_commitments.clone(),
                execution_requests: body.execution_requests.clone(),
            },
        }
    }

    /// Returns a summary of this block, with its header, RANDAO reveal, graffiti, fee recipient and a few facts about its payload. A node
    /// validates the block from this summary before it signs.
    pub(crate) fn parts(&self) -> ProposalParts {
        let is_payload_empty = self.body.execution_payload.transactions.is_empty();
        ProposalParts { is_payload_empty, ..self.blind().parts() }
    }
}

impl ProposalContainer for BlockContents {
    type Signed = SignedBlockContents;
    const PRESET: Preset = PRESET;
    const FORKS: &'static [Fork] = &[Fork::Electra];
    const BLINDED: bool = false;

    fn parts(&self) -> ProposalParts {
        self.parts_with_blobs(self.blobs.len())
    }

    fn parts_of_ssz(ssz: &[u8]) -> Result<ProposalParts, DecodeError> {
        let (without_blobs, blobs) = split_off_blobs::<3>(ssz);
        Ok(BlockContents::from_ssz(without_blobs)?.parts_with_blobs(blobs))
    }
}

impl BlockContents {
    /// Returns a summary of the block, such as its header and fee recipient, and whether there is one blob and one proof per commitment.
    ///
    /// `blobs` is the number of blobs. `self.blobs` is not read, so the caller can skip decoding the blobs.
    fn parts_with_blobs(&self, blobs: usize) -> ProposalParts {
        let commitments = self.block.body.blob_kzg_commitments.len();
        let blobs_fit = blobs_fit(commitments, blobs, self.kzg_proofs.len(), 1);
        ProposalParts { blobs_fit, ..self.block.parts() }
    }
}

impl ProposalContainer for BlindedBeaconBlock {
    type Signed = SignedBlindedBeaconBlock;
    const PRESET: Preset = PRESET;
    const FORKS: &'static [Fork] = &[Fork::Electra, Fork::Fulu];
    const BLINDED: bool = true;

    fn parts(&self) -> ProposalParts {
        ProposalParts {
            header: BeaconBlockHeader {
                slot: self.slot,
                proposer_index: self.proposer_index,
                parent_root: self.parent_root,
                state_root: self.state_root,
                body_root: self.body.root(),
            },
            randao_reveal: self.body.randao_reveal.into(),
            graffiti: self.body.graffiti,
            fee_recipient: self.body.execution_payload_header.fee_recipient,
            blobs_fit: true,
            is_payload_empty: false,
            builder_bid: None,
            parent_payload: None,
            is_self_built: false,
            has_payload: true,
            lacks_blobs: false,
            own_payload_root: None,
            transactions_root: Some(self.body.execution_payload_header.transactions_root),
        }
    }
}
