//! The arguments of `phalanx edit`, which changes an existing cluster's operators, validators or key shares.

use clap::{Args, Subcommand};
use cluster::Enr;

use super::values::{PathToWrite, address};
use super::{CeremonyFlags, Log, NodeFiles, Signing, Testnet};

/// The changes of a running cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum Edit {
    /// Add validators, keeping the same operators
    AddValidators(Box<AddValidators>),
    /// Generate new key shares for the same operators, for example after a leak
    Reshare(Box<Reshare>),
    /// Replace an operator. The departing operator does not need to take part
    ReplaceOperator(Box<ReplaceOperator>),
    /// Add operators
    AddOperators(Box<AddOperators>),
    /// Remove operators
    RemoveOperators(Box<RemoveOperators>),
}

#[derive(Debug, Args)]
pub(crate) struct AddValidators {
    /// Number of new validators
    #[arg(long, env = "PHALANX_NUM_VALIDATORS", default_value_t = 1)]
    pub(crate) num_validators: usize,
    /// Fee recipient: one address, or one per new validator
    #[arg(long, env = "PHALANX_FEE_RECIPIENT_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) fee_recipient_addresses: Vec<eth::Address>,
    /// Withdrawal address, which receives the stake: one address, or one per new validator
    #[arg(long, env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) withdrawal_addresses: Vec<eth::Address>,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct Reshare {
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ReplaceOperator {
    /// ENR of the departing operator, as it appears in the cluster lock
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_OLD_OPERATOR_ENR")]
    pub(crate) old_operator_enr: Enr,
    /// ENR of the joining operator
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_NEW_OPERATOR_ENR")]
    pub(crate) new_operator_enr: Enr,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AddOperators {
    /// ENRs of the joining operators
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_NEW_OPERATOR_ENRS", value_delimiter = ',', required = true)]
    pub(crate) new_operator_enrs: Vec<Enr>,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveOperators {
    /// ENRs of the departing operators, as they appear in the cluster lock
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_OPERATOR_ENRS_TO_REMOVE", value_delimiter = ',', required = true)]
    pub(crate) operator_enrs_to_remove: Vec<Enr>,
    /// Departing operators who will still take part. Required if the remaining operators hold too few key shares
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_PARTICIPATING_OPERATOR_ENRS", value_delimiter = ',')]
    pub(crate) participating_operator_enrs: Vec<Enr>,
    /// Number of remaining nodes needed to sign [default: the quorum, which is also the minimum]
    #[arg(long, env = "PHALANX_NEW_THRESHOLD")]
    pub(crate) new_threshold: Option<u8>,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

/// Flags that all changes share.
#[derive(Debug, Args)]
pub(crate) struct EditFlags {
    /// Confirm that your node is not running anywhere. Without this flag, run the command on the same machine as the running node, so that
    /// its slashing protection database records when the old key shares expire
    #[arg(long, env = "PHALANX_NODE_IS_STOPPED", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) node_is_stopped: bool,
    /// Output directory. Must be new or empty
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = "node-new")]
    pub(crate) output_dir: PathToWrite,
    /// Use if some operators run Charon. The key rotation is then not coordinated, so all nodes must be stopped for two epochs
    #[arg(long, env = "PHALANX_WITH_CHARON_NODES", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) with_charon_nodes: bool,
    /// Prompt for a passphrase for the new keystores instead of writing password files next to them
    #[arg(long)]
    pub(crate) ask_passphrase: bool,

    #[command(flatten)]
    pub(crate) ceremony: CeremonyFlags,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
    /// Slots per epoch
    #[arg(
        long,
        env = "PHALANX_TESTNET_SLOTS_PER_EPOCH",
        default_value_t = 32,
        help_heading = "Custom network"
    )]
    pub(crate) testnet_slots_per_epoch: u64,
    #[command(flatten)]
    pub(crate) log: Log,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) signing: Signing,
}
