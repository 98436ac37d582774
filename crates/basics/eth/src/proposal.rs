//! A block to be signed, of any fork and preset.

mod blinding;
mod blobs;
mod envelope;
mod layout;
mod payload;

use std::fmt;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::blinding::EnvelopeSummary;
pub(crate) use self::blobs::{BLOB_BYTES, MAX_BLOBS, split_off_blobs};
use self::layout::Layout;
pub use self::payload::{OwnPayload, PayloadSignature, SignedOwnPayload};
use crate::fork::BlockForm;
use crate::{
    Address, BeaconBlockHeader, Container, DecodeError, Fork, Graffiti, Hash32, Preset, Root, SignatureBytes,
    Slot, UnsupportedFork, ValidatorIndex,
};

/// A block to be signed: full, with its blobs (`BlockContents`), or blinded. Holds the SSZ, which was validated once.
/// Cheap to clone.
///
/// A block of Gloas never has its payload. It is full with the payload that its proposer built beside it, and blinded
/// (`BeaconBlock`) if a builder has the payload.
///
/// A block of any fork can also be [blinded by the node that built it](Proposal::blind), which then holds the payload.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal {
    form: Form,
    ssz: Bytes,
    parts: ProposalParts,
    block_root: Root,
    is_payload_held: bool,
}

/// A proposal and the proposer's signature, which is not verified here. From Gloas on it is the block alone: the payload
/// beside it is signed and published on its own, see [`Proposal::own_payload`].
#[derive(Clone, PartialEq, Eq)]
pub struct SignedProposal {
    proposal: Proposal,
    signature: SignatureBytes,
}

/// The fields of a block that the program reads before it signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposalParts {
    /// The block's header, which has the block's root.
    pub header: BeaconBlockHeader,
    /// The proposer's contribution to the chain's randomness.
    pub randao_reveal: SignatureBytes,
    /// The graffiti.
    pub graffiti: Graffiti,
    /// Where the payload's fees go; if a builder has the payload of a block of Gloas, where it pays.
    pub fee_recipient: Address,
    /// Whether the proposer built the payload itself and has to sign it too (Gloas).
    pub is_self_built: bool,
    /// Whether the payload that the block promises can be published. Before Gloas it is part of the block.
    pub has_payload: bool,
    /// Whether the payload beside the block has blobs that are not there (Gloas).
    pub lacks_blobs: bool,
    /// Root of the payload beside the block (Gloas).
    pub own_payload_root: Option<Root>,
    /// Root of the payload's transactions (before Gloas).
    pub transactions_root: Option<Root>,
    /// Whether there are as many blobs and proofs as the block's commitments need.
    pub blobs_fit: bool,
    /// Whether the payload is here and has no transactions.
    pub is_payload_empty: bool,
    /// The bid, if a builder has made it (Gloas).
    pub builder_bid: Option<BuilderBid>,
    /// The payload on which the block's own payload builds (Gloas).
    pub parent_payload: Option<Hash32>,
}

/// What a builder offers for a block, and the signature that shows who has offered it (Gloas).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuilderBid {
    /// What the chain takes from the builder's stake for the proposer, in Gwei.
    pub value_gwei: u64,
    /// What the builder promises to pay inside the payload, in Gwei. The chain does not enforce it.
    pub promised_gwei: u64,
    /// The root of the bid's message.
    pub root: Root,
    /// The builder's signature of that root, in the domain [`BeaconBuilder`](crate::DomainType::BeaconBuilder).
    pub signature: SignatureBytes,
}

/// `CELLS_PER_EXT_BLOB`: from Fulu on, each blob has a proof for each of its cells (EIP-7594).
pub(crate) const CELLS_PER_BLOB: usize = 128;

/// Whether each commitment has one blob and so many proofs.
pub(crate) fn blobs_fit(commitments: usize, blobs: usize, proofs: usize, proofs_per_blob: usize) -> bool {
    blobs == commitments && proofs == commitments * proofs_per_blob
}

/// A container in which a proposal comes: `BlockContents` or `BlindedBeaconBlock` of a fork and preset.
pub trait ProposalContainer: Container + Serialize + DeserializeOwned {
    /// The same with a signature.
    type Signed: Container + Serialize + DeserializeOwned;
    /// The preset of its sizes.
    const PRESET: Preset;
    /// The forks that use it.
    const FORKS: &'static [Fork];
    /// Whether the payload's transactions are left out.
    const BLINDED: bool;

    /// The fields that the program reads before it signs.
    fn parts(&self) -> ProposalParts;

    /// Checks the container's SSZ, and returns the same fields as [`ProposalContainer::parts`].
    ///
    /// # Errors
    /// The bytes are invalid.
    fn parts_of_ssz(ssz: &[u8]) -> Result<ProposalParts, DecodeError> {
        Ok(Self::from_ssz(ssz)?.parts())
    }
}

