//! The arguments of `phalanx cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use url::Url;

use super::values::address;
use super::{NodeFiles, Secret, Testnet};

/// The commands for cluster files.
#[derive(Debug, Subcommand)]
pub(crate) enum Cluster {
    /// Show the contents of a cluster definition or cluster lock
    Show(ClusterShow),
    /// Verify a cluster definition or cluster lock
    ///
    /// Prints one line per check. Exits with code 0 if all checks pass, 1 if any fails, and 2 if the file cannot be read.
    Verify(Box<ClusterVerify>),
    /// Sign a cluster definition with a wallet, as its creator or as an operator
    ///
    /// Adds the signatures to the file. To add a signature made elsewhere, such as on a hardware wallet, use --signature; `phalanx cluster
    /// typed-data` prints the messages to sign.
    Sign(Box<ClusterSign>),
    /// Print the EIP-712 messages that a wallet needs to sign, one per line
    TypedData(ClusterTypedData),
    /// Merge the signatures from several copies of a cluster definition into the first
    Merge(ClusterMerge),
}

/// Flags of `phalanx cluster show`.
#[derive(Debug, Args)]
pub(crate) struct ClusterShow {
    /// File path or http(s) URL [default: the node's cluster lock]
    #[arg(value_name = "FILE|URL")]
    pub(crate) source: Option<Secret<String>>,
    /// Print the file as JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx cluster verify`.
#[derive(Debug, Args)]
pub(crate) struct ClusterVerify {
    /// File path or http(s) URL [default: the node's cluster lock]
    #[arg(value_name = "FILE|URL")]
    pub(crate) source: Option<Secret<String>>,
    #[command(flatten)]
    pub(crate) wallets: Wallets,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// What is needed to verify the signatures of wallets.
#[derive(Clone, Debug, Args)]
pub(crate) struct Wallets {
    /// Execution client RPC URL, used to verify smart-contract wallet signatures (ERC-1271). A running node also uses it to check block
    /// payments
    #[arg(long, env = "PHALANX_EXECUTION_CLIENT_RPC_ENDPOINT", value_name = "URL")]
    pub(crate) execution_client_rpc_endpoint: Option<Secret<Url>>,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}

/// Flags of `phalanx cluster sign`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("signer").required(true))]
pub(crate) struct ClusterSign {
    /// Cluster definition file
    pub(crate) file: PathBuf,
    /// File containing the wallet's private key (64 hex digits)
    #[arg(long, env = "PHALANX_WALLET_KEY_FILE", value_name = "FILE", group = "signer")]
    pub(crate) wallet_key_file: Option<PathBuf>,
    /// Signature made elsewhere. Can be repeated
    #[arg(long, value_name = "HEX", group = "signer")]
    pub(crate) signature: Vec<String>,
    #[command(flatten)]
    pub(crate) wallets: Wallets,
}

/// Flags of `phalanx cluster typed-data`.
#[derive(Debug, Args)]
pub(crate) struct ClusterTypedData {
    /// Cluster definition file
    pub(crate) file: PathBuf,
    /// Wallet address [default: all wallets that need to sign]
    #[arg(long, value_parser = address, value_name = "ADDRESS")]
    pub(crate) address: Option<eth::Address>,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}

/// Flags of `phalanx cluster merge`.
#[derive(Debug, Args)]
pub(crate) struct ClusterMerge {
    /// Cluster definition to add the signatures to
    pub(crate) file: PathBuf,
    /// Copies signed by other wallets
    #[arg(required = true)]
    pub(crate) copies: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}
