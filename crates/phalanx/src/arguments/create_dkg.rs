//! The arguments of `phalanx create dkg`.

use clap::{Args, ValueEnum};

use super::Testnet;
use super::values::{Gas, PathToWrite, WholeEth, address};

/// Flags of `phalanx create dkg`.
#[derive(Debug, Args)]
pub(crate) struct CreateDkg {
    /// Output directory for cluster-definition.json
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = ".charon", value_name = "DIR")]
    pub(crate) output_dir: PathToWrite,
    /// Cluster name
    #[arg(long, env = "PHALANX_NAME", default_value = "")]
    pub(crate) name: String,
    /// Operator ENRs, in order. Each operator creates one with `phalanx create enr`
    #[arg(long, value_parser = cluster::Enr::from_message, env = "PHALANX_OPERATOR_ENRS", value_delimiter = ',', required = true, value_name = "ENR")]
    pub(crate) operator_enrs: Vec<cluster::Enr>,
    /// Number of validators
    #[arg(long, env = "PHALANX_NUM_VALIDATORS", default_value_t = 1)]
    pub(crate) num_validators: usize,
    /// Number of nodes needed to sign [default: the quorum, which is also the minimum]
    #[arg(short, long, env = "PHALANX_THRESHOLD")]
    pub(crate) threshold: Option<u8>,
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
    #[arg(long, env = "PHALANX_DEPOSIT_AMOUNTS", value_delimiter = ',')]
    pub(crate) deposit_amounts: Vec<WholeEth>,
    /// Create compounding validators (0x02 withdrawal credentials)
    #[arg(long, env = "PHALANX_COMPOUNDING", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) compounding: bool,
    /// Gas limit for builder registrations
    #[arg(long, env = "PHALANX_TARGET_GAS_LIMIT", value_name = "GAS", default_value_t = Gas(cluster::create::DEFAULT_GAS_LIMIT))]
    pub(crate) target_gas_limit: Gas,
    /// Preferred consensus protocol. Only qbft is supported
    #[arg(long, env = "PHALANX_CONSENSUS_PROTOCOL", default_value = "")]
    pub(crate) consensus_protocol: String,
    /// Key generation algorithm; the default is FROST. With pedersen, two of four operators can collude to learn the keys
    #[arg(long, env = "PHALANX_DKG_ALGORITHM", value_enum, default_value_t = DkgAlgorithm::Default)]
    pub(crate) dkg_algorithm: DkgAlgorithm,
    /// File format version. v1.11.0 supports smart-contract wallets with multiple owners
    #[arg(long, env = "PHALANX_DEFINITION_VERSION", default_value = "v1.10.0", value_parser = version)]
    pub(crate) definition_version: cluster::FormatVersion,

    /// Wallet address of the cluster's creator, who must then sign the definition
    #[arg(long, env = "PHALANX_CREATOR_ADDRESS", value_parser = address, value_name = "ADDRESS", help_heading = "Wallets")]
    pub(crate) creator_address: Option<eth::Address>,
    /// Operator wallet addresses, in order. Each must then sign the definition. Requires --creator-address
    #[arg(long, value_parser = address, env = "PHALANX_OPERATOR_ADDRESSES", value_delimiter = ',', value_name = "ADDRESS", help_heading = "Wallets")]
    pub(crate) operator_addresses: Vec<eth::Address>,

    #[command(flatten)]
    pub(crate) testnet: Testnet,
}

/// The algorithms of a DKG.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum DkgAlgorithm {
    Default,
    Frost,
    Pedersen,
}

impl DkgAlgorithm {
    /// Returns the algorithm's name as written in a cluster definition.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            DkgAlgorithm::Default => "default",
            DkgAlgorithm::Frost => "frost",
            DkgAlgorithm::Pedersen => "pedersen",
        }
    }
}

/// Parses the format version for a new cluster definition.
fn version(text: &str) -> Result<cluster::FormatVersion, String> {
    match text {
        "v1.10.0" | "v1.10" => Ok(cluster::FormatVersion::V1_10),
        "v1.11.0" | "v1.11" => Ok(cluster::FormatVersion::V1_11),
        _ => Err("expected v1.10.0 or v1.11.0".to_owned()),
    }
}
