//! A block proposal type that hides the fork and preset, so that other crates can handle all blocks alike.

mod blinding;
mod blobs;
mod envelope;
mod izar;
mod layout;
mod payload;

use std::fmt;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::blinding::EnvelopeSummary;
pub(crate) use self::blobs::{BLOB_BYTES, MAX_BLOBS, split_off_blobs};
pub(crate) use self::envelope::with_signature;
pub use self::izar::{XmssSignedBlock, XmssSignedPayload};
use self::layout::Layout;
pub use self::payload::{OwnPayload, PayloadSignature, SignedOwnPayload};
use crate::{
    Address, BeaconBlockHeader, Container, DecodeError, Fork, Graffiti, Hash32, Preset, Reveal, Root,
    SignatureBytes, Slot, UnsupportedFork, ValidatorIndex,
};

/// An unsigned block, stored as SSZ bytes that are validated once. It is cheap to clone. A proposal has one of three forms:
///
/// - Full: the proposal includes the execution payload and blobs (`BlockContents`).
/// - Blinded by a builder: the builder keeps the payload.
/// - [Blinded by a cluster node](Proposal::blind): that node's beacon node built the payload, and the cluster node keeps it.
///
/// From Gloas on, the payload is not part of the block. A full proposal then stores the self-built payload next to the block, and both
/// blinded forms store just the `BeaconBlock`. From Izar on, each form can also [lack its attestations](Proposal::without_attestations).
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal {
    form: Form,
    ssz: Bytes,
    parts: ProposalParts,
    block_root: Root,
    is_payload_held: bool,
}

/// A proposal with the proposer's signature, which is not verified here. From Gloas on it contains only the block, because the payload is
/// signed and published separately. See [`Proposal::own_payload`].
#[derive(Clone, PartialEq, Eq)]
pub struct SignedProposal {
    proposal: Proposal,
    signature: SignatureBytes,
}

/// The fields of a block that the node reads before it signs the block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposalParts {
    /// The block's header, whose root is the block root.
    pub header: BeaconBlockHeader,
    /// The proposer's RANDAO reveal, which contributes to the chain's randomness.
    pub randao_reveal: Reveal,
    /// The 32 bytes of arbitrary data that the proposer put in the block body.
    pub graffiti: Graffiti,
    /// The address that receives the payload's fees. For a Gloas block with a builder's payload, this is the address that the builder pays.
    pub fee_recipient: Address,
    /// Whether the proposer built the payload itself and has to sign it too (Gloas).
    pub is_self_built: bool,
    /// False if nothing shows that anyone can publish the block's execution payload. An example is a self-built Gloas block that arrives
    /// without its payload, and without a cluster node's claim to hold that payload.
    ///
    /// Always true before Gloas, even for blinded blocks.
    pub has_payload: bool,
    /// Whether this proposal includes a self-built execution payload (Gloas), but not that payload's blobs. The blobs are not signed, so
    /// they may stay with the node that built the block.
    pub lacks_blobs: bool,
    /// The root of the payload envelope that accompanies a self-built block (Gloas).
    pub own_payload_root: Option<Root>,
    /// Root of the payload's transactions (before Gloas).
    pub transactions_root: Option<Root>,
    /// Whether the numbers of blobs and proofs match the block's blob commitments.
    pub blobs_fit: bool,
    /// Whether the payload is known to have no transactions.
    pub is_payload_empty: bool,
    /// The block's bid, if it came from a builder (Gloas).
    pub builder_bid: Option<BuilderBid>,
    /// The hash of the execution payload that this block's payload builds on (Gloas).
    pub parent_payload: Option<Hash32>,
}

/// A builder's offered payment for a block, with the signature that identifies the builder (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuilderBid {
    /// The amount that the chain transfers from the builder's stake to the proposer, in Gwei.
    pub value_gwei: u64,
    /// What the builder promises to pay inside the payload, in Gwei. The chain does not enforce it.
    pub promised_gwei: u64,
    /// The root of the bid's message.
    pub root: Root,
    /// The builder's signature over the bid's root, in the [`BeaconBuilder`](crate::DomainType::BeaconBuilder) domain. Zero from Izar
    /// on, so that no builder's promise is trusted.
    pub signature: SignatureBytes,
}

/// `CELLS_PER_EXT_BLOB`: from Fulu on, each blob has a proof for each of its cells (EIP-7594).
pub(crate) const CELLS_PER_BLOB: usize = 128;

/// Whether there is exactly one blob, and `proofs_per_blob` proofs, for each commitment.
pub(crate) fn blobs_fit(commitments: usize, blobs: usize, proofs: usize, proofs_per_blob: usize) -> bool {
    blobs == commitments && proofs == commitments * proofs_per_blob
}

