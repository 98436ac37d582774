//! An execution payload envelope of any fork since Gloas, so that other crates can handle all of them alike.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::container::Field;
use crate::containers::envelope::{Blobs, CellProofs, SignedEnvelope, SignedEnvelopeContents};
use crate::containers::{gloas, heze, izar};
use crate::fork::BlockForm;
use crate::{Container, DecodeError, Fork, Root, SignatureBytes, Slot};

/// An `ExecutionPayloadEnvelope`. It serialises as the container itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum PayloadEnvelope {
    /// The container of Gloas.
    Gloas(gloas::ExecutionPayloadEnvelope),
    /// The container of Heze.
    Heze(heze::ExecutionPayloadEnvelope),
    /// The container of Izar.
    Izar(izar::ExecutionPayloadEnvelope),
}

/// A `SignedExecutionPayloadEnvelope`. The signature is not verified here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SignedPayloadEnvelope {
    /// The envelope.
    pub message: PayloadEnvelope,
    /// The signature of the payload's builder.
    pub signature: SignatureBytes,
}

/// The body of a request that publishes a payload. It serialises as a `SignedExecutionPayloadEnvelopeContents` if it has the blobs, and as
/// a `SignedExecutionPayloadEnvelope` otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum PublishedPayload {
    /// The beacon node that built the payload supplies the blobs.
    Alone(SignedPayloadEnvelope),
    /// Any beacon node can publish this form.
    WithBlobs {
        /// The signed envelope.
        signed_execution_payload_envelope: SignedPayloadEnvelope,
        /// A proof for each cell of each blob.
        kzg_proofs: CellProofs,
        /// The blobs.
        blobs: Blobs,
    },
}

/// Evaluates an expression on the container inside a [`PayloadEnvelope`].
macro_rules! either {
    ($envelope:expr, $inner:ident => $result:expr) => {
        match $envelope {
            PayloadEnvelope::Gloas($inner) => $result,
            PayloadEnvelope::Heze($inner) => $result,
            PayloadEnvelope::Izar($inner) => $result,
        }
    };
}

/// Evaluates an expression with `$wrap` as the [`PayloadEnvelope`] variant of `$fork`.
macro_rules! of_fork {
    ($fork:expr, $wrap:ident => $result:expr) => {
        match $fork.blocks()? {
            BlockForm::Electra | BlockForm::Fulu => Err(DecodeError::NoEnvelopes($fork)),
            BlockForm::Gloas => {
                let $wrap = PayloadEnvelope::Gloas;
                $result
            }
            BlockForm::Heze => {
                let $wrap = PayloadEnvelope::Heze;
                $result
            }
            BlockForm::Izar => {
                let $wrap = PayloadEnvelope::Izar;
                $result
            }
        }
    };
}

#[derive(Clone, Copy)]
enum Encoded<'a> {
    Ssz(&'a [u8]),
    Json(&'a [u8]),
}

impl Encoded<'_> {
    fn decode<T: Container + DeserializeOwned>(self) -> Result<T, DecodeError> {
        match self {
            Encoded::Ssz(ssz) => T::from_ssz(ssz),
            Encoded::Json(json) => Ok(serde_json::from_slice(json)?),
        }
    }

    fn published<E: Field + DeserializeOwned>(
        self,
        with_blobs: bool,
        wrap: fn(E) -> PayloadEnvelope,
    ) -> Result<PublishedPayload, DecodeError> {
        let hide_fork = |signed: SignedEnvelope<E>| wrap(signed.message).sign(signed.signature);
        if !with_blobs {
            return Ok(PublishedPayload::Alone(hide_fork(self.decode()?)));
        }

        let contents: SignedEnvelopeContents<E> = self.decode()?;
        Ok(PublishedPayload::WithBlobs {
            signed_execution_payload_envelope: hide_fork(contents.signed_execution_payload_envelope),
            kzg_proofs: contents.kzg_proofs,
            blobs: contents.blobs,
        })
    }
}

impl PayloadEnvelope {
    /// Decodes the envelope of `fork` from SSZ.
    ///
    /// # Errors
    /// The bytes are invalid, or the fork has no envelopes.
    pub fn from_ssz(fork: Fork, ssz: &[u8]) -> Result<PayloadEnvelope, DecodeError> {
        of_fork!(fork, wrap => Encoded::Ssz(ssz).decode().map(wrap))
    }

    /// Decodes the envelope of `fork` from Beacon API JSON.
    ///
    /// # Errors
    /// The JSON is invalid, or the fork has no envelopes.
    pub fn from_json(fork: Fork, json: &[u8]) -> Result<PayloadEnvelope, DecodeError> {
        of_fork!(fork, wrap => Encoded::Json(json).decode().map(wrap))
    }

    /// Encodes the envelope as SSZ.
    pub fn to_ssz(&self) -> Vec<u8> {
        either!(self, envelope => envelope.to_ssz())
    }

    /// The hash tree root, which the payload's builder signs.
    pub fn root(&self) -> Root {
        either!(self, envelope => envelope.root())
    }

    /// The fork whose container this is.
    pub fn fork(&self) -> Fork {
        match self {
            PayloadEnvelope::Gloas(_) => Fork::Gloas,
            PayloadEnvelope::Heze(_) => Fork::Heze,
            PayloadEnvelope::Izar(_) => Fork::Izar,
        }
    }

    /// The execution block.
    pub fn payload(&self) -> &gloas::ExecutionPayload {
        either!(self, envelope => &envelope.payload)
    }

    /// The slot of the payload's beacon block.
    pub fn slot(&self) -> Slot {
        Slot(self.payload().slot_number)
    }

    /// The root of the payload's beacon block.
    pub fn block_root(&self) -> Root {
        either!(self, envelope => envelope.beacon_block_root)
    }

    /// The builder's index, or [`gloas::SELF_BUILD`].
    pub fn builder_index(&self) -> u64 {
        either!(self, envelope => envelope.builder_index)
    }

    /// Attaches a signature over [`PayloadEnvelope::root`].
    pub fn sign(self, signature: SignatureBytes) -> SignedPayloadEnvelope {
        SignedPayloadEnvelope { message: self, signature }
    }
}

impl SignedPayloadEnvelope {
    /// Encodes the signed envelope as SSZ.
    pub fn to_ssz(&self) -> Vec<u8> {
        crate::proposal::with_signature(&self.message.to_ssz(), &self.signature.0)
    }
}

impl PublishedPayload {
    /// Decodes the request body for `fork` from SSZ.
    ///
    /// # Errors
    /// The bytes are invalid, or the fork has no envelopes.
    pub fn from_ssz(fork: Fork, with_blobs: bool, ssz: &[u8]) -> Result<PublishedPayload, DecodeError> {
        of_fork!(fork, wrap => Encoded::Ssz(ssz).published(with_blobs, wrap))
    }

    /// Decodes the request body for `fork` from Beacon API JSON.
    ///
    /// # Errors
    /// The JSON is invalid, or the fork has no envelopes.
    pub fn from_json(fork: Fork, with_blobs: bool, json: &[u8]) -> Result<PublishedPayload, DecodeError> {
        of_fork!(fork, wrap => Encoded::Json(json).published(with_blobs, wrap))
    }

    /// The signed envelope, without any blobs.
    pub fn signed(&self) -> &SignedPayloadEnvelope {
        match self {
            PublishedPayload::Alone(signed)
            | PublishedPayload::WithBlobs { signed_execution_payload_envelope: signed, .. } => signed,
        }
    }
}
