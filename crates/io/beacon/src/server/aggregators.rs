//! Handlers for the requests that aggregators make ahead of their slot: selection proofs and subnet subscriptions.
//!
//! A partial selection proof does not show whether a validator is an aggregator, so the validator client submits its partial proofs and
//! gets the combined ones back. The client treats a validator that is missing from the response as a non-aggregator. So a malformed item is
//! omitted, and the others are still served.
//!
//! Subscriptions go to all beacon nodes, because the aggregate may be requested from any of them.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use eth::{AggregatorQuery, BeaconCommitteeSelection, SyncCommitteeSelection};

use super::batch::{Kind, plain_json};
use super::request::{media_type, whole};
use super::{ApiError, App, Backend};
use crate::api::{Data, LIST_BODY_MAX, MediaType};

type JsonResult<T> = Result<Json<Data<Vec<T>>>, ApiError>;

const BEACON_COMMITTEE: Kind<BeaconCommitteeSelection> =
    Kind { name: "beacon committee selections", from_json: plain_json, ssz: None };

const SYNC_COMMITTEE: Kind<SyncCommitteeSelection> =
    Kind { name: "sync committee selections", from_json: plain_json, ssz: None };

const QUERIES: Kind<AggregatorQuery> = Kind { name: "aggregator queries", from_json: plain_json, ssz: None };

/// `POST /eth/v1/validator/beacon_committee_selections`: responds once the selection proofs are combined.
pub(crate) async fn beacon_committee_selections<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> JsonResult<BeaconCommitteeSelection> {
    let (_, items) = app.batch(&BEACON_COMMITTEE, &headers, body).await?.readable()?;
    let data = if items.is_empty() { items } else { app.backend.committee_selections(items).await? };
    Ok(Json(Data { data }))
}

/// `POST /eth/v1/validator/sync_committee_selections`: responds once the selection proofs are combined.
pub(crate) async fn sync_committee_selections<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> JsonResult<SyncCommitteeSelection> {
    let (_, items) = app.batch(&SYNC_COMMITTEE, &headers, body).await?.readable()?;
    let data = if items.is_empty() { items } else { app.backend.sync_selections(items).await? };
    Ok(Json(Data { data }))
}

/// `POST /eth/v1/validator/is_aggregator`: tells a validator client which of its validators are aggregators. The route was an early
/// proposal for the Beacon API, with the same purpose as `beacon_committee_selections`.
///
/// Waits until the cluster has combined the partial selection proofs. The response is a JSON array with one boolean per request item,
/// without a `data` wrapper.
pub(crate) async fn is_aggregator<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Vec<bool>>, ApiError> {
    let batch = app.batch(&QUERIES, &headers, body).await?;
    let mut responses = vec![false; batch.submitted];
    let (positions, items) = batch.readable()?;
    let selected = if items.is_empty() { Vec::new() } else { app.backend.are_aggregators(items).await? };
    assert_eq!(selected.len(), positions.len(), "the backend answers every item once");
    for (position, selected) in positions.into_iter().zip(selected) {
        responses[position] = selected;
    }
    Ok(Json(responses))
}

/// `POST /eth/v1/validator/beacon_committee_subscriptions`: passes the validator client's attestation subnet subscriptions on to all beacon
/// nodes.
pub(crate) async fn beacon_committee_subscriptions<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, ApiError> {
    app.subscribe("beacon_committee_subscriptions", &headers, body).await
}

/// `POST /eth/v1/validator/sync_committee_subscriptions`
pub(crate) async fn sync_committee_subscriptions<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<StatusCode, ApiError> {
    app.subscribe("sync_committee_subscriptions", &headers, body).await
}

impl<B> App<B> {
    /// Forwards subscriptions to all beacon nodes, and responds as soon as one has accepted them.
    async fn subscribe(
        &self,
        name: &'static str,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<StatusCode, ApiError> {
        media_type(headers, &[MediaType::Json])?;
        let body = whole(body, LIST_BODY_MAX, self.config.body_timeout).await?;
        self.client.subscribe(name, body).await?;
        Ok(StatusCode::OK)
    }
}
