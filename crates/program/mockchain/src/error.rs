//! The errors that prevent a chain from starting. An invalid message yields a [`Rejection`](crate::Rejection) instead.

use std::net::SocketAddr;

/// Why a chain cannot start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration contradicts itself or has impossible values.
    #[error("{0}")]
    Options(String),
    /// The Beacon API cannot listen on its address.
    #[error("cannot listen on {address} for the embedded chain: {why}")]
    Listen {
        /// The address that the mock chain's Beacon API server failed to bind.
        address: SocketAddr,
        why: std::io::Error,
    },
}