/// The container type of a proposal's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Form {
    preset: Preset,
    fork: Fork,
    blinded: bool,
}

impl Form {
    /// The form with a signature: a block of Gloas is published without its payload.
    fn signed(self) -> Form {
        Form { blinded: self.blinded || self.fork.blocks() == Ok(BlockForm::Gloas), ..self }
    }
}

impl Proposal {
    /// Makes a proposal from a container of a fork that uses it.
    ///
    /// # Errors
    /// [`DecodeError::UnsupportedFork`]: the fork uses other containers.
    pub fn new<C: ProposalContainer>(fork: Fork, container: &C) -> Result<Proposal, DecodeError> {
        if !C::FORKS.contains(&fork) {
            return Err(UnsupportedFork { fork }.into());
        }
        let form = Form { preset: C::PRESET, fork, blinded: C::BLINDED };
        Ok(Proposal::sound(form, container.to_ssz(), container.parts()))
    }

    /// Decodes SSZ: `BlockContents`, or `BlindedBeaconBlock` (of Gloas `BeaconBlock`) when `blinded`.
    ///
    /// # Errors
    /// The bytes are invalid, or this version of the program lacks the fork's blocks.
    pub fn from_ssz(preset: Preset, fork: Fork, blinded: bool, ssz: &[u8]) -> Result<Proposal, DecodeError> {
        Proposal::from_shared_ssz(preset, fork, blinded, Bytes::copy_from_slice(ssz))
    }

    /// Does the same as [`Proposal::from_ssz`], but keeps the given bytes instead of a copy.
    ///
    /// # Errors
    /// The bytes are invalid, or this version of the program lacks the fork's blocks.
    pub fn from_shared_ssz(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        ssz: Bytes,
    ) -> Result<Proposal, DecodeError> {
        let form = Form { preset, fork, blinded };
        let parts = (Layout::find(form)?.decode)(&ssz)?;
        Ok(Proposal::sound(form, ssz, parts))
    }

    /// Decodes the Beacon API's JSON of the same containers.
    ///
    /// # Errors
    /// The text is invalid, or this version of the program lacks the fork's blocks.
    pub fn from_json(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        json: &[u8],
    ) -> Result<Proposal, DecodeError> {
        let form = Form { preset, fork, blinded };
        let (ssz, parts) = (Layout::find(form)?.from_json)(json)?;
        Ok(Proposal::sound(form, ssz, parts))
    }

    /// The SSZ.
    pub fn to_ssz(&self) -> &[u8] {
        &self.ssz
    }

    /// The Beacon API's JSON.
    pub fn to_json(&self) -> Vec<u8> {
        (self.layout().to_json)(&self.ssz).expect("the SSZ was decoded when the proposal was made")
    }

    /// The preset of the containers' sizes.
    pub fn preset(&self) -> Preset {
        self.form.preset
    }

    /// The fork.
    pub fn fork(&self) -> Fork {
        self.form.fork
    }

    /// Whether the payload's transactions are left out.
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

    /// Root of the `BeaconBlock`, the object that is signed; a blinded block has the root of the full one.
    pub fn block_root(&self) -> Root {
        self.block_root
    }

    /// The block's header.
    pub fn header(&self) -> &BeaconBlockHeader {
        &self.parts.header
    }

    /// The proposer's contribution to the chain's randomness.
    pub fn randao_reveal(&self) -> SignatureBytes {
        self.parts.randao_reveal
    }

    /// Where the payload's fees go.
    pub fn fee_recipient(&self) -> Address {
        self.parts.fee_recipient
    }

    /// Whether the proposer built the payload itself and has to sign it too (Gloas).
    pub fn is_self_built(&self) -> bool {
        self.parts.is_self_built
    }

    /// Whether the payload that the block promises can be published (Gloas): it is beside the block, or a builder has it.
    /// Before Gloas it is part of the block.
    pub fn has_payload(&self) -> bool {
        self.parts.has_payload
    }

    /// Whether there are as many blobs and proofs as the block's commitments need. Their content is not verified. A builder
    /// keeps the blobs of its payload, and from Gloas on they may stay with the node whose beacon node built them.
    pub fn blobs_fit(&self) -> bool {
        self.parts.blobs_fit
    }

    /// Whether the payload is here and has no transactions, so that it pays nothing.
    pub fn is_payload_empty(&self) -> bool {
        self.parts.is_payload_empty
    }

    /// What the chain takes from a builder for the proposer, in Gwei, if the block has a builder's bid (Gloas). A payment that
    /// the builder only promises is not counted.
    pub fn bid_gwei(&self) -> Option<u64> {
        self.parts.builder_bid.map(|bid| bid.value_gwei)
    }

    /// The bid, if a builder has made it (Gloas).
    pub fn builder_bid(&self) -> Option<&BuilderBid> {
        self.parts.builder_bid.as_ref()
    }

    /// The payload on which the block's own payload builds (Gloas). That is the payload of the parent block, unless the block drops it.
    pub fn parent_payload(&self) -> Option<Hash32> {
        self.parts.parent_payload
    }

