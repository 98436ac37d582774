//! The arguments of `phalanx validators`.

use clap::{Args, Subcommand};
use staking::validator_status::Named;
use url::Url;

use super::values::{Eth, address, validator};
use super::{BeaconNodes, NodeFiles, Secret};

/// The commands about the validators on the chain.
#[derive(Debug, Subcommand)]
pub(crate) enum Validators {
    /// Show each validator's stage, balance and addresses [default]
    ///
    /// It asks the beacon nodes, so the node need not run.
    List(Box<ValidatorsList>),
    /// Print the transaction that adds ETH to validators
    TopUp(Box<ValidatorsTopUp>),
    /// Print the transaction that lets validators hold up to 2048 ETH
    Compound(Box<ForWallet>),
    /// Print the transaction that moves stake into the cluster
    ///
    /// The named validators exit, and their stake goes into the cluster's validator of --into. No key is split or moved.
    Consolidate(Box<ValidatorsConsolidate>),
    /// Print the transaction that takes ETH from compounding validators
    Withdraw(Box<ValidatorsWithdraw>),
    /// Print the transaction that exits validators without the operators
    ///
    /// It is for a cluster that cannot sign any more. One that runs exits with `phalanx suggest exit`, which costs no gas.
    Exit(Box<ForWallet>),
}

/// Flags of `phalanx validators list`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorsList {
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of all commands that print transactions.
#[derive(Debug, Args)]
pub(crate) struct ForWallet {
    /// Up to 64 validators, by index or public key
    #[arg(required = true, value_parser = validator, value_delimiter = ',', value_name = "VALIDATOR")]
    pub(crate) validators: Vec<Named>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// An execution node, which tells the fee of a request
    #[arg(long, env = "PHALANX_EXECUTION_CLIENT_RPC_ENDPOINT", value_name = "URL")]
    pub(crate) execution_client_rpc_endpoint: Option<Secret<Url>>,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx validators top-up`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorsTopUp {
    /// What each validator gets, at least 1 ETH
    #[arg(long, value_name = "ETH")]
    pub(crate) amount: Eth,
    /// Confirm the validator's withdrawal address, if it is not the lock's
    #[arg(long, value_parser = address, value_name = "ADDRESS")]
    pub(crate) stake_goes_to: Option<eth::Address>,
    #[command(flatten)]
    pub(crate) wallet: ForWallet,
}

/// Flags of `phalanx validators consolidate`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorsConsolidate {
    /// The cluster's validator that gets the stake
    #[arg(long, value_parser = validator, value_name = "VALIDATOR")]
    pub(crate) into: Named,
    /// Confirm its withdrawal address, if that is not the lock's or not that of all sources
    #[arg(long, value_parser = address, value_name = "ADDRESS")]
    pub(crate) stake_goes_to: Option<eth::Address>,
    #[command(flatten)]
    pub(crate) wallet: ForWallet,
}

/// Flags of `phalanx validators withdraw`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorsWithdraw {
    /// What each validator pays to its withdrawal address
    #[arg(long, value_name = "ETH")]
    pub(crate) amount: Eth,
    #[command(flatten)]
    pub(crate) wallet: ForWallet,
}
