//! Beacon API handlers for sync committee messages and contributions.

use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use eth::{Root, SignedContributionAndProof, Slot, SubcommitteeIndex, SyncCommitteeMessage};
use serde::Deserialize;

use super::Api;
use super::body::{Reader, read_list, read_list_of_preset, validate_each};
use super::reply::{ErrorReply, data, ssz, wants_ssz};
use crate::state::Contribution;

pub(super) async fn publish(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let messages: Vec<SyncCommitteeMessage> = read_list(&headers, &body)?;
    validate_each(&chain, messages).await
}

#[derive(Deserialize)]
pub(super) struct ContributionQuery {
    slot: Slot,
    subcommittee_index: SubcommitteeIndex,
    beacon_block_root: Root,
}

/// Returns a contribution that aggregates the sync committee messages received so far.
pub(super) async fn contribution(
    State(chain): Api,
    headers: HeaderMap,
    Query(query): Query<ContributionQuery>,
) -> Result<Response, ErrorReply> {
    let ContributionQuery { slot, subcommittee_index, beacon_block_root } = query;
    let contribution =
        chain.state().contribution(&chain.node(), slot, subcommittee_index, beacon_block_root)?;
    let contribution = contribution.ok_or_else(|| {
        ErrorReply::not_found(format!(
            "no message of subcommittee {subcommittee_index} in slot {slot} for that block"
        ))
    })?;
    if wants_ssz(&headers) { Ok(ssz(contribution.to_ssz())) } else { Ok(data(contribution)) }
}

pub(super) async fn publish_contributions(
    State(chain): Api,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, ErrorReply> {
    let preset = chain.state().spec().preset;
    let reader = Reader {
        from_json: SignedContributionAndProof::from_json,
        from_ssz: SignedContributionAndProof::from_ssz,
        size: SignedContributionAndProof::ssz_size,
    };
    let contributions = read_list_of_preset(&headers, &body, preset, reader)?;
    validate_each(&chain, contributions.into_iter().map(Contribution::new).collect()).await
}
