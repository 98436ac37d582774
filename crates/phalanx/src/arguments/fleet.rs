//! The arguments of `phalanx fleet`, which manages one operator's nodes in several clusters.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use eth::Address;

use super::values::{Gas, Operator, PathToWrite, address, item};

#[derive(Debug, Subcommand)]
pub(crate) enum Fleet {
    /// Add a cluster to the fleet and assign its ports
    ///
    /// `phalanx up` does this automatically. Use this command for a data directory that you have moved or restored into the fleet.
    Add {
        /// Cluster directory name
        name: String,
        /// Fleet directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
    /// Remove a cluster from the fleet and release its ports
    ///
    /// Stop the node first. Its directory is moved to `.removed`; nothing is deleted.
    Remove {
        /// Cluster directory name
        name: String,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
        /// Fleet directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
    /// Show one line per cluster, worst first
    ///
    /// Exits with code 1 if `phalanx status` would do so for any node.
    Status(FleetFlags),
    /// Run `phalanx check` on every node
    ///
    /// Exits with code 1 if a check fails on any node.
    Check(FleetFlags),
    /// Back up every node and the fleet's settings with one passphrase
    Backup {
        /// Output directory. Each cluster gets its own subdirectory
        directory: PathToWrite,
        /// File containing the backup passphrase. If omitted, you are prompted
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Restore a fleet from its latest backups
    ///
    /// Never overwrites existing nodes or settings. If interrupted, run the same command to resume.
    Restore {
        /// Directory written by `phalanx fleet backup`
        directory: PathBuf,
        /// File containing the backup passphrase. If omitted, you are prompted
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Show each cluster's earnings
    Report {
        #[command(flatten)]
        period: super::Period,
        /// Print one table as CSV, with the cluster's name in the first column
        #[arg(long, value_name = "TABLE", conflicts_with = "json", num_args = 0..=1, default_missing_value = "days")]
        csv: Option<super::ReportTable>,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Suggest the same change in many clusters
    #[command(subcommand, arg_required_else_help = true)]
    Suggest(FleetSuggest),
    /// Review and approve pending suggestions
    Approve {
        /// Suggestion IDs, at least eight digits each [default: all pending suggestions]
        #[arg(value_name = "ID")]
        ids: Vec<String>,
        /// Verification code that all operators compared. Required with --yes if an operator is joining; suggestion IDs are then optional
        #[arg(long)]
        number: Option<String>,
        #[command(flatten)]
        consent: FleetConsent,
    },
    /// Join many clusters using one invitations file
    ///
    /// Each cluster gets a directory with the name given in the file. If interrupted, run the same command to resume.
    Join {
        /// File written by `phalanx fleet suggest replace-operator`
        #[arg(value_name = "FILE")]
        invitations: PathBuf,
        /// Verification code that all operators compared. Skips the confirmation prompt
        #[arg(long)]
        number: Option<String>,
        /// Fleet directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
    /// Restart the nodes one at a time, skipping any whose cluster cannot spare it
    ///
    /// Runs `systemctl restart phalanx@NAME`, so it requires root. Stops if a node does not recover.
    Restart {
        /// Restart even if `phalanx config check` fails, for example when only the service has the keystore passphrase
        #[arg(long)]
        no_check: bool,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Write the nodes' addresses as Prometheus targets
    Targets {
        /// Output file for `file_sd_configs`; will be overwritten [default: standard output]
        file: Option<PathToWrite>,
        /// Fleet directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
}

/// What an operator can suggest in many clusters.
#[derive(Debug, Subcommand)]
pub(crate) enum FleetSuggest {
    /// Change the fee recipient or gas limit for all validators, or for those in a CSV file
    #[command(group = clap::ArgGroup::new("wanted").required(true).multiple(true).arg("from_csv"))]
    FeeRecipient {
        /// New fee recipient [default: unchanged]
        #[arg(value_parser = address, group = "wanted")]
        address: Option<Address>,
        /// Gas limit to request from builders [default: unchanged]
        #[arg(long, value_name = "GAS", group = "wanted")]
        gas_limit: Option<Gas>,
        #[command(flatten)]
        table: super::FeeTable,
        #[command(flatten)]
        consent: FleetConsent,
    },
    /// Set the builders to request bids from after the Gloas fork
    Builders {
        #[command(flatten)]
        list: super::changes::BuilderFlags,
        #[command(flatten)]
        consent: FleetConsent,
    },
    /// Exit validators. This cannot be undone
    #[command(group = clap::ArgGroup::new("wanted").required(true))]
    Exit {
        /// Validator public keys, from any of the selected clusters
        #[arg(long, value_name = "KEY", value_parser = super::values::validator_key, value_delimiter = ',', group = "wanted")]
        validators: Vec<eth::PublicKeyBytes>,
        /// Exit all eligible validators of the clusters in --clusters
        #[arg(long, group = "wanted", requires = "clusters")]
        all: bool,
        #[command(flatten)]
        consent: FleetConsent,
    },
    /// Pre-sign exits to broadcast later, for example with Lido's ejector
    ///
    /// Does not wait for approvals. Once the other operators have approved, run the same command to write the files.
    ExitFiles {
        /// Output directory for the exit files from all clusters
        #[arg(value_name = "DIR")]
        directory: PathToWrite,
        #[command(flatten)]
        consent: FleetConsent,
    },
    /// Add validators with new keys to each cluster, or import existing keys into one
    ///
    /// An import is refused if any cluster of the fleet already has one of the keys.
    Validators {
        /// Number of validators with new keys to add to each cluster
        #[arg(required_unless_present = "split_existing_keys", conflicts_with = "split_existing_keys")]
        count: Option<u32>,
        /// Withdrawal address for the validators [default: each cluster's, if it has only one. For existing keys, the one on chain]
        #[arg(long, value_name = "ADDRESS", value_parser = address)]
        withdrawal_address: Option<Address>,
        /// Fee recipient for the validators [default: the one of the cluster's validators with the same withdrawal address]
        #[arg(long, value_name = "ADDRESS", value_parser = address)]
        fee_recipient_address: Option<Address>,
        #[command(flatten)]
        consent: FleetConsent,
        #[command(flatten)]
        existing: super::ExistingKeys,
    },
    /// Remove validators from their clusters. This does not exit them
    #[command(group = clap::ArgGroup::new("wanted").required(true))]
    RemoveValidators {
        /// Validator public keys, from any of the selected clusters
        #[arg(long, value_name = "KEY", value_parser = super::values::validator_key, value_delimiter = ',', group = "wanted")]
        validators: Vec<eth::PublicKeyBytes>,
        /// Remove all validators whose stake has been withdrawn
        #[arg(long, group = "wanted")]
        withdrawn: bool,
        #[command(flatten)]
        consent: FleetConsent,
    },
    /// Reshare: generate new key shares for the same operators
    NewShares(FleetConsent),
    /// Replace an operator
    ///
    /// Writes an invitations file for the joining operator to pass to `phalanx fleet join`.
    ReplaceOperator {
        /// Departing operator: nickname, or number if it refers to the same person in every selected cluster
        #[arg(value_name = "OPERATOR")]
        leaving: Operator,
        /// Output file for the invitations
        #[arg(value_name = "FILE")]
        invitations: PathToWrite,
        /// Write the file and exit. Run `phalanx fleet approve` once the new operator has joined
        #[arg(long)]
        no_wait: bool,
        #[command(flatten)]
        json: super::JsonFlag,
        #[command(flatten)]
        choice: FleetChoice,
    },
    /// Remove an operator
    RemoveOperator {
        /// Departing operator: nickname, or number if it refers to the same person in every selected cluster
        #[arg(value_name = "OPERATOR")]
        leaving: Operator,
        #[command(flatten)]
        consent: FleetConsent,
    },
}

/// Which clusters a command is about.
#[derive(Debug, Args)]
pub(crate) struct FleetChoice {
    /// Fleet directory
    #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
    pub(crate) fleet_dir: PathBuf,
    /// Only these clusters, by directory name [default: all]
    #[arg(long, value_name = "NAME", value_parser = item::<String>, value_delimiter = ',')]
    pub(crate) clusters: Vec<String>,
}

/// Flags of the commands that print one line for each cluster.
#[derive(Debug, Args)]
pub(crate) struct FleetFlags {
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) choice: FleetChoice,
}

/// Flags of the commands that approve.
#[derive(Debug, Args)]
pub(crate) struct FleetConsent {
    /// Skip the confirmation prompt. Other operators' suggestions must then be given by ID
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    json: super::JsonFlag,
    #[command(flatten)]
    pub(crate) choice: FleetChoice,
}
