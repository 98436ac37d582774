//! Handlers for validator queries. The validator client sends and receives share keys, while the beacon node sees group keys.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::http::uri::Uri;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::request::{Query, json, media_type, plain_id, whole};
use super::{ApiError, App, Backend};
use crate::api::{LIST_BODY_MAX, MediaType};
use crate::client::{Limits, ValidatorList, ValidatorQuery};
use crate::error::{Error, Problem};

#[derive(Deserialize)]
struct ValidatorsRequest {
    #[serde(default)]
    ids: Option<Vec<String>>,
    #[serde(default)]
    statuses: Option<Vec<String>>,
}

/// Handles `GET /eth/v1/beacon/states/{state}/validators?id=…`, by fetching the matching validators from the beacon node.
///
/// A validator client knows each validator by the public key of this node's key share. Those keys are translated to the validators' real
/// keys in the request, and back in the response.
pub(crate) async fn by_query<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(state): Path<String>,
    uri: Uri,
) -> Result<Json<ValidatorList<Box<RawValue>>>, ApiError> {
    let query = Query::of(&uri);
    app.validators(&state, &query.list("id"), query.list("status")).await
}

/// `POST /eth/v1/beacon/states/{state}/validators`
pub(crate) async fn by_body<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(state): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<ValidatorList<Box<RawValue>>>, ApiError> {
    media_type(&headers, &[MediaType::Json])?;
    let body = whole(body, LIST_BODY_MAX, app.config.body_timeout).await?;
    let ValidatorsRequest { ids, statuses } = json(&body)?;
    app.validators(&state, &ids.unwrap_or_default(), statuses.unwrap_or_default()).await
}

/// Handles `GET /eth/v1/beacon/states/{state}/validators/{id}`, by fetching that validator from the beacon node.
///
/// `id` is a validator index, a validator's public key, or the public key of this node's key share. For a validator of this cluster, the
/// response shows the share's key, unless `id` was the validator's own key.
pub(crate) async fn one<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path((state, id)): Path<(String, String)>,
) -> Result<Json<Box<RawValue>>, ApiError> {
    let ids = std::slice::from_ref(&id);
    app.shares.refuse_other_nodes_shares(ids)?;
    let requested = app.shares.requested_groups(ids);
    let wanted = app.shares.to_group_id(plain_id(&id, "validator id")?);
    let mut response = app.client.validator_json(plain_id(&state, "state id")?, &wanted).await?;
    app.shares.use_share_keys(&mut response, &["data", "validator", "pubkey"], &requested);
    Ok(Json(response))
}

impl<B: Backend> App<B> {
    async fn validators(
        &self,
        state: &str,
        ids: &[String],
        statuses: Vec<String>,
    ) -> Result<Json<ValidatorList<Box<RawValue>>>, ApiError> {
        let state = plain_id(state, "state id")?.to_owned();
        self.shares.refuse_other_nodes_shares(ids)?;
        let requested = self.shares.requested_groups(ids);
        let wanted = ValidatorQuery {
            state,
            ids: ids.iter().map(|id| self.shares.to_group_id(id)).collect(),
            statuses,
        };
        let mut listed: ValidatorList<Box<RawValue>> =
            self.client.validators(&wanted).await.map_err(explain_size)?;
        for entry in &mut listed.data {
            self.shares.use_share_keys(entry, &["validator", "pubkey"], &requested);
        }
        Ok(Json(listed))
    }
}

/// Converts an error, and advises requesting fewer validators if the response was too large. A public network's full validator registry
/// exceeds the size limit.
fn explain_size(error: Error) -> ApiError {
    let too_large = |problem: &Problem| matches!(problem, Problem::TooLarge { limit: Limits::VALIDATORS });
    match &error {
        Error::Failed { failures, .. } if failures.iter().any(|failure| too_large(&failure.problem)) => {
            ApiError::bad_request(
                "the response would be too large: request fewer validators at a time, by id",
            )
        }
        _ => error.into(),
    }
}
