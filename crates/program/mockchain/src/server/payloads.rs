//! Handlers for execution payload envelopes and payload attestations (Gloas).

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use eth::containers::izar::SignedExecutionPayloadEnvelopeContents;
use eth::izar::Signed;
use eth::{
    Container, DomainType, Fork, PayloadAttestationMessage, PayloadEnvelope, PublishedPayload, Root, Slot,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Api;
use super::blocks::find;
use super::body::{check_version, read_list, validate_each, validate_xmss_list, version};
use super::reply::{ErrorReply, consensus_version, is_ssz, json_body, read_json, ssz, text, wants_ssz};
use crate::state::{BlobSource, ReceivedPayload, XmssSigned};
use crate::validation;

const BLOBS_INCLUDED: &str = "eth-blob-data-included";

/// Returns the unsigned payload envelope of a block that this beacon node produced.
pub(super) async fn produced(
    State(chain): Api,
    headers: HeaderMap,
    Path((slot, block)): Path<(Slot, Root)>,
) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let envelope = state.produced_payload(chain.node().number, slot, &block);
    let envelope = envelope.ok_or_else(|| ErrorReply::not_found(format!("no payload for block {block}")))?;
    let fork = state.fork_of(slot);
    let response = if wants_ssz(&headers) { ssz(envelope.to_ssz()) } else { versioned(fork, envelope) };
    Ok((consensus_version(fork), response).into_response())
}

/// Handles `GET /eth/v1/beacon/execution_payload_envelopes/{id}`, which returns a block's signed execution payload.
pub(super) async fn published(
    State(chain): Api,
    headers: HeaderMap,
    Path(id): Path<String>,
) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let block = find(&chain, &state, &id)?;
    let missing = || ErrorReply::not_found(format!("no payload apart from block {id}"));
    let signed = state.payload(&block.root).ok_or_else(missing)?;
    let fork = state.fork_of(block.header.slot);
    let (bytes, data) = match &signed.message {
        PayloadEnvelope::Izar(message) => {
            let domain = (DomainType::BeaconBuilder, block.header.slot);
            let signature = state.xmss_signature(block.header.proposer_index, domain, message.root());
            let signed = Signed { message: message.clone(), signature: signature.ok_or_else(missing)? };
            (signed.to_ssz(), json!(signed))
        }
        _ => (signed.to_ssz(), json!(signed)),
    };

    let response = if wants_ssz(&headers) {
        ssz(bytes)
    } else {
        json_body(json!({ "version": fork, "execution_optimistic": false, "finalized": false, "data": data }))
    };
    Ok((consensus_version(fork), response).into_response())
}

/// Accepts a signed payload envelope. The `Eth-Blob-Data-Included` header says whether the body includes the blobs.
pub(super) async fn publish(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let with_blobs = text(&headers, BLOBS_INCLUDED).and_then(|flag| flag.parse().ok());
    let with_blobs =
        with_blobs.ok_or_else(|| ErrorReply::bad_request("Eth-Blob-Data-Included is missing"))?;
    if !version(&headers)?.has_bls() {
        return publish_with_xmss(&chain, &headers, &body, with_blobs).await;
    }

    let decode = if is_ssz(&headers) { PublishedPayload::from_ssz } else { PublishedPayload::from_json };
    let published = decode(version(&headers)?, with_blobs, &body);

    let payload = match published.map_err(|why| ErrorReply::bad_request(format!("invalid payload: {why}")))? {
        PublishedPayload::WithBlobs { signed_execution_payload_envelope: signed, kzg_proofs, blobs } => {
            ReceivedPayload::new(signed, BlobSource::Included((kzg_proofs, blobs)))
        }
        PublishedPayload::Alone(signed) => {
            ReceivedPayload::new(signed, BlobSource::BeaconNode(chain.node().number))
        }
    };
    check_version(&chain, &headers, [payload.slot()])?;
    payload.check_copy(&chain.state())?;
    for result in validation::messages(&chain, vec![payload]).await {
        result?;
    }
    Ok(StatusCode::OK)
}

async fn publish_with_xmss(
    chain: &super::Served,
    headers: &HeaderMap,
    body: &Bytes,
    with_blobs: bool,
) -> Result<StatusCode, ErrorReply> {
    let (Signed { message, signature }, blobs) = if with_blobs {
        let contents: SignedExecutionPayloadEnvelopeContents = read(headers, body)?;
        (
            contents.signed_execution_payload_envelope,
            BlobSource::Included((contents.kzg_proofs, contents.blobs)),
        )
    } else {
        (read(headers, body)?, BlobSource::BeaconNode(chain.node().number))
    };

    let message = ReceivedPayload::new(PayloadEnvelope::Izar(message).sign(Default::default()), blobs);
    check_version(chain, headers, [message.slot()])?;
    message.check_copy(&chain.state())?;

    for result in validation::messages(chain, vec![XmssSigned { message, signature }]).await {
        result?;
    }
    Ok(StatusCode::OK)
}

fn read<T: Container + DeserializeOwned>(headers: &HeaderMap, body: &Bytes) -> Result<T, ErrorReply> {
    if !is_ssz(headers) {
        return read_json(body);
    }
    T::from_ssz(body).map_err(|why| ErrorReply::bad_request(format!("invalid payload: {why}")))
}

#[derive(Deserialize)]
pub(super) struct SlotQuery {
    slot: Slot,
}

/// Returns the slot's payload attestation data, or 204 if the slot has no block to attest to.
pub(super) async fn attestation_data(
    State(chain): Api,
    headers: HeaderMap,
    Query(query): Query<SlotQuery>,
) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let head = state.head_at(&chain.node(), chain.now_ns());
    let Some(vote) = state.payload_attestation_data(chain.now_ns(), query.slot, head)? else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    let fork = state.fork_of(query.slot);
    let response = if wants_ssz(&headers) { ssz(vote.to_ssz()) } else { versioned(fork, vote) };
    Ok((consensus_version(fork), response).into_response())
}

pub(super) async fn vote(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    if !version(&headers)?.has_bls() {
        let split = |eth::izar::PayloadAttestationMessage { validator_index, data, signature }| {
            let message = PayloadAttestationMessage { validator_index, data, signature: Default::default() };
            (data.slot, XmssSigned { message, signature })
        };
        return validate_xmss_list(&chain, (&headers, &body), split).await;
    }

    let votes: Vec<PayloadAttestationMessage> = read_list(&headers, &body)?;
    check_version(&chain, &headers, votes.iter().map(|vote| vote.data.slot))?;
    validate_each(&chain, votes).await
}

fn versioned(fork: Fork, data: impl Serialize) -> Response {
    json_body(json!({ "version": fork, "data": data }))
}
