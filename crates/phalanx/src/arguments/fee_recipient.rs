//! The arguments of `phalanx fee-recipient`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::values::{Gas, PathToWrite, address, validator_key};
use super::{NodeFiles, Signing};

/// The commands for fee recipients.
#[derive(Debug, Subcommand)]
pub(crate) enum FeeRecipient {
    /// Sign another fee recipient or gas limit with this node's key shares
    ///
    /// The first operator names the validators and the address, and sends the written file to the others. These sign the same
    /// with that file: `phalanx fee-recipient sign FILE`.
    Sign(Box<FeeRecipientSign>),
    /// Combine the operators' files and put the change into effect, without a restart
    ///
    /// As many files as the threshold are needed. One operator runs this: that node tells the other Phalanx nodes.
    Apply(FeeRecipientApply),
    /// List the validators with their fee recipients and gas limits
    List(NodeFiles),
}

/// Flags of `phalanx fee-recipient sign`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("wanted").required(true))]
pub(crate) struct FeeRecipientSign {
    /// Another operator's file: sign the same
    #[arg(group = "wanted", conflicts_with_all = ["fee_recipient", "gas_limit"])]
    pub(crate) file: Option<PathBuf>,
    /// The public keys of the validators
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEYS", value_delimiter = ',', group = "wanted", value_name = "KEY")]
    pub(crate) validator_public_keys: Vec<eth::PublicKeyBytes>,
    /// All validators of the cluster
    #[arg(long, group = "wanted")]
    pub(crate) all: bool,
    /// The address that gets the fees of the validators' blocks [default: as now]
    #[arg(long, env = "PHALANX_FEE_RECIPIENT", value_parser = address, value_name = "ADDRESS")]
    pub(crate) fee_recipient: Option<eth::Address>,
    /// The gas limit asked of builders. From Gloas on, 60000000 follows the network's schedule [default: as now]
    #[arg(long, env = "PHALANX_GAS_LIMIT", value_name = "GAS")]
    pub(crate) gas_limit: Option<Gas>,
    /// The file to write, which must not exist [default: fee-recipients-share<k>.json]
    #[arg(long, value_name = "FILE")]
    pub(crate) output: Option<PathToWrite>,
    /// Do not ask for a confirmation. Without a terminal only a file that changes the gas limit and returns to a former fee
    /// recipient needs this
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
    /// The operators' files
    #[arg(required = true)]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
