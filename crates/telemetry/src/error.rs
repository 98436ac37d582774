//! The error of a request to the monitoring address of a running node.

use std::net::SocketAddr;

/// Why a running node cannot be observed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A running node does not tell its state.
    #[error(
        "no node tells its state at {address}: {why}. Check that the node runs, and name its address with --monitoring-address"
    )]
    NoStatus {
        /// Its monitoring address.
        address: SocketAddr,
        /// The cause.
        why: String,
    },
}
