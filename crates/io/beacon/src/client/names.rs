//! Queries an endpoint for the names of its consensus and execution clients.

use serde::Deserialize;

use super::call::Limits;
use super::{Client, read};
use crate::error::{Error, Problem};

/// The consensus and execution clients behind an endpoint, as the endpoint reports them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ClientNames {
    #[serde(rename = "beacon_node")]
    pub consensus: ClientName,
    /// The beacon node's execution client. The v1 route does not report it, and some beacon nodes report it only while it is reachable.
    #[serde(rename = "execution_client", default)]
    pub execution: Option<ClientName>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ClientName {
    /// The client's name, such as `Prysm`. From the v1 route, it is the whole version string, such as `teku/v25.12.0/linux-x86_64`.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub name: String,
    /// The client's two-letter Engine API code. `None` if the beacon node reports no code, as with `/eth/v1/node/version`.
    #[serde(default)]
    pub code: Option<String>,
}

impl Client {
    /// Fetches the client names of the endpoint at this position. Tries v2 of the `node/version` route, and falls back to v1.
    ///
    /// # Errors
    /// The endpoint does not respond, or rejects both versions.
    pub async fn clients_at(&self, position: usize) -> Result<ClientNames, Error> {
        let call = self.get("node_version", "/eth/v2/node/version", Limits::SMALL);
        self.inner.metrics.request(call.name);
        // Many beacon nodes lack this route, so its failure counts neither as an error nor for their health.
        let endpoint = &self.inner.endpoints[position];
        match self.exchange(endpoint, &call, &read::data).await {
            Ok(names) => return Ok(names),
            // Without a response, it is unknown whether the route exists. Do not fall back, because callers keep a v1 result for a long
            // time.
            Err(problem @ (Problem::TimedOut(_) | Problem::Unreachable(_))) => {
                return Err(Error::Failed { request: call.name, failures: vec![endpoint.failure(problem)] });
            }
            Err(_) => {}
        }
        let name = self.at(position).version().await?;
        Ok(ClientNames { consensus: ClientName { name, code: None }, execution: None })
    }
}
