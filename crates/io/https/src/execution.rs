//! JSON-RPC calls to an execution node.

use error_help::{Explain, Explanation};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use url::Url;

use crate::web;

/// Maximum size of a JSON-RPC response, in bytes.
const MAX_BYTES: usize = 64 * 1024;

/// Maximum size of a transaction receipt, which contains all of the transaction's logs.
const MAX_RECEIPT_BYTES: usize = 1024 * 1024;

/// Maximum number of characters kept from a client's version string.
const LONGEST_VERSION: usize = 100;

const NO_JSON_RPC: &str = "the response is not valid JSON-RPC";

/// The URL of an execution node's JSON-RPC server.
///
/// It does not implement `Debug`, because providers put access keys in the URL.
#[derive(Clone)]
pub struct Rpc(pub Url);

#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub struct Error {
    /// The node's URL, with secrets redacted.
    url: String,
    why: String,
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        Explanation::new(format!("cannot use the execution client {}: {}", self.url, self.why))
            .help("Check --execution-client-rpc-endpoint")
    }
}

#[derive(Deserialize)]
struct Response<T> {
    result: Option<T>,
    error: Option<RpcError>,
}

#[derive(Deserialize)]
pub struct RpcError {
    pub code: i64,
    pub message: String,
}

/// The fields of a transaction's receipt that show whether it has taken effect.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Receipt {
    /// `0x1` if the transaction succeeded, and `0x0` if it failed.
    pub status: String,
    pub block_hash: Option<String>,
}

impl Rpc {
    /// Calls a JSON-RPC method that returns a string. The inner `Result` is the server's response: either that string, or a JSON-RPC error.
    ///
    /// # Errors
    /// The request fails, or the response is not JSON-RPC with a string or an error.
    pub async fn call(&self, method: &str, parameters: Value) -> Result<Result<String, RpcError>, Error> {
        let result = self.request(method, parameters, MAX_BYTES).await?;
        result.transpose().ok_or_else(|| self.failed(NO_JSON_RPC.to_owned()))
    }

    /// The receipt of the transaction with this hash.
    ///
    /// # Errors
    /// The call fails or is refused, or the server does not know the transaction.
    pub async fn receipt(&self, transaction: &str) -> Result<Receipt, Error> {
        let result =
            self.request("eth_getTransactionReceipt", json!([transaction]), MAX_RECEIPT_BYTES).await?;
        let receipt = result.map_err(|error| self.failed(error.message))?;
        receipt.ok_or_else(|| self.failed(format!("no receipt found for transaction {transaction}")))
    }

    async fn request<T: DeserializeOwned>(
        &self,
        method: &str,
        parameters: Value,
        max_bytes: usize,
    ) -> Result<Result<Option<T>, RpcError>, Error> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": parameters });
        let json = web::post(&self.0, &request, max_bytes).await.map_err(|why| self.failed(why))?;
        match serde_json::from_slice(&json) {
            Ok(Response { error: Some(error), .. }) => Ok(Err(error)),
            Ok(Response { result, .. }) => Ok(Ok(result)),
            Err(_) => Err(self.failed(NO_JSON_RPC.to_owned())),
        }
    }

    /// The name and version of the execution client.
    ///
    /// # Errors
    /// The call fails or is refused.
    pub async fn version(&self) -> Result<String, Error> {
        let version =
            self.call("web3_clientVersion", json!([])).await?.map_err(|error| self.failed(error.message))?;
        Ok(error_help::printable(&version, LONGEST_VERSION))
    }

    /// Creates an error with this execution node's redacted URL. `why` may come from the server, so it is made printable.
    pub fn failed(&self, why: String) -> Error {
        let why = error_help::printable(&why, 200);
        // Providers put access keys into the path.
        Error { url: self.0.origin().ascii_serialization(), why }
    }
}
