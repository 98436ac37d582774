//! The arguments of `phalanx deposit`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::values::{PathToWrite, WholeEth, address, validator_key};
use super::{BeaconNodes, NodeFiles, Signing, Testnet};

/// The commands for deposits.
#[derive(Debug, Subcommand)]
pub(crate) enum Deposit {
    /// Say what has to be paid so that all validators are activated
    ///
    /// It asks the running node about its peers, and each beacon node about the validators and the queue of deposits. It
    /// ends with 1 if nobody should pay now.
    Check(Box<DepositCheck>),
    /// Sign further deposits with this node's key shares
    ///
    /// Each operator runs this with the same amounts, and sends the written file to the others. As many files as the
    /// threshold make the deposits complete: see `phalanx deposit combine`.
    Sign(Box<DepositSign>),
    /// Combine the operators' files into complete deposits
    Combine(Box<DepositCombine>),
}

/// Flags of `phalanx deposit check`.
#[derive(Debug, Args)]
pub(crate) struct DepositCheck {
    /// Say what to pay although nodes report no backup, because their key shares are backed up in another way
    #[arg(long)]
    pub(crate) without_backups: bool,
    #[command(flatten)]
    pub(crate) running: super::shared::RunningNode,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx deposit sign`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("validators").required(true))]
pub(crate) struct DepositSign {
    /// The public keys of the validators
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEYS", value_delimiter = ',', group = "validators", value_name = "KEY")]
    pub(crate) validator_public_keys: Vec<eth::PublicKeyBytes>,
    /// All validators of the cluster
    #[arg(long, group = "validators")]
    pub(crate) all: bool,
    /// The deposits for each validator, in whole ETH, comma separated
    #[arg(
        long,
        env = "PHALANX_DEPOSIT_AMOUNTS",
        value_delimiter = ',',
        default_value = "32",
        value_name = "ETH"
    )]
    pub(crate) deposit_amounts: Vec<WholeEth>,
    /// Who receives the stake after an exit: one address, or one for each validator [default: as the cluster lock
    /// says]
    #[arg(long, env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',', value_name = "ADDRESS")]
    pub(crate) withdrawal_addresses: Vec<eth::Address>,
    /// Whether the validators are compounding, with deposits of up to 2048 ETH [default: as the cluster lock says]
    #[arg(long, env = "PHALANX_COMPOUNDING", num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) compounding: Option<bool>,
    /// The file to write, which must not exist [default: deposits-share<k>.json]
    #[arg(long, value_name = "FILE")]
    pub(crate) output: Option<PathToWrite>,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) signing: Signing,
}

/// Flags of `phalanx deposit combine`.
#[derive(Debug, Args)]
pub(crate) struct DepositCombine {
    /// The operators' files
    #[arg(required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// The directory for the launchpad's files. It must not exist, or be empty
    #[arg(long, env = "PHALANX_DEPOSIT_DATA_DIR", default_value = "deposits", value_name = "DIR")]
    pub(crate) output_dir: PathToWrite,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
