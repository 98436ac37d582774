//! Errors of a devnet.

use std::net::SocketAddr;
use std::path::PathBuf;

use url::Url;

/// Errors of a devnet.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options contradict each other or have impossible values.
    #[error("{0}")]
    Options(String),
    /// The Beacon API cannot listen on its address.
    #[error("cannot listen on {address} for the embedded chain: {why}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        why: std::io::Error,
    },
    /// The embedded chain cannot start.
    #[error(transparent)]
    Chain(#[from] mockchain::Error),
    /// A file or directory of the devnet cannot be used.
    #[error("{path}: {why}")]
    File {
        /// The path.
        path: PathBuf,
        /// The error of the operating system.
        why: std::io::Error,
    },
    /// The cluster cannot be made.
    #[error(transparent)]
    Cluster(#[from] cluster::Error),
    /// The cluster's files cannot be written.
    #[error(transparent)]
    Files(#[from] store::Error),
    /// The program of the nodes cannot be started.
    #[error("cannot start {program}: {why}")]
    Spawn {
        /// The program.
        program: PathBuf,
        /// The error of the operating system.
        why: std::io::Error,
    },
    /// A node was not ready in time, or exited. Its log has the reason.
    #[error("{0}")]
    NotReady(String),
    /// The given beacon node does not answer, or its answer is invalid.
    #[error("beacon node {}: {why}", https::web::shown(url))]
    BeaconNode {
        /// Its URL.
        url: Url,
        /// The reason.
        why: String,
    },
    /// No chain of a rehearsal answers, or it refuses a request.
    #[error("{0}")]
    Rehearsal(String),
    /// A process could not be traced.
    #[error("{0}")]
    Tracing(String),
    /// The run was interrupted before its first slot.
    #[error("interrupted before the first slot")]
    Interrupted,
}
