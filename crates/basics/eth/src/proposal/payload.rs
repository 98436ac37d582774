//! The payload that a proposer built itself: since Gloas it has a signature of its own and is published after the block.
//!
//! ```text
//!   BlockContents                            16 envelope proofs blobs   block, envelope, proofs, blobs
//!   as it is kept here                       12 proofs blobs            envelope, proofs, blobs
//!   SignedExecutionPayloadEnvelopeContents   12 proofs+100 blobs+100    100 signature envelope, proofs, blobs
//! ```
//!
//! The numbers and the words before the gap are offsets of four bytes each. Without its blobs it is published as
//! `SignedExecutionPayloadEnvelope`.

use std::fmt;
use std::sync::Arc;

use super::Proposal;
use super::envelope::{self, CONTENTS, append, offsets};
use crate::containers::gloas::{
    ExecutionPayloadEnvelope, SignedExecutionPayloadEnvelope, SignedExecutionPayloadEnvelopeContents,
};
use crate::{Container, DecodeError, Fork, Root, SignatureBytes, Slot, ValidatorIndex};

/// A payload to be signed by the proposer that built it, with its blobs. Cheap to clone.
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

/// The signature over a payload that its proposer built itself, without the payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadSignature {
    /// The slot of its block.
    pub slot: Slot,
    /// Root of its envelope, which is signed.
    pub root: Root,
    /// The signature.
    pub signature: SignatureBytes,
}

impl PayloadSignature {
    /// Reads it from the SSZ of a signed payload: `SignedExecutionPayloadEnvelopeContents` if it comes `with_blobs`, else
    /// `SignedExecutionPayloadEnvelope`.
    ///
    /// # Errors
    /// The bytes are invalid.
    pub fn from_ssz(with_blobs: bool, ssz: &[u8]) -> Result<PayloadSignature, DecodeError> {
        let signed = match with_blobs {
            true => SignedExecutionPayloadEnvelopeContents::from_ssz(ssz)?.signed_execution_payload_envelope,
            false => SignedExecutionPayloadEnvelope::from_ssz(ssz)?,
        };
        Ok(PayloadSignature::of(&signed))
    }

    /// Reads it from the Beacon API's JSON of the same containers.
    ///
    /// # Errors
    /// The text is invalid.
    pub fn from_json(with_blobs: bool, json: &[u8]) -> Result<PayloadSignature, DecodeError> {
        let signed = match with_blobs {
            true => {
                let contents: SignedExecutionPayloadEnvelopeContents = serde_json::from_slice(json)?;
                contents.signed_execution_payload_envelope
            }
            false => serde_json::from_slice(json)?,
        };
        Ok(PayloadSignature::of(&signed))
    }

    fn of(signed: &SignedExecutionPayloadEnvelope) -> PayloadSignature {
        let SignedExecutionPayloadEnvelope { message, signature } = signed;
        let slot = Slot(message.payload.slot_number);
        PayloadSignature { slot, root: message.root(), signature: *signature }
    }
}

/// A payload with its proposer's signature, which is not verified here.
#[derive(Clone, PartialEq, Eq)]
pub struct SignedOwnPayload {
    payload: OwnPayload,
    signature: SignatureBytes,
}

impl OwnPayload {
    /// The payload in a full proposal of Gloas, whose root is known.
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

    /// A payload without blobs, as validator clients get it that sign it for a beacon node which keeps them.
    pub fn of_envelope(
        fork: Fork,
        proposer_index: ValidatorIndex,
        envelope: &ExecutionPayloadEnvelope,
    ) -> OwnPayload {
        let bytes = envelope.to_ssz();
        let end = CONTENTS + u32::try_from(bytes.len()).expect("an envelope that was read is below 4 GiB");
        let mut ssz = Vec::with_capacity(end as usize);
        append(&mut ssz, [CONTENTS, end, end]);
        ssz.extend_from_slice(&bytes);
        OwnPayload {
            fork,
            slot: Slot(envelope.payload.slot_number),
            proposer_index,
            root: envelope.root(),
            block_root: envelope.beacon_block_root,
            has_blobs: false,
            ssz: ssz.into(),
        }
    }

    /// The fork.
    pub fn fork(&self) -> Fork {
        self.fork
    }

    /// The slot of its block.
    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// The proposer.
    pub fn proposer_index(&self) -> ValidatorIndex {
        self.proposer_index
    }

    /// Root of the `ExecutionPayloadEnvelope`, the object that is signed.
    pub fn root(&self) -> Root {
        self.root
    }

    /// Root of its block.
    pub fn block_root(&self) -> Root {
        self.block_root
    }

    /// Whether all its blobs are here. Beacon nodes take a payload without them only if they built it themselves.
    pub fn has_blobs(&self) -> bool {
        self.has_blobs
    }

    /// The object that is signed, decoded.
    pub fn envelope(&self) -> ExecutionPayloadEnvelope {
        let mut rest = &self.ssz[..];
        let [envelope, proofs, _] = offsets(&mut rest).expect("it was written with three offsets");
        ExecutionPayloadEnvelope::from_ssz(&self.ssz[envelope as usize..proofs as usize])
            .expect("it was decoded when the proposal was made")
    }

    /// The payload with a signature over [`OwnPayload::root`], domain
    /// [`BeaconBuilder`](crate::DomainType::BeaconBuilder) of the slot's epoch.
    pub fn sign(self, signature: SignatureBytes) -> SignedOwnPayload {
        SignedOwnPayload { payload: self, signature }
    }
}

impl SignedOwnPayload {
    /// The payload.
    pub fn payload(&self) -> &OwnPayload {
        &self.payload
    }

    /// The signature.
    pub fn signature(&self) -> SignatureBytes {
        self.signature
    }

    /// SSZ of `SignedExecutionPayloadEnvelopeContents`; without blobs of `SignedExecutionPayloadEnvelope`.
    pub fn to_ssz(&self) -> Vec<u8> {
        match self.payload.has_blobs {
            true => envelope::close(false, &self.payload.ssz, &self.signature),
            false => self.alone().to_ssz(),
        }
    }

    fn alone(&self) -> SignedExecutionPayloadEnvelope {
        SignedExecutionPayloadEnvelope { message: self.payload.envelope(), signature: self.signature }
    }

    /// The Beacon API's JSON of the same container.
    pub fn to_json(&self) -> Vec<u8> {
        if !self.payload.has_blobs {
            return serde_json::to_vec(&self.alone()).expect("containers are writable");
        }
        let contents = SignedExecutionPayloadEnvelopeContents::from_ssz(&self.to_ssz())
            .expect("it was decoded when the proposal was made");
        serde_json::to_vec(&contents).expect("containers are writable")
    }
}

/// The block in sound block contents of Gloas.
pub(super) fn block(contents: &[u8]) -> &[u8] {
    cut(contents).0
}

/// Sound block contents of Gloas with empty lists of proofs and blobs.
pub(super) fn without_blobs(contents: &[u8]) -> Vec<u8> {
    let mut rest = contents;
    let [block, envelope, proofs, _] = offsets(&mut rest).expect("sound contents begin with four offsets");
    let mut short = Vec::with_capacity(proofs as usize);
    append(&mut short, [block, envelope, proofs, proofs]);
    short.extend_from_slice(&rest[..(proofs - block) as usize]);
    short
}

/// What follows the block, with its offsets as they are in the contents.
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
