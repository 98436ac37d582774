//! Encodings for the Gloas payload duties: the proposer's signature over a payload, and the payload committee's attestations.

use duty::Signed;
use eth::{
    Container, PayloadAttestationData, PayloadAttestationMessage, Root, SignatureBytes, Slot, Spec,
    ValidatorIndex,
};
use serde::Deserialize;

use crate::charon::{json, versioned};
use crate::reject::Reject;

/// Encodes a signature over a Gloas payload envelope in 136 bytes: slot, envelope root and signature. The payload itself is not sent,
/// because the block that the cluster agreed on identifies it.
pub(crate) fn encode_envelope(slot: Slot, root: Root, signature: SignatureBytes) -> Vec<u8> {
    [&slot.0.to_le_bytes()[..], &root.0, signature.as_bytes()].concat()
}

pub(crate) fn decode_envelope(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let read = || {
        let (slot, rest) = bytes.split_first_chunk()?;
        let (root, signature) = rest.split_first_chunk()?;
        let signature = SignatureBytes(signature.try_into().ok()?);
        Some((Signed::Payload { slot: Slot(u64::from_le_bytes(*slot)), root: Root(*root) }, signature))
    };
    read().ok_or(Reject::Malformed("payload signature"))
}

#[derive(Deserialize)]
struct JsonValue {
    version: u64,
    data: PayloadAttestationData,
}

/// Encodes payload attestation data in Charon's format: the fork number (8 bytes), the offset of the SSZ data (4 bytes), and then 42 bytes
/// of SSZ.
pub(crate) fn encode_attestation_value(spec: &Spec, vote: &PayloadAttestationData) -> Vec<u8> {
    versioned::encode_aggregate(spec.fork_at(spec.epoch_of(vote.slot)), &vote.to_ssz())
}

pub(crate) fn decode_attestation_value(bytes: &[u8]) -> Result<PayloadAttestationData, Reject> {
    if let Some(json) = json::text(bytes) {
        let JsonValue { version, data } = json::read(json)?;
        return versioned::fork_of_aggregate(version).map(|_| data);
    }
    Ok(PayloadAttestationData::from_ssz(versioned::after_header(bytes, versioned::fork_of_block)?)?)
}

#[derive(Deserialize)]
struct JsonSigned {
    version: u64,
    message: PayloadAttestationMessage,
}

/// Encodes a signed payload attestation as a 12-byte header (the fork number and an offset), followed by 146 bytes of SSZ. The decoder also
/// accepts JSON.
pub(crate) fn encode_signed_attestation(
    spec: &Spec,
    data: PayloadAttestationData,
    validator: ValidatorIndex,
    signature: SignatureBytes,
) -> Vec<u8> {
    let message = PayloadAttestationMessage { validator_index: validator, data, signature };
    versioned::encode_aggregate(spec.fork_at(spec.epoch_of(data.slot)), &message.to_ssz())
}

pub(crate) fn decode_signed_attestation(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let message = if let Some(json) = json::text(bytes) {
        let JsonSigned { version, message } = json::read(json)?;
        versioned::fork_of_aggregate(version).map(|_| message)?
    } else {
        PayloadAttestationMessage::from_ssz(versioned::aggregate(bytes)?)?
    };
    let PayloadAttestationMessage { validator_index: validator, data, signature } = message;
    Ok((Signed::PayloadAttestation { data, validator }, signature))
}
