//! Aggregation of attestations: the selection proof, the aggregate that a cluster agrees on, and its signed form.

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

/// The selection proof of an attestation aggregator: always the Beacon API's JSON.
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

/// The aggregate of a committee's attestations: a header with the fork, then SSZ; or JSON.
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
    /// The whole signed object, whatever its name says.
    #[serde(borrow)]
    aggregate_and_proof: &'a RawValue,
}

/// A signed aggregate of a committee's attestations: a header with the fork, then SSZ; or JSON.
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
