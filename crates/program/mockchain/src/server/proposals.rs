//! Requests to produce and to publish blocks.

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use eth::{
    BuilderConfig, Container as _, Fork, Graffiti, Preset, Proposal, SignatureBytes, SignedProposal, Slot,
};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::body::version;
use super::reply::{ErrorReply, consensus_version, is_ssz, read_json, ssz, wants_ssz};
use super::{Api, Served};
use crate::builders::{Builder, names_hanging_builder};
use crate::constants::BLOCK_VALUE_GWEI;
use crate::state::{BlockRequest, RandaoReveal};
use crate::{Shared, contents, validation};

#[derive(Deserialize)]
pub(super) struct BlockQuery {
    randao_reveal: RandaoReveal,
    #[serde(default)]
    graffiti: Graffiti,
    #[serde(default = "default_boost_factor")]
    builder_boost_factor: u64,
}

/// What a beacon node says that its block is worth, in wei.
struct Value {
    payload: String,
    consensus: String,
}

impl Value {
    fn of(proposal: &Proposal, chain: &Served) -> Value {
        /// The highest block value in Wei that the Beacon API allows (2^256 - 1). A faulty mock beacon node reports this value, to test a
        /// client that overflows when it adds the payload value and the consensus value.
        const HIGHEST: &str =
            "115792089237316195423570985008687907853269984665640564039457584007913129639935";
        let behaviour = chain.node().behaviour;
        let bid_gwei = proposal.builder_bid().map(|bid| bid.value_gwei + bid.promised_gwei);
        let wei = |gwei: u64| match behaviour.is_overstating {
            true => HIGHEST.to_owned(),
            false => (u128::from(gwei) * 1_000_000_000).to_string(),
        };
        Value {
            payload: wei(behaviour.value_gwei.or(bid_gwei).unwrap_or(BLOCK_VALUE_GWEI)),
            consensus: wei(BLOCK_VALUE_GWEI),
        }
    }
}

/// The default `builder_boost_factor` of 100 percent, which compares a builder's bid and the local payload at face value.
fn default_boost_factor() -> u64 {
    100
}

pub(super) async fn produce(
    State(chain): Api,
    headers: HeaderMap,
    Path(slot): Path<Slot>,
    Query(query): Query<BlockQuery>,
) -> Result<Response, ErrorReply> {
    check_generation(&chain, slot, false)?;
    let BlockQuery { randao_reveal, graffiti, builder_boost_factor } = query;
    let request = BlockRequest {
        node: chain.node(),
        slot,
        randao_reveal,
        graffiti,
        builder_boost_factor,
        winner: Builder::Public,
    };
    let proposal = validation::produce(&chain, request).await?;
    let value = Value::of(&proposal, &chain);
    let body =
        if wants_ssz(&headers) { ssz(proposal.to_ssz().to_vec()) } else { to_json(&proposal, &value)? };
    let headers = [
        ("eth-execution-payload-blinded", proposal.blinded().to_string()),
        ("eth-execution-payload-value", value.payload),
        ("eth-consensus-block-value", value.consensus),
        ("eth-execution-payload-source", source(&proposal).to_owned()),
    ];
    let headers = headers.map(|(name, value)| (HeaderName::from_static(name), value));
    Ok((consensus_version(proposal.fork()), headers, body).into_response())
}

#[derive(Deserialize)]
pub(super) struct BlockQueryV4 {
    randao_reveal: RandaoReveal,
    #[serde(default)]
    graffiti: Graffiti,
    include_payload: bool,
    /// The weight of a builder's bid relative to the local payload, in percent. Used only for a GET request, because a POST request has its
    /// own factor in the body.
    #[serde(default = "default_boost_factor")]
    builder_boost_factor: u64,
}

/// Produces a Gloas block for the older GET form of the request, which has no builder configuration.
pub(super) async fn produce_v4(
    State(chain): Api,
    headers: HeaderMap,
    Path(slot): Path<Slot>,
    Query(query): Query<BlockQueryV4>,
) -> Result<Response, ErrorReply> {
    produce_apart(&chain, &headers, slot, query, Builder::Public, None).await
}

/// Handles `POST /eth/v4/validator/blocks/{slot}`, which produces a Gloas block. The request must have an `Eth-Consensus-Version` header,
/// and a builder configuration as its body.
pub(super) async fn produce_v4_with_builders(
    State(chain): Api,
    headers: HeaderMap,
    Path(slot): Path<Slot>,
    Query(query): Query<BlockQueryV4>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    chain.state().check_fork(slot, version(&headers)?)?;
    let config = if is_ssz(&headers) {
        BuilderConfig::from_ssz(&body)
            .map_err(|why| ErrorReply::bad_request(format!("invalid body: {why}")))?
    } else {
        read_json::<BuilderConfig>(&body)?
    };
    let requests = config.builders.iter().map(|builder| builder.auth.clone()).collect();
    validation::messages(&chain, requests).await;
    if names_hanging_builder(&config) {
        chain.ended.cancelled().await;
    }
    let query = BlockQueryV4 { builder_boost_factor: config.builder_boost_factor, ..query };
    let winner = Builder::winner(&config, &chain.state().promise_limits, slot);
    let entry = config.builders.iter().find(|entry| *entry.auth.message.data == *winner.name().as_bytes());
    let winner_url = entry.and_then(|entry| HeaderValue::from_bytes(&entry.url).ok());
    produce_apart(&chain, &headers, slot, query, winner, winner_url).await
}

