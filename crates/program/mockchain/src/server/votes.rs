//! Beacon API handlers for attestations and aggregates.

use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use eth::{CommitteeIndex, Container, Root, SignedAggregateAndProof, SingleAttestation, Slot};
use serde::Deserialize;
use serde_json::json;

use super::Api;
use super::body::{
    Reader, check_version, read_list, read_list_of_preset, validate_each, validate_xmss_list, version,
};
use super::reply::{ErrorReply, consensus_version, data, json_body, ssz, wants_ssz};
use crate::state::{ReceivedAggregate, XmssSigned};

#[derive(Deserialize)]
pub(super) struct AttestationQuery {
    slot: Slot,
    #[serde(default, rename = "committee_index")]
    _committee_index: CommitteeIndex,
}

pub(super) async fn attestation_data(
    State(chain): Api,
    headers: HeaderMap,
    Query(query): Query<AttestationQuery>,
) -> Result<Response, ErrorReply> {
    let (state, now_ns) = (chain.state(), chain.now_ns());
    let vote = state.attestation_data(now_ns, query.slot, state.head_at(&chain.node(), now_ns))?;
    if wants_ssz(&headers) { Ok(ssz(vote.to_ssz())) } else { Ok(data(vote)) }
}

pub(super) async fn publish(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    if !version(&headers)?.has_bls() {
        let split = |eth::izar::SingleAttestation { committee_index, attester_index, data, signature }| {
            let message =
                SingleAttestation { committee_index, attester_index, data, signature: Default::default() };
            (data.slot, XmssSigned { message, signature })
        };
        return validate_xmss_list(&chain, (&headers, &body), split).await;
    }

    let attestations: Vec<SingleAttestation> = read_list(&headers, &body)?;
    check_version(&chain, &headers, attestations.iter().map(|attestation| attestation.data.slot))?;
    if attestations.len() as u64 > chain.state().validator_count() {
        return Err(ErrorReply::bad_request("more attestations than there are validators"));
    }
    validate_each(&chain, attestations).await
}

#[derive(Deserialize)]
pub(super) struct AggregateQuery {
    attestation_data_root: Root,
    slot: Slot,
    committee_index: CommitteeIndex,
}

/// Returns an aggregate of the matching attestations received so far.
pub(super) async fn aggregate(
    State(chain): Api,
    headers: HeaderMap,
    Query(query): Query<AggregateQuery>,
) -> Result<Response, ErrorReply> {
    let AggregateQuery { attestation_data_root, slot, committee_index } = query;
    let fork = chain.state().fork_of(slot);
    let aggregate = chain.state().aggregate(&chain.node(), slot, attestation_data_root, committee_index);
    let aggregate = aggregate.ok_or_else(|| {
        ErrorReply::not_found(format!(
            "no attestation of committee {committee_index} in slot {slot} for that data"
        ))
    })?;
    let body = if wants_ssz(&headers) {
        ssz(aggregate.to_ssz())
    } else {
        json_body(json!({ "version": fork, "data": aggregate }))
    };
    Ok((consensus_version(fork), body).into_response())
}

pub(super) async fn publish_aggregates(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let reader = Reader {
        from_json: SignedAggregateAndProof::from_json,
        from_ssz: SignedAggregateAndProof::from_ssz,
        size: SignedAggregateAndProof::ssz_size,
    };
    let preset = chain.state().spec().preset;
    let aggregates = read_list_of_preset(&headers, &body, preset, reader)?;
    check_version(&chain, &headers, aggregates.iter().map(|signed| signed.data().slot))?;
    validate_each(&chain, aggregates.into_iter().map(ReceivedAggregate::new).collect()).await
}
