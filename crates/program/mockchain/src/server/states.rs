//! Handlers for the Beacon API's state routes, limited to the parts of a state that this chain keeps.

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::response::Response;
use eth::{Address, DomainType, Epoch, FAR_FUTURE_EPOCH, Fork, Slot};
use serde::Deserialize;
use serde_json::{Value, json};

use super::blocks::find;
use super::reply::{ErrorReply, read_json, state_data};
use super::{Api, Served};
use crate::builders::Builder;
use crate::schedule::SyncCommittee;
use crate::state::ChainState;
use crate::tree::{Block, Tree};

pub(super) async fn root(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let block = find_state(&chain, &state, &id)?;
    Ok(state_data(json!({ "root": block.header.state_root })))
}

pub(super) async fn fork(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let epoch = state.spec().epoch_of(find_state(&chain, &state, &id)?.header.slot);
    Ok(state_data(state.spec().fork_versions(DomainType::BeaconAttester, epoch)))
}

pub(super) async fn finality_checkpoints(
    State(chain): Api,
    Path(id): Path<String>,
) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let finality = find_state(&chain, &state, &id)?.finality;
    Ok(state_data(json!({
        "previous_justified": finality.previous_justified,
        "current_justified": finality.current_justified,
        "finalized": finality.finalized,
    })))
}

/// The filters in a request for builders. An empty list matches all builders.
#[derive(Default, Deserialize)]
#[serde(default)]
struct BuilderFilter {
    ids: Vec<String>,
    statuses: Vec<String>,
}

/// Lists the builders that match the filter. From Gloas on, all of this chain's builders are active, with a constant stake of 1,000 ETH.
pub(super) async fn builders(
    State(chain): Api,
    Path(id): Path<String>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let filter = if body.is_empty() { BuilderFilter::default() } else { read_json(&body)? };
    let state = chain.state();
    if state.fork_of(find_state(&chain, &state, &id)?.header.slot) < Fork::Gloas {
        return Err(ErrorReply::bad_request("a state before Gloas has no builders"));
    }
    let passes = |list: &[String], value: &str| {
        list.is_empty() || list.iter().any(|item| item.eq_ignore_ascii_case(value))
    };
    let mut entries = Vec::new();
    for builder in Builder::ALL {
        let index = builder.index().to_string();
        let key = builder.key().to_string();
        if passes(&filter.statuses, "active") && (passes(&filter.ids, &index) || passes(&filter.ids, &key)) {
            let fields = json!({
                "pubkey": key, "version": "0", "execution_address": Address::ZERO, "balance": "1000000000000",
                "deposit_epoch": "0", "withdrawable_epoch": FAR_FUTURE_EPOCH,
            });
            entries.push(json!({ "index": index, "status": "active", "builder": fields }));
        }
    }
    Ok(state_data(entries))
}

#[derive(Deserialize)]
pub(super) struct CommitteesQuery {
    epoch: Option<Epoch>,
}

/// Returns the attestation committees of the requested epoch, which defaults to the current one.
pub(super) async fn committees(
    State(chain): Api,
    Path(id): Path<String>,
    Query(query): Query<CommitteesQuery>,
) -> Result<Response, ErrorReply> {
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

pub(super) async fn sync_committees(
    State(chain): Api,
    Path(id): Path<String>,
    Query(query): Query<CommitteesQuery>,
) -> Result<Response, ErrorReply> {
    let state = chain.state();
    find_state(&chain, &state, &id)?;
    let now_ns = chain.now_ns();
    let epoch = query.epoch.unwrap_or_else(|| state.epoch_at(now_ns));
    state.sync_duties(now_ns, epoch, &[])?;
    let committee = state.schedule().sync_committee(epoch);
    let parts: Vec<_> = SyncCommittee::subcommittees().map(|part| committee.subcommittee(part)).collect();
    Ok(state_data(json!({ "validators": committee.positions(), "validator_aggregates": parts })))
}

/// Resolves a state ID, which is a block ID or a state root, to the state's block.
pub(super) fn find_state<'a>(
    chain: &Served,
    state: &'a ChainState,
    id: &str,
) -> Result<&'a Block, ErrorReply> {
    match find(chain, state, id) {
        Err(error) => by_state_root(state.tree(), id).ok_or(error),
        found => found,
    }
}

fn by_state_root<'a>(tree: &'a Tree, id: &str) -> Option<&'a Block> {
    let root = id.parse().ok()?;
    tree.branch(&tree.head().root, Epoch(0)).find(|block| block.header.state_root == root)
}
