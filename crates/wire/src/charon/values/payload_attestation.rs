//! A vote on a payload: a header with the fork, then 42 bytes of SSZ; or JSON.

use eth::{Container, PayloadAttestationData, Spec};
use serde::Deserialize;

use crate::wire::json;
use crate::wire::reject::Reject;
use crate::wire::versioned;

#[derive(Deserialize)]
struct Json {
    version: u64,
    data: PayloadAttestationData,
}

pub(super) fn encode(spec: &Spec, vote: &PayloadAttestationData) -> Vec<u8> {
    versioned::encode_aggregate(spec.fork_at(spec.epoch_of(vote.slot)), &vote.to_ssz())
}

pub(super) fn decode(bytes: &[u8]) -> Result<PayloadAttestationData, Reject> {
    if let Some(json) = json::text(bytes) {
        let Json { version, data } = json::read(json)?;
        return versioned::fork_of_aggregate(version).map(|_| data);
    }
    Ok(PayloadAttestationData::from_ssz(versioned::aggregate(bytes)?)?)
}
