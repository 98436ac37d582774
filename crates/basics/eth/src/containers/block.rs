//! The containers around a block body that has a bid instead of a payload (EIP-7732). Each fork and preset names them with its own body.

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::envelope::{Blobs, CellProofs, Envelope};
use super::gloas::{ExecutionPayload, ExecutionPayloadBid, SELF_BUILD};
use crate::container::Field;
use crate::proposal::{CELLS_PER_BLOB, ProposalContainer, ProposalParts, blobs_fit, split_off_blobs};
use crate::{
    BeaconBlockHeader, Container, DecodeError, Fork, Graffiti, Preset, Reveal, Root, SignatureBytes, Slot,
    ValidatorIndex,
};

/// The `BeaconBlockBody` of one fork and preset, from Gloas on.
pub trait Body: Field + Serialize + DeserializeOwned {
    /// The fork's `ExecutionRequests`.
    type Requests: Field + Serialize + DeserializeOwned;
    /// The fork's `SignedBeaconBlock`.
    type SignedBlock: Field + Serialize + DeserializeOwned;
    /// The preset that determines the body's sizes.
    const PRESET: Preset;
    /// The fork that uses this body.
    const FORK: Fork;

    /// The proposer's RANDAO reveal.
    fn randao_reveal(&self) -> Reveal;

    /// The proposer's graffiti.
    fn graffiti(&self) -> Graffiti;

    /// The bid that identifies the block's payload and its builder, with its BLS signature. From Izar on, that is zero.
    fn bid(&self) -> (&ExecutionPayloadBid, SignatureBytes);
}

/// `BeaconBlock`: an unsigned beacon block, which contains a bid instead of an execution payload.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct Block<B: Field> {
    /// The block's slot.
    pub slot: Slot,
    /// The proposer.
    pub proposer_index: ValidatorIndex,
    /// The parent block's root.
    pub parent_root: Root,
    /// The beacon state root after this block.
    pub state_root: Root,
    /// The block's body.
    pub body: B,
}

impl<B: Field> Block<B> {
    /// Converts the block to a later fork's. Its root changes.
    pub fn upgrade<Later: Field + From<B>>(self) -> Block<Later> {
        Block {
            slot: self.slot,
            proposer_index: self.proposer_index,
            parent_root: self.parent_root,
            state_root: self.state_root,
            body: self.body.into(),
        }
    }
}

/// `SignedBeaconBlock`: a block with its proposer's signature, as it is published.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct SignedBlock<B: Field> {
    /// The block.
    pub message: Block<B>,
    /// The proposer's signature over the block, in the [`BeaconProposer`](crate::DomainType::BeaconProposer) domain.
    pub signature: SignatureBytes,
}

/// `BlockContents`: a block with the payload that its proposer built, as a beacon node produces it.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, SszEncode, SszDecode, HashTreeRoot, Serialize, Deserialize,
)]
pub struct Contents<B: Field, Requests: Field> {
    /// The block.
    pub block: Block<B>,
    /// The payload envelope, which the proposer signs separately from the block.
    pub execution_payload_envelope: Envelope<ExecutionPayload, Requests>,
    /// A proof for each cell of each blob.
    pub kzg_proofs: CellProofs,
    /// The blobs.
    pub blobs: Blobs,
}

impl<B: Field, Requests: Field> Contents<B, Requests> {
    /// Converts the contents to a later fork's. The roots in the bid and the envelope are not updated.
    pub fn upgrade<LaterBody, LaterRequests>(self) -> Contents<LaterBody, LaterRequests>
    where
        LaterBody: Field + From<B>,
        LaterRequests: Field + From<Requests>,
    {
        Contents {
            block: self.block.upgrade(),
            execution_payload_envelope: self.execution_payload_envelope.upgrade(),
            kzg_proofs: self.kzg_proofs,
            blobs: self.blobs,
        }
    }
}

/// A block alone counts as a blinded proposal, because its transactions are in a separate envelope.
impl<B: Body> ProposalContainer for Block<B> {
    type Signed = B::SignedBlock;
    const PRESET: Preset = B::PRESET;
    const FORKS: &'static [Fork] = &[B::FORK];
    const BLINDED: bool = true;

    fn parts(&self) -> ProposalParts {
        let (bid, signature) = self.body.bid();
        ProposalParts {
            header: BeaconBlockHeader {
                slot: self.slot,
                proposer_index: self.proposer_index,
                parent_root: self.parent_root,
                state_root: self.state_root,
                body_root: self.body.root(),
            },
            randao_reveal: self.body.randao_reveal(),
            graffiti: self.body.graffiti(),
            fee_recipient: bid.fee_recipient,
            is_self_built: bid.builder_index == SELF_BUILD,
            // Only the beacon node that built it would have the payload.
            has_payload: bid.builder_index != SELF_BUILD,
            lacks_blobs: false,
            own_payload_root: None,
            transactions_root: None,
            blobs_fit: true,
            is_payload_empty: false,
            builder_bid: bid.of_builder(signature),
            parent_payload: Some(bid.parent_block_hash),
        }
    }
}

impl<B: Body> ProposalContainer for Contents<B, B::Requests> {
    type Signed = B::SignedBlock;
    const PRESET: Preset = B::PRESET;
    const FORKS: &'static [Fork] = &[B::FORK];
    const BLINDED: bool = false;

    fn parts(&self) -> ProposalParts {
        self.parts_with_blobs(self.blobs.len())
    }

    fn parts_of_ssz(ssz: &[u8]) -> Result<ProposalParts, DecodeError> {
        let (without_blobs, blobs) = split_off_blobs::<4>(ssz);
        Ok(Self::from_ssz(without_blobs)?.parts_with_blobs(blobs))
    }
}

impl<B: Body> Contents<B, B::Requests> {
    /// Like [`ProposalContainer::parts`], but takes the blob count as an argument, so that the blobs need not be decoded.
    fn parts_with_blobs(&self, blobs: usize) -> ProposalParts {
        let block = self.block.parts();
        let (bid, _) = self.block.body.bid();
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
