//! Handlers that serve the decided block for signing, and accept the signed block.
//!
//! Version 3 of the block request is for blocks before Gloas. Version 4 is for later blocks, whose payload is separate from the block.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::uri::Uri;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use eth::{BuilderConfig, Container as _, Fork, Proposal, SignedBuilderRequestAuth, SignedProposal, Slot};
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::time::timeout;

use super::request::{Query, accepted, fork, media_type, parse, unsupported_fork, whole};
use super::{ApiError, App, Backend, ProposalRequest};
use crate::api::{
    BLOCK_BODY_MAX, BLOCK_VALUE, BroadcastValidation, CONSENSUS_VERSION, LIST_BODY_MAX, MediaType,
    PAYLOAD_BLINDED, PAYLOAD_INCLUDED, PAYLOAD_SOURCE, PAYLOAD_VALUE,
};
use crate::client::json_body;

/// The placeholder that validator clients get as every block's `execution_payload_value` and `consensus_block_value`, in Wei. The cluster
/// does not agree on the real rewards, only on the block, and all validator clients must see the same amounts.
const VALUE_WEI: &str = "1";

/// How long a request for a Gloas block waits for the execution payload to arrive from the cluster node that built the block. After that,
/// the block is returned without the payload, so that it is not late.
const PAYLOAD_TIMEOUT: Duration = Duration::from_millis(1_500);

/// `GET /eth/v3/validator/blocks/{slot}?randao_reveal&graffiti`: responds once the cluster has decided on the block. Other parameters, such
/// as graffiti, builder settings and fee recipients, are ignored even if they are invalid, because the whole cluster must build the same
/// block.
pub(crate) async fn produce<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(slot): Path<String>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ApiError> {
    let encoding = accepted(&headers)?;
    let query = Query::of(&uri);
    let proposal = app.decided_block(&slot, &query, false).await?;

    // Lodestar takes a blinded block for a builder's unless told otherwise, and by default refuses to sign those.
    let refuses_builders =
        query.list("builder_selection").iter().any(|selection| *selection == "executiononly");
    let is_own = proposal.is_payload_held() || refuses_builders;
    Ok(respond(&proposal, encoding, is_own.then_some("engine")))
}

/// `GET` and `POST /eth/v4/validator/blocks/{slot}?randao_reveal&include_payload`: from Gloas on, serves the block that the cluster has
/// agreed on.
///
/// If `include_payload` is true, the response waits up to `PAYLOAD_TIMEOUT` for the payload to arrive from the cluster node that built it.
/// If it is false, the validator client requests the payload separately.
///
/// A POST body lists builders, each with a signed authorisation to request that builder's bids. The validator client has only a key share,
/// so its signatures are partial. The authorisations go to the backend, to be combined with those of the other cluster nodes. The rest of
/// the body is ignored.
pub(crate) async fn produce_v4<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(slot): Path<String>,
    headers: HeaderMap,
    uri: Uri,
    body: Body,
) -> Result<Response, ApiError> {
    let encoding = accepted(&headers)?;
    let body = whole(body, LIST_BODY_MAX, app.config.body_timeout).await?;
    let query = Query::of(&uri);
    let with_payload = query.optional("include_payload")?.unwrap_or(true);
    let to_builders = builder_requests(&headers, &body);
    let submitting = async {
        if !to_builders.is_empty() {
            app.backend.submit_builder_requests(to_builders).await;
        }
    };
    let ((), proposal) = tokio::join!(submitting, app.decided_block(&slot, &query, true));
    let mut proposal = proposal?;
    if !with_payload {
        proposal = proposal.without_payload();
    } else if proposal.is_payload_held() {
        let payload =
            timeout(PAYLOAD_TIMEOUT, app.backend.payload(proposal.slot(), proposal.block_root())).await;
        proposal = payload
            .ok()
            .and_then(Result::ok)
            .and_then(|payload| proposal.with_envelope(&payload))
            .unwrap_or(proposal);
    }
    Ok(respond(&proposal, encoding, None))
}

/// Extracts the validator's signed authentication for each builder from a request body. A block can be produced without them, so malformed
/// input is ignored.
fn builder_requests(headers: &HeaderMap, body: &[u8]) -> Vec<SignedBuilderRequestAuth> {
    let config = match media_type(headers, &[MediaType::Json, MediaType::Ssz]) {
        _ if body.is_empty() => return Vec::new(),
        Ok(MediaType::Ssz) => BuilderConfig::from_ssz(body).ok(),
        _ => serde_json::from_slice::<BuilderConfig>(body).ok(),
    };
    config.iter().flat_map(|config| &config.builders).map(|builder| builder.auth.clone()).collect()
}

