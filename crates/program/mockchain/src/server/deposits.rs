//! Handlers for the beacon state's pending deposits, withdrawals and consolidations. Also has the routes outside the Beacon API that the
//! local test cluster of `phalanx rehearsal` uses, such as for making deposits.

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde_json::json;

use super::reply::{ErrorReply, consensus_version, data, json_body, read_json};
use super::states::find_state;
use super::{Api, Served};
use crate::transaction::{Call, Transaction};
use crate::validation;

pub(super) async fn pending(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let deposits = chain.state().pending_deposits().to_vec();
    queue(&chain, &id, deposits)
}

pub(super) async fn withdrawals(State(chain): Api, Path(id): Path<String>) -> Result<Response, ErrorReply> {
    let withdrawals = chain.state().requests().withdrawals.clone();
    queue(&chain, &id, withdrawals)
}

pub(super) async fn pq_registrations(
    State(chain): Api,
    Path(id): Path<String>,
) -> Result<Response, ErrorReply> {
    let registrations = chain.state().requests().pq_registrations.clone();
    queue(&chain, &id, registrations)
}

pub(super) async fn consolidations(
    State(chain): Api,
    Path(id): Path<String>,
) -> Result<Response, ErrorReply> {
    let consolidations = chain.state().requests().consolidations.clone();
    queue(&chain, &id, consolidations)
}

fn queue(chain: &Served, id: &str, entries: impl Serialize) -> Result<Response, ErrorReply> {
    let fork = {
        let state = chain.state();
        state.fork_of(find_state(chain, &state, id)?.header.slot)
    };
    let response =
        json!({ "version": fork, "execution_optimistic": false, "finalized": false, "data": entries });
    Ok((consensus_version(fork), json_body(response)).into_response())
}

pub(super) async fn deposit(State(chain): Api, body: Bytes) -> Result<Response, ErrorReply> {
    let top_ups = validation::deposits(&chain, read_json(&body)?).await?;
    Ok(data(json!({ "top_ups": top_ups })))
}

/// Executes a transaction that a user would send from their wallet: a deposit, a withdrawal request or a consolidation request. Stands in
/// for the execution layer.
pub(super) async fn transaction(State(chain): Api, body: Bytes) -> Result<Response, ErrorReply> {
    let now_ns = chain.now_ns();
    match read_json::<Transaction>(&body)?.call()? {
        Call::Deposit(deposit) => drop(validation::deposits(&chain, vec![deposit]).await?),
        Call::Withdrawal { from, validator, gwei } => {
            chain.state().request_withdrawal(now_ns, from, validator, gwei)?
        }
        Call::Consolidation { from, source, target } => {
            chain.state().request_consolidation(now_ns, from, source, target)?
        }
        Call::PqRegistration { from, validator, pq_data, sweep_threshold } => {
            chain.state().register_pq_key(now_ns, from, validator, (pq_data, sweep_threshold))?
        }
    }
    Ok(data(()))
}

/// Slashes the validator with the posted index, as if another signer had misused its key.
pub(super) async fn slashing(State(chain): Api, body: Bytes) -> Result<Response, ErrorReply> {
    let event = chain.state().slash(read_json(&body)?, chain.now_ns())?;
    chain.publish(vec![event]);
    Ok(data(()))
}

pub(super) async fn verdict(State(chain): Api) -> Response {
    let verdict = chain.state().verdict(chain.now_ns());
    data(verdict)
}
