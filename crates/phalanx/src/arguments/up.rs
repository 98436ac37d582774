//! The arguments of `phalanx up`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::values::{Gas, PathToWrite, WholeEth, address, duration};
use super::{Run, Secret};

/// Flags of `phalanx up`.
#[derive(Debug, Args)]
pub(crate) struct Up {
    /// Your invitation, or a file containing it [default: standard input]
    #[arg(value_name = "INVITATION|FILE")]
    pub(crate) invitation: Option<Secret<String>>,
    /// Accept the cluster configuration (terms) without a prompt, by passing the verification code that all operators compared. The
    /// configuration hash also works, but lets the cluster's creator fill every other seat and control the keys
    #[arg(long, env = "PHALANX_ACCEPT_TERMS", value_name = "HASH")]
    pub(crate) accept_terms: Option<String>,
    /// Join without a prompt, using an invitation file that your own first node wrote with --seats
    #[arg(long, env = "PHALANX_SEAT", value_name = "FILE", conflicts_with_all = ["invitation", "new"])]
    pub(crate) seat: Option<PathBuf>,
    /// Use weak keystore encryption. For testing only; not allowed on mainnet
    #[arg(long, env = "PHALANX_INSECURE_KEYS", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) insecure_keys: bool,
    /// Prompt for a passphrase for the new keystores instead of writing password files next to them
    #[arg(long)]
    pub(crate) ask_passphrase: bool,

    #[command(flatten)]
    pub(crate) run: Run,

    /// Create a new cluster and invite the other operators
    #[arg(long, conflicts_with = "invitation", help_heading = "New cluster")]
    pub(crate) new: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterFlags,
}

/// What the first operator proposes.
#[derive(Debug, Args)]
#[command(next_help_heading = "New cluster")]
pub(crate) struct ClusterFlags {
    /// Network: mainnet, hoodi, sepolia or rehearsal
    #[arg(long, env = "PHALANX_NETWORK", default_value = "mainnet")]
    pub(crate) network: String,
    /// Number of nodes
    #[arg(long, env = "PHALANX_NODES", default_value_t = 4)]
    pub(crate) nodes: u8,
    /// Withdrawal address, which receives the stake: one address, or one per validator
    #[arg(long, env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',')]
    pub(crate) withdrawal_addresses: Vec<eth::Address>,
    /// Fee recipient: one address, or one per validator [default: the withdrawal address; required for Lido]
    #[arg(long, env = "PHALANX_FEE_RECIPIENT_ADDRESSES", value_parser = address, value_delimiter = ',')]
    pub(crate) fee_recipient_addresses: Vec<eth::Address>,
    /// Number of validators
    #[arg(long, env = "PHALANX_NUM_VALIDATORS", default_value_t = 1)]
    pub(crate) num_validators: usize,
    /// Number of nodes needed to sign [default: the quorum, which is also the minimum]
    #[arg(long, env = "PHALANX_THRESHOLD")]
    pub(crate) threshold: Option<u8>,
    /// Cluster name
    #[arg(long, env = "PHALANX_NAME", default_value = "")]
    pub(crate) name: String,
    /// Deposit amounts to sign, in whole ETH, comma-separated [default: 1 and 32; compounding: 1, 8, 32 and 256]
    #[arg(long, env = "PHALANX_DEPOSIT_AMOUNTS", value_delimiter = ',')]
    pub(crate) deposit_amounts: Vec<WholeEth>,
    /// Create compounding validators (0x02 withdrawal credentials)
    #[arg(long, env = "PHALANX_COMPOUNDING", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) compounding: bool,
    /// Gas limit for builder registrations
    #[arg(long, env = "PHALANX_TARGET_GAS_LIMIT", value_name = "GAS", default_value_t = Gas(cluster::create::DEFAULT_GAS_LIMIT))]
    pub(crate) target_gas_limit: Gas,
    /// How long an invitation is valid
    #[arg(long, env = "PHALANX_INVITATION_VALIDITY", default_value = "24h", value_parser = duration)]
    pub(crate) invitation_validity: Duration,
    /// Also show the invitations as QR codes
    #[arg(long)]
    pub(crate) qr: bool,
    /// Also show the hash of the cluster configuration (terms), for use with --accept-terms on machines that you own
    #[arg(long)]
    pub(crate) show_terms_hash: bool,
    /// Write an invitation file for each of your other machines to this directory. Skips all confirmation prompts
    #[arg(long, env = "PHALANX_SEATS", value_name = "DIR")]
    pub(crate) seats: Option<PathToWrite>,
}