/// A container that can hold a proposal, such as the `BlockContents` or `BlindedBeaconBlock` of one fork and preset.
pub trait ProposalContainer: Container + Serialize + DeserializeOwned {
    /// The signed version of this container.
    type Signed: Container + Serialize + DeserializeOwned;
    /// The preset that determines this container's sizes.
    const PRESET: Preset;
    /// The forks that use this container.
    const FORKS: &'static [Fork];
    /// Whether this container omits the payload's transactions.
    const BLINDED: bool;

    /// Extracts the fields that the node reads before it signs the block.
    fn parts(&self) -> ProposalParts;

    /// Checks the container's SSZ, and returns the same fields as [`ProposalContainer::parts`].
    ///
    /// # Errors
    /// The bytes are invalid.
    fn parts_of_ssz(ssz: &[u8]) -> Result<ProposalParts, DecodeError> {
        Ok(Self::from_ssz(ssz)?.parts())
    }
}

/// Identifies which container type a proposal's bytes encode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Form {
    preset: Preset,
    fork: Fork,
    blinded: bool,
    /// Whether roots stand for the attestations (Izar).
    is_slim: bool,
}

impl Form {
    fn new(preset: Preset, fork: Fork, blinded: bool) -> Form {
        Form { preset, fork, blinded, is_slim: false }
    }

    /// Returns the form (preset, fork and `blinded` flag) that a proposal of this form has once it is signed.
    ///
    /// From Gloas on, `blinded` becomes true, because a signed block never includes its payload. In earlier forks, nothing changes. Fails
    /// for a fork without BLS signatures.
    fn signed(self) -> Result<Form, UnsupportedFork> {
        let signed = Form { blinded: self.blinded || self.fork.has_envelopes(), ..self };
        if self.fork.has_bls() { Ok(signed) } else { Err(UnsupportedFork { fork: self.fork }) }
    }
}

impl Proposal {
    /// Creates a proposal for `fork` from one of that fork's containers.
    ///
    /// # Errors
    /// [`DecodeError::UnsupportedFork`]: the fork does not use this container type.
    pub fn new<C: ProposalContainer>(fork: Fork, container: &C) -> Result<Proposal, DecodeError> {
        if !C::FORKS.contains(&fork) {
            return Err(UnsupportedFork { fork }.into());
        }
        let form = Form::new(C::PRESET, fork, C::BLINDED);
        Ok(Proposal::sound(form, container.to_ssz(), container.parts()))
    }

    /// Decodes a proposal from SSZ. The container is `BlockContents`, or if `blinded` is set, `BlindedBeaconBlock` (`BeaconBlock` in
    /// Gloas).
    ///
    /// # Errors
    /// The bytes are invalid, or this release does not support the fork's blocks.
    pub fn from_ssz(preset: Preset, fork: Fork, blinded: bool, ssz: &[u8]) -> Result<Proposal, DecodeError> {
        Proposal::from_shared_ssz(preset, fork, blinded, Bytes::copy_from_slice(ssz))
    }

    /// Like [`Proposal::from_ssz`], but takes ownership of the bytes instead of copying them.
    ///
    /// # Errors
    /// The bytes are invalid, or this release does not support the fork's blocks.
    pub fn from_shared_ssz(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        ssz: Bytes,
    ) -> Result<Proposal, DecodeError> {
        Proposal::decode(Form::new(preset, fork, blinded), ssz)
    }

    fn decode(form: Form, ssz: Bytes) -> Result<Proposal, DecodeError> {
        let parts = (Layout::find(form)?.decode)(&ssz)?;
        Ok(Proposal::sound(form, ssz, parts))
    }

    /// Decodes a part of this proposal.
    fn part(&self, blinded: bool, ssz: impl Into<Bytes>) -> Proposal {
        Proposal::decode(Form { blinded, ..self.form }, ssz.into())
            .expect("it was decoded when the proposal was made")
    }

    /// Decodes a proposal from Beacon API JSON. Expects the same containers as `from_ssz`.
    ///
    /// # Errors
    /// The JSON is invalid, or this release does not support the fork's blocks.
    pub fn from_json(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        json: &[u8],
    ) -> Result<Proposal, DecodeError> {
        let form = Form::new(preset, fork, blinded);
        let (ssz, parts) = (Layout::find(form)?.from_json)(json)?;
        Ok(Proposal::sound(form, ssz, parts))
    }

    /// Returns the proposal's SSZ bytes.
    pub fn to_ssz(&self) -> &[u8] {
        &self.ssz
    }

    /// Encodes the proposal as Beacon API JSON.
    pub fn to_json(&self) -> Vec<u8> {
        (self.layout().to_json)(&self.ssz).expect("the SSZ was decoded when the proposal was made")
    }

    /// Returns the preset that determines the block's sizes.
    pub fn preset(&self) -> Preset {
        self.form.preset
    }

