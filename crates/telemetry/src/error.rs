//! The error of a request to the monitoring address of a running node.

use std::net::SocketAddr;

/// Why a running node cannot be observed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The status of a running node cannot be fetched.
    #[error(
        "cannot get the node's status from {address}: {why}. Check that the node runs, and name its address with --monitoring-address"
    )]
    NoStatus {
        /// Its monitoring address.
        address: SocketAddr,
        /// The cause.
        why: String,
    },
    /// The node runs, but has no status yet.
    #[error(
        "the node at {address} runs, but still waits for a beacon node: see its log, and check --beacon-node-endpoints"
    )]
    Waiting {
        /// Its monitoring address.
        address: SocketAddr,
    },
}
