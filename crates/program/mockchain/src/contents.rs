//! Builds and decodes beacon blocks, for each fork that the mock chain supports and for both the mainnet and minimal presets.

mod blobs;
mod mainnet;
mod minimal;
mod payload;
mod transfer;

use eth::containers::gloas::SignedExecutionPayloadBid;
use eth::izar::{VrfProof, XmssSignature};
use eth::{
    Address, AttestationData, BeaconBlockHeader, CommitteeIndex, DecodeError, Domain, Fork, Graffiti, Hash32,
    PayloadAttestationData, Preset, Proposal, Root, SignatureBytes, SignedProposal, SignedVoluntaryExit,
    Slot, ValidatorIndex,
};
use sha2::{Digest, Sha256};

pub(crate) use blobs::belong_together;
pub(crate) use payload::{Filling, PayloadPlan};
pub(crate) use transfer::Transfer;

/// The inputs from which the mock chain builds a new block, independent of the SSZ types of any fork or preset.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) fork: Fork,
    pub(crate) slot: Slot,
    pub(crate) proposer_index: ValidatorIndex,
    pub(crate) parent_root: Root,
    pub(crate) parent_state_root: Root,
    pub(crate) randao_reveal: SignatureBytes,
    pub(crate) graffiti: Graffiti,
    /// The aggregated attestations to include, at most [`AGGREGATES`].
    pub(crate) aggregates: Vec<Aggregate>,
    /// The voluntary exits to include, at most [`EXITS`].
    pub(crate) exits: Vec<SignedVoluntaryExit>,
    pub(crate) sync: SyncSignature,
    /// The payload attestations for the previous slot (since Gloas), at most [`PAYLOAD_VOTES`].
    pub(crate) payload_votes: Vec<PayloadVotes>,
    pub(crate) payload: Payload,
    pub(crate) filling: Filling,
    /// Whether the payload comes from a mock builder instead of being built locally. A builder's payload has one extra dummy transaction,
    /// which simulates a transaction that was sent privately to the builder.
    pub(crate) by_builder: bool,
    /// The builder that supplies the payload of a Gloas block. Ignored before Gloas, and if the payload is built locally (the `by_builder`
    /// field is false).
    pub(crate) winner: crate::builders::Builder,
    /// The signing domain for the builder's bid, computed for the block's epoch. Used from Gloas on.
    pub(crate) builder_domain: Domain,
    pub(crate) blobs: usize,
    pub(crate) xmss: Option<XmssParts>,
}

/// What a block has from Izar on, in place of its BLS reveal and aggregate signatures.
#[derive(Clone, Debug)]
pub(crate) struct XmssParts {
    pub(crate) reveal: VrfProof,
    /// For each aggregate, ordered by validator index.
    pub(crate) signatures: Vec<Vec<XmssSignature>>,
}

/// The aggregated attestations with the same data, of one or more committees of a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Aggregate {
    pub(crate) data: AttestationData,
    /// The committee indices, in ascending order.
    pub(crate) committees: Vec<CommitteeIndex>,
    /// A bit for each member of the committees, one committee after the other.
    pub(crate) bits: Vec<bool>,
    pub(crate) signature: SignatureBytes,
}

/// A block's sync aggregate: the sync committee's signature over the root of the parent block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyncSignature {
    /// The sync committee positions that signed, in ascending order.
    pub(crate) positions: Vec<usize>,
    pub(crate) signature: SignatureBytes,
}

/// One aggregate of payload attestations (Gloas): the combined signature of the payload committee members that voted for `data`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PayloadVotes {
    pub(crate) data: PayloadAttestationData,
    /// The payload committee positions that attested, in ascending order.
    pub(crate) positions: Vec<usize>,
    pub(crate) signature: SignatureBytes,
}

/// The execution payload fields that differ between the mock chain's blocks. All other fields are fixed or derived from these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Payload {
    pub(crate) parent_hash: Hash32,
    pub(crate) fee_recipient: Address,
    pub(crate) prev_randao: Hash32,
    pub(crate) block_number: u64,
    /// Unix time of the slot, seconds.
    pub(crate) timestamp: u64,
}

/// The fields of a block's body that the mock chain needs for validation, but that [`Proposal`] does not expose.
#[derive(Clone, Debug)]
pub(crate) struct Content {
    pub(crate) aggregates: Vec<Aggregate>,
    pub(crate) exits: Vec<SignedVoluntaryExit>,
    pub(crate) sync: SyncSignature,
    pub(crate) payload: PayloadContent,
    pub(crate) xmss: Option<XmssParts>,
}

/// The payload-related part of a block: the full payload before Gloas, and a bid since Gloas.
#[derive(Clone, Debug)]
pub(crate) enum PayloadContent {
    /// The full payload, before Gloas.
    Whole(WholePayload),
    /// What a Gloas block has in place of a payload: the builder's bid, which commits to a payload that is published later, and the payload
    /// attestations for the previous slot.
    Promised {
        bid: Box<SignedExecutionPayloadBid>,
        /// The payload timeliness committee's attestations in this block. They say whether the previous slot's payload arrived in time.
        votes: Vec<PayloadVotes>,
    },
}

