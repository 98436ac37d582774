//! Beacon API handlers for the chain's genesis, spec, fork schedule and deposit contract.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use cluster::network::REHEARSAL;
use eth::{Epoch, Spec};
use serde_json::{Value, json};

use super::Api;
use super::reply::data;
use crate::constants::{GWEI_PER_ETH, VALIDATORS_AT_MOST};
use crate::state::ChainState;

/// `MAX_BLOBS_PER_BLOCK_ELECTRA`: the limit without a blob schedule.
const BLOBS_OF_ELECTRA: usize = 9;

pub(super) async fn genesis(State(chain): Api) -> Response {
    data(chain.state().spec().genesis)
}

pub(super) async fn spec(State(chain): Api) -> Response {
    let state = chain.state();
    let mut response = json!(constants(&state));
    let blobs = state.scenario().blobs;
    let beyond_electra = json!([{ "EPOCH": Epoch(0), "MAX_BLOBS_PER_BLOCK": blobs.to_string() }]);
    response["BLOB_SCHEDULE"] = if blobs > BLOBS_OF_ELECTRA { beyond_electra } else { json!([]) };
    data(response)
}

pub(super) async fn fork_schedule(State(chain): Api) -> Response {
    let state = chain.state();
    let forks: Vec<Value> = scheduled_forks(state.spec()).collect();
    data(forks)
}

pub(super) async fn deposit_contract(State(chain): Api) -> Response {
    let spec = constants(&chain.state());
    let value = |key: &str| spec.get(key).cloned().unwrap_or_default();
    data(json!({ "chain_id": value("DEPOSIT_CHAIN_ID"), "address": value("DEPOSIT_CONTRACT_ADDRESS") }))
}

/// Returns the spec constants that the mock beacon node serves.
///
/// These are normally the preset's values, even where the mock chain deviates from them, because validator clients reject any others. Only
/// in the local test cluster of `phalanx rehearsal` does the chain report the values that it really uses.
fn constants(state: &ChainState) -> BTreeMap<String, String> {
    let (mut constants, scenario) = (state.spec().to_api(), state.scenario());
    if scenario.is_rehearsal {
        let (all_validators, all_stakes) =
            (VALIDATORS_AT_MOST as u64, VALIDATORS_AT_MOST as u64 * 2048 * GWEI_PER_ETH);
        let own = [
            ("MAX_SEED_LOOKAHEAD", scenario.exit_lookahead_epochs),
            ("MIN_VALIDATOR_WITHDRAWABILITY_DELAY", scenario.withdrawability_delay()),
            ("MAX_PENDING_DEPOSITS_PER_EPOCH", all_validators),
            // Consolidations get what activations and exits leave of it.
            ("MIN_PER_EPOCH_CHURN_LIMIT_ELECTRA", 2 * all_stakes),
            ("MAX_PER_EPOCH_ACTIVATION_EXIT_CHURN_LIMIT", all_stakes),
            ("MAX_PER_EPOCH_ACTIVATION_CHURN_LIMIT_GLOAS", all_stakes),
            ("CONSOLIDATION_CHURN_LIMIT_QUOTIENT", 1),
        ];
        constants.extend(own.map(|(key, value)| (key.to_owned(), value.to_string())));
    }
    if scenario.has_wallet() {
        constants.extend(
            ["DEPOSIT_CHAIN_ID", "DEPOSIT_NETWORK_ID"]
                .map(|key| (key.to_owned(), REHEARSAL.chain_id.to_string())),
        );
    }
    constants
}

fn scheduled_forks(spec: &Spec) -> impl Iterator<Item = Value> + '_ {
    let scheduled = spec.forks.iter().filter(|fork| fork.epoch != eth::FAR_FUTURE_EPOCH);
    let mut previous = spec.genesis.genesis_fork_version;
    scheduled.map(move |fork| {
        let response =
            json!({ "previous_version": previous, "current_version": fork.version, "epoch": fork.epoch });
        previous = fork.version;
        response
    })
}
