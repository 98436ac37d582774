//! Requests for states, as far as this chain has them.

use axum::extract::{Path, Query, State};
use axum::response::Response;
use eth::{DomainType, Epoch, Slot};
use serde::Deserialize;
use serde_json::{Value, json};

use super::blocks::find;
use super::reply::{Refusal, state_data};
use super::{Api, Served};
use crate::schedule::SyncCommittee;
use crate::state::ChainState;
use crate::tree::{Block, Tree};

pub(super) async fn root(State(chain): Api, Path(id): Path<String>) -> Result<Response, Refusal> {
    let state = chain.state();
    let block = find_state(&chain, &state, &id)?;
    Ok(state_data(json!({ "root": block.header.state_root })))
}

pub(super) async fn fork(State(chain): Api, Path(id): Path<String>) -> Result<Response, Refusal> {
    let state = chain.state();
    let epoch = state.spec().epoch_of(find_state(&chain, &state, &id)?.header.slot);
    Ok(state_data(state.spec().fork_versions(DomainType::BeaconAttester, epoch)))
}

pub(super) async fn finality_checkpoints(
    State(chain): Api,
    Path(id): Path<String>,
) -> Result<Response, Refusal> {
    let state = chain.state();
    let finality = find_state(&chain, &state, &id)?.finality;
    Ok(state_data(json!({
        "previous_justified": finality.previous_justified,
        "current_justified": finality.current_justified,
        "finalized": finality.finalized,
    })))
}

#[derive(Deserialize)]
pub(super) struct CommitteesQuery {
    epoch: Option<Epoch>,
}

/// Responds for the requested epoch, or else for the current one.
pub(super) async fn committees(
    State(chain): Api,
    Path(id): Path<String>,
    Query(query): Query<CommitteesQuery>,
) -> Result<Response, Refusal> {
    let state = chain.state();
    find_state(&chain, &state, &id)?;
    let now_ns = chain.now_ns();
    let epoch = query.epoch.unwrap_or_else(|| state.epoch_at(now_ns));
    state.check_duty_epoch(now_ns, epoch)?;
    let committees = state.schedule().committees(epoch);
    let first = state.spec().first_slot(epoch).0;
    let slots = (first..first + state.spec().slots_per_epoch).map(Slot);
    let places = slots.flat_map(|slot| committees.indices().map(move |index| (slot, index)));
    let describe = |(slot, index)| {
        let members = committees.members(slot, index);
        json!({ "index": index, "slot": slot, "validators": members })
    };
    Ok(state_data(places.map(describe).collect::<Vec<Value>>()))
}

/// Responds for the requested epoch, or else for the current one.
pub(super) async fn sync_committees(
    State(chain): Api,
    Path(id): Path<String>,
    Query(query): Query<CommitteesQuery>,
) -> Result<Response, Refusal> {
    let state = chain.state();
    find_state(&chain, &state, &id)?;
    let now_ns = chain.now_ns();
    let epoch = query.epoch.unwrap_or_else(|| state.epoch_at(now_ns));
    state.sync_duties(now_ns, epoch, &[])?;
    let committee = state.schedule().sync_committee(epoch);
    let parts: Vec<_> = SyncCommittee::subcommittees().map(|part| committee.subcommittee(part)).collect();
    Ok(state_data(json!({ "validators": committee.seats(), "validator_aggregates": parts })))
}

/// The block of a state, found by a block identifier or a state root.
pub(super) fn find_state<'a>(chain: &Served, state: &'a ChainState, id: &str) -> Result<&'a Block, Refusal> {
    match find(chain, state, id) {
        Err(refusal) => by_state_root(state.tree(), id).ok_or(refusal),
        found => found,
    }
}

fn by_state_root<'a>(tree: &'a Tree, id: &str) -> Option<&'a Block> {
    let root = id.parse().ok()?;
    tree.branch(&tree.head().root, Epoch(0)).find(|block| block.header.state_root == root)
}
