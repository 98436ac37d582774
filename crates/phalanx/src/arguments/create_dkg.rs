//! The arguments of `phalanx create dkg`.

use clap::{Args, ValueEnum};

use super::Testnet;
use super::values::{Gas, PathToWrite, WholeEth, address};

/// Flags of `phalanx create dkg`.
#[derive(Debug, Args)]
pub(crate) struct CreateDkg {
    /// The directory for cluster-definition.json
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = ".charon", value_name = "DIR")]
    pub(crate) output_dir: PathToWrite,
    /// The name of the cluster
    #[arg(long, env = "PHALANX_NAME", default_value = "")]
    pub(crate) name: String,
    /// The operators' node records, in their order. Each operator gets one with `phalanx create enr`
    #[arg(long, value_parser = cluster::Enr::from_message, env = "PHALANX_OPERATOR_ENRS", value_delimiter = ',', required = true, value_name = "ENR")]
    pub(crate) operator_enrs: Vec<cluster::Enr>,
    /// The number of validators
    #[arg(long, env = "PHALANX_NUM_VALIDATORS", default_value_t = 1)]
    pub(crate) num_validators: usize,
    /// How many nodes are needed for a signature [default: the quorum; less is refused]
    #[arg(short, long, env = "PHALANX_THRESHOLD")]
    pub(crate) threshold: Option<u8>,
    /// Who receives the fees: one address, or one for each validator
    #[arg(long, alias = "fee-recipient-address", env = "PHALANX_FEE_RECIPIENT_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) fee_recipient_addresses: Vec<eth::Address>,
    /// Who receives the stakes after an exit: one address, or one for each validator
    #[arg(long, alias = "withdrawal-address", env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) withdrawal_addresses: Vec<eth::Address>,
    /// The network: mainnet, hoodi, sepolia or rehearsal
    #[arg(long, env = "PHALANX_NETWORK", default_value = "mainnet")]
    pub(crate) network: String,
    /// The deposits to sign, in whole ETH, comma separated [default: 1 and 32; compounding: 1, 8, 32 and 256]
    #[arg(long, env = "PHALANX_DEPOSIT_AMOUNTS", value_delimiter = ',')]
    pub(crate) deposit_amounts: Vec<WholeEth>,
    /// Create compounding validators (0x02 withdrawal credentials)
    #[arg(long, env = "PHALANX_COMPOUNDING", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) compounding: bool,
    /// The gas limit of builder registrations
    #[arg(long, env = "PHALANX_TARGET_GAS_LIMIT", value_name = "GAS", default_value_t = Gas(cluster::create::DEFAULT_GAS_LIMIT))]
    pub(crate) target_gas_limit: Gas,
    /// The preferred consensus protocol; there is only qbft
    #[arg(long, env = "PHALANX_CONSENSUS_PROTOCOL", default_value = "")]
    pub(crate) consensus_protocol: String,
    /// How the keys are made; the default is FROST. With pedersen, two of four operators can work together to learn
    /// the keys
    #[arg(long, env = "PHALANX_DKG_ALGORITHM", value_enum, default_value_t = DkgAlgorithm::Default)]
    pub(crate) dkg_algorithm: DkgAlgorithm,
    /// The version of the file: v1.11.0 supports smart-contract wallets with several owners
    #[arg(long, env = "PHALANX_DEFINITION_VERSION", default_value = "v1.10.0", value_parser = version)]
    pub(crate) definition_version: cluster::FormatVersion,

    /// The wallet of the cluster's creator, which then has to sign the definition
    #[arg(long, env = "PHALANX_CREATOR_ADDRESS", value_parser = address, value_name = "ADDRESS", help_heading = "Wallets")]
    pub(crate) creator_address: Option<eth::Address>,
    /// The operators' wallets, in their order, which then have to sign the definition; needs --creator-address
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
    /// The name in the definition.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            DkgAlgorithm::Default => "default",
            DkgAlgorithm::Frost => "frost",
            DkgAlgorithm::Pedersen => "pedersen",
        }
    }
}

/// Parses the version of a new definition.
fn version(text: &str) -> Result<cluster::FormatVersion, String> {
    match text {
        "v1.10.0" | "v1.10" => Ok(cluster::FormatVersion::V1_10),
        "v1.11.0" | "v1.11" => Ok(cluster::FormatVersion::V1_11),
        _ => Err("a new definition has version v1.10.0 or v1.11.0".to_owned()),
    }
}
