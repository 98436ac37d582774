//! The mock chain's Beacon API handlers for validator duties and validator liveness.

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use eth::{Epoch, Fork, Root, ValidatorIndex};
use serde::Serialize;
use serde_json::{Value, json};

use super::reply::{ErrorReply, data, json_body, read_json};
use super::{Api, Served};
use crate::fault::View;
use crate::state::ChainState;

pub(super) async fn attester(
    State(chain): Api,
    Path(epoch): Path<Epoch>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let validators: Vec<ValidatorIndex> = read_json(&body)?;
    let state = chain.state();
    let duties = state.attester_duties(chain.now_ns(), epoch, &validators)?;
    Ok(response(dependent_root(&chain, &state, epoch), duties))
}

pub(super) async fn proposer(State(chain): Api, Path(epoch): Path<Epoch>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let duties = state.proposer_duties(chain.now_ns(), epoch)?;
    let head = state.head_at(&chain.node(), chain.now_ns());
    Ok(response(state.proposer_dependent_root(&head.root, epoch), duties))
}

pub(super) async fn proposer_v2(State(chain): Api, Path(epoch): Path<Epoch>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let duties = state.proposer_duties(chain.now_ns(), epoch)?;
    Ok(response(dependent_root(&chain, &state, epoch), duties))
}

pub(super) async fn sync(
    State(chain): Api,
    Path(epoch): Path<Epoch>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let validators: Vec<ValidatorIndex> = read_json(&body)?;
    let duties = chain.state().sync_duties(chain.now_ns(), epoch, &validators)?;
    Ok(json_body(json!({ "execution_optimistic": false, "data": duties })))
}

/// Handles a request for the given validators' payload timeliness committee duties in `epoch`. Rejects an epoch before Gloas.
pub(super) async fn payload_committee(
    State(chain): Api,
    Path(epoch): Path<Epoch>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let validators: Vec<ValidatorIndex> = read_json(&body)?;
    let state = chain.state();
    if state.spec().fork_at(epoch) < Fork::Gloas {
        return Err(ErrorReply::bad_request(format!("epoch {epoch} has no payload committees")));
    }
    let duties = state.payload_committee_duties(chain.now_ns(), epoch, &validators)?;
    Ok(response(dependent_root(&chain, &state, epoch), duties))
}

pub(super) async fn liveness(
    State(chain): Api,
    Path(epoch): Path<Epoch>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let validators: Vec<ValidatorIndex> = read_json(&body)?;
    let live = chain.state().liveness(chain.now_ns(), epoch, &validators)?;
    let say = |(index, is_live): (&ValidatorIndex, bool)| json!({ "index": index, "is_live": is_live });
    Ok(data(validators.iter().zip(live).map(say).collect::<Vec<Value>>()))
}

/// Returns the dependent root that this mock beacon node reports with the duties of `epoch`.
///
/// If the mock simulates being stuck or forked, the root is derived from its own head. The duties themselves still come from the canonical
/// chain.
fn dependent_root(chain: &Served, state: &ChainState, epoch: Epoch) -> Root {
    let node = chain.node();
    if node.behaviour.view == View::Current {
        return state.attester_dependent_root(epoch);
    }
    let head = state.head_at(&node, chain.now_ns());
    state.tree().dependent_root_on(&head.root, epoch.0.checked_sub(1).map(Epoch))
}

fn response(dependent_root: Root, duties: impl Serialize) -> Response {
    json_body(json!({ "dependent_root": dependent_root, "execution_optimistic": false, "data": duties }))
}
