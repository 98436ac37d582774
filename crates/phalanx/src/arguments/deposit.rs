//! The arguments of `phalanx deposit`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::values::{PathToWrite, WholeEth, address, validator_key};
use super::{BeaconNodes, NodeFiles, Signing, Testnet};

/// The commands for deposits.
#[derive(Debug, Subcommand)]
pub(crate) enum Deposit {
    /// Show which deposits are needed to activate all validators
    ///
    /// Checks the running node's peers, and queries each beacon node for the validators and the deposit queue. Exits with code 1 if nobody
    /// should deposit right now.
    Check(Box<DepositCheck>),
    /// Sign additional deposits with this node's key shares
    ///
    /// Each operator runs this with the same amounts and sends the output file to the others. Once you have files from a threshold of
    /// operators, run `phalanx deposit combine`.
    Sign(Box<DepositSign>),
    /// Combine the operators' partial signatures into deposit files
    Combine(Box<DepositCombine>),
}

/// Flags of `phalanx deposit check`.
#[derive(Debug, Args)]
pub(crate) struct DepositCheck {
    /// Show the deposits even if nodes report no backup, because their key shares are backed up another way
    #[arg(long)]
    pub(crate) without_backups: bool,
    #[command(flatten)]
    json: super::JsonFlag,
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
    /// Validator public keys
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEYS", value_delimiter = ',', group = "validators", value_name = "KEY")]
    pub(crate) validator_public_keys: Vec<eth::PublicKeyBytes>,
    /// All validators in the cluster
    #[arg(long, group = "validators")]
    pub(crate) all: bool,
    /// Deposit amounts per validator, in whole ETH, comma-separated
    #[arg(
        long,
        env = "PHALANX_DEPOSIT_AMOUNTS",
        value_delimiter = ',',
        default_value = "32",
        value_name = "ETH"
    )]
    pub(crate) deposit_amounts: Vec<WholeEth>,
    /// Withdrawal address, which receives the stake: one address, or one per validator [default: from the cluster lock]
    #[arg(long, env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',', value_name = "ADDRESS")]
    pub(crate) withdrawal_addresses: Vec<eth::Address>,
    /// Whether the validators are compounding, which allows deposits of up to 2048 ETH [default: from the cluster lock]
    #[arg(long, env = "PHALANX_COMPOUNDING", num_args = 0..=1, default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) compounding: Option<bool>,
    /// Output file. Must not exist [default: deposits-share<k>.json]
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
    /// Partial deposit files from the operators
    #[arg(required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Output directory for the launchpad deposit files. Must be new or empty
    #[arg(long, env = "PHALANX_DEPOSIT_DATA_DIR", default_value = "deposits", value_name = "DIR")]
    pub(crate) output_dir: PathToWrite,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
