//! The arguments of `phalanx slashing`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum Slashing {
    /// Declare that the validators have never signed, or only with Charon. The first start then creates the ledger.
    Init(SlashingInit),
    /// Import an EIP-3076 signing history into the ledger. Creates the ledger if it is missing.
    Import(SlashingImport),
    /// Export the ledger as an EIP-3076 file.
    Export(SlashingExport),
    /// Show the content of the ledger.
    Show(SlashingShow),
    /// Cancel the expiry of the key shares after a change of the cluster that failed.
    ///
    /// A failed ceremony cancels it automatically. This command is for a ceremony that cannot, because its journal is
    /// lost.
    Resume(SlashingResume),
}

/// The flags that name a ledger.
#[derive(Clone, Debug, Args)]
pub(crate) struct LedgerFile {
    /// The cluster lock that the node runs.
    #[arg(long, env = "PHALANX_LOCK_FILE", default_value = ".charon/cluster-lock.json")]
    pub(crate) lock_file: PathBuf,
    /// The slashing ledger [default: slashing-ledger.sqlite next to the lock].
    #[arg(long, env = "PHALANX_SLASHING_LEDGER_FILE")]
    pub(crate) slashing_ledger_file: Option<PathBuf>,
}

impl LedgerFile {
    pub(crate) fn ledger(&self) -> PathBuf {
        ledger_beside(&self.lock_file, self.slashing_ledger_file.as_ref())
    }
}

/// The path of the ledger: as given, or next to the lock.
pub(crate) fn ledger_beside(lock: &Path, told: Option<&PathBuf>) -> PathBuf {
    told.cloned().unwrap_or_else(|| lock.with_file_name(store::names::LEDGER))
}

#[derive(Debug, Args)]
pub(crate) struct SlashingInit {
    #[command(flatten)]
    pub(crate) file: LedgerFile,
    /// Confirm that none of the validators has ever signed anything.
    #[arg(long, required_unless_present = "after_charon", conflicts_with = "after_charon")]
    pub(crate) no_signing_history: bool,
    /// Begin a ledger in the directory of a Charon node, which keeps none. Stop Charon first. The node signs only above what
    /// Charon can have signed: blocks after a slot or two, attestations from the next epoch on.
    #[arg(long)]
    pub(crate) after_charon: bool,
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
    #[command(flatten)]
    pub(crate) file: LedgerFile,
    /// Keep only the highest epochs and slots. The node signs nothing below them.
    #[arg(long)]
    pub(crate) minimal: bool,
    /// Import signatures that lie far in the future, too. Their validators sign nothing until then.
    #[arg(long)]
    pub(crate) accept_future: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingExport {
    /// The file to write, which must not exist; - prints to the terminal.
    pub(crate) output: PathBuf,
    #[command(flatten)]
    pub(crate) file: LedgerFile,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingShow {
    #[command(flatten)]
    pub(crate) file: LedgerFile,
    /// Print JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SlashingResume {
    #[command(flatten)]
    pub(crate) file: LedgerFile,
    /// Confirm that no operator has the cluster lock of that change. Otherwise old and new shares sign at the same
    /// time, and the validators are slashed.
    #[arg(long, required = true)]
    pub(crate) no_new_shares: bool,
}
