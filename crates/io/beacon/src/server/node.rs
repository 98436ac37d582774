//! Handlers for requests about the chain and the beacon node itself: version, sync status, genesis, spec and head root.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use eth::{Genesis, Root, Spec};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::cached::Cached;
use super::metrics::ServerMetrics;
use super::{ApiError, App, Backend};
use crate::api::{Data, MediaType, Syncing};
use crate::client::json_body;

/// How long the chain's configuration is cached. It changes only when the beacon node is upgraded, and some clients request it three times
/// per slot.
const SPEC_AGE_MAX: Duration = Duration::from_secs(60);

/// Cached responses to the requests that validator clients repeat often.
pub(crate) struct PolledResponses {
    spec: Cached<Bytes>,
    syncing: Cached<Syncing>,
    head_root: Cached<Value>,
}

impl PolledResponses {
    /// Creates the caches. Some clients poll the sync status three times per slot, so it is cached for a third of a slot.
    pub(crate) fn new(spec: &Spec, metrics: &ServerMetrics) -> PolledResponses {
        let third = Duration::from_millis(spec.slot_duration_ms) / 3;
        PolledResponses {
            spec: Cached::stale_on_failure(SPEC_AGE_MAX).counted(metrics.cache("spec")),
            syncing: Cached::new(third).counted(metrics.cache("node_syncing")),
            head_root: Cached::new(Duration::ZERO).counted(metrics.cache("beacon_block_root")),
        }
    }
}

#[derive(Serialize)]
pub(crate) struct Version {
    version: String,
}

/// `GET /eth/v1/node/version`
pub(crate) async fn version<B: Backend>(State(app): State<Arc<App<B>>>) -> Json<Data<Version>> {
    Json(Data { data: Version { version: app.config.version.clone() } })
}

/// `GET /eth/v1/node/syncing`: returns the sync status of the beacon node that serves duty requests.
pub(crate) async fn syncing<B: Backend>(
    State(app): State<Arc<App<B>>>,
) -> Result<Json<Data<Syncing>>, ApiError> {
    let send = || async { Ok(app.client.syncing().await?) };
    Ok(Json(Data { data: app.polled_responses.syncing.get_or(send).await? }))
}

/// `GET /eth/v1/beacon/genesis`
pub(crate) async fn genesis<B: Backend>(
    State(app): State<Arc<App<B>>>,
) -> Result<Json<Data<Genesis>>, ApiError> {
    Ok(Json(Data { data: app.client.genesis().await? }))
}

/// `GET /eth/v1/config/spec`: returns the beacon node's response unchanged, because some clients compare every key and exit on a mismatch.
/// While no beacon node responds, the last response is served.
pub(crate) async fn spec<B: Backend>(State(app): State<Arc<App<B>>>) -> Result<Response, ApiError> {
    let send = || async { Ok(json_body(&app.client.spec_json().await?)) };
    let body = app.polled_responses.spec.get_or(send).await?;
    Ok(([(CONTENT_TYPE, MediaType::Json.as_str())], body).into_response())
}

/// `GET /eth/v1/beacon/blocks/head/root`: returns the root of the block that sync committee members sign. The root in the beacon node's
/// response is replaced with the head that the cluster chooses, unless the response is marked `execution_optimistic`.
///
/// The response is never cached. If a beacon node is slow, the next configured one is queried in parallel.
///
/// Prysm sends one request per validator, all at once. Concurrent requests share one upstream query, because so many queries would slow the
/// beacon node down when it has to produce sync contributions.
pub(crate) async fn head_root<B: Backend>(State(app): State<Arc<App<B>>>) -> Result<Json<Value>, ApiError> {
    let send = || async {
        let mut response = app.client.head_root_json().await?;
        if response["execution_optimistic"] != true
            && let Some(root) = response.pointer_mut("/data/root")
            && let Ok(local) = Root::deserialize(&*root)
        {
            *root = app.backend.current_sync_head(local).await.to_string().into();
        }
        Ok(response)
    };
    Ok(Json(app.polled_responses.head_root.get_or(send).await?))
}
