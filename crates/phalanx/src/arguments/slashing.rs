//! The arguments of `phalanx slashing`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::NodeFiles;
use super::values::{IndexOrAll, PathToWrite};

#[derive(Debug, Subcommand)]
pub(crate) enum Slashing {
    /// Create an empty slashing protection database, for validators that have never signed or only with Charon
    ///
    /// The database is created at the node's first start. Do not use this command to replace a lost database: restore a backup instead. If
    /// the validator client behind Charon has a signing history, use `phalanx slashing import`.
    Init(SlashingInit),
    /// Import an EIP-3076 signing history, creating the slashing protection database if needed
    Import(SlashingImport),
    /// Export the slashing protection database as an EIP-3076 file. Works while the node is running
    Export(SlashingExport),
    /// Show the contents of the slashing protection database. Works while the node is running
    Show(SlashingShow),
    /// Resume signing after a slashing, a second signer, a failed change or a restore
    ///
    /// --slashed and --second-signer release the slashing brake, which stops all validators when one is slashed or something else signs
    /// with their keys. --second-signer also releases validators that the doppelganger check found attesting. The node can keep running.
    ///
    /// --no-new-shares cancels the expiry of the current key shares and continues with them. Use it, with the node stopped, after a key
    /// ceremony in which no operator received a new cluster lock. You can also use it on a restored node that cannot reach all other
    /// operators while the cluster is down; in that case the node can keep running.
    Resume(SlashingResume),
}

#[derive(Debug, Args)]
pub(crate) struct SlashingInit {
    /// Confirm that none of the validators has ever signed anything.
    #[arg(long, required_unless_present = "after_charon", conflicts_with = "after_charon")]
    pub(crate) no_signing_history: bool,
    /// Create a slashing protection database in a Charon node's directory (Charon does not keep one). Stop Charon first. The node only
    /// signs above anything Charon could have signed: blocks after a slot or two, and attestations from the next epoch
    #[arg(long)]
    pub(crate) after_charon: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingImport {
    /// EIP-3076 files, or a keymanager API response from deleting keys. They can refer to the full validator keys or to this cluster's key
    /// shares
    #[arg(required_unless_present = "signing_history")]
    pub(crate) history: Vec<PathBuf>,
    /// Alternative way to pass the files, comma-separated
    #[arg(long, value_name = "FILE")]
    pub(crate) signing_history: Vec<PathBuf>,
    /// Confirm that any validators with no signatures in these files or in the slashing protection database have never signed anything
    #[arg(long)]
    pub(crate) others_never_signed: bool,
    /// Keep only the highest epochs and slots. The node will not sign anything below them
    #[arg(long)]
    pub(crate) minimal: bool,
    /// Also import signatures that are far in the future. Those validators cannot sign until then
    #[arg(long)]
    pub(crate) accept_future: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingExport {
    /// Output file (must not exist), or - for standard output
    pub(crate) output: PathToWrite,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingShow {
    /// Print JSON.
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingResume {
    /// Confirm that no operator has a cluster lock with newer key shares or with validators removed. If one does, both locks will sign
    /// at the same time and the validators will be slashed
    #[arg(long)]
    pub(crate) no_new_shares: bool,
    /// Indices of the slashed validators, or `all`. Confirms that you have stopped whatever else was signing with their keys
    #[arg(long, value_name = "INDEX", value_delimiter = ',', conflicts_with = "no_new_shares")]
    pub(crate) slashed: Vec<IndexOrAll>,
    /// Confirm that you have stopped the second signer that `phalanx status` reports. For the brake, --slashed includes this
    #[arg(long, conflicts_with = "no_new_shares")]
    pub(crate) second_signer: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
