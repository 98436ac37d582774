//! Beacon API handlers for attestation, block and sync committee rewards.

use std::collections::BTreeSet;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use eth::{Epoch, ValidatorIndex};
use serde_json::{Value, json};

use super::Api;
use super::blocks::find;
use super::reply::{ErrorReply, read_json, state_data};
use super::validators::find_validator;
use crate::constants::GWEI_PER_ETH;
use crate::state::{ChainState, Participation, proposer_rewards};

pub(super) async fn attestations(
    State(chain): Api,
    Path(epoch): Path<Epoch>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    // The response may be large, so it is built without holding the state lock.
    let (wanted, all) = {
        let state = chain.state();
        let unpaid =
            || ErrorReply::not_found(format!("the rewards of epoch {epoch} are not paid yet, or not kept"));
        (wanted(&state, &body)?, state.participation(epoch).ok_or_else(unpaid)?.to_vec())
    };
    let entry = |key: &str, value: u64, participation: Participation| {
        let [source, target, head] = participation.rewards().map(|gwei| gwei.to_string());
        json!({ key: value.to_string(), "head": head, "target": target, "source": source, "inactivity": "0" })
    };
    let listed = || (0..).zip(&all).filter(|(index, _)| wanted(ValidatorIndex(*index)));
    let total: Vec<Value> = listed().map(|(index, one)| entry("validator_index", index, *one)).collect();
    let balances: BTreeSet<u16> = listed().map(|(_, one)| one.increments).chain(1..=32).collect();
    let ideal =
        |eth: u16| entry("effective_balance", u64::from(eth) * GWEI_PER_ETH, Participation::ideal(eth));
    let ideal: Vec<Value> = balances.into_iter().map(ideal).collect();
    Ok(state_data(json!({ "ideal_rewards": ideal, "total_rewards": total })))
}

pub(super) async fn block(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let block = find(&chain, &state, &id)?;
    let [attestations, sync] = proposer_rewards(block);
    Ok(state_data(json!({
        "proposer_index": block.header.proposer_index,
        "total": (attestations + sync).to_string(),
        "attestations": attestations.to_string(),
        "sync_aggregate": sync.to_string(),
        "proposer_slashings": "0",
        "attester_slashings": "0",
    })))
}

pub(super) async fn sync_committee(
    State(chain): Api,
    Path(id): Path<String>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let state = chain.state();
    let wanted = wanted(&state, &body)?;
    let rewards = state.sync_rewards(find(&chain, &state, &id)?).into_iter().filter(|(one, _)| wanted(*one));
    let entry = |(member, gwei): (ValidatorIndex, i64)| json!({ "validator_index": member, "reward": gwei.to_string() });
    Ok(state_data(rewards.map(entry).collect::<Vec<Value>>()))
}

/// Returns a filter for the validators that the request lists. An empty list selects all validators.
fn wanted(state: &ChainState, body: &Bytes) -> Result<impl Fn(ValidatorIndex) -> bool + use<>, ErrorReply> {
    let ids: Vec<String> = if body.is_empty() { Vec::new() } else { read_json(body)? };
    let find = |id: &String| {
        let known = find_validator(state, id)?.filter(|index| state.stake(*index).is_some());
        known.ok_or_else(|| ErrorReply::bad_request(format!("no validator {id}")))
    };
    let named = ids.iter().map(find).collect::<Result<BTreeSet<_>, _>>()?;
    Ok(move |validator| named.is_empty() || named.contains(&validator))
}
