//! A signed vote on a payload: a header with the fork, then 146 bytes of SSZ; or JSON.

use duty::Signed;
use eth::{
    Container, PayloadAttestationData, PayloadAttestationMessage, SignatureBytes, Spec, ValidatorIndex,
};
use serde::Deserialize;

use crate::wire::json;
use crate::wire::reject::Reject;
use crate::wire::versioned;

#[derive(Deserialize)]
struct Json {
    version: u64,
    message: PayloadAttestationMessage,
}

pub(super) fn encode(
    spec: &Spec,
    data: PayloadAttestationData,
    validator: ValidatorIndex,
    signature: SignatureBytes,
) -> Vec<u8> {
    let message = PayloadAttestationMessage { validator_index: validator, data, signature };
    versioned::encode_aggregate(spec.fork_at(spec.epoch_of(data.slot)), &message.to_ssz())
}

pub(super) fn decode(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let message = if let Some(json) = json::text(bytes) {
        let Json { version, message } = json::read(json)?;
        versioned::fork_of_aggregate(version).map(|_| message)?
    } else {
        PayloadAttestationMessage::from_ssz(versioned::aggregate(bytes)?)?
    };
    let PayloadAttestationMessage { validator_index: validator, data, signature } = message;
    Ok((Signed::PayloadAttestation { data, validator }, signature))
}
