//! The arguments of `phalanx pq-keys` and `phalanx suggest pq-keys`.

use clap::{Args, Subcommand, ValueEnum};
use staking::validator_status::Named;
use threshold_xmss::{Code, Size};

use super::values::validator;
use super::{NodeFiles, RunningNode};

/// The commands about post-quantum keys.
#[derive(Debug, Subcommand)]
pub(crate) enum PqKeys {
    /// Show the progress of post-quantum keys, and their registration [default]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        running: RunningNode,
        #[command(flatten)]
        node: NodeFiles,
    },
    /// Confirm that every operator sees the same verification code
    ///
    /// Compare the code by phone or in person. If two operators see different codes, somebody may be intercepting the keys.
    Confirm {
        /// The code that all other operators have told you
        code: Code,
        #[command(flatten)]
        node: NodeFiles,
    },
}

#[derive(Debug, Args)]
pub(crate) struct PqPlanFlags {
    /// Make the keys on this machine, which sees them in full. That takes minutes instead of days
    #[arg(long)]
    pub(crate) dealer: bool,
    /// Up to 64 validator indices or public keys. They may run on another client until Izar [default: the cluster's validators without
    /// such a key]
    #[arg(long, value_name = "KEY|INDEX", value_parser = validator, value_delimiter = ',')]
    pub(crate) validators: Vec<Named>,
    /// How often the keys can sign
    #[arg(long, default_value = "core")]
    pub(crate) size: KeySize,
    /// How long the keys last, from today [default: 1095, or 730 for small keys]
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u16).range(1..=4_000))]
    pub(crate) lifetime_days: Option<u16>,
    /// The same in epochs, for a test network
    #[arg(long, value_name = "EPOCHS", conflicts_with = "lifetime_days", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) lifetime_epochs: Option<u32>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum KeySize {
    /// For a validator that stays outside the core, the 5,120 largest validators
    Small,
    /// An attestation in every epoch, and all proposals
    Core,
    /// The same, and payload votes
    PayloadVotes,
    /// 32 signatures an epoch, for a chain with few validators
    TestNetwork,
}

impl From<KeySize> for Size {
    fn from(size: KeySize) -> Size {
        match size {
            KeySize::Small => Size::Small,
            KeySize::Core => Size::Core,
            KeySize::PayloadVotes => Size::PayloadVotes,
            KeySize::TestNetwork => Size::TestNetwork,
        }
    }
}
