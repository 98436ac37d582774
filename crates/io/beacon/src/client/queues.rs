//! Queries for the chain's deposit, exit, withdrawal and consolidation queues. Like those in `observation.rs`, they go only to the
//! healthiest endpoint.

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

/// A deposit in the chain's queue that has not been credited yet.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct PendingDeposit {
    /// The deposit's data, including its amount.
    #[serde(flatten)]
    pub data: DepositData,
    /// The slot of the deposit's block, which must be finalized before the deposit is credited.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub slot: Slot,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub struct PendingWithdrawal {
    pub validator_index: ValidatorIndex,
    /// The amount in Gwei.
    #[serde(with = "eth::quoted_u64")]
    pub amount: u64,
    /// The first epoch in which the withdrawal can be paid.
    pub withdrawable_epoch: Epoch,
}

/// A consolidation whose stake has not moved yet.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct PendingConsolidation {
    /// The validator that exits.
    pub source_index: ValidatorIndex,
    /// The validator that receives the source validator's stake.
    pub target_index: ValidatorIndex,
}

impl Client {
    /// Fetches the pending deposits, in queue order.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn pending_deposits(&self) -> Result<Vec<PendingDeposit>, Error> {
        self.fetch_queue("pending_deposits", "pending_deposits").await
    }

    /// Fetches the pending partial withdrawals, in queue order.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn pending_withdrawals(&self) -> Result<Vec<PendingWithdrawal>, Error> {
        self.fetch_queue("pending_partial_withdrawals", "pending_partial_withdrawals").await
    }

    /// Fetches the pending consolidations, in queue order.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn pending_consolidations(&self) -> Result<Vec<PendingConsolidation>, Error> {
        self.fetch_queue("pending_consolidations", "pending_consolidations").await
    }

    /// Fetches all exiting validators on the chain. No route returns the end of the exit queue, but their exit epochs reveal it.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn exiting_validators(&self) -> Result<Vec<Validator>, Error> {
        let listed: Vec<ValidatorEntry> =
            self.fetch_queue("validators", "validators?status=active_exiting").await?;
        Ok(listed.into_iter().map(Validator::from).collect())
    }

    /// Fetches the chain's spec constants by name, omitting those whose values are not strings.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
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
