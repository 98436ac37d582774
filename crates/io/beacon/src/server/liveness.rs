//! Serves liveness queries, which validator clients make before they sign in order to detect a second instance (doppelganger protection).
//!
//! The cluster's own validators are always live, because the other nodes sign for them. A restarted validator client would mistake its own
//! cluster for a second instance, and stop signing or exit. So this node reports them as not live, and relies on its slashing protection
//! database to prevent double signing. For other validators, it returns the beacon node's response.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use eth::{Epoch, ValidatorIndex};
use tokio::sync::Mutex;

use super::request::{json, media_type, parse, whole};
use super::{ApiError, App, Backend};
use crate::api::{Data, LIST_BODY_MAX, MediaType};
use crate::client::Liveness;

/// The minimum interval between lookups of validators that are not on chain yet.
const RETRY_AFTER: Duration = Duration::from_secs(12);

/// A cache of the indices of the cluster's validators that are on chain. An index never changes.
#[derive(Default)]
pub(crate) struct ClusterValidators(Mutex<Known>);

#[derive(Default)]
struct Known {
    indices: BTreeSet<ValidatorIndex>,
    requested_at: Option<Instant>,
}

/// `POST /eth/v1/validator/liveness/{epoch}`: reports the cluster's validators as not live, so that they do not trigger the validator
/// client's doppelganger protection. Other validators are looked up at a beacon node.
pub(crate) async fn liveness<B: Backend>(
    State(app): State<Arc<App<B>>>,
    Path(epoch): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Data<Vec<Liveness>>>, ApiError> {
    media_type(&headers, &[MediaType::Json])?;
    let epoch: Epoch = parse(&epoch, "epoch")?;
    let body = whole(body, LIST_BODY_MAX, app.config.body_timeout).await?;
    let requested: Vec<ValidatorIndex> = json(&body)?;
    let members = app.members().await?;
    let (own, others): (Vec<_>, Vec<_>) = requested.iter().partition(|index| members.contains(index));
    let mut is_live = app.liveness_of(epoch, &others).await?;
    is_live.extend(own.into_iter().map(|index| (index, false)));
    let entry = |index| is_live.get(&index).map(|is_live| Liveness { index, is_live: *is_live });
    Ok(Json(Data { data: requested.into_iter().filter_map(entry).collect() }))
}

impl<B: Backend> App<B> {
    async fn liveness_of(
        &self,
        epoch: Epoch,
        indices: &[ValidatorIndex],
    ) -> Result<BTreeMap<ValidatorIndex, bool>, ApiError> {
        if indices.is_empty() {
            return Ok(BTreeMap::new());
        }
        Ok(self.client.liveness(epoch, indices).await?)
    }

    /// Returns the indices of the cluster's validators, querying a beacon node while any are still unknown. If the query fails, returns the
    /// indices found earlier, or an error if there are none.
    async fn members(&self) -> Result<BTreeSet<ValidatorIndex>, ApiError> {
        let mut known = self.members.0.lock().await;
        let recent = known.requested_at.is_some_and(|at| at.elapsed() < RETRY_AFTER);
        if known.indices.len() < self.shares.len() && !recent {
            let keys: Vec<_> = self.shares.groups().map(|group| group.0).collect();
            match self.client.validators_by_pubkey(&keys).await {
                Ok(found) => {
                    known.indices.extend(found.into_iter().map(|validator| validator.index));
                    known.requested_at = Some(Instant::now());
                }
                Err(error) if known.indices.is_empty() => return Err(error.into()),
                Err(error) => tracing::warn!(
                    "Cannot look up the indices of some validators; retrying with the next liveness request: {error}"
                ),
            }
        }
        Ok(known.indices.clone())
    }
}
