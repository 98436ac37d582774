//! A mock execution client for the local test cluster of `phalanx rehearsal`. It serves only the JSON-RPC methods that Phalanx calls.

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use cluster::network::REHEARSAL;
use eth::Hash32;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use threshold_xmss::registration;

use super::Api;
use super::reply::{ErrorReply, json_body, read_json};
use crate::state::ChainState;
use crate::transaction::request_fee_wei;

#[derive(Deserialize)]
struct Call {
    id: Value,
    method: String,
    #[serde(default)]
    params: Value,
}

#[derive(serde::Serialize)]
struct CallError {
    code: i32,
    message: &'static str,
}

const UNKNOWN_METHOD: CallError = CallError { code: -32_601, message: "the rehearsal lacks this method" };
const INVALID_PARAMETERS: CallError = CallError { code: -32_602, message: "invalid parameters" };
const UNKNOWN_BLOCK: CallError = CallError { code: -32_001, message: "unknown block" };

pub(super) async fn call(State(chain): Api, body: Bytes) -> Result<Response, ErrorReply> {
    let Call { id, method, params } = read_json(&body)?;
    let response = match result(&chain.state(), &method, &params) {
        Ok(result) => json!({ "jsonrpc": "2.0", "id": id, "result": result }),
        Err(error) => json!({ "jsonrpc": "2.0", "id": id, "error": error }),
    };
    Ok(json_body(response))
}

fn result(state: &ChainState, method: &str, params: &Value) -> Result<Value, CallError> {
    Ok(match method {
        "web3_clientVersion" => json!("rehearsal"),
        "eth_chainId" => quantity(REHEARSAL.chain_id.into()),
        "eth_syncing" => json!(false),
        "eth_getBalance" => {
            let balance = state.balance_wei(read(&params[0])?, named_payload(state, &params[1])?);
            quantity(balance.ok_or(UNKNOWN_BLOCK)?)
        }
        // The payloads have only builders' transactions, so no fee recipient has ever sent one.
        "eth_getTransactionCount" => quantity(0),
        // Any code will do: the chain handles these contracts' calls itself.
        "eth_getCode" if [registration::CONTRACT, registration::VERIFIER].contains(&read(&params[0])?) => {
            json!("0x00")
        }
        "eth_getCode" => json!("0x"),
        "eth_getTransactionReceipt" => match state.payload_with(read(&params[0])?) {
            Some(payload) => json!({ "status": quantity(1), "blockHash": payload }),
            None => Value::Null,
        },
        "eth_call" => match request_fee_wei(read(&params[0]["to"])?) {
            Some(fee) => json!(format!("0x{fee:064x}")),
            None => json!("0x"),
        },
        _ => return Err(UNKNOWN_METHOD),
    })
}

/// Returns the hash of the payload that a JSON-RPC block parameter refers to. The parameter is `latest`, a hash, or an EIP-1898 object.
fn named_payload(state: &ChainState, parameter: &Value) -> Result<Hash32, CallError> {
    if parameter == "latest" {
        return Ok(state.latest_payload());
    }
    read(parameter.get("blockHash").unwrap_or(parameter))
}

fn read<T: DeserializeOwned>(parameter: &Value) -> Result<T, CallError> {
    T::deserialize(parameter).map_err(|_| INVALID_PARAMETERS)
}

fn quantity(number: u128) -> Value {
    json!(format!("{number:#x}"))
}
