//! Flags of `phalanx backup` and `phalanx restore`.

use std::path::PathBuf;

use clap::Args;

use super::values::PathToWrite;
use super::{JsonFlag, NodeFiles, Signing, ValidatorApi};

/// Flags of `phalanx backup`.
#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// Output file (must not exist) or directory [default: the current directory]
    pub(crate) file: Option<PathToWrite>,
    /// File containing the backup passphrase. If omitted, you are prompted
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Make the backup even if key shares are missing from it, because you back them up separately
    #[arg(long)]
    pub(crate) without_key_shares: bool,
    /// Prevent earlier backups from decrypting key shares from future cluster changes
    #[arg(long)]
    pub(crate) only_this: bool,
    #[command(flatten)]
    json: JsonFlag,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) signing: Signing,
    /// Keymanager API token file to include in the backup
    #[arg(long, env = "PHALANX_SWITCH_KEYMANAGER_TOKEN_FILE", value_name = "FILE")]
    switch_keymanager_token_file: Option<PathBuf>,
    /// Its certificates go into the backup.
    #[command(flatten)]
    validator_api: ValidatorApi,
}

/// Flags of `phalanx restore`.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// Backup file written by `phalanx backup`
    pub(crate) file: PathBuf,
    /// File containing the backup passphrase. If omitted, you are prompted
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Your encrypted share bundle (parcel) from another operator's `parcels` directory. Use this if the cluster has changed and the node
    /// cannot fetch the bundle itself
    #[arg(long, value_name = "FILE", requires = "parcel_lock_file")]
    pub(crate) parcel: Option<PathBuf>,
    /// Cluster lock that matches the share bundle in --parcel
    #[arg(long = "lock-file", value_name = "FILE", requires = "parcel")]
    pub(crate) parcel_lock_file: Option<PathBuf>,
    /// Data directory to restore into. Must be new or empty
    #[arg(long, env = "PHALANX_DATA_DIR", value_name = "DIR", default_value = ".charon")]
    pub(crate) data_dir: PathBuf,
    #[command(flatten)]
    json: JsonFlag,
}
