//! Asks the chain of a rehearsal, which runs in another process.

use std::net::SocketAddr;
use std::time::Duration;

use eth::DepositData;
use mockchain::{Transaction, Verdict};
use reqwest::{Client, RequestBuilder, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Error;

/// Longest wait for an answer: the chain verifies thousands of signatures first.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Longest answer. It may list the exits of all validators.
const MAX_BYTES: usize = 16 << 20;

/// Has the chain queue all deposits or none. Returns how many of them add to an earlier deposit.
///
/// # Errors
/// [`Error::Rehearsal`]: no such chain answers, or it refuses a deposit.
pub async fn deposit(chain: SocketAddr, deposits: &[DepositData]) -> Result<u64, Error> {
    let request = |client: Client| client.post(format!("http://{chain}/rehearsal/deposits")).json(deposits);
    let response: Value = send_request(chain, request).await?;
    Ok(response["top_ups"].as_u64().unwrap_or_default())
}

/// Has the chain carry out a transaction.
///
/// # Errors
/// [`Error::Rehearsal`]: no such chain answers, or it refuses the transaction.
pub async fn send(chain: SocketAddr, transaction: &Transaction) -> Result<(), Error> {
    send_request(chain, |client| {
        client.post(format!("http://{chain}/rehearsal/transaction")).json(transaction)
    })
    .await
}

/// Has the chain's next block slash the validator with this index.
///
/// # Errors
/// [`Error::Rehearsal`]: no such chain answers, or it has no such active validator.
pub async fn slash(chain: SocketAddr, validator: u64) -> Result<(), Error> {
    let validator = eth::ValidatorIndex(validator);
    send_request(chain, |client| client.post(format!("http://{chain}/rehearsal/slashing")).json(&validator))
        .await
}

/// What the chain has seen so far.
///
/// # Errors
/// [`Error::Rehearsal`]: no such chain answers.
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