    /// The same without the blobs of the payload beside the block, which are not signed (Gloas). They are most of its bytes.
    pub fn without_blobs(&self) -> Proposal {
        if !self.has_envelope() {
            return self.clone();
        }
        Proposal::from_ssz(self.preset(), self.fork(), false, &payload::without_blobs(&self.ssz))
            .expect("a part of what was decoded when the proposal was made")
    }

    /// The payload that the proposer has to sign too: of a full block since Gloas.
    pub fn own_payload(&self) -> Option<OwnPayload> {
        if !self.has_envelope() {
            return None;
        }
        self.parts.own_payload_root.map(|root| OwnPayload::of(self, root))
    }

    /// Root of that payload's envelope, the object that is signed. It is also known if another node holds the payload.
    pub fn own_payload_root(&self) -> Option<Root> {
        self.parts.own_payload_root
    }

    /// The graffiti.
    pub fn graffiti(&self) -> Graffiti {
        self.parts.graffiti
    }

    /// The proposal with a signature over [`Proposal::block_root`], domain
    /// [`BeaconProposer`](crate::DomainType::BeaconProposer) of the slot's epoch.
    pub fn sign(self, signature: SignatureBytes) -> SignedProposal {
        SignedProposal { proposal: self.without_payload(), signature }
    }

    /// Returns this proposal with the signature in `ssz`, if `ssz` is this proposal with a signature. Saves decoding
    /// and hashing when peers send their signatures on a known proposal.
    pub fn recognise_signed(&self, ssz: &[u8]) -> Option<SignedProposal> {
        let proposal = self.clone().without_payload();
        let (unsigned, signature) = envelope::open(proposal.form.blinded, ssz).ok()?;
        if *unsigned != *proposal.ssz {
            return None;
        }
        Some(SignedProposal { proposal, signature })
    }

    /// What the proposer's signature is published with: since Gloas the block without the payload beside it. Of a block whose payload a
    /// node holds, it is the plain blinded block, as a validator client returns it.
    pub fn without_payload(self) -> Proposal {
        if self.is_payload_held {
            return Proposal::from_ssz(self.preset(), self.fork(), true, &self.ssz)
                .expect("it was decoded when the proposal was made");
        }
        if !self.has_envelope() {
            return self;
        }
        Proposal::from_ssz(self.preset(), self.fork(), true, payload::block(&self.ssz))
            .expect("a part of what was decoded when the proposal was made")
    }

    /// Whether the bytes have a payload beside the block (Gloas).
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
    /// Decodes SSZ: `SignedBlockContents`, or `SignedBlindedBeaconBlock` when `blinded`; of Gloas always
    /// `SignedBeaconBlock`.
    ///
    /// # Errors
    /// The bytes are invalid, or this version of the program lacks the fork's blocks.
    pub fn from_ssz(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        ssz: &[u8],
    ) -> Result<SignedProposal, DecodeError> {
        let form = Form { preset, fork, blinded }.signed();
        Layout::find(form)?;
        let (unsigned, signature) = envelope::open(form.blinded, ssz)?;
        Ok(Proposal::from_shared_ssz(preset, fork, form.blinded, unsigned.into())?.sign(signature))
    }

    /// Decodes the Beacon API's JSON of the same containers.
    ///
    /// # Errors
    /// The text is invalid, or this version of the program lacks the fork's blocks.
    pub fn from_json(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        json: &[u8],
    ) -> Result<SignedProposal, DecodeError> {
        let ssz = (Layout::find(Form { preset, fork, blinded })?.signed_from_json)(json)?;
        SignedProposal::from_ssz(preset, fork, blinded, &ssz)
    }

    /// The SSZ.
    pub fn to_ssz(&self) -> Vec<u8> {
        envelope::close(self.blinded(), &self.proposal.ssz, &self.signature)
    }

    /// The Beacon API's JSON.
    pub fn to_json(&self) -> Vec<u8> {
        let layout = self.proposal.layout();
        (layout.signed_to_json)(&self.to_ssz()).expect("the SSZ was decoded when the proposal was made")
    }

    /// What is signed.
    pub fn proposal(&self) -> &Proposal {
        &self.proposal
    }

    /// The signature.
    pub fn signature(&self) -> SignatureBytes {
        self.signature
    }

    /// The same proposal with another signature.
    pub fn with_signature(&self, signature: SignatureBytes) -> SignedProposal {
        self.proposal.clone().sign(signature)
    }

    /// The fork.
    pub fn fork(&self) -> Fork {
        self.proposal.fork()
    }

    /// Whether the payload's transactions are left out.
    pub fn blinded(&self) -> bool {
        self.proposal.blinded()
    }

    /// The block's slot.
    pub fn slot(&self) -> Slot {
        self.proposal.slot()
    }

    /// Root of the block, the object that is signed.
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
