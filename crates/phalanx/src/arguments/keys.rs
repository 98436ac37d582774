//! Flags of `phalanx keys`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use eth::PublicKeyBytes;

use super::NodeFiles;
use super::values::{PathToWrite, validator_key};

/// The commands that change how keystores are protected, or handle those that the cluster no longer uses.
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
    /// List the removed validators whose key shares this node still has
    ListRemoved {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        node: NodeFiles,
    },
    /// Delete the key shares of removed validators
    ///
    /// Refuses a validator unless the running node has seen it exit, or attest elsewhere.
    DropRemoved {
        /// Delete the key shares even if nobody is known to run the validator
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        running: super::shared::RunningNode,
        #[command(flatten)]
        removed: RemovedValidators,
    },
    /// Create the key pair with which you receive removed validators from a cluster
    ///
    /// Writes the secret key to FILE, and the public key to FILE.pub. Send FILE.pub to the operators for `phalanx keys export`.
    NewRecipient {
        /// Output file for the secret key (must not exist)
        #[arg(value_name = "FILE")]
        file: PathToWrite,
        #[command(flatten)]
        json: super::JsonFlag,
    },
    /// Export the key shares of removed validators, encrypted for their new holder
    ///
    /// With the exports of a threshold of operators, the recipient reconstructs the full keys using `phalanx combine`.
    Export(KeysExport),
}

/// The removed validators that a command is about.
#[derive(Debug, Args)]
pub(crate) struct RemovedValidators {
    /// Validator public keys, as shown by `phalanx keys list-removed`
    #[arg(long, value_name = "KEY", value_parser = validator_key, value_delimiter = ',', required = true)]
    pub(crate) validators: Vec<PublicKeyBytes>,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    json: super::JsonFlag,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx keys export`.
#[derive(Debug, Args)]
pub(crate) struct KeysExport {
    /// Output file (must not exist)
    #[arg(value_name = "FILE")]
    pub(crate) file: PathToWrite,
    /// The recipient's public key, from `phalanx keys new-recipient`
    #[arg(long, value_name = "FILE")]
    pub(crate) recipient_file: PathBuf,
    /// Confirm that the recipient of an earlier export will never run these validators
    #[arg(long)]
    pub(crate) replace_recipient: bool,
    /// File containing the keystore passphrase
    #[arg(long, env = "PHALANX_VALIDATOR_KEYS_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) validator_keys_password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) removed: RemovedValidators,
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