    /// Returns the fork whose block format this proposal uses, such as Electra or Gloas.
    pub fn fork(&self) -> Fork {
        self.form.fork
    }

    /// Whether the block is blinded, which means that it omits the payload's transactions.
    pub fn blinded(&self) -> bool {
        self.form.blinded
    }

    /// The block's slot.
    pub fn slot(&self) -> Slot {
        self.parts.header.slot
    }

    /// The proposer.
    pub fn proposer_index(&self) -> ValidatorIndex {
        self.parts.header.proposer_index
    }

    /// The parent block's root.
    pub fn parent_root(&self) -> Root {
        self.parts.header.parent_root
    }

    /// Returns the root of the `BeaconBlock`, which is the object that the proposer signs. A blinded block has the same root as the full
    /// block.
    pub fn block_root(&self) -> Root {
        self.block_root
    }

    /// The block's header.
    pub fn header(&self) -> &BeaconBlockHeader {
        &self.parts.header
    }

    /// Returns the proposer's RANDAO reveal, which contributes to the chain's randomness.
    pub fn randao_reveal(&self) -> Reveal {
        self.parts.randao_reveal
    }

    /// Returns the address that receives the payload's fees.
    pub fn fee_recipient(&self) -> Address {
        self.parts.fee_recipient
    }

    /// Whether the proposer built the payload itself and has to sign it too (Gloas).
    pub fn is_self_built(&self) -> bool {
        self.parts.is_self_built
    }

    /// Whether someone can be expected to publish the block's execution payload. Always true before Gloas.
    ///
    /// From Gloas on, the payload is separate from the block, and the result is true in three cases:
    ///
    /// - The proposal is only a block, with an external builder's bid. The builder publishes the payload.
    /// - The proposal is only a self-built block, and the cluster node that built the block says that it holds the payload.
    /// - The proposal includes the matching self-built payload. The blobs must be either all included, or all left with the node that built
    ///   the block.
    pub fn has_payload(&self) -> bool {
        self.parts.has_payload
    }

    /// Whether the numbers of blobs and proofs match the block's blob commitments. Their content is not verified.
    ///
    /// Also true where blobs are not required: for any blinded proposal, and for a full Gloas proposal with no blobs at all. The blobs then
    /// stay with whoever built the payload.
    pub fn blobs_fit(&self) -> bool {
        self.parts.blobs_fit
    }

    /// Whether the payload is known to have no transactions, and so pays no fees.
    pub fn is_payload_empty(&self) -> bool {
        self.parts.is_payload_empty
    }

    /// Returns the amount that the chain transfers from the builder to the proposer, in Gwei, if the block has a builder's bid (Gloas). A
    /// payment that the builder only promises is not counted.
    pub fn bid_gwei(&self) -> Option<u64> {
        self.parts.builder_bid.map(|bid| bid.value_gwei)
    }

    /// Returns the block's bid, if it came from a builder (Gloas).
    pub fn builder_bid(&self) -> Option<&BuilderBid> {
        self.parts.builder_bid.as_ref()
    }

    /// Returns the hash of the execution payload that this block's payload builds on (Gloas). That is the parent block's payload, unless
    /// this block skips it.
    pub fn parent_payload(&self) -> Option<Hash32> {
        self.parts.parent_payload
    }

    /// Returns this proposal without the blobs of its accompanying payload (Gloas). The blobs are not signed, and make up most of the
    /// proposal's size.
    pub fn without_blobs(&self) -> Proposal {
        if !self.has_envelope() {
            return self.clone();
        }
        self.part(false, payload::without_blobs(&self.ssz))
    }

    /// Returns the self-built payload, which the proposer has to sign separately. Only a full proposal has one, and only from Gloas on.
    pub fn own_payload(&self) -> Option<OwnPayload> {
        if !self.has_envelope() {
            return None;
        }
        self.parts.own_payload_root.map(|root| OwnPayload::of(self, root))
    }

    /// Returns the root of the `ExecutionPayloadEnvelope` that the proposer signs for a locally built payload (Gloas). The root is still
    /// known after the proposal has been blinded. Returns `None` before Gloas, and for a builder's payload.
    pub fn own_payload_root(&self) -> Option<Root> {
        self.parts.own_payload_root
    }

    /// Returns the 32 bytes of arbitrary data that the proposer put in the block body.
    pub fn graffiti(&self) -> Graffiti {
        self.parts.graffiti
    }

    /// Attaches a signature over [`Proposal::block_root`], in the [`BeaconProposer`](crate::DomainType::BeaconProposer) domain of the
    /// slot's epoch.
    pub fn sign(self, signature: SignatureBytes) -> SignedProposal {
        SignedProposal { proposal: self.without_payload(), signature }
    }

