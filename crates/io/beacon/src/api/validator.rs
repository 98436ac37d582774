//! Types for the validators that `/eth/v1/beacon/states/{state_id}/validators` returns.

use cluster::funding::Registered;
use cluster::{Balance, GroupKey};
use eth::{Epoch, Hash32, PublicKeyBytes, ValidatorIndex};
use serde::{Deserialize, Serialize};

/// A validator's record in the beacon state, with its status and balance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validator {
    pub index: ValidatorIndex,
    pub pubkey: PublicKeyBytes,
    pub status: ValidatorStatus,
    /// Balance in Gwei.
    pub balance: u64,
    /// The validator's first active epoch. `FAR_FUTURE_EPOCH` until activation is scheduled, and `None` if the beacon node does not report
    /// it.
    pub activation_epoch: Option<Epoch>,
    /// Fields that no duty depends on, such as the withdrawal credentials and the effective balance.
    pub details: Details,
}

/// The fields of a validator's state entry that no duty depends on, such as its withdrawal credentials and exit epoch. A missing or
/// malformed field is `None`, and so is an epoch that is still `FAR_FUTURE_EPOCH`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Details {
    pub withdrawal_credentials: Option<Hash32>,
    /// The validator's effective balance, in Gwei.
    pub effective_balance: Option<u64>,
    /// The epoch that must be finalized before the validator can be activated.
    pub eligibility_epoch: Option<Epoch>,
    /// The first epoch in which the validator is no longer active.
    pub exit_epoch: Option<Epoch>,
    pub withdrawable_epoch: Option<Epoch>,
    /// The leanXMSS key, from Izar on.
    pub xmss_key: Option<eth::Bytes40>,
    /// The root of the VRF tree, from Izar on.
    pub vrf_root: Option<eth::Bytes40>,
    /// The most that the validator can stake, in Gwei, from Izar on.
    pub max_balance: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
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

    pub fn is_active(self) -> bool {
        matches!(self, Self::ActiveOngoing | Self::ActiveExiting | Self::ActiveSlashed)
    }

    pub fn is_slashed(self) -> bool {
        matches!(self, Self::ActiveSlashed | Self::ExitedSlashed)
    }
}

/// One entry of a validators response, without the fields that Phalanx does not need.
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
    #[serde(default, deserialize_with = "if_valid")]
    vrf_root: Option<eth::Bytes40>,
    /// From Izar on, these two replace `withdrawal_credentials`.
    #[serde(default, deserialize_with = "if_valid")]
    execution_address: Option<eth::Address>,
    #[serde(default, deserialize_with = "if_valid")]
    version: Option<u8>,
    #[serde(default, deserialize_with = "if_valid")]
    max_effective_balance: Option<u64>,
    #[serde(deserialize_with = "PublicKeyBytes::of_any_fork")]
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

/// Deserializes a value from a JSON string. Returns `None` if the value is not a string or does not parse.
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
        let of_address = |address: eth::Address| {
            let mut credentials = Hash32::ZERO;
            credentials.0[0] = if validator.version == Some(1) { 1 } else { 2 };
            credentials.0[12..].copy_from_slice(&address.0);
            credentials
        };

        let details = Details {
            withdrawal_credentials: withdrawal_credentials.or(validator.execution_address.map(of_address)),
            xmss_key: pubkey.xmss(),
            vrf_root: validator.vrf_root,
            max_balance: validator.max_effective_balance,
            effective_balance,
            eligibility_epoch: scheduled(validator.activation_eligibility_epoch),
            exit_epoch: scheduled(validator.exit_epoch),
            withdrawable_epoch: scheduled(validator.withdrawable_epoch),
        };
        Validator { index, pubkey, status, balance, activation_epoch, details }
    }
}

/// One entry of a Beacon API validators response, as read for checking deposits. Decoding fails if the withdrawal credentials or the
/// effective balance are missing. Duties use the more lenient `ValidatorEntry`, because they can do without those two fields.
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