/// An execution payload that is embedded in its beacon block, as before Gloas, with the data needed to validate it.
#[derive(Clone, Debug)]
pub(crate) struct WholePayload {
    pub(crate) payload: Payload,
    pub(crate) block_hash: Hash32,
    /// The block hash recomputed from the payload's fields. The payload is only valid if `block_hash` equals it.
    pub(crate) computed_block_hash: Hash32,
    pub(crate) blobs: usize,
    /// Whether the blobs match the commitments of the block.
    pub(crate) blobs_belong: bool,
}

/// The maximum number of aggregates in a block: `MAX_ATTESTATIONS_ELECTRA`.
pub(crate) const AGGREGATES: usize = 8;
/// The maximum number of exits in a block: `MAX_VOLUNTARY_EXITS`.
pub(crate) const EXITS: usize = 16;
/// The maximum number of aggregated payload attestations in a block: `MAX_PAYLOAD_ATTESTATIONS`.
pub(crate) const PAYLOAD_VOTES: usize = 4;

impl SyncSignature {
    pub(crate) fn empty() -> SyncSignature {
        SyncSignature { positions: Vec::new(), signature: SignatureBytes::INFINITY }
    }
}

impl PayloadContent {
    /// Returns the payload's fee recipient. For a builder's bid, this is the address that receives the builder's payment.
    pub(crate) fn fee_recipient(&self) -> Address {
        match self {
            PayloadContent::Whole(whole) => whole.payload.fee_recipient,
            PayloadContent::Promised { bid, .. } => bid.message.fee_recipient,
        }
    }

    pub(crate) fn blobs(&self) -> usize {
        match self {
            PayloadContent::Whole(whole) => whole.blobs,
            PayloadContent::Promised { bid, .. } => bid.message.blob_kzg_commitments.len(),
        }
    }
}

/// Builds the block, with the state root and block hash that validation expects. A Gloas block comes with its payload, unless a builder
/// supplies the payload.
pub(crate) fn assemble(preset: Preset, plan: &Plan) -> Proposal {
    match (preset, plan.fork >= Fork::Gloas) {
        (Preset::Mainnet, false) => mainnet::fulu::assemble(plan),
        (Preset::Minimal, false) => minimal::fulu::assemble(plan),
        (Preset::Mainnet, true) => mainnet::gloas::assemble(plan),
        (Preset::Minimal, true) => minimal::gloas::assemble(plan),
    }
}

/// Strips a full proposal of the parts that only its beacon node or builder has: the transactions and blobs before Gloas, and the whole
/// payload since Gloas.
pub(crate) fn blind(proposal: &Proposal) -> Result<Proposal, DecodeError> {
    match (proposal.preset(), proposal.fork() >= Fork::Gloas) {
        (Preset::Mainnet, false) => mainnet::fulu::blind(proposal.to_ssz()),
        (Preset::Minimal, false) => minimal::fulu::blind(proposal.to_ssz()),
        (_, true) => Ok(proposal.clone().sign(SignatureBytes::ZERO).proposal().clone()),
    }
}

pub(crate) fn without_blobs(signed: &SignedProposal) -> Result<SignedProposal, DecodeError> {
    let proposal = signed.proposal();
    let bare = match (proposal.preset(), proposal.fork() >= Fork::Gloas) {
        (Preset::Mainnet, false) => mainnet::fulu::without_blobs(proposal.to_ssz()),
        (Preset::Minimal, false) => minimal::fulu::without_blobs(proposal.to_ssz()),
        (_, true) => Ok(proposal.clone()),
    };
    Ok(bare?.sign(signed.signature()))
}

/// Decodes the block body fields that the mock chain needs to validate a published block. A pre-Gloas block must not be blinded.
pub(crate) fn content(proposal: &Proposal) -> Result<Content, DecodeError> {
    match (proposal.preset(), proposal.fork() >= Fork::Gloas) {
        (Preset::Mainnet, false) => mainnet::fulu::content(proposal.to_ssz()),
        (Preset::Minimal, false) => minimal::fulu::content(proposal.to_ssz()),
        (Preset::Mainnet, true) => mainnet::gloas::content(proposal.fork(), proposal.to_ssz()),
        (Preset::Minimal, true) => minimal::gloas::content(proposal.fork(), proposal.to_ssz()),
    }
}

/// Decodes a signed block of Izar or later.
pub(crate) fn xmss_block(
    preset: Preset,
    is_ssz: bool,
    bytes: &[u8],
) -> Result<(Proposal, XmssSignature), DecodeError> {
    match preset {
        Preset::Mainnet => mainnet::izar::signed_block(is_ssz, bytes),
        Preset::Minimal => minimal::izar::signed_block(is_ssz, bytes),
    }
}

pub(crate) fn empty_body_root(preset: Preset) -> Root {
    match preset {
        Preset::Mainnet => mainnet::fulu::empty_body_root(),
        Preset::Minimal => minimal::fulu::empty_body_root(),
    }
}

/// Computes a block's stand-in state root, since this chain has no beacon states. The root commits to the block and to its parent's state
/// root, so it can be checked without a state transition.
pub(crate) fn state_root_after(parent_state_root: Root, header: &BeaconBlockHeader) -> Root {
    let mut hash = Sha256::new();
    hash.update(b"state after");
    hash.update(parent_state_root.0);
    hash.update(header.slot.0.to_le_bytes());
    hash.update(header.proposer_index.0.to_le_bytes());
    hash.update(header.body_root.0);
    Root(hash.finalize().into())
}
