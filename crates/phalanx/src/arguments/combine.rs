//! The arguments of `phalanx combine`.

use std::path::PathBuf;

use clap::Args;

use super::NewKeystores;
use super::values::PathToWrite;

/// Flags of `phalanx combine`.
#[derive(Debug, Args)]
pub(crate) struct Combine {
    /// Directory containing the node directories (node0, node1, …)
    #[arg(
        long,
        env = "PHALANX_CLUSTER_DIR",
        default_value = ".",
        value_name = "DIR",
        conflicts_with_all = ["node_dir", "share_file"]
    )]
    pub(crate) cluster_dir: PathBuf,
    /// A node's data directory. Repeat for at least a threshold of nodes
    #[arg(long, value_name = "DIR")]
    pub(crate) node_dir: Vec<PathBuf>,
    /// An operator's file from `phalanx keys export`, in place of a node directory. Repeat for at least a threshold of operators
    #[arg(long, value_name = "FILE", conflicts_with = "node_dir", requires = "recipient_key_file")]
    pub(crate) share_file: Vec<PathBuf>,
    /// Your secret key from `phalanx keys new-recipient`, which decrypts the files in --share-file
    #[arg(long, value_name = "FILE", requires = "share_file")]
    pub(crate) recipient_key_file: Option<PathBuf>,
    /// Output directory for the keystores. Must be new or empty
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = "validator_keys", value_name = "DIR")]
    pub(crate) output_dir: PathToWrite,
    /// Output directory for signing-history.json, which validator clients would mistake for a keystore. Must be new or empty [default:
    /// the name of --output-dir, followed by -history]
    #[arg(long, value_name = "DIR")]
    pub(crate) history_dir: Option<PathToWrite>,
    #[command(flatten)]
    json: super::JsonFlag,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) keystores: NewKeystores,
}
