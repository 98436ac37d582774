//! The arguments of `phalanx edit`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use cluster::Enr;

use super::values::{address, item};
use super::{CeremonyFlags, Log, Testnet};

/// The changes of a running cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum Edit {
    /// Add validators with the same operators
    AddValidators(Box<AddValidators>),
    /// Give the same operators new key shares, for instance after old ones leaked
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
    #[arg(long, env = "PHALANX_FEE_RECIPIENT_ADDRESSES", value_parser = address, value_delimiter = ',', required = true)]
    pub(crate) fee_recipient_addresses: Vec<eth::Address>,
    /// Who receives the stakes after an exit: one address, or one for each new validator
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
    /// The record (ENR) of the operator that leaves, as in the cluster lock
    #[arg(long, value_parser = item::<Enr>, env = "PHALANX_OLD_OPERATOR_ENR")]
    pub(crate) old_operator_enr: Enr,
    /// The record (ENR) of the operator that joins
    #[arg(long, value_parser = item::<Enr>, env = "PHALANX_NEW_OPERATOR_ENR")]
    pub(crate) new_operator_enr: Enr,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AddOperators {
    /// The records (ENR) of the operators that join
    #[arg(long, value_parser = item::<Enr>, env = "PHALANX_NEW_OPERATOR_ENRS", value_delimiter = ',', required = true)]
    pub(crate) new_operator_enrs: Vec<Enr>,
    #[command(flatten)]
    pub(crate) common: EditFlags,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveOperators {
    /// The records (ENR) of the operators that leave, as in the cluster lock
    #[arg(long, value_parser = item::<Enr>, env = "PHALANX_OPERATOR_ENRS_TO_REMOVE", value_delimiter = ',', required = true)]
    pub(crate) operator_enrs_to_remove: Vec<Enr>,
    /// Those of them that still take part. They are needed if the remaining operators have too few shares
    #[arg(long, value_parser = item::<Enr>, env = "PHALANX_PARTICIPATING_OPERATOR_ENRS", value_delimiter = ',')]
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
    /// The current cluster lock. An operator that joins needs a copy
    #[arg(long, env = "PHALANX_LOCK_FILE", default_value = ".charon/cluster-lock.json")]
    pub(crate) lock_file: PathBuf,
    /// The node's private key
    #[arg(long, env = "PHALANX_PRIVATE_KEY_FILE", default_value = ".charon/charon-enr-private-key")]
    pub(crate) private_key_file: PathBuf,
    /// The keystores of this node's key shares. An operator that joins has none [default: validator_keys next to the
    /// lock]
    #[arg(long, env = "PHALANX_VALIDATOR_KEYS_DIR")]
    pub(crate) validator_keys_dir: Option<PathBuf>,
    /// The slashing ledger of this node, which may be running [default: slashing-ledger.sqlite next to the lock]
    #[arg(long, env = "PHALANX_SLASHING_LEDGER_FILE")]
    pub(crate) slashing_ledger_file: Option<PathBuf>,
    /// The node's file with changed fee recipients and gas limits [default: builder_registrations_overrides.json next to
    /// the lock]
    #[arg(long, env = "PHALANX_OVERRIDES_FILE", value_name = "FILE")]
    pub(crate) overrides_file: Option<PathBuf>,
    /// Confirm that this operator's node runs nowhere. Without this flag, run the command on the machine of the
    /// running node: its ledger has to promise when the old key shares expire
    #[arg(long, env = "PHALANX_NODE_IS_STOPPED", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) node_is_stopped: bool,
    /// The directory for the result. It must not exist, or be empty
    #[arg(long, env = "PHALANX_OUTPUT_DIR", default_value = "node-new")]
    pub(crate) output_dir: PathBuf,
    /// Some operators run Charon. The old and the new key shares then have no coordinated handover, so all nodes must
    /// be stopped for two epochs
    #[arg(long, env = "PHALANX_WITH_CHARON_NODES", num_args = 0..=1, default_value = "false", default_missing_value = "true", require_equals = true, value_parser = clap::builder::BoolishValueParser::new())]
    pub(crate) with_charon_nodes: bool,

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
}
