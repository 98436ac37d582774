//! The arguments of `phalanx exit`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use url::Url;

use super::values::{PathToWrite, validator_index, validator_key};
use super::{BeaconNodes, NodeFiles, Secret, Signing, ValidatorApi};

/// The commands for exits.
#[derive(Debug, Subcommand)]
pub(crate) enum Exit {
    /// Sign exits with this node's key shares
    ///
    /// An exit cannot be undone: the validator stops earning, and its stake goes to the withdrawal address. The exit
    /// is complete when as many operators as the threshold have signed it for the same epoch, so agree on one. This
    /// operator's node gets the signature, shares it with its peers and publishes the complete exit. With
    /// --output-dir the signature is written to a file instead.
    Sign(Box<ExitSign>),
    /// Combine partial exits from files and publish the complete exit
    Broadcast(Box<ExitBroadcast>),
    /// List the cluster's validators, and who has signed their exits
    List(Box<ExitList>),
    /// Keep this node from publishing an exit
    ///
    /// The node deletes the validator's pending exits, and publishes none until you sign or approve one again. That also holds
    /// for an exit that it has not heard of yet. What its peers have got cannot be recalled.
    Drop(Box<ExitDrop>),
}

/// Flags of `phalanx exit sign`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("validators").required(true).multiple(true))]
#[command(mut_arg("beacon_node_endpoints", |flag| flag.required(false)))]
pub(crate) struct ExitSign {
    /// The validator to exit, by its public key
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEY", group = "validators", value_name = "KEY")]
    pub(crate) validator_public_key: Option<eth::PublicKeyBytes>,
    /// The validator to exit, by its index on the chain
    #[arg(long, value_parser = validator_index, env = "PHALANX_VALIDATOR_INDEX", group = "validators", value_name = "INDEX")]
    pub(crate) validator_index: Option<eth::ValidatorIndex>,
    /// All validators of the cluster that can exit. The others are listed with the reason
    #[arg(long, group = "validators", conflicts_with_all = ["validator_public_key", "validator_index"])]
    pub(crate) all: bool,
    /// The epoch from which the exit is valid. All operators must use the same [default: the current one]
    #[arg(long, env = "PHALANX_EXIT_EPOCH", value_name = "EPOCH")]
    pub(crate) exit_epoch: Option<u64>,
    /// The validator API of this operator's node, which gets the signature [default: at --validator-api-address]
    #[arg(long = "node", env = "PHALANX_NODE", value_name = "URL")]
    pub(crate) node_url: Option<Secret<Url>>,
    /// Write the partial exits into this directory instead of sending them to the node
    #[arg(long, env = "PHALANX_OUTPUT_DIR", value_name = "DIR")]
    pub(crate) output_dir: Option<PathToWrite>,
    /// Ask no beacon node, as if none were set. That needs the validator's key and index, --exit-epoch and --output-dir
    #[arg(long)]
    pub(crate) offline: bool,
    /// Do not ask for a confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) signing: Signing,
    #[command(flatten)]
    pub(crate) validator_api: ValidatorApi,
}

/// Flags of `phalanx exit broadcast`.
#[derive(Debug, Args)]
pub(crate) struct ExitBroadcast {
    /// Files with partial exits, or with complete ones
    #[arg(long, value_name = "FILE", num_args = 1.., required_unless_present = "from_dir")]
    pub(crate) from: Vec<PathBuf>,
    /// A directory with partial exits: every exit-*-share*.json in it
    #[arg(long, value_name = "DIR")]
    pub(crate) from_dir: Option<PathBuf>,
    /// Verify and combine, but publish nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also write the complete exits into this directory
    #[arg(long, value_name = "DIR")]
    pub(crate) output_dir: Option<PathToWrite>,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx exit list`.
#[derive(Debug, Args)]
pub(crate) struct ExitList {
    /// A directory with partial exits: every exit-*-share*.json in it [default: the signatures that the running node has]
    #[arg(long, value_name = "DIR")]
    pub(crate) from_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) running: super::shared::RunningNode,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx exit drop`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("validators").required(true))]
#[command(mut_arg("beacon_node_endpoints", |flag| flag.required(false)))]
pub(crate) struct ExitDrop {
    /// The validator, by its public key
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEY", group = "validators", value_name = "KEY")]
    pub(crate) validator_public_key: Option<eth::PublicKeyBytes>,
    /// The validator, by its index on the chain
    #[arg(long, value_parser = validator_index, env = "PHALANX_VALIDATOR_INDEX", group = "validators", value_name = "INDEX")]
    pub(crate) validator_index: Option<eth::ValidatorIndex>,
    /// All validators of the cluster
    #[arg(long, group = "validators")]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
