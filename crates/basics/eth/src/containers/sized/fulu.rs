//! Fulu's block containers. They reuse Electra's blocks, but have one proof per blob cell instead of one per blob (EIP-7594).

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Serialize};

pub use super::electra::{
    BeaconBlock, BeaconBlockBody, BlindedBeaconBlock, BlindedBeaconBlockBody, Blob, BlobKzgCommitments,
    Blobs, SignedBeaconBlock, SignedBlindedBeaconBlock,
};
use super::preset::PRESET;
use crate::collection::List;
use crate::proposal::{CELLS_PER_BLOB, ProposalContainer, ProposalParts, blobs_fit, split_off_blobs};
use crate::{Container, DecodeError, Fork, KzgProof, Preset};

/// The KZG proofs for the cells of a block's blobs. The limit is `FIELD_ELEMENTS_PER_EXT_BLOB * MAX_BLOB_COMMITMENTS_PER_BLOCK`.
pub type CellProofs = List<KzgProof, 33_554_432>;

/// A block with its blobs, as a beacon node produces it.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct BlockContents {
    /// The block.
    pub block: BeaconBlock,
    /// A proof for each cell of each blob.
    pub kzg_proofs: CellProofs,
    /// The data of the block's blobs (EIP-4844). The block itself contains only their KZG commitments.
    pub blobs: Blobs,
}

/// A signed block with its blobs, as it is published.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBlockContents {
    /// The block.
    pub signed_block: SignedBeaconBlock,
    /// A proof for each cell of each blob.
    pub kzg_proofs: CellProofs,
    /// The data of the block's blobs (EIP-4844). The block itself contains only their KZG commitments.
    pub blobs: Blobs,
}

impl ProposalContainer for BlockContents {
    type Signed = SignedBlockContents;
    const PRESET: Preset = PRESET;
    const FORKS: &'static [Fork] = &[Fork::Fulu];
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
    /// Extracts the fields that a node reads before it signs the block, such as the header and the fee recipient.
    ///
    /// `blobs` is the number of blobs, which is compared with the block's KZG commitments to set `blobs_fit`. `self.blobs` is not read, so
    /// the caller can skip decoding the blobs.
    fn parts_with_blobs(&self, blobs: usize) -> ProposalParts {
        let commitments = self.block.body.blob_kzg_commitments.len();
        let blobs_fit = blobs_fit(commitments, blobs, self.kzg_proofs.len(), CELLS_PER_BLOB);
        ProposalParts { blobs_fit, ..self.block.parts() }
    }
}
