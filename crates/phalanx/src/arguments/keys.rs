//! Flags of `phalanx keys`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::NodeFiles;
use super::values::PathToWrite;

/// The commands that change how keystores are protected, or delete former ones.
#[derive(Debug, Subcommand)]
pub(crate) enum Keys {
    /// Encrypt the keystores with a single passphrase, or change the passphrase
    ///
    /// The password files are deleted once the new keystores have been written and verified. If the command is interrupted, either all the
    /// old or all the new keystores remain in use; run it again.
    Encrypt(KeysEncrypt),
    /// Write a password file next to each keystore, as validator clients and remote signers expect
    PasswordFiles(KeysPlace),
    /// Delete the old (former) key shares left over from a cluster change
    ///
    /// A running node does this automatically once all operators are signing with their new key shares and have backed them up. Use this
    /// command if you have left the cluster, or do not want to wait.
    DropFormer(KeysDropFormer),
}

/// Flags of `phalanx keys encrypt`.
#[derive(Debug, Args)]
pub(crate) struct KeysEncrypt {
    /// File containing the new passphrase. If omitted, you are prompted
    ///
    /// If all keystores have password files and the node is already configured with a passphrase, that one is used.
    #[arg(long, value_name = "FILE")]
    pub(crate) new_password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) place: KeysPlace,
}

/// Where the keystores are, and where they go.
#[derive(Debug, Args)]
pub(crate) struct KeysPlace {
    /// Keystore directory [default: validator_keys in the data directory]
    #[arg(
        long,
        env = "PHALANX_VALIDATOR_KEYS_DIR",
        default_value = "validator_keys",
        hide_default_value = true
    )]
    pub(crate) validator_keys_dir: PathBuf,
    /// File containing the current keystore passphrase
    #[arg(long, env = "PHALANX_VALIDATOR_KEYS_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) validator_keys_password_file: Option<PathBuf>,
    /// Write the new keystores to this new directory and leave the old ones unchanged
    #[arg(long, value_name = "DIR")]
    pub(crate) output_dir: Option<PathToWrite>,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx keys drop-former`.
#[derive(Debug, Args)]
pub(crate) struct KeysDropFormer {
    #[command(flatten)]
    pub(crate) running: super::shared::RunningNode,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub(crate) yes: bool,
    /// Directory of the current keystores, which must be backed up first [default: validator_keys in the data directory]
    #[arg(long, env = "PHALANX_VALIDATOR_KEYS_DIR", value_name = "DIR")]
    pub(crate) validator_keys_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
