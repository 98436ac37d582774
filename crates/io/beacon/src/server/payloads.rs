//! Handlers for the Gloas payload routes: proposer preferences, payload timeliness committee attestations, and fetching and signing the
//! execution payload when the cluster's block uses no external builder.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::uri::Uri;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use eth::{
    BuilderPreferencesEntry, Container, PayloadAttestationMessage, PayloadEnvelope, PublishedPayload,
    SignedProposerPreferences, Slot,
};

use super::batch::{Kind, plain_json, plain_ssz};
use super::request::{Query, accepted, fork, media_type, parse, unsupported_fork, whole};
use super::{ApiError, App, Backend, encoding};
use crate::api::{BLOBS_INCLUDED, BLOCK_BODY_MAX, MediaType, PAYLOAD_BLINDED};

const PREFERENCES: Kind<SignedProposerPreferences> =
    Kind { name: "proposer preferences", from_json: plain_json, ssz: plain_ssz() };

const BUILDER_PREFERENCES: Kind<BuilderPreferencesEntry> =
    Kind { name: "builder preferences", from_json: plain_json, ssz: plain_ssz() };

/// `POST /eth/v1/validator/proposer_preferences`: accepts Gloas proposer preferences that the validator client has signed with this node's
/// key shares.
pub(crate) async fn submit_proposer_preferences<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    fork(&headers)?;
    let batch = app.batch(&PREFERENCES, &headers, body).await?;
    Ok(batch.submit(|items| app.backend.submit_preferences(items)).await)
}

/// Handles `POST /eth/v1/validator/builder_preferences`. Only each entry's `auth` field is used, which is the signed message that
/// authenticates the proposer to a builder. The rest is ignored, because the node already knows which builders its cluster uses.
pub(crate) async fn submit_builder_preferences<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    fork(&headers)?;
    let batch = app.batch(&BUILDER_PREFERENCES, &headers, body).await?;
    let submit = |items: Vec<BuilderPreferencesEntry>| {
        app.backend.submit_builder_requests(items.into_iter().map(|item| item.auth).collect())
    };
    Ok(batch.submit(submit).await)
}

const BLINDED: &str = "blinded payloads are not supported: configure the validator client to request each block with its payload";

/// `GET /eth/v1/validator/execution_payload_envelopes/{slot}/{beacon_block_root}`: serves the payload to clients that fetched the block
/// without it.
pub(crate) async fn envelope<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path((slot, block)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let encoding = accepted(&headers)?;
    let payload = app.backend.payload(parse(&slot, "slot")?, parse(&block, "beacon_block_root")?).await?;
    Ok(encoding::versioned(encoding, payload.fork(), payload.envelope(), PayloadEnvelope::to_ssz))
}

/// `POST /eth/v1/beacon/execution_payload_envelopes`: accepts the validator client's partial signature on an execution payload envelope.
///
/// The body is the whole signed envelope, and an HTTP header says whether blobs are included. The payload itself is discarded, because the
/// cluster has already decided on it.
pub(crate) async fn submit<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, ApiError> {
    let encoding = media_type(&headers, &[MediaType::Json, MediaType::Ssz])?;
    let fork = fork(&headers)?.supported().map_err(|error| unsupported_fork(&error))?;
    let flag = |name| Some(headers.get(name)?.to_str().unwrap_or_default().eq_ignore_ascii_case("true"));
    // Older clients say instead whether the payload is blinded. If not, its blobs are there.
    let with_blobs = match (flag(BLOBS_INCLUDED), flag(PAYLOAD_BLINDED)) {
        (Some(with_blobs), _) => with_blobs,
        (None, Some(true)) => return Err(ApiError::bad_request(BLINDED)),
        (None, is_blinded) => is_blinded.is_some(),
    };
    let body = whole(body, BLOCK_BODY_MAX, app.config.body_timeout).await?;
    let payload = match encoding {
        MediaType::Ssz => PublishedPayload::from_ssz(fork, with_blobs, &body),
        MediaType::Json => PublishedPayload::from_json(fork, with_blobs, &body),
    };
    let payload = payload.map_err(|error| ApiError::bad_request(format!("malformed payload: {error}")))?;
    app.backend.submit_payload(payload.signed().into()).await?;
    Ok(StatusCode::OK)
}

const ATTESTATIONS: Kind<PayloadAttestationMessage> =
    Kind { name: "payload attestations", from_json: plain_json, ssz: plain_ssz() };

/// `GET /eth/v1/validator/payload_attestation_data?slot`: responds once the cluster has decided on the data.
pub(crate) async fn attestation_data<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ApiError> {
    app.payload_attestation_data(&headers, Query::of(&uri).required("slot")?).await
}

/// `GET /eth/v1/validator/payload_attestation_data/{slot}`: the Beacon API's original form of this route, with the slot in the path.
pub(crate) async fn attestation_data_by_path<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(slot): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    app.payload_attestation_data(&headers, parse(&slot, "slot")?).await
}

/// `POST /eth/v1/beacon/pool/payload_attestations`: accepts Gloas payload attestations that the validator client has signed with this
/// node's key shares.
pub(crate) async fn submit_attestations<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    fork(&headers)?;
    let batch = app.batch(&ATTESTATIONS, &headers, body).await?;
    Ok(batch.submit(|items| app.backend.submit_payload_attestations(items)).await)
}

impl<B: Backend> App<B> {
    /// Responds with the decided payload attestation data, or with 204 if there is no block to attest to.
    async fn payload_attestation_data(&self, headers: &HeaderMap, slot: Slot) -> Result<Response, ApiError> {
        let encoding = accepted(headers)?;
        let Some(data) = self.backend.payload_attestation_data(slot).await? else {
            return Ok(StatusCode::NO_CONTENT.into_response());
        };
        let fork = self.spec.fork_at(self.spec.epoch_of(slot));
        Ok(encoding::versioned(encoding, fork, data, Container::to_ssz))
    }
}
