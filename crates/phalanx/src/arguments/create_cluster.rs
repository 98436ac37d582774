//! The arguments of `phalanx create cluster`.

use std::path::PathBuf;

use clap::Args;
use error_help::Explanation;

use super::NewKeystores;
use super::values::{Gas, PathToWrite, WholeEth, address, item};

#[derive(Debug, Args)]
pub(crate) struct CreateCluster {
    /// Output directory for the node directories. Must be new or empty
    #[arg(long, env = "PHALANX_CLUSTER_DIR", default_value = "cluster")]
    pub(crate) cluster_dir: PathToWrite,
    /// Cluster name
    #[arg(long, env = "PHALANX_NAME", default_value = "")]
    pub(crate) name: String,
    /// Number of nodes
    #[arg(long, env = "PHALANX_NODES", default_value_t = 4)]
    pub(crate) nodes: u8,
    /// Number of nodes needed to sign [default: the quorum, which is also the minimum]
    #[arg(long, env = "PHALANX_THRESHOLD")]
    pub(crate) threshold: Option<u8>,
    /// Number of new validators [default: 1]
    #[arg(long, env = "PHALANX_NUM_VALIDATORS")]
    pub(crate) num_validators: Option<usize>,
    /// Fee recipient: one address, or one per validator
    #[arg(long, env = "PHALANX_FEE_RECIPIENT_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) fee_recipient_addresses: Vec<eth::Address>,
    /// Withdrawal address, which receives the stake: one address, or one per validator
    #[arg(long, env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) withdrawal_addresses: Vec<eth::Address>,
    /// Network: mainnet, hoodi, sepolia or rehearsal
    #[arg(long, env = "PHALANX_NETWORK", default_value = "mainnet")]
    pub(crate) network: String,
    /// Deposit amounts to sign, in whole ETH, comma-separated [default: 1 and 32; compounding: 1, 8, 32 and 256]
    #[arg(long, value_name = "ETH", env = "PHALANX_DEPOSIT_AMOUNTS", value_delimiter = ',')]
    pub(crate) deposit_amounts: Vec<WholeEth>,
    /// Gas limit for builder registrations
    #[arg(long, env = "PHALANX_TARGET_GAS_LIMIT", value_name = "GAS", default_value_t = Gas(cluster::create::DEFAULT_GAS_LIMIT))]
    pub(crate) target_gas_limit: Gas,
    /// Create compounding validators (0x02 withdrawal credentials).
    #[arg(long, env = "PHALANX_COMPOUNDING", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) compounding: bool,
    /// P2P address (IP:PORT) of each node. These are stored in the cluster lock
    #[arg(long, value_parser = item::<std::net::SocketAddrV4>, env = "PHALANX_P2P_ADDRESSES", value_delimiter = ',')]
    pub(crate) p2p_addresses: Vec<std::net::SocketAddrV4>,
    /// Use weak keystore encryption. For testing only; not allowed on mainnet
    #[arg(long, env = "PHALANX_INSECURE_KEYS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) insecure_keys: bool,

    /// Split existing keys instead of creating new ones.
    #[arg(long, env = "PHALANX_SPLIT_EXISTING_KEYS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Existing keys")]
    pub(crate) split_existing_keys: bool,
    /// Directory containing the existing keystores (keystore-*.json with keystore-*.txt)
    #[arg(long, env = "PHALANX_SPLIT_KEYS_DIR", help_heading = "Existing keys")]
    pub(crate) split_keys_dir: Option<PathBuf>,
    /// File containing the password for existing keystores that have no password file
    #[arg(long, value_name = "FILE", help_heading = "Existing keys")]
    pub(crate) split_keys_password_file: Option<PathBuf>,
    /// EIP-3076 files with the full signing history of the existing keys, comma-separated. Stop the validator clients before you export
    /// these files
    #[arg(
        long,
        env = "PHALANX_SIGNING_HISTORY",
        conflicts_with = "no_signing_history",
        help_heading = "Existing keys"
    )]
    pub(crate) signing_history: Vec<PathBuf>,
    /// Confirm that any existing keys with no signatures in --signing-history have never signed anything
    #[arg(long, requires = "signing_history", help_heading = "Existing keys")]
    pub(crate) others_never_signed: bool,
    /// Confirm that the existing keys have never signed anything.
    #[arg(long, help_heading = "Existing keys")]
    pub(crate) no_signing_history: bool,

    #[command(flatten)]
    pub(crate) keystores: NewKeystores,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
}

/// A custom network.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Custom network")]
pub(crate) struct Testnet {
    /// Network name
    #[arg(long, env = "PHALANX_TESTNET_NAME")]
    pub(crate) testnet_name: Option<String>,
    /// Genesis fork version
    #[arg(long, env = "PHALANX_TESTNET_FORK_VERSION")]
    pub(crate) testnet_fork_version: Option<eth::Version>,
    /// Chain ID
    #[arg(long, env = "PHALANX_TESTNET_CHAIN_ID")]
    pub(crate) testnet_chain_id: Option<u64>,
    /// Genesis time, in Unix seconds
    #[arg(long, env = "PHALANX_TESTNET_GENESIS_TIMESTAMP")]
    pub(crate) testnet_genesis_timestamp: Option<u64>,
    /// Capella fork version
    #[arg(long, env = "PHALANX_TESTNET_CAPELLA_HARD_FORK")]
    pub(crate) testnet_capella_hard_fork: Option<eth::Version>,
}

impl Testnet {
    /// Fails if a custom network is given without a genesis time.
    ///
    /// A new validator's builder registration uses the genesis time as its timestamp. Without the flag, the timestamp would be 0. MEV
    /// relays would then reject the registration for being older than the chain.
    pub(crate) fn require_genesis(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.testnet_fork_version.is_none() || self.testnet_genesis_timestamp.is_some(),
            Explanation::new("a custom network needs a genesis time").help(
                "add --testnet-genesis-timestamp, which is required for the new validators' builder registrations"
            )
        );
        Ok(())
    }

    /// The network that these flags describe, if any.
    pub(crate) fn network(&self) -> Option<cluster::Network> {
        let version = self.testnet_fork_version?;
        Some(cluster::Network {
            name: self.testnet_name.clone().unwrap_or_else(|| "testnet".to_owned()).into(),
            genesis_fork_version: version,
            capella_fork_version: self.testnet_capella_hard_fork.unwrap_or(version),
            chain_id: self.testnet_chain_id.unwrap_or(1337),
            genesis_time: self.testnet_genesis_timestamp.unwrap_or(0),
        })
    }
}
