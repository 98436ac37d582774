//! The arguments of `phalanx combine`.

use std::path::PathBuf;

use clap::Args;

use super::NewKeystores;
use super::values::PathToWrite;

/// Flags of `phalanx combine`.
#[derive(Debug, Args)]
pub(crate) struct Combine {
    /// The directory with the node directories (node0, node1, …)
    #[arg(
        long,
        env = "PHALANX_CLUSTER_DIR",
        default_value = ".",
        value_name = "DIR",
        conflicts_with = "node_dir"
    )]
    pub(crate) cluster_dir: PathBuf,
    /// A node's directory. Repeat it for as many nodes as the threshold
    #[arg(long, value_name = "DIR")]
    pub(crate) node_dir: Vec<PathBuf>,
    /// The directory for the keystores. It must not exist, or be empty
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = "validator_keys", value_name = "DIR")]
    pub(crate) output_dir: PathToWrite,
    /// Do not ask for a confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) keystores: NewKeystores,
}
