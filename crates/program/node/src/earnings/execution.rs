//! Queries the execution node for evidence of a payload's payment: the last transaction's receipt, and the changes to the fee recipients'
//! accounts.

use beacon::api::payment::Payload;
use earnings::{AccountChange, Execution, transaction_hash};
use eth::{Address, Hash32};
use https::execution::{Error, Rpc};
use serde_json::json;

/// Fetches evidence that a payload paid the fee recipients: the receipt of its last transaction, and the change in each recipient's balance
/// and nonce. Either may be enough to prove payment, so if one request fails, the other's result is still returned.
///
/// `vault` is a contract that is known to keep what it receives.
pub(super) async fn evidence(
    node: &Rpc,
    payload: &Payload,
    recipients: &[Address],
    vault: Option<Address>,
) -> Execution {
    let mut execution = Execution::default();
    let Some(last) = payload.transactions.last() else { return execution };
    match has_succeeded(node, last, payload.block_hash).await {
        Ok(has_succeeded) => execution.has_last_succeeded = Some(has_succeeded),
        Err(error) => {
            tracing::warn!(topic = "tracker", %error, "Failed to fetch the receipt of the block's last transaction")
        }
    }
    match account_changes(node, payload, recipients, vault).await {
        Ok(accounts) => execution.accounts = Some(accounts),
        Err(error) => {
            tracing::warn!(topic = "tracker", %error, "Failed to fetch the fee recipient's balance")
        }
    }
    execution
}

async fn has_succeeded(node: &Rpc, transaction: &[u8], block: Hash32) -> Result<bool, Error> {
    let receipt = node.receipt(&transaction_hash(transaction).to_string()).await?;
    // On another branch of the chain the same transaction may have had another result.
    if receipt.block_hash.is_some_and(|hash| !hash.eq_ignore_ascii_case(&block.to_string())) {
        return Err(node.failed("the receipt belongs to a different block".to_owned()));
    }
    match quantity(&receipt.status) {
        Some(0) => Ok(false),
        Some(1) => Ok(true),
        _ => Err(node.failed("the receipt has an invalid status".to_owned())),
    }
}

async fn account_changes(
    node: &Rpc,
    payload: &Payload,
    recipients: &[Address],
    vault: Option<Address>,
) -> Result<Vec<AccountChange>, Error> {
    let mut changes = Vec::new();
    for &address in recipients {
        let wei = change(node, "eth_getBalance", address, payload).await?;
        let wei = wei.map_err(|why| node.failed(why))?;
        // The nonce is only needed to explain a low balance, so a server that rejects this query is still usable.
        let sent = change(node, "eth_getTransactionCount", address, payload).await?;
        let is_plain =
            value_at(node, "eth_getCode", address, payload.block_hash).await?.is_ok_and(|code| code == "0x");

        let may_pay_out = !is_plain && vault != Some(address);
        changes.push(AccountChange {
            address,
            wei,
            has_sent: sent.is_ok_and(|count| count != 0),
            may_pay_out,
        });
    }
    Ok(changes)
}

/// Returns how much the execution `payload` changed the balance or nonce of `address`. `method` is the JSON-RPC method that reads one or
/// the other.
///
/// Returns `Ok(Err(_))` if the server responded but gave no usable value.
async fn change(
    node: &Rpc,
    method: &str,
    address: Address,
    payload: &Payload,
) -> Result<Result<i128, String>, Error> {
    let after = number_at(node, method, address, payload.block_hash).await?;
    let before = number_at(node, method, address, payload.parent_hash).await?;
    Ok(after.and_then(|after| Ok(after - before?)))
}

async fn number_at(
    node: &Rpc,
    method: &str,
    address: Address,
    block: Hash32,
) -> Result<Result<i128, String>, Error> {
    let number =
        |text: String| quantity(&text).ok_or_else(|| format!("the response to {method} is not a number"));
    Ok(value_at(node, method, address, block).await?.and_then(number))
}

/// Queries an account's balance, nonce or code at `block`. Names the block with an EIP-1898 object first. If that is rejected, retries with
/// the bare hash that the execution API schema specifies.
///
/// The outer error means that the execution client gave no JSON-RPC response, and the inner one that it rejected the query.
async fn value_at(
    node: &Rpc,
    method: &str,
    address: Address,
    block: Hash32,
) -> Result<Result<String, String>, Error> {
    let mut response = node.call(method, json!([address, { "blockHash": block }])).await?;
    if response.is_err() {
        response = node.call(method, json!([address, block])).await?;
    }
    Ok(response.map_err(|rejection| rejection.message))
}

