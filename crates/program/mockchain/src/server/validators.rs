//! Beacon API handlers that look up validators.

use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::response::Response;
use eth::{Epoch, FAR_FUTURE_EPOCH, ValidatorIndex};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Api;
use super::reply::{ErrorReply, read_json, state_data};
use super::states::find_state;
use crate::state::ChainState;

/// Lists validators. The query gives the `id` and `status` filters as comma-separated lists or as repeated parameters.
pub(super) async fn validators(
    State(chain): Api,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, ErrorReply> {
    let query = query.unwrap_or_default();
    let values = |wanted: &str| -> Vec<String> {
        let pairs = url::form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| name == wanted);
        pairs.flat_map(|(_, values)| values.split(',').map(str::to_owned).collect::<Vec<_>>()).collect()
    };
    let state = chain.state();
    find_state(&chain, &state, &id)?;
    list(&state, chain.now_ns(), &values("id"), &values("status"))
}

#[derive(Deserialize)]
struct ValidatorsBody {
    #[serde(default)]
    ids: Option<Vec<String>>,
    #[serde(default)]
    statuses: Option<Vec<String>>,
}

pub(super) async fn validators_by_body(
    State(chain): Api,
    Path(id): Path<String>,
    body: Bytes,
) -> Result<Response, ErrorReply> {
    let filter: ValidatorsBody = read_json(&body)?;
    let state = chain.state();
    find_state(&chain, &state, &id)?;
    list(&state, chain.now_ns(), &filter.ids.unwrap_or_default(), &filter.statuses.unwrap_or_default())
}

pub(super) async fn validator(
    State(chain): Api,
    Path((id, validator)): Path<(String, String)>,
) -> Result<Response, ErrorReply> {
    let state = chain.state();
    find_state(&chain, &state, &id)?;
    let epoch = state.epoch_at(chain.now_ns());
    let found = find_validator(&state, &validator)?.and_then(|index| describe(&state, epoch, index));
    found.map(state_data).ok_or_else(|| ErrorReply::not_found(format!("no validator {validator}")))
}

/// Lists the validators that match the filters, or all validators if there are no filters. Unknown validators are omitted.
fn list(
    state: &ChainState,
    now_ns: i64,
    ids: &[String],
    statuses: &[String],
) -> Result<Response, ErrorReply> {
    let epoch = state.epoch_at(now_ns);
    let indices: Vec<ValidatorIndex> = match ids {
        [] => (0..state.validator_count()).map(ValidatorIndex).collect(),
        ids => {
            let found = ids.iter().map(|id| find_validator(state, id)).collect::<Result<Vec<_>, _>>()?;
            found.into_iter().flatten().collect()
        }
    };
    let wanted = |index: &ValidatorIndex| {
        let status = state.status(*index, epoch).unwrap_or_default();
        statuses.is_empty() || statuses.iter().any(|filter| covers(filter, status))
    };
    let validators = indices.into_iter().filter(wanted).filter_map(|index| describe(state, epoch, index));
    Ok(state_data(validators.collect::<Vec<Value>>()))
}

/// Whether a status filter matches `status`. A general filter such as `active` matches every status with that prefix.
fn covers(filter: &str, status: &str) -> bool {
    let rest = status.strip_prefix(filter);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
}

pub(super) fn find_validator(state: &ChainState, id: &str) -> Result<Option<ValidatorIndex>, ErrorReply> {
    if id.starts_with("0x") {
        let pubkey =
            state.parse_key(id).map_err(|why| ErrorReply::bad_request(format!("validator {id}: {why}")))?;
        return Ok(state.index(&pubkey));
    }
    id.parse().map(Some).map_err(|_| ErrorReply::bad_request(format!("{id} names no validator")))
}

fn describe(state: &ChainState, epoch: Epoch, index: ValidatorIndex) -> Option<Value> {
    let stake = state.stake(index)?;
    let shown = |epoch: Option<Epoch>| epoch.unwrap_or(FAR_FUTURE_EPOCH);
    let mut described = json!({
        "index": index,
        "balance": stake.balance.to_string(),
        "status": state.status(index, epoch)?,
        "validator": {
            "pubkey": state.pubkey(index)?,
            "withdrawal_credentials": stake.credentials,
            "effective_balance": stake.effective.to_string(),
            "slashed": stake.slashed_in.is_some(),
            "activation_eligibility_epoch": shown(stake.eligible),
            "activation_epoch": shown(state.schedule().activation_epoch(index)),
            "exit_epoch": shown(state.schedule().exit_epoch(index)),
            "withdrawable_epoch": shown(state.withdrawable_epoch(index)),
        },
    });

    if let Some(key) = state.pubkey(index)?.xmss().filter(|_| state.has_crossed_izar()) {
        let record = described["validator"].as_object_mut()?;
        let vrf_root = state.pq_key(index).map_or([0; 40], |(_, root)| root.0);
        let (version, eth) = if stake.compounds() { ("2", 2048) } else { ("1", 32) };

        record.remove("withdrawal_credentials");
        let fields = [
            ("pubkey", json!(key)),
            ("vrf_root", json!(eth::Bytes40(vrf_root))),
            ("version", json!(version)),
            ("execution_address", json!(cluster::withdrawal_address(&stake.credentials).unwrap_or_default())),
            ("max_effective_balance", json!((eth * crate::constants::GWEI_PER_ETH).to_string())),
        ];
        record.extend(fields.map(|(name, value)| (name.to_owned(), value)));
    }
    Some(described)
}
