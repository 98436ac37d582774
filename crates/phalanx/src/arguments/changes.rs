//! The arguments of `phalanx suggest`, `approve`, `decline`, `retract` and `changes`.

use std::time::Duration;

use clap::{Args, Subcommand};
use eth::Address;
use staking::validator_status::Named;

use super::shared::RunningNode;
use super::values::{Gas, NamedBuilder, NamedBuilders, Operator, PathToWrite, address, duration, validator};
use super::{BeaconNodes, NodeFiles, Secret, Signing};

/// What an operator can suggest.
#[derive(Debug, Subcommand)]
pub(crate) enum Suggest {
    /// Another fee recipient or gas limit
    FeeRecipient {
        /// The address that gets the fees of the validators' blocks [default: as now]
        #[arg(value_parser = address)]
        address: Option<Address>,
        /// The gas limit asked of builders. From Gloas on, 60000000 follows the network's schedule [default: as now]
        #[arg(long, value_name = "GAS")]
        gas_limit: Option<Gas>,
        /// The validators, by public key or by index on the chain [default: all]
        #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',')]
        validators: Vec<Named>,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// The builders that proposers ask for bids from Gloas on
    ///
    /// The list replaces the present one. A builder may promise a payment inside its payload, which the chain does not enforce. Such a
    /// promise counts only up to the builder's `trust`, which is 0 by default and needs the `key` that signs the builder's bids.
    Builders {
        #[command(flatten)]
        list: BuilderFlags,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// The exit of validators, which cannot be undone
    #[command(group = clap::ArgGroup::new("wanted").required(true))]
    Exit {
        /// The validators, by public key or by index on the chain
        #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',', group = "wanted")]
        validators: Vec<Named>,
        /// All validators of the cluster that can exit. The others are listed with the reason
        #[arg(long, group = "wanted")]
        all: bool,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// Exits that are signed now and published later, as by Lido's ejector
    ///
    /// You alone get the complete exits, one file for each validator. Whoever has such a file can exit its validator at any time. Repeat
    /// the command if it was interrupted, and when the cluster has more validators.
    ExitFiles(ExitFiles),
    /// More validators
    Validators {
        /// How many to add
        count: u32,
        /// Who receives their stake after an exit [default: the cluster's, if it has only one]
        #[arg(long, alias = "withdrawal-addresses", value_name = "ADDRESS", value_parser = address)]
        withdrawal_address: Option<Address>,
        /// Who receives their fees [default: the cluster's, if it has only one]
        #[arg(long, alias = "fee-recipient-addresses", value_name = "ADDRESS", value_parser = address)]
        fee_recipient_address: Option<Address>,
        #[command(flatten)]
        common: SuggestFlags,
    },
    /// Resharing: new key shares for the same operators, as after a leak
    NewShares(SuggestFlags),
    /// A newcomer in the place of an operator
    ///
    /// It prints an invitation, which the newcomer pastes into `phalanx up`. The operator that leaves need not take part, so this
    /// also brings back an operator whose machine and backup are gone.
    ReplaceOperator {
        /// The operator that leaves: its number, nickname or name, as `phalanx status` shows them
        #[arg(value_name = "OPERATOR")]
        leaving: Operator,
        #[command(flatten)]
        invite: InviteFlags,
    },
    /// One more operator
    ///
    /// It prints an invitation, which the newcomer pastes into `phalanx up`.
    AddOperator(InviteFlags),
    /// Fewer operators
    RemoveOperator {
        /// The operators that leave: their numbers, nicknames or names, as `phalanx status` shows them
        #[arg(value_name = "OPERATOR", required = true, value_delimiter = ',')]
        leaving: Vec<Operator>,
        /// Those of them that still take part [default: as few as are needed, if the others hold too few key shares]
        #[arg(long, value_name = "OPERATOR", value_delimiter = ',')]
        helping: Vec<Operator>,
        #[command(flatten)]
        common: SuggestFlags,
    },
}

/// The list of `phalanx suggest builders`.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct BuilderFlags {
    /// A builder as `URL[,key=KEY][,trust=ETH]`. The URL `http://127.0.0.1:18550#HOST` reaches the MEV relay HOST through each operator's
    /// MEV-Boost or Commit-Boost
    #[arg(value_name = "BUILDER")]
    pub(crate) builders: Vec<Secret<NamedBuilders>>,
    /// Ask no builder directly
    #[arg(long)]
    pub(crate) none: bool,
}

impl BuilderFlags {
    /// The builders of all arguments.
    pub(crate) fn all(&self) -> impl Iterator<Item = &NamedBuilder> {
        self.builders.iter().flat_map(|Secret(NamedBuilders(builders))| builders)
    }
}

/// Flags of all suggestions.
#[derive(Debug, Args)]
pub(crate) struct SuggestFlags {
    /// Do not ask for a confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    /// How long the suggestion waits for approvals, 30d at most
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = duration)]
    pub(crate) valid_for: Duration,
    #[command(flatten)]
    pub(crate) approver: Approver,
}

/// Flags of `phalanx suggest exit-files`.
#[derive(Debug, Args)]
pub(crate) struct ExitFiles {
    /// The directory for the files
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathToWrite,
    /// The validators, by public key or by index on the chain [default: all that lack a file]
    #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',')]
    pub(crate) validators: Vec<Named>,
    /// Do not wait for the approvals. The same command writes the files later
    #[arg(long)]
    pub(crate) no_wait: bool,
    #[command(flatten)]
    pub(crate) common: SuggestFlags,
}

/// Flags of the suggestions that invite a newcomer.
#[derive(Debug, Args)]
pub(crate) struct InviteFlags {
    /// Print the invitation and end. `phalanx approve` goes on when the newcomer has joined
    #[arg(long)]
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
    /// The suggestion, by the beginning of its hash [default: the only one]
    pub(crate) id: Option<String>,
    /// Do not ask for a confirmation. The suggestion has to be named then
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Flags of `phalanx approve`.
#[derive(Debug, Args)]
pub(crate) struct Approve {
    #[command(flatten)]
    pub(crate) chosen: Chosen,
    /// With a newcomer, --yes needs the number that all have compared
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