/// Responds to a request to produce a Gloas block. In Gloas, the execution payload is separate from the block. The response omits the
/// payload unless `query.include_payload` is set.
async fn produce_apart(
    chain: &Served,
    headers: &HeaderMap,
    slot: Slot,
    query: BlockQueryV4,
    winner: Builder,
    winner_url: Option<HeaderValue>,
) -> Result<Response, ErrorReply> {
    check_generation(chain, slot, true)?;
    let BlockQueryV4 { randao_reveal, graffiti, include_payload, builder_boost_factor } = query;
    let request =
        BlockRequest { node: chain.node(), slot, randao_reveal, graffiti, builder_boost_factor, winner };
    let mut proposal = validation::produce(chain, request).await?;
    if !include_payload {
        proposal = contents::blind(&proposal).map_err(|why| ErrorReply::bad_request(why.to_string()))?;
    }
    let (fork, is_included) = (proposal.fork(), !proposal.blinded());
    let value = Value::of(&proposal, chain);
    let body = if wants_ssz(headers) {
        ssz(proposal.to_ssz().to_vec())
    } else {
        let data: Box<RawValue> = raw(&proposal)?;
        let reply = ProducedApart {
            version: fork.name(),
            consensus_block_value: &value.consensus,
            execution_payload_value: &value.payload,
            execution_payload_included: is_included,
            data: &data,
        };
        axum::Json(reply).into_response()
    };
    let headers = [
        ("eth-execution-payload-included", is_included.to_string()),
        ("eth-execution-payload-value", value.payload),
        ("eth-consensus-block-value", value.consensus),
    ];
    let headers = headers.map(|(name, value)| (HeaderName::from_static(name), value));
    let mut response = (consensus_version(fork), headers, body).into_response();
    if let Some(url) = winner_url
        && proposal.builder_bid().is_some()
    {
        response.headers_mut().insert("eth-builder-url", url);
    }
    Ok(response)
}

/// Checks that a block production request uses the right API version for the slot's fork: v3 before Gloas, and v4 from Gloas on. `is_apart`
/// is true for a v4 request.
fn check_generation(chain: &Shared, slot: Slot, is_apart: bool) -> Result<(), ErrorReply> {
    let fork = chain.state().fork_of(slot);
    if (fork >= Fork::Gloas) == is_apart {
        return Ok(());
    }
    let right = if is_apart { "v3" } else { "v4" };
    Err(ErrorReply::bad_request(format!(
        "slot {slot} is of {fork}, whose blocks {right} of this request produces"
    )))
}

pub(super) async fn publish(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let preset = chain.state().spec().preset;
    let is_bare = version(&headers)? >= Fork::Gloas;
    let (block, xmss) = if version(&headers)?.has_bls() {
        (read(preset, is_bare, &headers, &body)?, None)
    } else {
        let decoded = contents::xmss_block(preset, is_ssz(&headers), &body);
        let (block, signature) =
            decoded.map_err(|why| ErrorReply::bad_request(format!("invalid block: {why}")))?;
        (block.sign(SignatureBytes::ZERO), Some(signature))
    };

    if !chain.node().behaviour.keeps_blocks {
        validation::block(&chain, block, xmss).await?;
    }
    Ok(StatusCode::OK)
}

pub(super) async fn publish_blinded(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let preset = chain.state().spec().preset;
    if version(&headers)? >= Fork::Gloas {
        return Err(ErrorReply::bad_request("since gloas no block is blinded"));
    }
    validation::blinded_block(&chain, read(preset, true, &headers, &body)?).await?;
    Ok(StatusCode::OK)
}

fn to_json(proposal: &Proposal, value: &Value) -> Result<Response, ErrorReply> {
    let contents = raw(proposal)?;
    let response = Produced {
        version: proposal.fork().name(),
        execution_payload_blinded: proposal.blinded(),
        execution_payload_value: &value.payload,
        consensus_block_value: &value.consensus,
        execution_payload_source: source(proposal),
        data: &contents,
    };
    Ok(axum::Json(response).into_response())
}

fn raw(proposal: &Proposal) -> Result<Box<RawValue>, ErrorReply> {
    let invalid = |why: String| ErrorReply::bad_request(why);
    let contents = String::from_utf8(proposal.to_json()).map_err(|why| invalid(why.to_string()))?;
    RawValue::from_string(contents).map_err(|why| invalid(why.to_string()))
}

fn source(proposal: &Proposal) -> &'static str {
    if proposal.blinded() { "builder" } else { "engine" }
}

#[derive(serde::Serialize)]
struct Produced<'a> {
    version: &'a str,
    execution_payload_blinded: bool,
    execution_payload_value: &'a str,
    consensus_block_value: &'a str,
    execution_payload_source: &'a str,
    data: &'a RawValue,
}

#[derive(serde::Serialize)]
struct ProducedApart<'a> {
    version: &'a str,
    consensus_block_value: &'a str,
    execution_payload_value: &'a str,
    execution_payload_included: bool,
    data: &'a RawValue,
}

fn read(
    preset: Preset,
    blinded: bool,
    headers: &HeaderMap,
    body: &Bytes,
) -> Result<SignedProposal, ErrorReply> {
    let fork = version(headers)?;
    let signed = if is_ssz(headers) {
        SignedProposal::from_ssz(preset, fork, blinded, body)
    } else {
        SignedProposal::from_json(preset, fork, blinded, body)
    };
    signed.map_err(|why| ErrorReply::bad_request(format!("invalid block: {why}")))
}
