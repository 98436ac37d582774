//! Proposals from Izar on: without their attestations, and with leanXMSS signatures.
//!
//! The attestations' signatures take up to 1.3 MB. A block with only their root has the same root itself, so the cluster agrees on that
//! form, and the node that built the block publishes it.

use std::borrow::Cow;

use bytes::Bytes;

use super::{Form, OwnPayload, Proposal, envelope, payload};
use crate::containers::izar::{SignedExecutionPayloadEnvelope, SignedExecutionPayloadEnvelopeContents};
use crate::containers::{mainnet, minimal};
use crate::izar::XmssSignature;
use crate::{Container, DecodeError, Fork, Preset};

const DECODED: &str = "it was decoded when the proposal was made";

/// A block of Izar or later with its attestations and its proposer's signature.
#[derive(Clone, Debug)]
pub struct XmssSignedBlock {
    proposal: Proposal,
    signature: XmssSignature,
}

/// A payload of Izar or later with its proposer's signature.
#[derive(Clone, Debug)]
pub struct XmssSignedPayload {
    /// The envelope, and perhaps the blobs.
    pub payload: OwnPayload,
    /// Over [`OwnPayload::root`].
    pub signature: XmssSignature,
}

impl Proposal {
    /// Decodes the SSZ of [`Proposal::without_attestations`].
    ///
    /// # Errors
    /// The bytes are invalid, or this release does not support the fork's blocks.
    pub fn from_slim_ssz(
        preset: Preset,
        fork: Fork,
        blinded: bool,
        ssz: &[u8],
    ) -> Result<Proposal, DecodeError> {
        Proposal::decode(
            Form { preset, fork, blinded, is_slim: !fork.has_bls() },
            Bytes::copy_from_slice(ssz),
        )
    }

    /// Returns this proposal with only the roots of its attestations and attester slashings. Before Izar, nothing changes.
    pub fn without_attestations(&self) -> Proposal {
        if self.fork().has_bls() || self.form.is_slim {
            return self.clone();
        }

        let ssz = match self.has_envelope() {
            true => payload::with_block(&self.ssz, &self.slim_block(payload::block(&self.ssz))),
            false => self.slim_block(&self.ssz).into_owned(),
        };
        Proposal::sound(Form { is_slim: true, ..self.form }, ssz, self.parts)
    }

    /// Whether the block cannot be published, because it has only the root of its attestations.
    pub fn lacks_attestations(&self) -> bool {
        self.form.is_slim
    }

    /// Attaches a signature over [`Proposal::block_root`]. Returns `None` before Izar, and if the block lacks its attestations.
    pub fn sign_with_xmss(self, signature: XmssSignature) -> Option<XmssSignedBlock> {
        (!self.fork().has_bls() && !self.form.is_slim)
            .then(|| XmssSignedBlock { proposal: self.without_payload(), signature })
    }

    /// `block` is the SSZ of this proposal's `BeaconBlock`.
    pub(super) fn slim_block<'a>(&self, block: &'a [u8]) -> Cow<'a, [u8]> {
        if self.fork().has_bls() || self.form.is_slim {
            return Cow::Borrowed(block);
        }

        Cow::Owned(match self.preset() {
            Preset::Mainnet => mainnet::izar::BeaconBlock::from_ssz(block)
                .expect(DECODED)
                .upgrade::<mainnet::izar::SlimBody>()
                .to_ssz(),
            Preset::Minimal => minimal::izar::BeaconBlock::from_ssz(block)
                .expect(DECODED)
                .upgrade::<minimal::izar::SlimBody>()
                .to_ssz(),
        })
    }
}

impl XmssSignedBlock {
    /// The block, without any payload.
    pub fn proposal(&self) -> &Proposal {
        &self.proposal
    }

    /// Encodes a `SignedBeaconBlock`.
    pub fn to_ssz(&self) -> Vec<u8> {
        envelope::with_signature(&self.proposal.ssz, &self.signature)
    }

    /// Encodes a `SignedBeaconBlock` as Beacon API JSON.
    pub fn to_json(&self) -> Vec<u8> {
        (self.proposal.layout().signed_to_json)(&self.to_ssz()).expect(DECODED)
    }
}

impl XmssSignedPayload {
    /// Encodes a `SignedExecutionPayloadEnvelopeContents`, or without the blobs a `SignedExecutionPayloadEnvelope`.
    pub fn to_ssz(&self) -> Vec<u8> {
        self.payload.ssz_with(&self.signature)
    }

    /// Encodes the same container as Beacon API JSON.
    pub fn to_json(&self) -> Vec<u8> {
        let json = match self.payload.has_blobs() {
            true => serde_json::to_vec(
                &SignedExecutionPayloadEnvelopeContents::from_ssz(&self.to_ssz()).expect(DECODED),
            ),
            false => {
                serde_json::to_vec(&SignedExecutionPayloadEnvelope::from_ssz(&self.to_ssz()).expect(DECODED))
            }
        };
        json.expect("containers are writable")
    }
}
