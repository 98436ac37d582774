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
}
