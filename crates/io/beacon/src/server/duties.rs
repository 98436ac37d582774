//! Serves the beacon node's duty lists, with the cluster's group keys replaced by this node's share keys. Other validators' keys are
//! unchanged.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use eth::{Epoch, ValidatorIndex};
use serde_json::value::RawValue;

use super::request::{json, media_type, parse, whole};
use super::{ApiError, App, Backend};
use crate::api::{LIST_BODY_MAX, MediaType};
use crate::client::json_body;

type JsonResult = Result<Json<Box<RawValue>>, ApiError>;

/// `POST /eth/v1/validator/duties/attester/{epoch}`
pub(crate) async fn attester<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(epoch): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> JsonResult {
    app.duties_of(&headers, body, "attester_duties", "v1/validator/duties/attester", &epoch).await
}

/// `POST /eth/v1/validator/duties/sync/{epoch}`: returns the beacon node's sync committee duties. The public keys of the cluster's
/// validators are replaced by those of this node's key shares.
pub(crate) async fn sync<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(epoch): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> JsonResult {
    app.duties_of(&headers, body, "sync_committee_duties", "v1/validator/duties/sync", &epoch).await
}

/// `POST /eth/v1/validator/duties/ptc/{epoch}`: the payload timeliness committee.
pub(crate) async fn payload_committee<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(epoch): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> JsonResult {
    app.duties_of(&headers, body, "ptc_duties", "v1/validator/duties/ptc", &epoch).await
}

/// `GET /eth/v1/validator/duties/proposer/{epoch}`: returns the beacon node's proposer duties. The public keys of the cluster's validators
/// are replaced by those of this node's key shares.
pub(crate) async fn proposer<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(epoch): Path<String>,
) -> JsonResult {
    app.duties("proposer_duties", "v1/validator/duties/proposer", &epoch, None).await
}

/// `GET /eth/v2/validator/duties/proposer/{epoch}`: differs from v1 in its dependent root.
pub(crate) async fn proposer_v2<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(epoch): Path<String>,
) -> JsonResult {
    app.duties("proposer_duties", "v2/validator/duties/proposer", &epoch, None).await
}

impl<B: Backend> App<B> {
    async fn duties_of(
        &self,
        headers: &HeaderMap,
        body: Body,
        name: &'static str,
        path: &str,
        epoch: &str,
    ) -> JsonResult {
        media_type(headers, &[MediaType::Json])?;
        let body = whole(body, LIST_BODY_MAX, self.config.body_timeout).await?;
        let mut indices: Vec<ValidatorIndex> = json(&body)?;

        // A client that has both old and new key shares lists each validator twice. Teku would then return each duty twice, and the client
        // would report the second as slashable.
        let mut seen = BTreeSet::new();
        indices.retain(|index| seen.insert(*index));

        self.duties(name, path, epoch, Some(json_body(&indices))).await
    }

    async fn duties(
        &self,
        name: &'static str,
        path: &str,
        epoch: &str,
        body: Option<bytes::Bytes>,
    ) -> JsonResult {
        let epoch: Epoch = parse(epoch, "epoch")?;
        let mut response = self.client.fetch_json(name, format!("/eth/{path}/{epoch}"), body).await?;
        self.shares.use_share_keys(&mut response, &["data", "pubkey"], &BTreeSet::new());
        Ok(Json(response))
    }
}
