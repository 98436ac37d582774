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
    /// Queries the beacon nodes directly, so the node does not need to be running.
    List(Box<ValidatorsList>),
    /// Print a transaction to top up validators
    TopUp(Box<ValidatorsTopUp>),
    /// Print a transaction to switch validators to compounding (up to 2048 ETH)
    Compound(Box<ForWallet>),
    /// Print a transaction to consolidate validators into the cluster
    ///
    /// The source validators exit, and their stake moves to the cluster's validator given by --into. No keys are split or moved.
    Consolidate(Box<ValidatorsConsolidate>),
    /// Print a transaction to withdraw ETH from compounding validators
    Withdraw(Box<ValidatorsWithdraw>),
    /// Print a transaction to exit validators without the operators
    ///
    /// Use this if the cluster can no longer sign. Before Izar, `phalanx suggest exit` costs no gas.
    Exit(Box<ForWallet>),
    /// Print a transaction to register validators' post-quantum keys for the Izar fork
    ///
    /// Make the keys with `phalanx suggest pq-keys` first. With --into, the validators need no keys: at the fork, they exit, and their
    /// stake moves to a validator that has registered one.
    Register(Box<ValidatorsRegister>),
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
    /// Execution client RPC URL, used to check the contract and its fee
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
    /// ETH to add to each validator, at least 1
    #[arg(long, value_name = "ETH")]
    pub(crate) amount: Eth,
    /// Confirm the validator's withdrawal address, if it differs from the cluster lock
    #[arg(long, value_parser = address, value_name = "ADDRESS")]
    pub(crate) stake_goes_to: Option<eth::Address>,
    #[command(flatten)]
    pub(crate) wallet: ForWallet,
}

/// Flags of `phalanx validators consolidate`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorsConsolidate {
    /// Target validator in this cluster
    #[arg(long, value_parser = validator, value_name = "VALIDATOR")]
    pub(crate) into: Named,
    /// Confirm the target's withdrawal address, if it differs from the cluster lock or from any source validator
    #[arg(long, value_parser = address, value_name = "ADDRESS")]
    pub(crate) stake_goes_to: Option<eth::Address>,
    #[command(flatten)]
    pub(crate) wallet: ForWallet,
}

/// Flags of `phalanx validators withdraw`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorsWithdraw {
    /// ETH to withdraw from each validator
    #[arg(long, value_name = "ETH")]
    pub(crate) amount: Eth,
    #[command(flatten)]
    pub(crate) wallet: ForWallet,
}

/// Flags of `phalanx validators register`.
#[derive(Debug, Args)]
pub(crate) struct ValidatorsRegister {
    /// Consolidate the validators into this registered one at the fork
    #[arg(long, value_parser = validator, value_name = "VALIDATOR")]
    pub(crate) into: Option<Named>,
    /// The balance above which rewards are paid out after Izar, 32 to 8192. It also limits consolidations [default: unchanged]
    #[arg(long, value_name = "ETH", value_parser = clap::value_parser!(u16).range(32..=8_192), conflicts_with = "into")]
    pub(crate) max_balance: Option<u16>,
    /// Also write the transactions to this new file, for the Transaction Builder of a Safe
    #[arg(long, value_name = "FILE")]
    pub(crate) safe: Option<super::values::PathToWrite>,
    #[command(flatten)]
    pub(crate) wallet: ForWallet,
}
