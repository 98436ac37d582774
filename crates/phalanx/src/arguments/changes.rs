//! The arguments of `phalanx suggest`, `approve`, `decline`, `retract` and `changes`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use eth::Address;
use staking::validator_status::Named;

use super::shared::RunningNode;
use super::values::{Gas, NamedBuilder, NamedBuilders, Operator, PathToWrite, address, duration, validator};
use super::{BeaconNodes, JsonFlag, NodeFiles, Secret, Signing};

/// What an operator can suggest.
#[derive(Debug, Subcommand)]
pub(crate) enum Suggest {
    /// Change the fee recipient or gas limit
    FeeRecipient {
        /// New fee recipient [default: unchanged]
        #[arg(value_parser = address)]
        address: Option<Address>,
        /// Gas limit to request from builders. After the Gloas fork, 60000000 follows the network's schedule [default: unchanged]
        #[arg(long, value_name = "GAS")]
        gas_limit: Option<Gas>,
        /// Validator public keys or indices [default: all]
        #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',', conflicts_with = "from_csv")]
        validators: Vec<Named>,
        #[command(flatten)]
        table: FeeTable,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// Set the builders to request bids from after the Gloas fork
    ///
    /// This replaces the current list. A builder can promise a payment inside its payload, which the chain does not enforce. Such a payment
    /// only counts up to the builder's `trust` limit, which defaults to 0 and requires the `key` that signs the builder's bids.
    Builders {
        #[command(flatten)]
        list: BuilderFlags,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// Exit validators. This cannot be undone
    #[command(group = clap::ArgGroup::new("wanted").required(true))]
    Exit {
        /// Validator public keys or indices
        #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',', group = "wanted")]
        validators: Vec<Named>,
        /// Exit all eligible validators. Any others are listed with the reason
        #[arg(long, group = "wanted")]
        all: bool,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// Pre-sign exits to broadcast later, for example with Lido's ejector
    ///
    /// Only you receive the signed exits, one file per validator. Anyone with an exit file can exit that validator at any time. Run the
    /// command again if it was interrupted, or after adding validators.
    ExitFiles(ExitFiles),
    /// Add validators, with new or existing keys
    Validators {
        /// Number of validators to add with new keys
        #[arg(required_unless_present = "split_existing_keys", conflicts_with = "split_existing_keys")]
        count: Option<u32>,
        /// Withdrawal address for the new validators [default: the cluster's, if it has only one. For existing keys, the one on chain]
        #[arg(long, visible_alias = "withdrawal-addresses", value_name = "ADDRESS", value_parser = address)]
        withdrawal_address: Option<Address>,
        /// Fee recipient for the new validators [default: the one of the validators with that withdrawal address]
        #[arg(long, visible_alias = "fee-recipient-addresses", value_name = "ADDRESS", value_parser = address)]
        fee_recipient_address: Option<Address>,
        #[command(flatten)]
        common: SuggestFlags,
        #[command(flatten)]
        existing: ExistingKeys,
    },
    /// Remove validators from the cluster. This does not exit them
    ///
    /// A validator that has not exited will miss its duties until it exits or runs elsewhere. Each node keeps its key share for `phalanx
    /// exit sign` and `phalanx keys export`.
    #[command(group = clap::ArgGroup::new("wanted").required(true))]
    RemoveValidators {
        /// Validator public keys or indices
        #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',', group = "wanted")]
        validators: Vec<Named>,
        /// Remove all validators whose stake has been withdrawn
        #[arg(long, group = "wanted")]
        withdrawn: bool,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// Make the post-quantum keys that validators need from the Izar fork on
    ///
    /// Every operator approves, and then compares a verification code with `phalanx pq-keys`. The cluster keeps earning meanwhile. The
    /// owner registers the finished keys with `phalanx validators register`.
    #[command(mut_arg("valid_for", |flag| flag.default_value("30d")))]
    PqKeys {
        #[command(flatten)]
        keys: super::PqPlanFlags,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// Reshare: generate new key shares for the same operators, for example after a leak
    NewShares(SuggestFlags),
    /// Replace an operator
    ///
    /// Prints an invitation for the joining operator to paste into `phalanx up`. The departing operator does not need to take part, so this
    /// also works for an operator who has lost both their machine and their backup.
    ReplaceOperator {
        /// Departing operator: number, nickname or peer name, as shown by `phalanx status`
        #[arg(value_name = "OPERATOR")]
        leaving: Operator,
        #[command(flatten)]
        invite: InviteFlags,
    },
    /// Add an operator
    ///
    /// Prints an invitation for the joining operator to paste into `phalanx up`.
    AddOperator(InviteFlags),
    /// Remove operators
    RemoveOperator {
        /// Departing operators: numbers, nicknames or peer names, as shown by `phalanx status`
        #[arg(value_name = "OPERATOR", required = true, value_delimiter = ',')]
        leaving: Vec<Operator>,
        /// Departing operators who will still take part in the resharing [default: as few as needed, if the remaining operators hold too
        /// few key shares]
        #[arg(long, value_name = "OPERATOR", value_delimiter = ',')]
        helping: Vec<Operator>,
        #[command(flatten)]
        common: SuggestFlags,
    },
}

/// The keystores and signing history of validators to import into a running cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "Existing keys")]
pub(crate) struct ExistingKeys {
    /// Split existing keys instead of creating new ones
    #[arg(long, requires = "split_keys_dir")]
    pub(crate) split_existing_keys: bool,
    /// Directory containing the existing keystores (keystore-*.json with keystore-*.txt)
    #[arg(long, value_name = "DIR", requires = "split_existing_keys")]
    pub(crate) split_keys_dir: Option<PathBuf>,
    /// File containing the password for existing keystores that have no password file
    #[arg(long, value_name = "FILE", requires = "split_existing_keys")]
    pub(crate) split_keys_password_file: Option<PathBuf>,
    /// EIP-3076 files with the full signing history of the existing keys, comma-separated. Stop the validator clients before you export
    /// these files
    #[arg(
        long,
        value_name = "FILE",
        requires = "split_existing_keys",
        conflicts_with = "no_signing_history"
    )]
    pub(crate) signing_history: Vec<PathBuf>,
    /// Confirm that any existing keys with no signatures in --signing-history have never signed anything
    #[arg(long, requires = "signing_history")]
    pub(crate) others_never_signed: bool,
    /// Confirm that the existing keys have never signed anything
    #[arg(long, requires = "split_existing_keys")]
    pub(crate) no_signing_history: bool,
}

/// A file with a fee recipient for each validator.
#[derive(Debug, Args)]
pub(crate) struct FeeTable {
    /// CSV file with the columns `validator` and `fee recipient`, in place of a single address
    #[arg(long, value_name = "FILE", conflicts_with = "address")]
    pub(crate) from_csv: Option<PathBuf>,
    /// Character between the columns of --from-csv
    #[arg(long, value_name = "NAME", default_value = "comma")]
    pub(crate) csv_delimiter: Delimiter,
}

/// The characters that spreadsheets put between columns.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Delimiter {
    Comma,
    Semicolon,
    Tab,
}

/// The list of `phalanx suggest builders`.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct BuilderFlags {
    /// Builder, as `URL[,key=KEY][,trust=ETH]`. Use `http://127.0.0.1:18550#HOST` to reach the MEV relay HOST through each operator's
    /// MEV-Boost
    #[arg(value_name = "BUILDER")]
    pub(crate) builders: Vec<Secret<NamedBuilders>>,
    /// Do not request bids from any builder directly
    #[arg(long)]
    pub(crate) none: bool,
}

impl BuilderFlags {
    /// Iterates over every builder given in the command's `BUILDER` arguments. One argument can list several builders.
    pub(crate) fn all(&self) -> impl Iterator<Item = &NamedBuilder> {
        self.builders.iter().flat_map(|Secret(NamedBuilders(builders))| builders)
    }
}

/// Flags of all suggestions.
#[derive(Debug, Args)]
pub(crate) struct SuggestFlags {
    /// Skip the confirmation prompt
    #[arg(long)]
    pub(crate) yes: bool,
    /// How long the suggestion stays open for approval, up to 30d
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = duration)]
    pub(crate) valid_for: Duration,
    #[command(flatten)]
    pub(crate) approver: Approver,
}

