//! Handlers for the Beacon API's `node` routes: version, sync status, health and peers.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use serde_json::json;

use super::Api;
use super::reply::{ErrorReply, data, json_body};
use crate::clients::Habit;
use crate::fault::View;

pub(super) async fn version(State(chain): Api) -> Response {
    let own = concat!("phalanx-devnet/", env!("CARGO_PKG_VERSION"));
    data(json!({ "version": chain.node().clients.map_or(own.to_owned(), |clients| clients.user_agent()) }))
}

pub(super) async fn version_v2(State(chain): Api) -> Result<Response, ErrorReply> {
    let node = chain.node();
    let clients = node.clients.filter(|_| !node.behaviour.is_v1_only);
    let missing = || ErrorReply::not_found("this beacon node has only the first version of this request");
    Ok(data(clients.ok_or_else(missing)?.to_json()))
}

pub(super) async fn syncing(State(chain): Api) -> Response {
    let (state, node) = (chain.state(), chain.node());
    let head = state.head_at(&node, chain.now_ns()).header.slot;
    let is_stale = matches!(node.behaviour.view, View::Frozen(_)) && !node.behaviour.is_syncing;
    let loads_old_blocks = node.has(Habit::LoadsOldBlocks) && !node.behaviour.is_syncing;
    let distance =
        if is_stale || loads_old_blocks { 0 } else { state.slot_at(chain.now_ns()).0.saturating_sub(head.0) };
    data(json!({
        "head_slot": head,
        "sync_distance": distance.to_string(),
        "is_syncing": node.behaviour.is_syncing || loads_old_blocks,
        "is_optimistic": node.behaviour.is_optimistic,
        "el_offline": false,
    }))
}

pub(super) async fn health(State(chain): Api) -> StatusCode {
    let behaviour = chain.node().behaviour;
    if behaviour.is_syncing || behaviour.is_optimistic { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK }
}

/// Returns an empty node identity, because the chain has no p2p network.
pub(super) async fn identity() -> Response {
    data(json!({
        "peer_id": "",
        "enr": "",
        "p2p_addresses": [],
        "discovery_addresses": [],
        "metadata": { "seq_number": "0", "attnets": "0x0000000000000000", "syncnets": "0x00" },
    }))
}

pub(super) async fn peers() -> Response {
    json_body(json!({ "data": [], "meta": { "count": 0 } }))
}

/// Reports one connected peer, because clients treat a beacon node without peers as disconnected.
pub(super) async fn peer_count() -> Response {
    data(json!({ "disconnected": "0", "connecting": "0", "connected": "1", "disconnecting": "0" }))
}
