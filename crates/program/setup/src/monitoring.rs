//! The client that commands use to query a running node's monitoring endpoint.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use cluster::GroupKey;
use diagnosis::exits::OpenExit;
use diagnosis::status::STARTING_PATH;
use error_help::{About, Explain, Explanation};
use https::web::{self, Failure};
use reqwest::StatusCode;

/// An error while querying a running node's monitoring endpoint.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    /// The status of a running node cannot be fetched.
    NoStatus { address: SocketAddr, why: String },
    /// The node is running, but has no status yet because it is still waiting for a beacon node.
    Waiting { address: SocketAddr },
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::NoStatus { address, why } => {
                Explanation::new(format!("failed to get the node's status from {address}: {why}"))
                    .help("Check that the node is running, and pass its address with --monitoring-address")
                    .about(About::MissingStatus)
            }
            Error::Waiting { address } => Explanation::new(format!(
                "the node at {address} is running, but is still waiting for a beacon node"
            ))
            .help("check its log and --beacon-node-endpoints"),
        }
    }
}

/// Maximum size of a status response, which is enough for 100,000 validators.
const STATUS_MAX: usize = 64 << 20;

/// Fetches the state of a running node from its monitoring address, usually as a [`NodeStatus`](diagnosis::NodeStatus).
///
/// # Errors
/// The node does not respond, or does not return a valid status.
pub async fn fetch_status<T: serde::de::DeserializeOwned>(address: SocketAddr) -> Result<T, Error> {
    let failed = |why| Error::NoStatus { address, why };
    let fetch = |path| web::get_at(address, path, STATUS_MAX);
    let json = match fetch("/status.json").await {
        Ok(json) => json,
        // Until a beacon node responds, a node serves only its metrics and its readiness.
        Err(Failure::Status(StatusCode::NOT_FOUND))
            if matches!(fetch("/readyz").await, Err(Failure::Status(StatusCode::SERVICE_UNAVAILABLE))) =>
        {
            return Err(Error::Waiting { address });
        }
        Err(failure) => return Err(failed(failure.to_string())),
    };
    serde_json::from_slice(&json).map_err(|error| failed(error.to_string()))
}

/// Whether the node at `address` is called `name`. A node that has no status yet tells that only in its metrics' labels.
pub(crate) async fn is_called(address: SocketAddr, name: &str) -> bool {
    let page = web::get_at(address, "/metrics", STATUS_MAX).await;
    page.is_ok_and(|page| String::from_utf8_lossy(&page).contains(&format!("cluster_peer=\"{name}\"")))
}

/// Fetches the status headline ("Starting: ...") that the node at `address` serves while it waits for the first epoch in which its new key
/// shares may sign. Returns `None` if the node is unreachable or is not waiting.
pub async fn fetch_title(address: SocketAddr) -> Option<String> {
    let title = web::get_at(address, STARTING_PATH, 256).await.ok()?;
    Some(cluster::text::shown(str::from_utf8(&title).ok()?))
}

/// Fetches a running node's voluntary exits that are not on chain yet, whether or not enough operators have signed them.
///
/// # Errors
///
/// The node does not respond, or does not return a valid list of exits.
pub async fn fetch_exits(address: SocketAddr) -> Result<BTreeMap<GroupKey, OpenExit>, Error> {
    let failed = |why| Error::NoStatus { address, why };
    let json = web::get_at(address, "/exits.json", STATUS_MAX)
        .await
        .map_err(|failure| failed(failure.to_string()))?;
    serde_json::from_slice(&json).map_err(|error| failed(error.to_string()))
}
