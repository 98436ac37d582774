//! Each validator's lifecycle stage, from deposit to withdrawal. `staking::validator_status` computes it.

use cluster::GroupKey;
use cluster::words::duration;
use eth::{Address, Hash32, ValidatorIndex};
use serde::{Deserialize, Serialize};

/// A stage in a validator's lifecycle. The variants are in chronological order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The validator is not fully funded on chain, and this node does not know whether the deposit queue holds a deposit for it.
    Unknown,
    /// The validator has no valid deposit.
    Unpaid,
    /// The validator's deposits are too small to activate it.
    Underpaid,
    /// The validator's deposits are waiting in the chain's deposit queue.
    Queued,
    /// The validator is fully funded, and is waiting for its activation epoch.
    Activating,
    /// The validator has duties and earns rewards.
    Active,
    /// The validator's exit epoch is set. It has duties until then.
    Exiting,
    /// The validator was slashed, and its remaining stake has not been withdrawn yet.
    Slashed,
    /// The validator has exited, but its stake has not been withdrawn yet.
    Exited,
    /// The validator's stake was sent to the withdrawal address, or consolidated into another validator.
    Withdrawn,
}

impl Stage {
    /// Returns the label for the status output and alerts. The label fits both "the validator is …" and a count, as in "3 awaiting
    /// deposit".
    pub fn label(self) -> &'static str {
        match self {
            Stage::Unknown => "in an unknown state",
            Stage::Unpaid => "awaiting deposit",
            Stage::Underpaid => "partially deposited",
            Stage::Queued => "in the deposit queue",
            Stage::Activating => "pending activation",
            _ => self.name(),
        }
    }

    /// Returns the machine-readable name of this validator lifecycle stage, as used in JSON and in alert identifiers.
    pub fn name(self) -> &'static str {
        match self {
            Stage::Unknown => "unknown",
            Stage::Unpaid => "unpaid",
            Stage::Underpaid => "underpaid",
            Stage::Queued => "queued",
            Stage::Activating => "activating",
            Stage::Active => "active",
            Stage::Exiting => "exiting",
            Stage::Slashed => "slashed",
            Stage::Exited => "exited",
            Stage::Withdrawn => "withdrawn",
        }
    }
}

/// The next stage that a validator will reach without intervention, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextStage {
    /// The validator's next lifecycle stage, such as active or exited.
    pub stage: Stage,
    /// When the validator is expected to reach `stage`, in Unix seconds. `None` if unknown.
    pub time: Option<u64>,
    /// True if the chain has already scheduled the validator's move to `stage`, so that `time` is exact. False if `time` is an estimate.
    pub is_fixed: bool,
}

impl NextStage {
    /// Describes the next stage, for example as `active in about 2 hours`. `now` is in Unix seconds.
    pub fn text(&self, now: u64) -> String {
        let stage = self.stage.label();
        match self.time.map(|time| time.saturating_sub(now)) {
            None => format!("{stage} at an unknown time"),
            Some(0) => format!("{stage} soon"),
            Some(left) if self.is_fixed => format!("{stage} in {}", duration(left)),
            Some(left) => format!("{stage} in about {}", duration(left)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CredentialKind {
    /// 0x00, or a prefix that the chain does not know: no address is set, so nothing is paid out.
    Bls,
    /// 0x01: any balance above 32 ETH is paid out.
    Execution,
    /// 0x02: the stake grows up to 2048 ETH.
    Compounding,
}

impl CredentialKind {
    pub fn of(credentials: &Hash32) -> CredentialKind {
        match credentials.0[0] {
            0x01 => CredentialKind::Execution,
            0x02 => CredentialKind::Compounding,
            _ => CredentialKind::Bls,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidatorSummary {
    #[serde(rename = "public_key")]
    pub key: GroupKey,
    /// The validator's index, once it is on chain.
    pub index: Option<ValidatorIndex>,
    pub stage: Stage,
    /// The lifecycle stage that the validator will reach next by itself, such as active or exited, and when. `None` if no change is under
    /// way, as for an active validator that nobody has asked to exit.
    pub next: Option<NextStage>,
    /// The validator's on-chain balance, in Gwei.
    #[serde(rename = "balance_gwei")]
    pub balance: u64,
    /// The sum of the validator's deposits that are waiting in the chain's deposit queue, in Gwei. Zero if the queue's contents are
    /// unknown.
    #[serde(rename = "queued_gwei")]
    pub queued: u64,
    /// The withdrawal address, taken from the chain, or from the cluster lock while the validator has no deposit.
    pub withdrawal_address: Option<Address>,
    /// The kind of withdrawal credentials, taken from the chain, or from the cluster lock while the validator has no deposit.
    pub credentials: CredentialKind,
    /// The consolidation target, which receives the stake instead of the withdrawal address.
    pub consolidates_into: Option<ValidatorIndex>,
    pub fee_recipient: Address,
}
