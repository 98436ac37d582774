//! Charon's encodings for attestation aggregation: the selection proof, the aggregate that the cluster agrees on, and the signed aggregate.

use std::sync::Arc;

use duty::Signed;
use eth::{
    AggregateAndProof, Attestation, BeaconCommitteeSelection, Preset, SignatureBytes,
    SignedAggregateAndProof, Slot, Spec, ValidatorIndex,
};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::charon::{json, versioned};
use crate::reject::Reject;

/// Encodes an attestation aggregator's selection proof. The format is always the Beacon API's JSON.
pub(crate) fn encode_selection(slot: Slot, validator: ValidatorIndex, signature: SignatureBytes) -> Vec<u8> {
    json::write(&BeaconCommitteeSelection { validator_index: validator, slot, selection_proof: signature })
}

pub(crate) fn decode_selection(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let json = json::text(bytes).ok_or(Reject::Malformed("committee selection"))?;
    let BeaconCommitteeSelection { validator_index, slot, selection_proof } = json::read(json)?;
    Ok((Signed::CommitteeSelection { slot, validator: validator_index }, selection_proof))
}

#[derive(Deserialize)]
struct JsonValue<'a> {
    version: u64,
    #[serde(borrow)]
    attestation: &'a RawValue,
}

/// Encodes an aggregate attestation as a fork header followed by SSZ. The decoder also accepts JSON.
pub(crate) fn encode_value(spec: &Spec, aggregate: &Attestation) -> Vec<u8> {
    let fork = spec.fork_at(spec.epoch_of(aggregate.data().slot));
    versioned::encode_aggregate(fork, &aggregate.to_ssz())
}

pub(crate) fn decode_value(preset: Preset, bytes: &[u8]) -> Result<Attestation, Reject> {
    if let Some(json) = json::text(bytes) {
        let JsonValue { version, attestation } = json::read(json)?;
        versioned::fork_of_aggregate(version)?;
        return Ok(Attestation::from_json(preset, attestation.get().as_bytes())?);
    }
    Ok(Attestation::from_ssz(preset, versioned::aggregate(bytes)?)?)
}

#[derive(Deserialize)]
struct JsonSigned<'a> {
    version: u64,
    /// Despite its name, this field holds the whole `SignedAggregateAndProof`.
    #[serde(borrow)]
    aggregate_and_proof: &'a RawValue,
}

/// Encodes a signed aggregate attestation in Charon's format: the fork number (8 bytes), the offset of the SSZ data (4 bytes), and then the
/// SSZ data.
pub(crate) fn encode_signed(
    spec: &Spec,
    aggregate: &AggregateAndProof,
    signature: SignatureBytes,
) -> Vec<u8> {
    let fork = spec.fork_at(spec.epoch_of(aggregate.data().slot));
    versioned::encode_aggregate(fork, &aggregate.clone().sign(signature).to_ssz())
}

pub(crate) fn decode_signed(preset: Preset, bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = if let Some(json) = json::text(bytes) {
        let JsonSigned { version, aggregate_and_proof } = json::read(json)?;
        versioned::fork_of_aggregate(version)?;
        SignedAggregateAndProof::from_json(preset, aggregate_and_proof.get().as_bytes())?
    } else {
        SignedAggregateAndProof::from_ssz(preset, versioned::aggregate(bytes)?)?
    };
    let (aggregate, signature) = signed.into_parts();
    Ok((Signed::Aggregate(Arc::new(aggregate)), signature))
}