    /// Returns the signed proposal if `ssz` encodes exactly this proposal plus a signature. This avoids decoding and hashing when peers
    /// send their signatures for a known proposal.
    pub fn recognise_signed(&self, ssz: &[u8]) -> Option<SignedProposal> {
        let proposal = self.clone().without_payload();
        let (unsigned, signature) = envelope::open(proposal.form.signed().ok()?.blinded, ssz).ok()?;
        if *unsigned != *proposal.ssz {
            return None;
        }
        Some(SignedProposal { proposal, signature })
    }

    /// Returns the proposal in the form that goes into a `SignedProposal`.
    ///
    /// - A full Gloas proposal becomes a bare block, because its payload is published separately.
    /// - A block that a cluster node has blinded becomes an ordinary blinded block. The result no longer records that a cluster node holds
    ///   the payload.
    /// - Any other proposal is unchanged, including a full block before Gloas.
    pub fn without_payload(self) -> Proposal {
        if self.is_payload_held {
            return self.part(true, self.ssz.clone());
        }
        if !self.has_envelope() {
            return self;
        }
        self.part(true, payload::block(&self.ssz).to_vec())
    }

    /// Whether the proposal's bytes include a payload envelope alongside the block (Gloas).
    fn has_envelope(&self) -> bool {
        self.parts.own_payload_root.is_some() && !self.is_payload_held
    }

    fn sound(form: Form, ssz: impl Into<Bytes>, parts: ProposalParts) -> Proposal {
        Proposal { form, ssz: ssz.into(), block_root: parts.header.root(), parts, is_payload_held: false }
    }

    fn layout(&self) -> Layout {
        Layout::find(self.form).expect("a proposal is made of forks that are built in")
    }
}

impl SignedProposal {
    /// Decodes a signed proposal from SSZ. The container is `SignedBlockContents`, or `SignedBlindedBeaconBlock` if `blinded` is set. In
    /// Gloas it is always `SignedBeaconBlock`.
    ///
    /// # Errors
    /// The bytes are invalid, or this release does not support the fork's blocks.
    pub fn from_ssz(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        ssz: &[u8],
    ) -> Result<SignedProposal, DecodeError> {
        let form = Form::new(preset, fork, blinded).signed()?;
        Layout::find(form)?;
        let (unsigned, signature) = envelope::open(form.blinded, ssz)?;
        Ok(Proposal::from_shared_ssz(preset, fork, form.blinded, unsigned.into())?.sign(signature))
    }

    /// Decodes a signed proposal from Beacon API JSON. Expects the same containers as `from_ssz`.
    ///
    /// # Errors
    /// The JSON is invalid, or this release does not support the fork's blocks.
    pub fn from_json(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        json: &[u8],
    ) -> Result<SignedProposal, DecodeError> {
        let ssz = (Layout::find(Form::new(preset, fork, blinded).signed()?)?.signed_from_json)(json)?;
        SignedProposal::from_ssz(preset, fork, blinded, &ssz)
    }

    /// Encodes the signed proposal as SSZ.
    pub fn to_ssz(&self) -> Vec<u8> {
        envelope::close(self.blinded(), &self.proposal.ssz, &self.signature.0)
    }

    /// Encodes the signed proposal as Beacon API JSON.
    pub fn to_json(&self) -> Vec<u8> {
        let layout = self.proposal.layout();
        (layout.signed_to_json)(&self.to_ssz()).expect("the SSZ was decoded when the proposal was made")
    }

    /// Returns the proposal without its signature.
    pub fn proposal(&self) -> &Proposal {
        &self.proposal
    }

    /// Returns the proposer's signature over the block. It is not verified here.
    pub fn signature(&self) -> SignatureBytes {
        self.signature
    }

    /// Returns a copy of this proposal with a different signature.
    pub fn with_signature(&self, signature: SignatureBytes) -> SignedProposal {
        self.proposal.clone().sign(signature)
    }

    /// Returns the fork whose block format this proposal uses, such as Electra or Gloas.
    pub fn fork(&self) -> Fork {
        self.proposal.fork()
    }

    /// Whether the block is blinded, which means that it omits the payload's transactions.
    pub fn blinded(&self) -> bool {
        self.proposal.blinded()
    }

    /// The block's slot.
    pub fn slot(&self) -> Slot {
        self.proposal.slot()
    }

    /// Returns the root of the block, which is the object that the proposer signs.
    pub fn block_root(&self) -> Root {
        self.proposal.block_root()
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Form { fork, blinded, .. } = self.form;
        f.debug_struct("Proposal")
            .field("fork", &fork)
            .field("blinded", &blinded)
            .field("slot", &self.slot())
            .field("block_root", &self.block_root)
            .field("bytes", &self.ssz.len())
            .finish()
    }
}

impl fmt::Debug for SignedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignedProposal")
            .field("proposal", &self.proposal)
            .field("signature", &self.signature)
            .finish()
    }
}
