//! Where each validator stands in its life, from its deposit to its withdrawal. `staking::validator_status` computes it.

use cluster::GroupKey;
use cluster::words::duration;
use eth::{Address, Hash32, ValidatorIndex};
use serde::{Deserialize, Serialize};

/// A stage of a validator's life. They are ordered as a validator passes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// It has too little on the chain or nothing, and no beacon node has told whether a deposit waits in the queue.
    Unknown,
    /// It has no valid deposit.
    Unpaid,
    /// Its deposits are too small to activate it.
    Underpaid,
    /// Its deposits wait in the chain's queue.
    Queued,
    /// It is paid, and waits for its first epoch.
    Activating,
    /// It has duties and earns.
    Active,
    /// Its last epoch is set. It has duties until then.
    Exiting,
    /// It was slashed, and what is left of its stake is still on the chain.
    Slashed,
    /// Its last epoch is over, and its stake is still on the chain.
    Exited,
    /// Its stake has gone to the withdrawal address, or to another validator by a consolidation.
    Withdrawn,
}

impl Stage {
    /// The words for screens and alerts, which can follow "is" or a number.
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

    /// The name in JSON and in alert keys.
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

/// The stage that a validator reaches without anybody's doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextStage {
    /// The stage.
    pub stage: Stage,
    /// The expected Unix time, in seconds; `None` if it cannot be told.
    pub time: Option<u64>,
    /// Whether the chain has fixed the time. Otherwise it is an estimate.
    pub is_fixed: bool,
}

impl NextStage {
    /// As in `active in about 2 hours`. `now` is in Unix seconds.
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

/// The kind of a validator's withdrawal credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CredentialKind {
    /// No address is set, so nothing is paid out: 0x00, or a kind that the chain does not know.
    Bls,
    /// 0x01: all above 32 ETH is paid out.
    Execution,
    /// 0x02: the stake grows up to 2048 ETH.
    Compounding,
}

impl CredentialKind {
    /// The kind of these credentials.
    pub fn of(credentials: &Hash32) -> CredentialKind {
        match credentials.0[0] {
            0x01 => CredentialKind::Execution,
            0x02 => CredentialKind::Compounding,
            _ => CredentialKind::Bls,
        }
    }
}

/// One validator of the lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidatorSummary {
    /// Its public key.
    #[serde(rename = "public_key")]
    pub key: GroupKey,
    /// Its index, once it is on the chain.
    pub index: Option<ValidatorIndex>,
    /// Where it stands.
    pub stage: Stage,
    /// What comes next, if anything comes by itself.
    pub next: Option<NextStage>,
    /// Its balance on the chain, in Gwei.
    #[serde(rename = "balance_gwei")]
    pub balance: u64,
    /// Its deposits that wait in the chain's queue, in Gwei, if the queue was read.
    #[serde(rename = "queued_gwei")]
    pub queued: u64,
    /// Where its stake goes: by the chain, or by the lock while it has no deposit.
    pub withdrawal_address: Option<Address>,
    /// The kind of its withdrawal credentials, from the same source.
    pub credentials: CredentialKind,
    /// The validator that gets its stake by a consolidation, in place of the withdrawal address.
    pub consolidates_into: Option<ValidatorIndex>,
    /// Where the fees of its blocks go now.
    pub fee_recipient: Address,
}