/// `POST /eth/v1/beacon/blocks` and `/eth/v2/beacon/blocks?broadcast_validation`: accepts a block that the validator client has signed with
/// this node's key share.
pub(crate) async fn submit<B: Backend>(
    State(app): State<Arc<App<B>>>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, ApiError> {
    app.take_block(&uri, &headers, body, false).await
}

/// `POST /eth/v1/beacon/blinded_blocks` and `/eth/v2/beacon/blinded_blocks?broadcast_validation`
pub(crate) async fn submit_blinded<B: Backend>(
    State(app): State<Arc<App<B>>>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, ApiError> {
    app.take_block(&uri, &headers, body, true).await
}

impl<B: Backend> App<B> {
    /// Waits for the block that the cluster agrees on for `slot`. `since_gloas` is true for the v4 route and false for v3. Fails if v4 is
    /// used for a slot before Gloas, or v3 for a slot from Gloas on.
    async fn decided_block(
        &self,
        slot: &str,
        query: &Query,
        since_gloas: bool,
    ) -> Result<Proposal, ApiError> {
        let slot: Slot = parse(slot, "slot")?;
        let fork = self.spec.fork_at(self.spec.epoch_of(slot));
        if (fork >= Fork::Gloas) != since_gloas {
            let version = if since_gloas { "v3" } else { "v4" };
            let message = format!("{fork} blocks must be requested from /eth/{version}/validator/blocks");
            return Err(ApiError::bad_request(message));
        }
        let randao_reveal = query.required("randao_reveal")?;
        self.backend.propose(ProposalRequest { slot, randao_reveal }).await
    }

    async fn take_block(
        &self,
        uri: &Uri,
        headers: &HeaderMap,
        body: Body,
        blinded: bool,
    ) -> Result<StatusCode, ApiError> {
        let encoding = media_type(headers, &[MediaType::Json, MediaType::Ssz])?;
        let fork = fork(headers)?.supported().map_err(|error| unsupported_fork(&error))?;
        let body = whole(body, BLOCK_BODY_MAX, self.config.body_timeout).await?;
        let preset = self.spec.preset;
        let block = match encoding {
            MediaType::Ssz => SignedProposal::from_ssz(preset, fork, blinded, &body),
            MediaType::Json => SignedProposal::from_json(preset, fork, blinded, &body),
        };
        let block = block.map_err(|error| ApiError::bad_request(format!("malformed block: {error}")))?;
        let level = Query::of(uri).list("broadcast_validation");
        let level = level.iter().map(|level| BroadcastValidation::of_name(level)).max();
        self.client.request_validation(block.proposal().slot(), level);
        self.backend.submit_block(block).await?;
        Ok(StatusCode::OK)
    }
}

#[derive(Serialize)]
struct Produced<'a> {
    version: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    execution_payload_blinded: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    execution_payload_included: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    execution_payload_source: Option<&'static str>,
    execution_payload_value: &'static str,
    consensus_block_value: &'static str,
    data: &'a RawValue,
}

fn respond(proposal: &Proposal, encoding: MediaType, source: Option<&'static str>) -> Response {
    let blinded = proposal.blinded();
    let has_payload_beside = proposal.fork() >= Fork::Gloas;
    let body = match encoding {
        MediaType::Ssz => proposal.to_ssz().to_vec().into(),
        MediaType::Json => {
            let data = String::from_utf8(proposal.to_json()).expect("JSON is UTF-8");
            json_body(&Produced {
                version: proposal.fork().name(),
                execution_payload_blinded: if has_payload_beside { None } else { Some(blinded) },
                execution_payload_included: if has_payload_beside { Some(!blinded) } else { None },
                execution_payload_source: source,
                execution_payload_value: VALUE_WEI,
                consensus_block_value: VALUE_WEI,
                data: &RawValue::from_string(data).expect("a block's JSON is JSON"),
            })
        }
    };
    let mut response = body.into_response();
    let (payload, flag) =
        if has_payload_beside { (PAYLOAD_INCLUDED, !blinded) } else { (PAYLOAD_BLINDED, blinded) };
    for (name, value) in [
        (CONTENT_TYPE.as_str(), encoding.as_str()),
        (CONSENSUS_VERSION, proposal.fork().name()),
        (payload, if flag { "true" } else { "false" }),
        (PAYLOAD_VALUE, VALUE_WEI),
        (BLOCK_VALUE, VALUE_WEI),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    if let Some(source) = source {
        response.headers_mut().insert(PAYLOAD_SOURCE, HeaderValue::from_static(source));
    }
    response
}
