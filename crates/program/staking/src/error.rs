//! Errors from reading or changing the validators' state on chain. Each message says what failed and what to do.

/// Why the state of the cluster's validators cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Beacon(#[from] beacon::Error),
    /// An execution node cannot be used.
    #[error(transparent)]
    ExecutionNode(#[from] https::execution::Error),
    /// A file of the data directory cannot be used.
    #[error(transparent)]
    Store(#[from] store::Error),
}
