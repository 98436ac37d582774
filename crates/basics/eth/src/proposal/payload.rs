//! An execution payload that the proposer built itself. From Gloas on, it is signed separately and published after the block.
//!
//! The payload's envelope is cut out of the proposal's SSZ together with its KZG proofs and blobs, and the signature is inserted later. The
//! table lists the bytes at each stage from left to right. `<x>` is a four-byte SSZ offset: a number, or the start of the named field.
//!
//! ```text
//!   stage       container                                offsets                            data
//!   proposed    BlockContents                            <16> <envelope> <proofs> <blobs>   block envelope proofs blobs
//!   stored      OwnPayload                               <12> <P> <B>                       envelope proofs blobs
//!   published   SignedExecutionPayloadEnvelopeContents   <12> <P+100> <B+100>               <100> signature envelope proofs blobs
//! ```
//!
//! - 16 and 12 are where the first field starts, after four or three offsets.
//! - P and B are where the proofs and the blobs start in the stored form.
//! - 100 is the number of bytes that signing inserts before the envelope: the envelope's offset (4 bytes) and the signature (96 bytes).
//!
//! A payload without its blobs is published as a `SignedExecutionPayloadEnvelope`.

use std::fmt;
use std::sync::Arc;

use super::Proposal;
use super::envelope::{self, CONTENTS, append, offsets};
use crate::{
    Fork, PayloadEnvelope, PublishedPayload, Root, SignatureBytes, SignedPayloadEnvelope, Slot,
    ValidatorIndex,
};

/// A self-built execution payload with its blobs, which the proposer signs separately from the block. Cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct OwnPayload {
    fork: Fork,
    slot: Slot,
    proposer_index: ValidatorIndex,
    root: Root,
    block_root: Root,
    has_blobs: bool,
    ssz: Arc<[u8]>,
}

/// A proposer's signature over its self-built payload, detached from the payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadSignature {
    /// The slot of the block that the payload belongs to.
    pub slot: Slot,
    /// The root of the payload envelope, which is the signed object.
    pub root: Root,
    /// The signature over the payload envelope identified by `root`.
    pub signature: SignatureBytes,
}

impl From<&SignedPayloadEnvelope> for PayloadSignature {
    fn from(signed: &SignedPayloadEnvelope) -> PayloadSignature {
        let SignedPayloadEnvelope { message, signature } = signed;
        PayloadSignature { slot: message.slot(), root: message.root(), signature: *signature }
    }
}

/// A payload with its proposer's signature, which is not verified here.
#[derive(Clone, PartialEq, Eq)]
pub struct SignedOwnPayload {
    payload: OwnPayload,
    signature: SignatureBytes,
}

impl OwnPayload {
    /// Extracts the payload from a full Gloas proposal. `root` is the precomputed root of the payload envelope.
    pub(super) fn of(proposal: &Proposal, root: Root) -> OwnPayload {
        let (_, beside) = cut(&proposal.ssz);
        let [envelope, ..] = beside.offsets;
        let mut ssz = Vec::with_capacity(beside.bytes.len() + CONTENTS as usize);
        append(&mut ssz, beside.offsets.map(|offset| offset - envelope + CONTENTS));
        ssz.extend_from_slice(beside.bytes);
        OwnPayload {
            fork: proposal.fork(),
            slot: proposal.slot(),
            proposer_index: proposal.proposer_index(),
            root,
            block_root: proposal.block_root(),
            has_blobs: !proposal.parts.lacks_blobs,
            ssz: ssz.into(),
        }
    }

    /// Creates a payload from an envelope without blobs. Validator clients receive this form when the beacon node keeps the blobs.
    pub fn of_envelope(proposer_index: ValidatorIndex, envelope: &PayloadEnvelope) -> OwnPayload {
        let bytes = envelope.to_ssz();
        let end = CONTENTS + u32::try_from(bytes.len()).expect("an envelope that was read is below 4 GiB");
        let mut ssz = Vec::with_capacity(end as usize);
        append(&mut ssz, [CONTENTS, end, end]);
        ssz.extend_from_slice(&bytes);
        OwnPayload {
            fork: envelope.fork(),
            slot: envelope.slot(),
            proposer_index,
            root: envelope.root(),
            block_root: envelope.block_root(),
            has_blobs: false,
            ssz: ssz.into(),
        }
    }

    /// Returns the fork whose format the payload is encoded in.
    pub fn fork(&self) -> Fork {
        self.fork
    }

    /// Returns the slot of the block that the payload belongs to.
    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// The proposer.
    pub fn proposer_index(&self) -> ValidatorIndex {
        self.proposer_index
    }

    /// Returns the root of the `ExecutionPayloadEnvelope`, which is the object that the proposer signs.
    pub fn root(&self) -> Root {
        self.root
    }

    /// Returns the root of the block that the payload belongs to.
    pub fn block_root(&self) -> Root {
        self.block_root
    }

