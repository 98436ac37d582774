//! Errors from opening, importing into or maintaining a ledger. The reasons for rejecting a signing request are in `rejection.rs`.

use error_help::{Explain, Explanation};
use eth::Root;

use crate::Rejection;

/// An error from opening, importing into or maintaining the slashing protection database.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    /// The store could not be read or written.
    Store(#[from] StoreError),
    /// The slashing DB refused the operation, for example because it is closed after a failed write ([`Rejection::LedgerClosed`]).
    Refused(#[from] Rejection),
    /// The interchange file is not valid EIP-3076 JSON.
    Malformed(String),
    /// The interchange file has an unsupported format version.
    UnsupportedVersion {
        /// The version the file declares.
        found: String,
    },
    /// The histories belong to different networks, so they cannot be merged.
    SeveralNetworks {
        /// The first non-zero genesis validators root among the EIP-3076 histories being merged.
        one: Root,
        /// The conflicting genesis validators root. Two of the EIP-3076 histories being merged name different networks: `one` is the root
        /// that was found first, and this is the second.
        other: Root,
    },
    /// The interchange file is for a different network.
    WrongNetwork {
        /// This ledger's genesis validators root.
        expected: Root,
        /// The file's genesis validators root.
        found: Root,
    },
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Store(error) => Explanation::new(error.to_string()),
            Error::Refused(error) => Explanation::new(error.to_string()),
            Error::Malformed(why) => {
                Explanation::new(format!("not a slashing protection interchange file (EIP-3076): {why}"))
            }
            Error::UnsupportedVersion { found } => {
                Explanation::new(format!("interchange format version {found:?} is not supported"))
                    .help("export the history in format version 5")
            }
            Error::SeveralNetworks { one, other } => Explanation::new(format!(
                "the signing histories are for different networks: one has genesis_validators_root {one}, another has {other}"
            )),
            Error::WrongNetwork { expected, found } => Explanation::new(format!(
                "the interchange file is for a different network: its genesis_validators_root is {found}, but the cluster's is {expected}"
            )),
        }
    }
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
    /// Creates an error with a message that says what failed and what the operator can do.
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
