//! Errors of a node or a relay. Each message says what failed and what to do.

use std::path::PathBuf;

/// Why a node or a relay cannot start, or has stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The TLS files of the validator API cannot be used.
    #[error("{0}")]
    Tls(#[from] beacon::server::TlsError),
    /// A flag has an invalid value.
    #[error("{flag}: {why}")]
    Setting {
        /// The flag.
        flag: &'static str,
        /// What is wrong.
        why: String,
    },
    /// No beacon node follows the chain whose constants are stored.
    #[error(
        "{cause}. If the beacon nodes are right, because a test network began anew or a false fork was stored, delete {}: \
         the next start takes the chain's constants from the built-in table, or else from --beacon-node-endpoints. \
         Never do that to accept another length of slots on the same chain", path.display()
    )]
    OtherChain {
        /// How each beacon node differs.
        cause: beacon::Error,
        /// The file of the constants.
        path: PathBuf,
    },
    /// A request to the beacon nodes failed.
    #[error("{0}")]
    Beacon(#[from] beacon::Error),
    /// The node would have no signatures of its key shares.
    #[error(
        "with --no-validator-api nothing would sign: add --validator-keys-dir or --web3signer-url, or leave the flag out"
    )]
    NothingSigns,
    /// A part of the node has ended although the node was to go on.
    #[error(
        "{part} has ended, so the node has stopped. This is a bug: please report it, and restart the node"
    )]
    PartEnded {
        /// The part, in words.
        part: &'static str,
    },
    /// The node has shut down in order and must be restarted.
    #[error("{reason}: the node must restart")]
    RestartNeeded {
        /// What has changed.
        reason: crate::restart::RestartReason,
    },
    /// The operator has left the cluster of the node's lock.
    #[error("{}", store::HAS_LEFT)]
    Left,
    /// The network between the nodes cannot start.
    #[error("the network between nodes cannot start: {0}")]
    Network(#[from] net::Error),
    /// An address cannot be bound.
    #[error(transparent)]
    Listen(#[from] net::peers::ListenError),
    /// A flag about peers has an invalid value.
    #[error(transparent)]
    Peers(#[from] net::peers::SettingError),
    /// A keystore or a remote signer cannot be used.
    #[error(transparent)]
    Signer(#[from] custody::Error),
    /// A file of the data directory cannot be used.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// An error of the keeper in the node, or the reverse.
    #[error(transparent)]
    Reported(#[from] Failure),
    /// The keeper cannot start the confined process of the node.
    #[error(
        "cannot start the node's confined process: {0}. With --confine=false the node runs in one process"
    )]
    Confinement(std::io::Error),
    /// The system lacks the means to confine a node that must not run open.
    #[error(
        "{}, and cannot be confined now, because {why}. Mend that. The network code runs beside the key shares only if you set \
         --confine=false{}, or during a ceremony that you have approved",
        if *is_required { "this node has --require-confinement" } else { "this node has run confined" },
        if *is_required { " in its place" } else { "" }
    )]
    MustBeConfined {
        /// What the system lacks.
        why: String,
        /// Whether a setting demands confinement. Otherwise the node has run confined before.
        is_required: bool,
    },
    /// That process has ended without a word.
    #[error("the node's confined process has ended ({0}). Restart the node")]
    ProcessEnded(String),
}

/// An error as it crosses between a node and its keeper.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize, thiserror::Error)]
#[error("{}", as_text(.text))]
pub struct Failure {
    text: String,
    is_final: bool,
}

impl Failure {
    pub(crate) fn new(text: impl std::fmt::Display) -> Failure {
        Failure { text: text.to_string(), is_final: false }
    }

    pub(crate) fn of(error: &Error) -> Failure {
        let causes = std::iter::successors(std::error::Error::source(error), |cause| cause.source())
            .map(ToString::to_string);
        let add = |text: String, cause: String| {
            if text.contains(&cause) { text } else { format!("{text}: {cause}") }
        };
        Failure { text: causes.fold(error.to_string(), add), is_final: error.is_final() }
    }
}

/// Escapes the control characters in the words of a confined node, except for line ends, tabs and colours.
pub(crate) fn as_text(words: &str) -> String {
    let is_colour = |rest: &str| {
        rest.strip_prefix("\x1b[").is_some_and(|codes| {
            codes.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').starts_with('m')
        })
    };
    let mut text = String::with_capacity(words.len());
    for (at, character) in words.char_indices() {
        if character.is_control() && !matches!(character, '\n' | '\t') && !is_colour(&words[at..]) {
            text.extend(character.escape_default())
        } else {
            text.push(character)
        }
    }
    text
}

impl Error {
    /// Whether only the operator can mend it, so that a service manager should not start the node again. A file, a port or a beacon
    /// node may come right without that.
    pub fn is_final(&self) -> bool {
        use beacon::Error::{BadEndpoint, BadHeader, NoEndpoint};
        match self {
            Error::Setting { .. } | Error::Peers(_) | Error::NothingSigns | Error::Left => true,
            Error::Beacon(error) => matches!(error, BadEndpoint { .. } | BadHeader { .. } | NoEndpoint),
            Error::Reported(failure) => failure.is_final,
            _ => false,
        }
    }
}
