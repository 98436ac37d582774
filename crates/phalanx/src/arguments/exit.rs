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
    /// An exit cannot be undone: the validator stops earning, and its stake goes to the withdrawal address. A threshold of operators must
    /// sign for the same epoch, so agree on one first. Your node receives the signature, shares it with its peers and broadcasts the fully
    /// signed exit. With --output-dir, the signature is written to a file instead.
    Sign(Box<ExitSign>),
    /// Combine partial exit files and broadcast the exit
    Broadcast(Box<ExitBroadcast>),
    /// List the cluster's validators and who has signed their exits
    List(Box<ExitList>),
    /// Stop this node from broadcasting an exit
    ///
    /// The node deletes the validator's pending exits and will not broadcast one until you sign or approve it again. This includes exits
    /// that it has not received yet. Signatures that its peers have already received cannot be revoked.
    Drop(Box<ExitDrop>),
}

/// Flags of `phalanx exit sign`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("validators").required(true).multiple(true))]
#[command(mut_arg("beacon_node_endpoints", |flag| flag.required(false)))]
pub(crate) struct ExitSign {
    /// Public key of the validator to exit
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEY", group = "validators", value_name = "KEY")]
    pub(crate) validator_public_key: Option<eth::PublicKeyBytes>,
    /// Index of the validator to exit
    #[arg(long, value_parser = validator_index, env = "PHALANX_VALIDATOR_INDEX", group = "validators", value_name = "INDEX")]
    pub(crate) validator_index: Option<eth::ValidatorIndex>,
    /// Exit all eligible validators. Any others are listed with the reason
    #[arg(long, group = "validators", conflicts_with_all = ["validator_public_key", "validator_index"])]
    pub(crate) all: bool,
    /// Epoch from which the exit is valid. All operators must use the same one [default: the current epoch]
    #[arg(long, env = "PHALANX_EXIT_EPOCH", value_name = "EPOCH")]
    pub(crate) exit_epoch: Option<u64>,
    /// Validator API URL of your node, which receives the signature [default: from --validator-api-address]
    #[arg(long = "node", env = "PHALANX_NODE", value_name = "URL")]
    pub(crate) node_url: Option<Secret<Url>>,
    /// Write the partial exits to this directory instead of sending them to the node
    #[arg(long, env = "PHALANX_OUTPUT_DIR", value_name = "DIR")]
    pub(crate) output_dir: Option<PathToWrite>,
    /// Do not contact a beacon node. Requires the validator's public key and index, --exit-epoch and --output-dir
    #[arg(long)]
    pub(crate) offline: bool,
    /// Skip the confirmation prompt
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
    /// Files containing partial or fully signed exits
    #[arg(long, value_name = "FILE", num_args = 1.., required_unless_present = "from_dir")]
    pub(crate) from: Vec<PathBuf>,
    /// Read every exit-*-share*.json file in this directory
    #[arg(long, value_name = "DIR")]
    pub(crate) from_dir: Option<PathBuf>,
    /// Verify and combine the exits, but do not broadcast them
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also write the fully signed exits to this directory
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
    /// Read every exit-*-share*.json file in this directory [default: the signatures held by the running node]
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
    /// Validator public key
    #[arg(long, value_parser = validator_key, env = "PHALANX_VALIDATOR_PUBLIC_KEY", group = "validators", value_name = "KEY")]
    pub(crate) validator_public_key: Option<eth::PublicKeyBytes>,
    /// Validator index
    #[arg(long, value_parser = validator_index, env = "PHALANX_VALIDATOR_INDEX", group = "validators", value_name = "INDEX")]
    pub(crate) validator_index: Option<eth::ValidatorIndex>,
    /// All validators in the cluster
    #[arg(long, group = "validators")]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}
