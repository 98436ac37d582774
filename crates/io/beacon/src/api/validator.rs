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
    /// What else the state has about it.
    pub details: Details,
}

/// The fields of a validator on which no duty depends. One that is missing or malformed is `None`, and so is an epoch that is
/// not scheduled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// Where its stake goes.
    pub withdrawal_credentials: Option<Hash32>,
    /// Its effective balance in Gwei.
    pub effective_balance: Option<u64>,
    /// The epoch that has to be finalized before it is activated.
    pub eligibility_epoch: Option<Epoch>,
    /// The first epoch in which it is not active.
    pub exit_epoch: Option<Epoch>,
    /// The epoch from which its stake is paid out.
    pub withdrawable_epoch: Option<Epoch>,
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
    #[serde(default, deserialize_with = "if_valid")]
    withdrawal_credentials: Option<Hash32>,
    #[serde(default, deserialize_with = "if_valid")]
    effective_balance: Option<u64>,
    #[serde(default, deserialize_with = "if_valid")]
    activation_eligibility_epoch: Option<u64>,
    #[serde(default, deserialize_with = "if_valid")]
    exit_epoch: Option<u64>,
    #[serde(default, deserialize_with = "if_valid")]
    withdrawable_epoch: Option<u64>,
}

/// A value that is written as text; `None` for anything else.
fn if_valid<'de, D: serde::Deserializer<'de>, T: std::str::FromStr>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    Ok(serde_json::Value::deserialize(deserializer)?.as_str().and_then(|text| text.parse().ok()))
}

impl From<ValidatorEntry> for Validator {
    fn from(entry: ValidatorEntry) -> Self {
        let ValidatorEntry { index, balance, status, validator } = entry;
        let ValidatorRecord { pubkey, activation_epoch, withdrawal_credentials, effective_balance, .. } =
            validator;
        let scheduled = |epoch: Option<u64>| epoch.map(Epoch).filter(|epoch| *epoch != eth::FAR_FUTURE_EPOCH);
        let details = Details {
            withdrawal_credentials,
            effective_balance,
            eligibility_epoch: scheduled(validator.activation_eligibility_epoch),
            exit_epoch: scheduled(validator.exit_epoch),
            withdrawable_epoch: scheduled(validator.withdrawable_epoch),
        };
        Validator { index, pubkey, status, balance, activation_epoch, details }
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
        let waiting = if entry.status == ValidatorStatus::PendingInitialized { Some(balance) } else { None };
        (GroupKey(pubkey), Registered { withdrawal_credentials, waiting })
    }
}
