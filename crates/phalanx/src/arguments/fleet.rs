//! The arguments of `phalanx fleet`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use earnings::Date;
use eth::Address;

use super::values::{Gas, Operator, PathToWrite, address, item};

#[derive(Debug, Subcommand)]
pub(crate) enum Fleet {
    /// Give a cluster its directory and its ports
    ///
    /// `phalanx up` does this by itself. Use it for a directory that you have moved or restored into the fleet.
    Add {
        /// The name of the cluster's directory
        name: String,
        /// The fleet's directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
    /// End a cluster's membership in the fleet, and free its ports
    ///
    /// Its node has to be stopped. Its directory is moved into `.removed`, and nothing is deleted.
    Remove {
        /// The name of the cluster's directory
        name: String,
        /// Do not ask for a confirmation
        #[arg(long)]
        yes: bool,
        /// The fleet's directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
    /// Show one line for each cluster, the worst first
    ///
    /// The exit code is 1 if `phalanx status` would end with 1 at any node.
    Status(FleetFlags),
    /// Examine what every node needs
    ///
    /// The exit code is 1 if something is wrong at any node.
    Check(FleetFlags),
    /// Write a backup of every node and of the fleet's settings, under one passphrase
    Backup {
        /// The directory for the backups. Each cluster gets a directory in it
        directory: PathToWrite,
        /// A file with the passphrase for the backups; otherwise it is asked for
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Restore a fleet from its latest backups
    ///
    /// It overwrites no node and no setting. The same command goes on after every stop.
    Restore {
        /// The directory that `phalanx fleet backup` has written
        directory: PathBuf,
        /// A file with the passphrase of the backups; otherwise it is asked for
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Show what each cluster has earned
    Report {
        /// The first day, in UTC, as in 2026-11-01 [default: 29 days before the last]
        #[arg(long, value_name = "DATE")]
        from: Option<Date>,
        /// The last day, which is included [default: today]
        #[arg(long, value_name = "DATE")]
        to: Option<Date>,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Suggest one change in many clusters
    #[command(subcommand, arg_required_else_help = true)]
    Suggest(FleetSuggest),
    /// See what the waiting suggestions change, and approve them
    Approve {
        /// The suggestions, each by at least eight digits of its hash [default: all that wait]
        #[arg(value_name = "ID")]
        ids: Vec<String>,
        /// With a newcomer, --yes needs the number that all have compared. It then stands for the suggestions' digits
        #[arg(long)]
        number: Option<String>,
        #[command(flatten)]
        answer: FleetAnswer,
    },
    /// Join many clusters as a newcomer, with one file of invitations
    ///
    /// Each cluster gets a directory of the name that the file gives it. The same command goes on after every stop.
    Join {
        /// The file that `phalanx fleet suggest replace-operator` has written
        #[arg(value_name = "FILE")]
        invitations: PathBuf,
        /// The number that all have compared, in place of the question
        #[arg(long)]
        number: Option<String>,
        /// The fleet's directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
    /// Restart the nodes in turn, each only if its cluster can spare it
    ///
    /// It runs `systemctl restart phalanx@NAME`, so it needs root. It ends when a node does not work again.
    Restart {
        /// Restart a node although `phalanx config check` fails, as when only its service has the keystores' passphrase
        #[arg(long)]
        no_check: bool,
        #[command(flatten)]
        fleet: FleetFlags,
    },
    /// Write the nodes' addresses as targets for Prometheus
    Targets {
        /// The file for `file_sd_configs`, which is replaced [default: standard output]
        file: Option<PathToWrite>,
        /// The fleet's directory
        #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
        fleet_dir: PathBuf,
    },
}

/// What an operator can suggest in many clusters.
#[derive(Debug, Subcommand)]
pub(crate) enum FleetSuggest {
    /// Another fee recipient or gas limit for all validators
    #[command(group = clap::ArgGroup::new("wanted").required(true).multiple(true))]
    FeeRecipient {
        /// The address that gets the fees of the validators' blocks [default: as now]
        #[arg(value_parser = address, group = "wanted")]
        address: Option<Address>,
        /// The gas limit asked of builders [default: as now]
        #[arg(long, value_name = "GAS", group = "wanted")]
        gas_limit: Option<Gas>,
        #[command(flatten)]
        answer: FleetAnswer,
    },
    /// The builders that proposers ask for bids from Gloas on
    Builders {
        #[command(flatten)]
        list: super::changes::BuilderFlags,
        #[command(flatten)]
        answer: FleetAnswer,
    },
    /// Exits that are signed now and published later, as by Lido's ejector
    ///
    /// It does not wait. The same command writes the files when the others have approved.
    ExitFiles {
        /// The directory for the files of all clusters
        #[arg(value_name = "DIR")]
        directory: PathToWrite,
        #[command(flatten)]
        answer: FleetAnswer,
    },
    /// Resharing: new key shares for the same operators
    NewShares(FleetAnswer),
    /// One newcomer in the place of an operator
    ///
    /// It writes a file of invitations, which the newcomer gives to `phalanx fleet join`.
    ReplaceOperator {
        /// The operator that leaves: its nickname, or its number if that is the same person's in all these clusters
        #[arg(value_name = "OPERATOR")]
        leaving: Operator,
        /// The file for the invitations
        #[arg(value_name = "FILE")]
        invitations: PathToWrite,
        /// Write the file and end. `phalanx fleet approve` goes on when the newcomer has joined
        #[arg(long)]
        no_wait: bool,
        #[command(flatten)]
        choice: FleetChoice,
    },
    /// One operator less
    RemoveOperator {
        /// The operator that leaves: its nickname, or its number if that is the same person's in all these clusters
        #[arg(value_name = "OPERATOR")]
        leaving: Operator,
        #[command(flatten)]
        answer: FleetAnswer,
    },
}

/// Which clusters a command is about.
#[derive(Debug, Args)]
pub(crate) struct FleetChoice {
    /// The fleet's directory
    #[arg(long, env = "PHALANX_FLEET_DIR", value_name = "DIR", default_value = ".")]
    pub(crate) fleet_dir: PathBuf,
    /// Only these clusters, by the names of their directories [default: all]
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
pub(crate) struct FleetAnswer {
    /// Do not ask for a confirmation. Suggestions of others have to be named then
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) choice: FleetChoice,
}