    /// Whether `self` holds all of the payload's blobs as well as the payload. A beacon node accepts a payload without its blobs only if it
    /// built the payload itself.
    pub fn has_blobs(&self) -> bool {
        self.has_blobs
    }

    /// Decodes and returns the payload envelope, which is the object that the proposer signs.
    pub fn envelope(&self) -> PayloadEnvelope {
        PayloadEnvelope::from_ssz(self.fork, self.envelope_ssz())
            .expect("it was decoded when the proposal was made")
    }

    /// Returns the SSZ of the payload envelope.
    pub fn envelope_ssz(&self) -> &[u8] {
        let mut rest = &self.ssz[..];
        let [envelope, proofs, _] = offsets(&mut rest).expect("it was written with three offsets");
        &self.ssz[envelope as usize..proofs as usize]
    }

    pub(super) fn ssz_with(&self, signature: &[u8]) -> Vec<u8> {
        match self.has_blobs {
            true => envelope::close(false, &self.ssz, signature),
            false => envelope::with_signature(self.envelope_ssz(), signature),
        }
    }

    /// Attaches a signature over [`OwnPayload::root`], in the [`BeaconBuilder`](crate::DomainType::BeaconBuilder) domain of the slot's
    /// epoch.
    pub fn sign(self, signature: SignatureBytes) -> SignedOwnPayload {
        SignedOwnPayload { payload: self, signature }
    }
}

impl SignedOwnPayload {
    /// Returns the self-built execution payload, without its signature.
    pub fn payload(&self) -> &OwnPayload {
        &self.payload
    }

    /// Returns the proposer's signature over the payload envelope.
    pub fn signature(&self) -> SignatureBytes {
        self.signature
    }

    /// Encodes the payload as SSZ: a `SignedExecutionPayloadEnvelopeContents`, or a `SignedExecutionPayloadEnvelope` if the blobs are not
    /// included.
    pub fn to_ssz(&self) -> Vec<u8> {
        self.payload.ssz_with(&self.signature.0)
    }

    /// Encodes the payload as Beacon API JSON: a `SignedExecutionPayloadEnvelopeContents`, or a `SignedExecutionPayloadEnvelope` if the
    /// blobs are not included.
    pub fn to_json(&self) -> Vec<u8> {
        let published = PublishedPayload::from_ssz(self.payload.fork, self.payload.has_blobs, &self.to_ssz())
            .expect("it was decoded when the proposal was made");
        serde_json::to_vec(&published).expect("containers are writable")
    }
}

/// Returns the block's bytes within SSZ-encoded Gloas block contents, which must be valid.
pub(super) fn block(contents: &[u8]) -> &[u8] {
    cut(contents).0
}

/// Returns a copy of valid SSZ-encoded block contents with another block.
pub(super) fn with_block(contents: &[u8], block: &[u8]) -> Vec<u8> {
    let (old, beside) = cut(contents);
    let start = beside.offsets[0] - old.len() as u32;

    let mut replaced = Vec::with_capacity(start as usize + block.len() + beside.bytes.len());
    append(&mut replaced, [start]);
    append(&mut replaced, beside.offsets.map(|offset| offset - old.len() as u32 + block.len() as u32));
    replaced.extend_from_slice(block);
    replaced.extend_from_slice(beside.bytes);
    replaced
}

/// Returns a copy of SSZ-encoded Gloas block contents with the proof and blob lists emptied. The input must be valid.
pub(super) fn without_blobs(contents: &[u8]) -> Vec<u8> {
    let mut rest = contents;
    let [block, envelope, proofs, _] = offsets(&mut rest).expect("sound contents begin with four offsets");
    let mut short = Vec::with_capacity(proofs as usize);
    append(&mut short, [block, envelope, proofs, proofs]);
    short.extend_from_slice(&rest[..(proofs - block) as usize]);
    short
}

/// The bytes that follow the block in an SSZ-encoded Gloas `BlockContents`: the payload envelope, the KZG proofs and the blobs. `offsets`
/// says where each of the three starts, counted from the start of the whole encoding and not of `bytes`.
struct Beside<'a> {
    offsets: [u32; 3],
    bytes: &'a [u8],
}

fn cut(contents: &[u8]) -> (&[u8], Beside<'_>) {
    let mut rest = contents;
    let [block, envelope, proofs, blobs] =
        offsets(&mut rest).expect("sound contents begin with four offsets");
    let (block, bytes) = rest.split_at((envelope - block) as usize);
    (block, Beside { offsets: [envelope, proofs, blobs], bytes })
}

impl fmt::Debug for OwnPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnPayload")
            .field("slot", &self.slot)
            .field("root", &self.root)
            .field("block_root", &self.block_root)
            .field("bytes", &self.ssz.len())
            .finish()
    }
}

impl fmt::Debug for SignedOwnPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignedOwnPayload")
            .field("payload", &self.payload)
            .field("signature", &self.signature)
            .finish()
    }
}
