//! Errors of the work before a node runs. Each message says what failed and what to do.

use std::path::PathBuf;
use std::time::Duration;

/// Why joining, a ceremony or a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A flag has an invalid value.
    #[error("{flag}: {why}")]
    Setting {
        /// The flag.
        flag: &'static str,
        /// What is wrong.
        why: String,
    },
    /// A request to the beacon nodes failed.
    #[error("{0}")]
    Beacon(#[from] beacon::Error),
    /// A validator client does not accept keystores.
    #[error("the keymanager at {address} cannot be used: {why}")]
    KeyManager {
        /// The address, without secrets.
        address: String,
        /// The cause.
        why: String,
    },
    /// This node cannot take part in a ceremony.
    #[error("this node cannot take part in the ceremony: {why}")]
    Ceremony {
        /// The cause, and what to do.
        why: String,
    },
    /// A ceremony failed before any operator could get keys.
    #[error(
        "the ceremony failed, and no operator got keys. {why}. Solve that, then all operators run the same command \
         again"
    )]
    CeremonyFailed {
        /// The peers at fault, and the cause.
        why: String,
    },
    /// A ceremony failed after other operators may have got their keys.
    #[error(
        "the ceremony failed after the keys were made, so other operators may have a cluster lock. {why}. If an \
         operator has one, run the same command with --finished-lock-file and a copy of it. If no operator has one, \
         all delete their journals (here {journal}) and start over. Before that, operators with old key shares of \
         the cluster stop their nodes and run `phalanx slashing resume --no-new-shares`; otherwise these shares \
         expire within the hour"
    )]
    CeremonyUnsettled {
        /// The peers at fault, and the cause.
        why: String,
        /// This node's journal. Without it, its new shares are lost.
        journal: PathBuf,
    },
    /// The operators could not agree on a new cluster.
    #[error("{why}")]
    Joining {
        /// The cause, with what to do.
        why: String,
    },
    /// The operator stopped a ceremony.
    #[error("stopped. The ceremony is not over: run the same command again to resume it")]
    CeremonyStopped,
    /// Other operators did not do their part of a ceremony in time.
    #[error(
        "waited {} in vain for {missing}. The ceremony is not over: agree on a time with them, and run the same command again",
        cluster::words::duration(waited.as_secs())
    )]
    CeremonyOverdue {
        /// The operators.
        missing: String,
        /// How long this node has waited.
        waited: Duration,
    },
    /// The network between the nodes cannot start.
    #[error("the network between nodes cannot start: {0}")]
    Network(#[from] net::Error),
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(#[from] net::peers::ListenError),
    /// A flag about peers has an invalid value.
    #[error(transparent)]
    Peers(#[from] net::peers::SettingError),
    /// The journal of the ceremony cannot be used.
    #[error(transparent)]
    Journal(#[from] custody::Error),
    /// A file of the data directory cannot be used.
    #[error(transparent)]
    Store(#[from] store::Error),
}
