//! The arguments of `phalanx fee-recipient`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::values::{Gas, PathToWrite, address, validator_key};
use super::{NodeFiles, Signing};

/// The commands for fee recipients.
#[derive(Debug, Subcommand)]
pub(crate) enum FeeRecipient {
    /// Sign a new fee recipient or gas limit with this node's key shares
    ///
    /// One operator selects the validators and the address, and sends the output file to the others. They sign the same change with
    /// `phalanx fee-recipient sign FILE`.
    Sign(Box<FeeRecipientSign>),
    /// Combine the operators' files and apply the change, without a restart
    ///
    /// Requires files from a threshold of operators. Only one operator needs to run this; their node shares the change with the other
    /// Phalanx nodes.
    Apply(FeeRecipientApply),
    /// List the validators with their fee recipients and gas limits
    List(FeeRecipientList),
}

/// Flags of `phalanx fee-recipient sign`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("wanted").required(true))]
pub(crate) struct FeeRecipientSign {
    /// Sign the same change as in this file from another operator
    #[arg(group = "wanted", conflicts_with_all = ["fee_recipient", "gas_limit"])]
    pub(crate) file: Option<PathBuf>,
    /// Validator public keys
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEYS", value_delimiter = ',', group = "wanted", value_name = "KEY")]
    pub(crate) validator_public_keys: Vec<eth::PublicKeyBytes>,
    /// All validators in the cluster
    #[arg(long, group = "wanted")]
    pub(crate) all: bool,
    /// New fee recipient [default: unchanged]
    #[arg(long, env = "PHALANX_FEE_RECIPIENT", value_parser = address, value_name = "ADDRESS")]
    pub(crate) fee_recipient: Option<eth::Address>,
    /// Gas limit to request from builders. After the Gloas fork, 60000000 follows the network's schedule [default: unchanged]
    #[arg(long, env = "PHALANX_GAS_LIMIT", value_name = "GAS")]
    pub(crate) gas_limit: Option<Gas>,
    /// Output file. Must not exist [default: fee-recipients-share<k>.json]
    #[arg(long, value_name = "FILE")]
    pub(crate) output: Option<PathToWrite>,
    /// Skip the confirmation prompt. Without a terminal, this is only needed for a file that changes the gas limit and reverts to an
    /// earlier fee recipient
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) signing: Signing,
}

/// Flags of `phalanx fee-recipient apply`.
#[derive(Debug, Args)]
pub(crate) struct FeeRecipientApply {
    /// Signed files from the operators
    #[arg(required = true)]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx fee-recipient list`.
#[derive(Debug, Args)]
pub(crate) struct FeeRecipientList {
    #[command(flatten)]
    json: super::JsonFlag,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
