//! The arguments of `phalanx edit`.

use clap::{Args, Subcommand};
use cluster::Enr;

use super::values::{PathToWrite, address};
use super::{CeremonyFlags, Log, NodeFiles, Signing, Testnet};

/// The changes of a running cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum Edit {
    /// Add validators with the same operators
    AddValidators(Box<AddValidators>),
    /// Reshare: give the same operators new key shares, for instance after old ones leaked
    Reshare(Box<Reshare>),
    /// Replace one operator by another. The old one need not take part
    ReplaceOperator(Box<ReplaceOperator>),
    /// Add operators
    AddOperators(Box<AddOperators>),
    /// Remove operators
    RemoveOperators(Box<RemoveOperators>),
}

#[derive(Debug, Args)]
pub(crate) struct AddValidators {
    /// The number of new validators
    #[arg(long, env = "PHALANX_NUM_VALIDATORS", default_value_t = 1)]
    pub(crate) num_validators: usize,
    /// Who receives the fees: one address, or one for each new validator
    #[arg(long, alias = "fee-recipient-address", env = "PHALANX_FEE_RECIPIENT_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) fee_recipient_addresses: Vec<eth::Address>,
    /// Who receives the stakes after an exit: one address, or one for each new validator
    #[arg(long, alias = "withdrawal-address", env = "PHALANX_WITHDRAWAL_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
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
    /// The record (ENR) of the operator that leaves, as in the cluster lock
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_OLD_OPERATOR_ENR")]
    pub(crate) old_operator_enr: Enr,
    /// The record (ENR) of the operator that joins
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_NEW_OPERATOR_ENR")]
    pub(crate) new_operator_enr: Enr,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AddOperators {
    /// The records (ENR) of the operators that join
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_NEW_OPERATOR_ENRS", value_delimiter = ',', required = true)]
    pub(crate) new_operator_enrs: Vec<Enr>,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveOperators {
    /// The records (ENR) of the operators that leave, as in the cluster lock
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_OPERATOR_ENRS_TO_REMOVE", value_delimiter = ',', required = true)]
    pub(crate) operator_enrs_to_remove: Vec<Enr>,
    /// Those of them that still take part. They are needed if the remaining operators have too few shares
    #[arg(long, value_parser = Enr::from_message, env = "PHALANX_PARTICIPATING_OPERATOR_ENRS", value_delimiter = ',')]
    pub(crate) participating_operator_enrs: Vec<Enr>,
    /// How many of the remaining nodes are needed for a signature [default: the quorum; less is refused]
    #[arg(long, env = "PHALANX_NEW_THRESHOLD")]
    pub(crate) new_threshold: Option<u8>,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

/// Flags that all changes share.
#[derive(Debug, Args)]
pub(crate) struct EditFlags {
    /// Confirm that this operator's node runs nowhere. Without this flag, run the command on the machine of the
    /// running node: its ledger has to record when the old key shares expire
    #[arg(long, env = "PHALANX_NODE_IS_STOPPED", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) node_is_stopped: bool,
    /// The directory for the result. It must not exist, or be empty
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = "node-new")]
    pub(crate) output_dir: PathToWrite,
    /// Some operators run Charon. The old and the new key shares then have no coordinated handover, so all nodes must
    /// be stopped for two epochs
    #[arg(long, env = "PHALANX_WITH_CHARON_NODES", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) with_charon_nodes: bool,
    /// Ask for a passphrase for the new keystores, instead of writing password files beside them
    #[arg(long)]
    pub(crate) ask_passphrase: bool,

    #[command(flatten)]
    pub(crate) ceremony: CeremonyFlags,
    #[command(flatten)]
    pub(crate) testnet: Testnet,
    /// Its slots per epoch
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
