//! The arguments of `phalanx slashing`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::NodeFiles;
use super::values::{IndexOrAll, PathToWrite};

#[derive(Debug, Subcommand)]
pub(crate) enum Slashing {
    /// Declare that the validators have never signed, or only with Charon. The first start then creates the ledger.
    Init(SlashingInit),
    /// Import an EIP-3076 slashing protection history into the ledger. Creates the ledger if it is missing.
    Import(SlashingImport),
    /// Export the ledger as an EIP-3076 file. The node may run.
    Export(SlashingExport),
    /// Show the content of the ledger. The node may run.
    Show(SlashingShow),
    /// Sign again after a slashing, a failed change or a restore.
    ///
    /// --slashed releases the brake, which has stopped all validators because one was slashed. The node may run.
    ///
    /// --no-new-shares goes on with the present key shares, and cancels their expiry. Use it after a DKG that has given no
    /// operator a new lock, with the node stopped. It is also for a restored node that cannot reach all other operators while the cluster
    /// stands still; that node may run.
    Resume(SlashingResume),
}

#[derive(Debug, Args)]
pub(crate) struct SlashingInit {
    /// Confirm that none of the validators has ever signed anything.
    #[arg(long, required_unless_present = "after_charon", conflicts_with = "after_charon")]
    pub(crate) no_signing_history: bool,
    /// Begin a ledger in the directory of a Charon node, which keeps none. Stop Charon first. The node signs only above what
    /// Charon can have signed: blocks after a slot or two, attestations from the next epoch on.
    #[arg(long)]
    pub(crate) after_charon: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingImport {
    /// EIP-3076 files, or the answer of a keymanager that deleted keys. The keys may be the validators' own, or share
    /// keys of this cluster.
    #[arg(required_unless_present = "signing_history")]
    pub(crate) history: Vec<PathBuf>,
    /// The same files, comma separated.
    #[arg(long, value_name = "FILE")]
    pub(crate) signing_history: Vec<PathBuf>,
    /// Confirm that validators without a signature in these files and in the ledger have never signed anything.
    #[arg(long)]
    pub(crate) others_never_signed: bool,
    /// Keep only the highest epochs and slots. The node signs nothing below them.
    #[arg(long)]
    pub(crate) minimal: bool,
    /// Import signatures that lie far in the future, too. Their validators sign nothing until then.
    #[arg(long)]
    pub(crate) accept_future: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingExport {
    /// The file to write, which must not exist; - prints to the terminal.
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
    /// Confirm that no operator has a cluster lock with newer key shares. Otherwise old and new shares sign at the same
    /// time, and the validators are slashed.
    #[arg(long)]
    pub(crate) no_new_shares: bool,
    /// The indices of slashed validators, or `all`. Confirm that you have stopped whatever else signed with their keys
    #[arg(long, value_name = "INDEX", value_delimiter = ',', conflicts_with = "no_new_shares")]
    pub(crate) slashed: Vec<IndexOrAll>,
    /// Do not ask for a confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
