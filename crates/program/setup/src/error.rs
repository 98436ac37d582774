//! Errors from the setup tasks that precede running a node. Each message says what failed and what to do.

use std::path::PathBuf;
use std::time::Duration;

use error_help::{Explain, Explanation};

/// Why joining, a ceremony or a command failed.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum Error {
    Setting {
        /// The command-line flag whose value is invalid.
        flag: &'static str,
        why: Explanation,
    },
    Beacon(#[from] beacon::Error),
    /// A request to a validator client's keymanager API failed, or the API rejected a keystore.
    KeyManager {
        /// The keymanager's URL, with secrets removed.
        address: String,
        /// Why the request to the validator client's keymanager API, to list keys or import keystores, failed.
        why: String,
    },
    /// A local problem, such as a corrupt file, prevents this node from taking part in a key ceremony.
    Ceremony {
        why: Explanation,
    },
    /// A key ceremony failed before any operator could complete it, so nobody has new key shares.
    CeremonyFailed {
        why: String,
    },
    /// The key ceremony failed on this node after this node had signed the new cluster lock, so other operators may have completed the
    /// ceremony.
    ///
    /// If they have, the operator must not start over. This node's new key shares are already in its journal, and it lacks only the fully
    /// signed lock. The operator completes the ceremony by passing another operator's copy with `--finished-lock-file`.
    CeremonyUnsettled {
        /// A message that says why the ceremony failed, and which peers are at fault.
        why: String,
        /// The path of the key ceremony's journal, this node's write-ahead log. It must be kept: other operators may have completed the
        /// ceremony, and this node's new key shares exist nowhere else.
        journal: PathBuf,
    },
    /// The operators could not agree on a new cluster.
    Joining {
        why: Explanation,
    },
    CeremonyStopped,
    /// Timed out waiting for other operators during a ceremony.
    CeremonyOverdue {
        /// The names of the operators that this node was waiting for.
        missing: String,
        waited: Duration,
    },
    /// P2P networking failed to start.
    Network(#[from] net::Error),
    /// An address cannot be bound.
    Listen(#[from] net::peers::ListenError),
    /// A P2P flag has an invalid value.
    Peers(#[from] net::peers::SettingError),
    /// The key ceremony's journal cannot be read or written. The journal is the write-ahead log from which the ceremony resumes after a
    /// restart.
    Journal(#[from] custody::Error),
    /// A file of the data directory cannot be used.
    Store(#[from] store::Error),
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Setting { flag, why } => why.within(flag),
            Error::Beacon(error) => error.explain(),
            Error::KeyManager { address, why } => {
                Explanation::new(format!("cannot use the keymanager at {address}: {why}"))
            }
            Error::Ceremony { why } => why.within("this node cannot take part in the key ceremony"),
            Error::CeremonyFailed { why } => {
                Explanation::new(format!("the key ceremony failed, and no operator received keys. {why}"))
                    .help("Fix the problem, then have all operators run the same command again")
            }
            Error::CeremonyUnsettled { why, journal } => Explanation::new(format!(
                "the key ceremony failed after the keys were generated, so other operators may already have a cluster lock. {why}"
            ))
            .help(
                "If another operator has the cluster lock, get a copy and run the same command with --finished-lock-file",
            )
            .help(format!(
                "If nobody has it, all operators must delete their journals (yours is {}) and start over. Before that, operators with old \
                 key shares for this cluster must stop their nodes and run `phalanx slashing resume --no-new-shares`, or those key shares \
                 will expire within the hour",
                journal.display()
            )),
            Error::Joining { why } => why.clone(),
            Error::CeremonyStopped => Explanation::new("interrupted before the key ceremony finished")
                .help("run the same command again to resume it"),
            Error::CeremonyOverdue { missing, waited } => Explanation::new(format!(
                "timed out after {} waiting for {missing}. The key ceremony is unfinished",
                cluster::words::duration(waited.as_secs())
            ))
            .help("agree on a time with them and run the same command again"),
            Error::Network(why) => Explanation::new(format!("failed to start P2P networking: {why}")),
            Error::Listen(error) => error.explain(),
            Error::Peers(error) => Explanation::new(error.to_string()),
            Error::Journal(error) => error.explain(),
            Error::Store(error) => error.explain(),
        }
    }
}
