//! The chain's queues of deposits, exits, withdrawals and consolidations. They are asked like the queries of `observation.rs`.

use std::collections::BTreeMap;

use eth::{DepositData, Epoch, Slot, ValidatorIndex};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Client;
use super::call::{Call, Limits};
use super::observation::{HEAD_STATE, QUEUE_BYTES, QUEUE_TIMEOUT};
use crate::api::{Validator, ValidatorEntry};
use crate::error::Error;

/// A deposit that waits to be credited.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct PendingDeposit {
    /// What was paid.
    #[serde(flatten)]
    pub data: DepositData,
    /// The slot of its block, which has to be finalized first.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub slot: Slot,
}

/// A partial withdrawal that the owner has requested.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct PendingWithdrawal {
    /// The validator.
    pub validator_index: ValidatorIndex,
    /// The amount in Gwei.
    #[serde(with = "eth::quoted_u64")]
    pub amount: u64,
    /// The epoch from which it is paid.
    pub withdrawable_epoch: Epoch,
}

/// A consolidation whose stake has not moved yet.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct PendingConsolidation {
    /// The validator that exits.
    pub source_index: ValidatorIndex,
    /// The validator that gets its stake.
    pub target_index: ValidatorIndex,
}

impl Client {
    /// The deposits that wait to be credited, in their order.
    ///
    /// # Errors
    /// When the healthiest endpoint does not tell.
    pub async fn pending_deposits(&self) -> Result<Vec<PendingDeposit>, Error> {
        self.fetch_queue("pending_deposits", "pending_deposits").await
    }

    /// The partial withdrawals that wait, in their order.
    ///
    /// # Errors
    /// When the healthiest endpoint does not tell.
    pub async fn pending_withdrawals(&self) -> Result<Vec<PendingWithdrawal>, Error> {
        self.fetch_queue("pending_partial_withdrawals", "pending_partial_withdrawals").await
    }

    /// The consolidations that wait, in their order.
    ///
    /// # Errors
    /// When the healthiest endpoint does not tell.
    pub async fn pending_consolidations(&self) -> Result<Vec<PendingConsolidation>, Error> {
        self.fetch_queue("pending_consolidations", "pending_consolidations").await
    }

    /// All validators of the chain that are exiting. No route tells the end of the exit queue, but their last epochs show it.
    ///
    /// # Errors
    /// When the healthiest endpoint does not tell.
    pub async fn exiting_validators(&self) -> Result<Vec<Validator>, Error> {
        let listed: Vec<ValidatorEntry> =
            self.fetch_queue("validators", "validators?status=active_exiting").await?;
        Ok(listed.into_iter().map(Validator::from).collect())
    }

    /// The chain's constants by name, as far as they are text.
    ///
    /// # Errors
    /// When the healthiest endpoint does not tell.
    pub async fn constants(&self) -> Result<BTreeMap<String, String>, Error> {
        let reported: BTreeMap<String, Value> =
            self.observe(self.get("spec", "/eth/v1/config/spec", Limits::SPEC)).await?;
        Ok(reported
            .into_iter()
            .filter_map(|(name, value)| Some((name, value.as_str()?.to_owned())))
            .collect())
    }

    async fn fetch_queue<T: DeserializeOwned>(
        &self,
        name: &'static str,
        route: &str,
    ) -> Result<Vec<T>, Error> {
        let call = self.get(name, format!("{HEAD_STATE}/{route}"), QUEUE_BYTES);
        self.observe(Call { timeout: QUEUE_TIMEOUT, ..call }).await
    }
}
