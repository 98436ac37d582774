//! The arguments of `phalanx cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use url::Url;

use super::values::address;
use super::{NodeFiles, Secret, Testnet};

/// The commands for cluster files.
#[derive(Debug, Subcommand)]
pub(crate) enum Cluster {
    /// Show the content of a cluster definition or a cluster lock
    Show(ClusterShow),
    /// Verify a cluster definition or a cluster lock
    ///
    /// Prints one line for each check. The exit code is 0 if all checks pass, 1 if one fails, and 2 if the file
    /// cannot be read.
    Verify(Box<ClusterVerify>),
    /// Sign a cluster definition with a wallet, as its creator or as an operator
    ///
    /// Adds the signatures to the file. Signatures from elsewhere, for instance from a hardware wallet, are added
    /// with --signature; `phalanx cluster typed-data` prints what such a wallet has to sign.
    Sign(Box<ClusterSign>),
    /// Print what a wallet has to sign: EIP-712 documents, one a line
    TypedData(ClusterTypedData),
    /// Merge the signatures of several copies of a cluster definition into the first
    Merge(ClusterMerge),
}

/// Flags of `phalanx cluster show`.
#[derive(Debug, Args)]
pub(crate) struct ClusterShow {
    /// The file, or its http(s) address [default: the node's cluster lock]
    #[arg(value_name = "FILE|URL")]
    pub(crate) source: Option<Secret<String>>,
    /// Print the file itself
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
}

/// Flags of `phalanx cluster verify`.
#[derive(Debug, Args)]
pub(crate) struct ClusterVerify {
    /// The file, or its http(s) address [default: the node's cluster lock]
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
    /// An execution node to verify the signatures of smart-contract wallets (ERC-1271). A running node also asks it what blocks have paid
    #[arg(long, env = "PHALANX_EXECUTION_CLIENT_RPC_ENDPOINT", value_name = "URL")]
    pub(crate) execution_client_rpc_endpoint: Option<Secret<Url>>,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}

/// Flags of `phalanx cluster sign`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("signer").required(true))]
pub(crate) struct ClusterSign {
    /// The cluster definition
    pub(crate) file: PathBuf,
    /// File with the wallet's private key: 64 hex digits
    #[arg(long, env = "PHALANX_WALLET_KEY_FILE", value_name = "FILE", group = "signer")]
    pub(crate) wallet_key_file: Option<PathBuf>,
    /// A signature from elsewhere; may be repeated
    #[arg(long, value_name = "HEX", group = "signer")]
    pub(crate) signature: Vec<String>,
    #[command(flatten)]
    pub(crate) wallets: Wallets,
}

/// Flags of `phalanx cluster typed-data`.
#[derive(Debug, Args)]
pub(crate) struct ClusterTypedData {
    /// The cluster definition
    pub(crate) file: PathBuf,
    /// The wallet [default: all that have to sign]
    #[arg(long, value_parser = address, value_name = "ADDRESS")]
    pub(crate) address: Option<eth::Address>,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}

/// Flags of `phalanx cluster merge`.
#[derive(Debug, Args)]
pub(crate) struct ClusterMerge {
    /// The cluster definition that gets the signatures
    pub(crate) file: PathBuf,
    /// Copies with signatures of others
    #[arg(required = true)]
    pub(crate) copies: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}
