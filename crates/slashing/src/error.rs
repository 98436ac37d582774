//! Errors of a ledger other than refusals.

use eth::Root;

use crate::Refusal;

/// Opening, importing or maintaining a ledger failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The store could not be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The ledger refused to work at all (see [`Refusal::LedgerClosed`]).
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The interchange file is not valid EIP-3076 JSON.
    #[error("not a slashing protection interchange file (EIP-3076): {0}")]
    Malformed(String),
    /// The interchange file has another format version.
    #[error("interchange format version {found:?} is not supported: export the history in version 5")]
    UnsupportedVersion {
        /// The version the file declares.
        found: String,
    },
    /// Histories of different networks cannot be joined.
    #[error(
        "the signing histories are of different networks: one has the genesis_validators_root {one}, another {other}"
    )]
    SeveralNetworks {
        /// The genesis validators root of the earlier histories.
        one: Root,
        /// The genesis validators root of the first history from a different network.
        other: Root,
    },
    /// The interchange file is of another network.
    #[error(
        "the interchange file is of another network: its genesis_validators_root is {found}, the cluster's is {expected}"
    )]
    WrongNetwork {
        /// This ledger's genesis validators root.
        expected: Root,
        /// The file's genesis validators root.
        found: Root,
    },
}

/// The ledger's store could not be read or written.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct StoreError {
    message: String,
    #[source]
    cause: Option<Box<dyn std::error::Error + Send + Sync>>,
}

impl StoreError {
    /// An error with a message that says what failed and what the operator can do.
    pub fn new(message: impl Into<String>) -> StoreError {
        StoreError { message: message.into(), cause: None }
    }

    /// Creates an error with a message for the operator and an underlying cause.
    pub fn caused(
        message: impl Into<String>,
        cause: impl std::error::Error + Send + Sync + 'static,
    ) -> StoreError {
        StoreError { message: message.into(), cause: Some(Box::new(cause)) }
    }
}
