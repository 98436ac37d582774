//! Errors of a node or a relay. Each message says what failed and what to do.

use std::path::PathBuf;

use error_help::{Explain, Explanation};

/// Why a node or a relay cannot start, or has stopped.
#[derive(Debug, thiserror::Error)]
#[error("{}", as_text(&self.explain().to_string()))]
pub enum Error {
    /// The TLS files of the validator API cannot be used.
    Tls(#[from] beacon::server::TlsError),
    Setting {
        flag: &'static str,
        why: Explanation,
    },
    /// No beacon node matches the chain configuration, such as the genesis and fork schedule, that this node has saved in its data
    /// directory.
    OtherChain {
        /// How each beacon node's chain differs from the chain configuration that this node has saved.
        cause: beacon::Error,
        path: PathBuf,
    },
    Beacon(#[from] beacon::Error),
    /// Nothing could sign for this node: the validator API is disabled, and there are no keystores or remote signers.
    NothingSigns,
    PartEnded {
        part: &'static str,
    },
    /// The node shut down cleanly and must be restarted.
    RestartNeeded {
        reason: crate::restart::RestartReason,
    },
    Left,
    /// P2P networking failed to start.
    Network(#[from] net::Error),
    /// An address cannot be bound.
    Listen(#[from] net::peers::ListenError),
    Peers(#[from] net::peers::SettingError),
    /// A keystore or a remote signer cannot be used.
    Signer(#[from] custody::Error),
    /// A file of the data directory cannot be used.
    Store(#[from] store::Error),
    /// An error passed between the node and its keeper (the process that holds the key shares), in either direction.
    Reported(Failure),
    /// The keeper (the process that holds the key shares) cannot start the node's sandboxed child process.
    Confinement(std::io::Error),
    /// The node must run in the sandbox, but the system does not support it.
    MustBeConfined {
        why: String,
        /// Whether the requirement comes from the flag `--require-confinement`. If false, the node must use the sandbox because it did so
        /// on an earlier start.
        is_required: bool,
    },
    /// The node's sandboxed process exited without reporting a result.
    ProcessEnded(String),
}

impl Explain for Error {
    fn explain(&self) -> Explanation {
        match self {
            Error::Tls(error) => error.explain(),
            Error::Setting { flag, why } => why.within(flag),
            Error::OtherChain { cause, path } => Explanation::new(cause.to_string())
                .help(format!(
                    "If the beacon nodes are correct (the testnet was reset, or a wrong fork was saved), delete {}. The next start \
                     will use the built-in chain config, or fetch it from --beacon-node-endpoints. Never do this to accept a different \
                     slot duration on the same chain",
                    path.display()
                ))
                .about_file(path),
            Error::Beacon(error) => error.explain(),
            Error::NothingSigns => Explanation::new("--no-validator-api is set, but this node has no keystores or remote signer to sign with")
                .help("add --validator-keys-dir or --web3signer-url, or remove --no-validator-api"),
            Error::PartEnded { part } => Explanation::new(format!(
                "{part} exited unexpectedly, so the node has stopped. This is a bug: please report it and restart the node"
            )),
            Error::RestartNeeded { reason } => Explanation::new(format!("{reason}: the node must restart")),
            Error::Left => store::has_left(),
            Error::Network(why) => Explanation::new(format!("failed to start P2P networking: {why}")),
            Error::Listen(error) => error.explain(),
            Error::Peers(error) => Explanation::new(error.to_string()),
            Error::Signer(error) => error.explain(),
            Error::Store(error) => error.explain(),
            Error::Reported(error) => error.explanation.clone(),
            Error::Confinement(why) => {
                Explanation::new(format!("failed to start the node's sandboxed process: {why}"))
                    .help("Use --confine=false to run the node without the sandbox")
            }
            Error::MustBeConfined { why, is_required } => Explanation::new(format!(
                "{}, but the sandbox is unavailable because {why}",
                if *is_required {
                    "--require-confinement is set"
                } else {
                    "this node's network code was sandboxed on its last start"
                }
            ))
            .help(format!(
                "Fix the problem that blocks the sandbox. The network code runs in the same process as the key shares only if you set \
                 --confine=false{}, or during a key ceremony that you approved",
                if *is_required { " instead" } else { "" }
            )),
            Error::ProcessEnded(why) => {
                Explanation::new(format!("the node's sandboxed process exited ({why})"))
                    .help("Restart the node")
            }
        }
    }
}

/// Written by hand because `#[from]` would also return the `Failure` from `source()`. `Error::Reported` already displays the failure's
/// message, so the error chain would have that message twice.
impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        Error::Reported(failure)
    }
}

/// A serializable error, passed between a node and its keeper, the process that holds the key shares.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize, thiserror::Error)]
#[error("{}", as_text(&explanation.to_string()))]
pub struct Failure {
    explanation: Explanation,
    is_final: bool,
}

impl Failure {
    pub(crate) fn new(text: impl std::fmt::Display) -> Failure {
        Failure { explanation: Explanation::new(text.to_string()), is_final: false }
    }

    pub(crate) fn of(error: &Error) -> Failure {
        let mut explanation = error.explain();
        // The first source is the error that the explanation has taken in.
        for source in std::iter::successors(std::error::Error::source(error), |cause| cause.source()).skip(1)
        {
            let words = source.to_string();
            if !explanation.to_string().contains(&words) {
                explanation.add_source(words.into());
            }
        }
        Failure { explanation, is_final: error.is_final() }
    }
}

/// Escapes control characters, except for newlines, tabs and colour codes. This makes errors and log lines safe to print even if they come
/// from the node's sandboxed network process, which could be compromised.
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
    /// Returns true if only the operator can fix this error, so a service manager should not restart the node. Problems with a file, a port
    /// or a beacon node may resolve on their own.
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
