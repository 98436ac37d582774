//! Handlers for sync committee messages, contributions, and the aggregators' signed contributions.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::uri::Uri;
use axum::response::Response;
use eth::{SignedContributionAndProof, SyncCommitteeContribution, SyncCommitteeMessage};

use super::batch::{Kind, Ssz, plain_json, plain_ssz};
use super::request::{Query, accepted, named_fork};
use super::{ApiError, App, Backend, encoding};

const MESSAGES: Kind<SyncCommitteeMessage> =
    Kind { name: "sync committee messages", from_json: plain_json, ssz: plain_ssz() };

const CONTRIBUTIONS: Kind<SignedContributionAndProof> = Kind {
    name: "contributions",
    from_json: SignedContributionAndProof::from_json,
    ssz: Some(Ssz {
        item_size: SignedContributionAndProof::ssz_size,
        from_ssz: SignedContributionAndProof::from_ssz,
    }),
};

/// Handles `POST /eth/v1/beacon/pool/sync_committees`, with which a validator client submits its signed sync committee messages. The
/// `Eth-Consensus-Version` header is optional, but must name a supported fork if present.
pub(crate) async fn submit_messages<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    named_fork(&headers)?;
    let batch = app.batch(&MESSAGES, &headers, body).await?;
    Ok(batch.submit(|items| app.backend.submit_sync_messages(items)).await)
}

/// `GET /eth/v1/validator/sync_committee_contribution?slot&subcommittee_index&beacon_block_root`: responds once the cluster has agreed on
/// the contribution.
pub(crate) async fn contribution<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ApiError> {
    let encoding = accepted(&headers)?;
    let query = Query::of(&uri);
    let slot = query.required("slot")?;
    let subcommittee = query.required("subcommittee_index")?;
    let block = query.required("beacon_block_root")?;
    let contribution = app.backend.contribution(slot, subcommittee, block).await?;
    Ok(encoding::plain(encoding, contribution, SyncCommitteeContribution::to_ssz))
}

/// `POST /eth/v1/validator/contribution_and_proofs`. The fork header is optional.
pub(crate) async fn submit_contributions<B: Backend>(
    State(app): State<Arc<App<B>>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    named_fork(&headers)?;
    let batch = app.batch(&CONTRIBUTIONS, &headers, body).await?;
    Ok(batch.submit(|items| app.backend.submit_contributions(items)).await)
}
