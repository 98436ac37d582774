//! The devnet's error type.

use std::net::SocketAddr;
use std::path::PathBuf;

use url::Url;

/// An error that prevents a devnet, or the local test cluster of `phalanx rehearsal`, from starting or continuing.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Options(String),
    /// The Beacon API cannot listen on its address.
    #[error("cannot listen on {address} for the embedded chain: {why}")]
    Listen {
        /// The address that could not be bound.
        address: SocketAddr,
        why: std::io::Error,
    },
    /// The embedded chain cannot start.
    #[error(transparent)]
    Chain(#[from] mockchain::Error),
    /// A file or directory of the devnet cannot be used.
    #[error("{path}: {why}")]
    File { path: PathBuf, why: std::io::Error },
    /// The cluster cannot be created.
    #[error(transparent)]
    Cluster(#[from] cluster::Error),
    /// The cluster's files cannot be written.
    #[error(transparent)]
    Files(#[from] store::Error),
    /// A node's executable cannot be started.
    #[error("cannot start {program}: {why}")]
    Spawn { program: PathBuf, why: std::io::Error },
    /// A node was not ready in time, or exited. Its log has the reason.
    #[error("{0}")]
    NotReady(String),
    /// The external beacon node did not respond, or its response was invalid.
    #[error("beacon node {}: {why}", https::web::shown(url))]
    BeaconNode { url: Url, why: String },
    /// The local test chain of `phalanx rehearsal` did not respond, or rejected a request.
    #[error("{0}")]
    Rehearsal(String),
    /// An error in `cargo xtask crash-sweep`, the test that kills a node at every system call. It could not attach `strace` or inject a
    /// disk fault, or the node did not start or exit as expected.
    #[error("{0}")]
    Tracing(String),
    /// The run was interrupted before its first slot.
    #[error("interrupted before the first slot")]
    Interrupted,
}