/// Parses a JSON-RPC hex quantity. The result is never negative, so subtracting one result from another cannot overflow.
fn quantity(text: &str) -> Option<i128> {
    let number = u128::from_str_radix(text.strip_prefix("0x")?, 16).ok()?;
    i128::try_from(number).ok()
}

#[cfg(test)]
pub(super) mod tests {
    use axum::routing::post;
    use axum::{Json, Router};
    use serde_json::Value;

    use super::*;

    const BLOCK: Hash32 = Hash32([1; 32]);

    pub(in crate::earnings) async fn serving(
        response: impl Fn(&Value) -> Value + Clone + Send + Sync + 'static,
    ) -> Rpc {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address")).parse().expect("a URL");
        let respond = move |Json(call): Json<Value>| std::future::ready(Json(response(&call)));
        tokio::spawn(axum::serve(listener, Router::new().route("/", post(respond))).into_future());
        Rpc(url)
    }

    async fn shown_by(node: &Rpc) -> Execution {
        let payload =
            Payload { block_hash: BLOCK, transactions: vec![vec![1], vec![2]], ..Payload::default() };
        evidence(node, &payload, &[Address([1; 20])], None).await
    }

    #[tokio::test]
    async fn only_a_receipt_of_the_block_with_a_valid_status_and_size_counts() {
        for (receipt, expected) in [
            (json!({ "status": "0x1", "blockHash": BLOCK }), Some(true)),
            (json!({ "status": "0x0", "blockHash": BLOCK }), Some(false)),
            (json!({ "status": "0x1", "blockHash": Hash32([2; 32]) }), None),
            (json!({ "status": "0x2", "blockHash": BLOCK }), None),
            (json!({ "status": "0x1", "blockHash": BLOCK, "logs": "0".repeat(1 << 20) }), None),
            (json!("0x1"), None),
            (Value::Null, None),
        ] {
            let node = serving(move |call| {
                if call["params"] == json!([transaction_hash(&[2])]) {
                    return json!({ "result": receipt });
                }
                json!({ "error": { "code": -32000, "message": "missing trie node" } })
            });
            let execution = shown_by(&node.await).await;
            assert_eq!(execution.has_last_succeeded, expected);
            assert!(execution.accounts.is_none());
        }
    }

    #[tokio::test]
    async fn only_a_plain_account_or_the_vault_keeps_what_it_gets() {
        let (payload, address) =
            (Payload { transactions: vec![vec![1]], ..Payload::default() }, Address([1; 20]));
        for (code, vault, expected) in [
            (json!({ "result": "0x" }), None, false),
            (json!({ "result": "0x6080" }), None, true),
            (json!({ "result": "0x6080" }), Some(address), false),
            (json!({ "error": { "code": -32601, "message": "no such method" } }), None, true),
        ] {
            let node = serving(move |call| {
                if call["method"] == "eth_getCode" { code.clone() } else { json!({ "result": "0x0" }) }
            });
            let accounts = evidence(&node.await, &payload, &[address], vault).await.accounts;
            assert_eq!(accounts.map(|accounts| accounts[0].may_pay_out), Some(expected));
        }
    }

    #[tokio::test]
    async fn an_account_shows_its_gain_and_whether_it_has_sent_something() {
        for (balance, nonce, expected) in [
            ("0x9", "0x2", Some((7, false))),
            ("0x0", "0x3", Some((-2, true))),
            ("0x9", "none", Some((7, false))),
            ("0x-9", "0x2", None),
            ("0xffffffffffffffffffffffffffffffff", "0x2", None),
        ] {
            let node = serving(move |call| {
                let after = if call["method"] == "eth_getBalance" { balance } else { nonce };
                json!({ "result": if call["params"][1]["blockHash"] == json!(BLOCK) { after } else { "0x2" } })
            });
            let accounts = shown_by(&node.await).await.accounts;
            assert_eq!(accounts.map(|accounts| (accounts[0].wei, accounts[0].has_sent)), expected);
        }
    }
}