/// Flags of `phalanx suggest exit-files`.
#[derive(Debug, Args)]
pub(crate) struct ExitFiles {
    /// Output directory for the exit files
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathToWrite,
    /// Validator public keys or indices [default: all that have no exit file yet]
    #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',')]
    pub(crate) validators: Vec<Named>,
    /// Do not wait for approvals. Run the same command later to write the files
    #[arg(long, conflicts_with = "wait")]
    pub(crate) no_wait: bool,
    #[command(flatten)]
    pub(crate) common: SuggestFlags,
}

/// Flags of the suggestions that invite a newcomer.
#[derive(Debug, Args)]
pub(crate) struct InviteFlags {
    /// Print the invitation and exit. Run `phalanx approve` once the new operator has joined
    #[arg(long, conflicts_with = "wait")]
    pub(crate) no_wait: bool,
    /// Also show the invitation as a QR code
    #[arg(long)]
    pub(crate) qr: bool,
    /// How long the invitation is valid
    #[arg(long, env = "PHALANX_INVITATION_VALIDITY", value_name = "TIME", default_value = "24h", value_parser = duration)]
    pub(crate) invitation_validity: Duration,
    #[command(flatten)]
    pub(crate) common: SuggestFlags,
}

/// The node of an operator who approves. Only some changes need its beacon nodes.
#[derive(Debug, Args)]
#[command(mut_arg("beacon_node_endpoints", |flag| flag.required(false)))]
pub(crate) struct Approver {
    /// Wait until the change is in effect on this node. Exits with code 1 if it is declined, fails or expires
    #[arg(long)]
    pub(crate) wait: bool,
    #[command(flatten)]
    json: JsonFlag,
    #[command(flatten)]
    pub(crate) running: RunningNode,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) signing: Signing,
    #[command(flatten)]
    pub(crate) beacon: BeaconNodes,
}

/// The suggestion that an operator answers.
#[derive(Debug, Args)]
pub(crate) struct Chosen {
    /// Suggestion ID, or its first digits [default: the only open suggestion]
    pub(crate) id: Option<String>,
    /// Skip the confirmation prompt. Requires a suggestion ID
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Flags of `phalanx approve`.
#[derive(Debug, Args)]
pub(crate) struct Approve {
    #[command(flatten)]
    pub(crate) chosen: Chosen,
    /// Verification code that all operators compared. Required with --yes if an operator is joining
    #[arg(long)]
    pub(crate) number: Option<String>,
    #[command(flatten)]
    pub(crate) approver: Approver,
}

/// Flags of `phalanx decline` and `phalanx retract`.
#[derive(Debug, Args)]
pub(crate) struct Decline {
    #[command(flatten)]
    pub(crate) chosen: Chosen,
    #[command(flatten)]
    json: JsonFlag,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) running: RunningNode,
}

/// Flags of `phalanx changes`.
#[derive(Debug, Args)]
pub(crate) struct Changes {
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) node: NodeFiles,
    #[command(flatten)]
    pub(crate) running: RunningNode,
}
