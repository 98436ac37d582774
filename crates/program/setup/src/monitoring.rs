//! Asks a running node at its monitoring address.

pub(crate) mod metrics;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use cluster::GroupKey;
use diagnosis::exits::OpenExit;
use diagnosis::status::STARTING_PATH;
use error_help::{About, Explain, Explanation};
use https::web::{self, Failure};
use reqwest::StatusCode;

/// Why a running node cannot be observed.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    /// The status of a running node cannot be fetched.
    NoStatus {
        /// Its monitoring address.
        address: SocketAddr,
        /// The cause.
        why: String,
    },
    /// The node runs, but has no status yet.
    Waiting {
        /// Its monitoring address.
        address: SocketAddr,
    },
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

/// The longest answer; it has room for 100,000 validators.
const STATUS_MAX: usize = 64 << 20;

/// Fetches the state of a running node from its monitoring address, usually as a [`NodeStatus`](diagnosis::NodeStatus).
///
/// # Errors
/// It does not answer, or not with its state.
pub async fn fetch_status<T: serde::de::DeserializeOwned>(address: SocketAddr) -> Result<T, Error> {
    let failed = |why| Error::NoStatus { address, why };
    let fetch = |path| web::get_at(address, path, STATUS_MAX);
    let json = match fetch("/status.json").await {
        Ok(json) => json,
        // Until a beacon node answers, a node serves only its metrics and its readiness.
        Err(Failure::Status(StatusCode::NOT_FOUND))
            if matches!(fetch("/readyz").await, Err(Failure::Status(StatusCode::SERVICE_UNAVAILABLE))) =>
        {
            return Err(Error::Waiting { address });
        }
        Err(failure) => return Err(failed(failure.to_string())),
    };
    serde_json::from_slice(&json).map_err(|error| failed(error.to_string()))
}

/// The title of the node at this monitoring address, if it waits for its key shares to begin.
pub async fn fetch_title(address: SocketAddr) -> Option<String> {
    let title = String::from_utf8(web::get_at(address, STARTING_PATH, 256).await.ok()?.to_vec()).ok()?;
    if title.starts_with("Starting: ") { Some(title) } else { None }
}

/// Fetches the open exits of a running node.
///
/// # Errors
/// It does not answer, or not with its exits.
pub async fn fetch_exits(address: SocketAddr) -> Result<BTreeMap<GroupKey, OpenExit>, Error> {
    let failed = |why| Error::NoStatus { address, why };
    let json = web::get_at(address, "/exits.json", STATUS_MAX)
        .await
        .map_err(|failure| failed(failure.to_string()))?;
    serde_json::from_slice(&json).map_err(|error| failed(error.to_string()))
}
