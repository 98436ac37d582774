//! The startup message that the keeper (the parent process, which holds the key shares) sends to its sandboxed child process. The child
//! reads no environment variables or settings files itself.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::arguments::Run;
use crate::settings::Settings;

/// The only command line argument of the sandboxed child process, which runs the node's validator duties and networking.
pub(crate) const CONFINED: &str = "--confined";

#[derive(Serialize, Deserialize)]
pub(super) struct Greeting {
    /// The name of the command that started the node: `run` or `up`.
    pub(super) command: String,
    /// The command line that the child process parses to get its settings. Settings from environment variables and config files have been
    /// turned into flags here. It never contains a passphrase.
    pub(super) words: Vec<OsString>,
    /// Files that the sandbox must not let the child process read. The list holds the path of the keystore passphrase file if there is one,
    /// and is otherwise empty.
    pub(super) secrets: Vec<OsString>,
    pub(super) wallets_verified: bool,
    pub(super) trusts_ledger: bool,
    /// Warnings about config file lines that the node ignores.
    pub(super) ignored_settings: Vec<String>,
    pub(super) is_at_terminal: bool,
}

impl Greeting {
    pub(super) fn program(
        settings: &Settings,
        arguments: &Run,
        config: &node::Config,
    ) -> anyhow::Result<node::Program> {
        let passphrase = config.validator_keys_passphrase.as_ref().and_then(custody::Passphrase::file);
        let greeting = Greeting {
            command: settings.command.clone(),
            words: settings.completed(),
            secrets: passphrase.into_iter().map(Into::into).collect(),
            wallets_verified: config.wallets_verified,
            trusts_ledger: config.trusts_ledger,
            ignored_settings: config.ignored_settings.clone(),
            is_at_terminal: std::io::stderr().is_terminal(),
        };
        let log: Option<PathBuf> = arguments.log.log_output_path.as_deref().map(Path::to_owned);
        Ok(node::Program { arguments: vec![CONFINED.into()], greeting: serde_json::to_value(greeting)?, log })
    }
}
