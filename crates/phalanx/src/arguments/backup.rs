//! Flags of `phalanx backup` and `phalanx restore`.

use std::path::PathBuf;

use clap::Args;

use super::values::PathToWrite;
use super::{NodeFiles, Signing, ValidatorApi};

/// Flags of `phalanx backup`.
#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// The file to write, which must not exist, or a directory for it [default: the current directory]
    pub(crate) file: Option<PathToWrite>,
    /// A file with the passphrase for the backup; otherwise it is asked for
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Makes the backup although key shares are missing from it, because you keep a copy of them elsewhere
    #[arg(long)]
    pub(crate) without_key_shares: bool,
    /// Let no earlier backup open the key shares of later changes
    #[arg(long)]
    pub(crate) only_this: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) signing: Signing,
    /// The file with the token of the node's keymanager, which goes into the backup
    #[arg(long, env = "PHALANX_SWITCH_KEYMANAGER_TOKEN_FILE", value_name = "FILE")]
    switch_keymanager_token_file: Option<PathBuf>,
    /// Its certificates go into the backup.
    #[command(flatten)]
    validator_api: ValidatorApi,
}

/// Flags of `phalanx restore`.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The file that `phalanx backup` has written
    pub(crate) file: PathBuf,
    /// A file with the passphrase of the backup; otherwise it is asked for
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Your parcel from another operator's directory `parcels`, if the cluster has changed and the node cannot fetch it
    #[arg(long, value_name = "FILE", requires = "parcel_lock_file")]
    pub(crate) parcel: Option<PathBuf>,
    /// The cluster lock of that parcel
    #[arg(long = "lock-file", value_name = "FILE", requires = "parcel")]
    pub(crate) parcel_lock_file: Option<PathBuf>,
    /// The directory for the node. It must not exist, or be empty
    #[arg(long, env = "PHALANX_DATA_DIR", value_name = "DIR", default_value = ".charon")]
    pub(crate) data_dir: PathBuf,
}
