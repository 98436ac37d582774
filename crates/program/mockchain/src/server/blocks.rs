//! Beacon API handlers that return blocks, block headers and block roots.

use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use eth::izar::XmssSignature;
use eth::{BeaconBlockHeader, Container as _, DomainType, Fork, SignedProposal};
use serde_json::{Value, json};

use super::reply::{ErrorReply, consensus_version, json_body, state_data};
use super::{Api, Served};
use crate::beacon_node::UNKNOWN_PARENT;
use crate::contents;
use crate::fault::BuildFault;
use crate::state::ChainState;
use crate::tree::Block;

pub(super) async fn root(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let block = find(&chain, &state, &id)?;
    Ok(state_data(json!({ "root": block.root })))
}

pub(super) async fn header(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    // The beacon node believes in the block that it builds on, so that only others can refuse its blocks.
    if chain.node().behaviour.build_fault == Some(BuildFault::UnknownParent)
        && id.parse().ok() == Some(UNKNOWN_PARENT)
    {
        let mut header = header_of(&chain, &state, find(&chain, &state, "head")?);
        header["root"] = json!(UNKNOWN_PARENT);
        return Ok(state_data(header));
    }
    Ok(state_data(header_of(&chain, &state, find(&chain, &state, &id)?)))
}

pub(super) async fn block(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let body = body_of(&chain, &state, &id)?;

    let with_xmss = xmss_signature(&state, body.proposal().header())
        .and_then(|it| body.proposal().clone().sign_with_xmss(it));
    block_response(body.fork(), &with_xmss.map_or_else(|| body.to_json(), |signed| signed.to_json()))
}

pub(super) async fn blinded_block(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let body = body_of(&chain, &state, &id)?;
    if body.fork() >= Fork::Gloas {
        return Err(ErrorReply::bad_request("since gloas no block is blinded"));
    }

    let blinded = contents::blind(body.proposal()).map_err(|why| ErrorReply::bad_request(why.to_string()))?;
    block_response(body.fork(), &blinded.sign(body.signature()).to_json())
}

/// Returns the full block for a block ID. Only recent blocks have a stored body, and the genesis block has none.
fn body_of<'a>(chain: &Served, state: &'a ChainState, id: &str) -> Result<&'a SignedProposal, ErrorReply> {
    let block = find(chain, state, id)?;
    state
        .body(&block.root)
        .ok_or_else(|| ErrorReply::not_found(format!("the body of block {id} is not kept")))
}

fn xmss_signature(state: &ChainState, header: &BeaconBlockHeader) -> Option<XmssSignature> {
    state.xmss_signature(header.proposer_index, (DomainType::BeaconProposer, header.slot), header.root())
}

fn block_response(fork: Fork, json: &[u8]) -> Result<Response, ErrorReply> {
    let contents: Value =
        serde_json::from_slice(json).map_err(|why| ErrorReply::bad_request(why.to_string()))?;
    // Before Gloas the block is in its contents.
    let signed = contents.get("signed_block").unwrap_or(&contents);
    let response = json!({
        "version": fork,
        "execution_optimistic": false,
        "finalized": false,
        "data": signed,
    });
    Ok((consensus_version(fork), json_body(response)).into_response())
}

/// The head's header; filters are not supported.
pub(super) async fn headers(State(chain): Api) -> Response {
    let state = chain.state();
    state_data([header_of(&chain, &state, state.head_at(&chain.node(), chain.now_ns()))])
}

/// Resolves a Beacon API block ID to a block. A slot is looked up on the branch of the beacon node's head.
pub(super) fn find<'a>(chain: &Served, state: &'a ChainState, id: &str) -> Result<&'a Block, ErrorReply> {
    let node = chain.node();
    let (tree, head) = (state.tree(), state.head_at(&node, chain.now_ns()));
    let checkpoint =
        |checkpoint: eth::Checkpoint| tree.ancestor(&head.root, state.spec().first_slot(checkpoint.epoch));
    let block = match id {
        "head" => Some(head),
        "genesis" => return find(chain, state, "0"),
        "finalized" => checkpoint(head.finality.finalized),
        "justified" => checkpoint(head.finality.current_justified),
        root if root.starts_with("0x") => {
            let root = root.parse().map_err(|why| ErrorReply::bad_request(format!("block {id}: {why}")))?;
            tree.any_block(&root)
        }
        slot => {
            let slot = slot.parse().map_err(|_| ErrorReply::bad_request(format!("{id} names no block")))?;
            tree.ancestor(&head.root, slot).filter(|block| block.header.slot == slot)
        }
    };
    block
        .filter(|block| block.header.slot <= head.header.slot && state.follows(&node, &block.root))
        .ok_or_else(|| ErrorReply::not_found(format!("no block {id}")))
}

fn header_of(chain: &Served, state: &ChainState, block: &Block) -> Value {
    let head = state.head_at(&chain.node(), chain.now_ns());
    let canonical = state.tree().is_on_branch(&block.root, &head.root);
    let signature = xmss_signature(state, &block.header).map_or(json!(block.signature), |it| json!(it));
    let header = json!({ "message": block.header, "signature": signature });
    json!({ "root": block.root, "canonical": canonical, "header": header })
}
