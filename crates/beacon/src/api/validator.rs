//! Validators as `/eth/v1/beacon/states/{state_id}/validators` lists them.

use cluster::funding::Registered;
use cluster::{Balance, GroupKey};
use eth::{Epoch, Hash32, PublicKeyBytes, ValidatorIndex};
use serde::{Deserialize, Serialize};

/// A validator of the beacon state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validator {
    /// Position in the registry.
    pub index: ValidatorIndex,
    /// Its public key on the chain.
    pub pubkey: PublicKeyBytes,
    /// Its status.
    pub status: ValidatorStatus,
    /// Balance in Gwei.
    pub balance: u64,
    /// Its first active epoch; `FAR_FUTURE_EPOCH` while it is not scheduled, `None` if the beacon node does not report
    /// it.
    pub activation_epoch: Option<Epoch>,
}

/// The status of a validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are the Beacon API's, explained in types/validator.yaml")]
pub enum ValidatorStatus {
    PendingInitialized,
    PendingQueued,
    ActiveOngoing,
    ActiveExiting,
    ActiveSlashed,
    ExitedUnslashed,
    ExitedSlashed,
    WithdrawalPossible,
    WithdrawalDone,
}

impl ValidatorStatus {
    /// The name in the Beacon API.
    pub fn name(self) -> &'static str {
        match self {
            Self::PendingInitialized => "pending_initialized",
            Self::PendingQueued => "pending_queued",
            Self::ActiveOngoing => "active_ongoing",
            Self::ActiveExiting => "active_exiting",
            Self::ActiveSlashed => "active_slashed",
            Self::ExitedUnslashed => "exited_unslashed",
            Self::ExitedSlashed => "exited_slashed",
            Self::WithdrawalPossible => "withdrawal_possible",
            Self::WithdrawalDone => "withdrawal_done",
        }
    }

    /// Whether it has attestation and block duties now.
    pub fn is_active(self) -> bool {
        matches!(self, Self::ActiveOngoing | Self::ActiveExiting | Self::ActiveSlashed)
    }

    /// Whether it is slashed.
    pub fn is_slashed(self) -> bool {
        matches!(self, Self::ActiveSlashed | Self::ExitedSlashed)
    }
}

/// The JSON entry, without fields that Phalanx does not need.
#[derive(Deserialize)]
pub(crate) struct ValidatorEntry {
    index: ValidatorIndex,
    #[serde(with = "eth::quoted_u64")]
    balance: u64,
    status: ValidatorStatus,
    validator: ValidatorRecord,
}

#[derive(Deserialize)]
struct ValidatorRecord {
    pubkey: PublicKeyBytes,
    #[serde(default)]
    activation_epoch: Option<Epoch>,
}

impl From<ValidatorEntry> for Validator {
    fn from(entry: ValidatorEntry) -> Self {
        let ValidatorEntry { index, balance, status, validator } = entry;
        let ValidatorRecord { pubkey, activation_epoch } = validator;
        Validator { index, pubkey, status, balance, activation_epoch }
    }
}

/// The JSON entry with what decides about deposits. Duties do not depend on these fields, so they are demanded only here.
#[derive(Deserialize)]
pub(crate) struct StakeEntry {
    #[serde(with = "eth::quoted_u64")]
    balance: u64,
    status: ValidatorStatus,
    validator: StakeRecord,
}

#[derive(Deserialize)]
struct StakeRecord {
    pubkey: PublicKeyBytes,
    withdrawal_credentials: Hash32,
    #[serde(with = "eth::quoted_u64")]
    effective_balance: u64,
}

impl From<StakeEntry> for (GroupKey, Registered) {
    fn from(entry: StakeEntry) -> Self {
        let StakeRecord { pubkey, withdrawal_credentials, effective_balance } = entry.validator;
        let balance = Balance { actual: entry.balance, effective: effective_balance };
        let waiting = (entry.status == ValidatorStatus::PendingInitialized).then_some(balance);
        (GroupKey(pubkey), Registered { withdrawal_credentials, waiting })
    }
}
