//! A client for the control API of the local test chain that `phalanx rehearsal` runs in another process. It can submit deposits, for
//! example, or have a validator slashed.

use std::net::SocketAddr;
use std::time::Duration;

use eth::DepositData;
use mockchain::{Transaction, Verdict};
use reqwest::{Client, RequestBuilder, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Error;

/// The request timeout. It is long because the chain may verify thousands of signatures before it responds.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum response size. A response may list the exits of all validators.
const MAX_BYTES: usize = 16 << 20;

/// Submits deposits to the local test chain at the address `chain`, which queues either all or none. Returns how many of them are top-ups,
/// for validators that already have a deposit.
///
/// # Errors
/// [`Error::Rehearsal`]: the chain does not respond, or rejects a deposit.
pub async fn deposit(chain: SocketAddr, deposits: &[DepositData]) -> Result<u64, Error> {
    let request = |client: Client| client.post(format!("http://{chain}/rehearsal/deposits")).json(deposits);
    let response: Value = send_request(chain, request).await?;
    Ok(response["top_ups"].as_u64().unwrap_or_default())
}

/// Submits a transaction for the chain to execute.
///
/// # Errors
/// [`Error::Rehearsal`]: the chain does not respond, or rejects the transaction.
pub async fn send(chain: SocketAddr, transaction: &Transaction) -> Result<(), Error> {
    send_request(chain, |client| {
        client.post(format!("http://{chain}/rehearsal/transaction")).json(transaction)
    })
    .await
}

/// Makes the chain slash the validator with this index in its next block.
///
/// # Errors
/// [`Error::Rehearsal`]: the chain does not respond, or has no such active validator.
pub async fn slash(chain: SocketAddr, validator: u64) -> Result<(), Error> {
    let validator = eth::ValidatorIndex(validator);
    send_request(chain, |client| client.post(format!("http://{chain}/rehearsal/slashing")).json(&validator))
        .await
}

/// Fetches a report on the validators' statuses and duties so far from the local test chain of `phalanx rehearsal`, which listens at
/// `chain`.
///
/// # Errors
/// [`Error::Rehearsal`]: the chain does not respond.
pub async fn verdict(chain: SocketAddr) -> Result<Verdict, Error> {
    send_request(chain, |client| client.get(format!("http://{chain}/rehearsal/verdict"))).await
}

async fn send_request<T: DeserializeOwned>(
    chain: SocketAddr,
    request: impl FnOnce(Client) -> RequestBuilder,
) -> Result<T, Error> {
    let absent = |why: &str| {
        Error::Rehearsal(format!(
            "no rehearsal chain is responding at {chain} ({why}): start `phalanx rehearsal chain`, or pass its --address"
        ))
    };
    let failed = |error: reqwest::Error| absent(&https::innermost(&error));
    let client = https::client(None).timeout(TIMEOUT).build().map_err(failed)?;
    let response = request(client).send().await.map_err(failed)?;
    let status = response.status();
    let body = https::read_body(response, MAX_BYTES)
        .await
        .map_err(|_| absent("the response is truncated or too long"))?;
    let mut body: Value = serde_json::from_slice(&body).unwrap_or_default();
    if let Some(why) = body["message"].as_str().filter(|_| status == StatusCode::BAD_REQUEST) {
        return Err(Error::Rehearsal(format!("the chain rejected the request: {why}")));
    }
    let data = body.get_mut("data").map(Value::take).filter(|_| status.is_success());
    data.and_then(|data| serde_json::from_value(data).ok())
        .ok_or_else(|| absent("a different server is running at that address"))
}
