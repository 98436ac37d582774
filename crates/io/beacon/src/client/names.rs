//! Asks an endpoint which programs it runs.

use serde::Deserialize;

use super::call::Limits;
use super::{Client, read};
use crate::error::{Error, Problem};

/// The programs behind an endpoint, in its own words.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ClientNames {
    /// The beacon node itself.
    #[serde(rename = "beacon_node")]
    pub consensus: ClientName,
    /// Its execution client. The first version of the request names none, and some beacon nodes name it only while it answers.
    #[serde(rename = "execution_client", default)]
    pub execution: Option<ClientName>,
}

/// One program.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ClientName {
    /// Its name, as in `Prysm`. From the first version of the request it is the whole text, as in `teku/v25.12.0/linux-x86_64`.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub name: String,
    /// The two letters that the Engine API gives it. The first version of the request has none.
    #[serde(default)]
    pub code: Option<String>,
}

impl Client {
    /// The programs behind the endpoint at this position, by the second version of the request or else by the first.
    ///
    /// # Errors
    /// The endpoint is silent, or refuses both.
    pub async fn clients_at(&self, position: usize) -> Result<ClientNames, Error> {
        let call = self.get("node_version", "/eth/v2/node/version", Limits::SMALL);
        self.inner.metrics.request(call.name);
        // Many beacon nodes lack this route, so its failure counts neither as an error nor for their health.
        let endpoint = &self.inner.endpoints[position];
        match self.exchange(endpoint, &call, &read::data).await {
            Ok(names) => return Ok(names),
            // Without an answer it is unknown whether the route exists, and callers keep the first version's answer for long.
            Err(problem @ (Problem::TimedOut(_) | Problem::Unreachable(_))) => {
                return Err(Error::Failed { request: call.name, failures: vec![endpoint.failure(problem)] });
            }
            Err(_) => {}
        }
        let name = self.at(position).version().await?;
        Ok(ClientNames { consensus: ClientName { name, code: None }, execution: None })
    }
}
