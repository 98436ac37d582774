//! Middleware that imitates those quirks of real clients that depend on a request's URL. The sync status and registration handlers
//! implement the other quirks.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use eth::Slot;

use super::blocks::find;
use super::reply::ErrorReply;
use super::{Api, Served};
use crate::clients::Habit;

/// How long a rewards request blocks a mock beacon node that imitates a consensus client with this quirk, in eighths of a slot. The mock
/// serves no other request in that time. Neither this value nor `REPLAY_STEPS` is based on measurements.
const REWARD_STEPS: i64 = 6;
const REPLAY_STEPS: i64 = 32;

pub(super) async fn apply(State(chain): Api, request: Request, next: Next) -> Result<Response, ErrorReply> {
    let (node, path) = (chain.node(), request.uri().path());
    if let Some(rewards) = path.strip_prefix("/eth/v1/beacon/rewards/") {
        begin_rewards(&chain, rewards)?;
    }
    chain.ended.run_until_cancelled(chain.endpoint.until_free()).await;
    let names_committee = request.uri().query().is_some_and(|query| query.contains("committee_index="));
    if node.has(Habit::DemandsCommittee) && path.ends_with("/attestation_data") && !names_committee {
        return Err(ErrorReply::bad_request("the query lacks committee_index"));
    }
    if node.has(Habit::TracksNoLiveness) && path.contains("/liveness/") {
        return Ok((StatusCode::INTERNAL_SERVER_ERROR, "liveness is not tracked").into_response());
    }
    if node.has(Habit::SpoilsEarlySlots)
        && let Some(slot) = slot_to_build(path)
        && chain.endpoint.is_spoiled(slot)
    {
        return Ok(
            (StatusCode::INTERNAL_SERVER_ERROR, "this slot's block was requested too early").into_response()
        );
    }
    let is_left_to_relay = node.has(Habit::LeavesBlocksToRelays) && path.ends_with("/blinded_blocks");
    let response = next.run(request).await;
    Ok(if is_left_to_relay && response.status().is_success() {
        StatusCode::ACCEPTED.into_response()
    } else {
        response
    })
}

/// Returns the slot in the path of a block production request, or `None` for any other path.
fn slot_to_build(path: &str) -> Option<Slot> {
    let (_, slot) = path.split_once("/validator/blocks/")?;
    slot.parse().ok().map(Slot)
}

/// Imitates how the consensus client that this mock beacon node simulates handles a rewards request: it may fail the request, or stay busy
/// for a while. `rewards` is the end of the request path, such as `attestations/7`.
fn begin_rewards(chain: &Served, rewards: &str) -> Result<(), ErrorReply> {
    let (node, state) = (chain.node(), chain.state());
    let (kind, id) = rewards.split_once('/').unwrap_or_default();
    let epoch_of_state = match kind {
        "attestations" if node.has(Habit::LacksAttestationRewards) => {
            return Err(ErrorReply::not_found("there is no such route"));
        }
        "attestations" => id.parse().ok().map(|epoch: u64| epoch.saturating_add(1)),
        _ => find(chain, &state, id).ok().map(|block| state.spec().epoch_of(block.header.slot).0),
    };
    let present = state.spec().epoch_of(chain.endpoint.slot()).0;
    let is_old = epoch_of_state.is_some_and(|epoch| epoch < present.saturating_sub(2));
    if is_old && node.has(Habit::ForgetsOldStates) {
        return Err(ErrorReply::not_found("that state is not in memory"));
    }
    if is_old && node.has(Habit::ReplaysOldStates) {
        chain.endpoint.occupy(REPLAY_STEPS);
    } else if node.has(Habit::ComputesRewardsAlone) {
        chain.endpoint.occupy(REWARD_STEPS);
    }
    Ok(())
}
