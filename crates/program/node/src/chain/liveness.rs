//! Queries which of the cluster's validators were active and live in an epoch, for the engine's doppelganger check.
//!
//! A syncing beacon node knows no recent validators or attestations, and reports that without an error. So only beacon nodes that have been
//! synced since the start of the epoch are queried.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use beacon::api::{Validator, ValidatorStatus};
use cluster::GroupKey;
use duty::{Input, Liveness};
use eth::{Epoch, ValidatorIndex};

use super::ChainClient;

impl ChainClient {
    pub(crate) async fn liveness(self, epoch: Epoch) -> Input {
        let liveness = self.query_liveness(epoch).await;

        let doubts_shares =
            self.config.status.read(|state| state.holds.is_restored && !state.are_shares_confirmed);
        if doubts_shares && liveness.as_ref().is_some_and(|liveness| liveness.live.is_empty()) {
            tracing::warn!(
                topic = "backup", %epoch,
                help = "run `phalanx status` for the next step",
                "Restored node is still waiting: it cannot confirm that its key shares are current"
            );
        }
        Input::Liveness { epoch, liveness }
    }

    async fn query_liveness(&self, epoch: Epoch) -> Option<Liveness> {
        let synced = self.synced_since(self.config.spec.first_slot(epoch));
        let active = self.activated_by(epoch, &synced).await?;

        let active_keys: BTreeSet<&GroupKey> = active.values().collect();
        let inactive =
            self.config.fee_recipients.keys().filter(|key| !active_keys.contains(key)).copied().collect();

        // The block search decides whether the epoch was quiet, so the check does not wait for a slow liveness API.
        let timeout = Duration::from_millis(self.config.spec.slot_duration_ms);
        let live = tokio::time::timeout(timeout, self.live_validators(epoch, &active, &synced)).await;
        Some(Liveness { live: live.unwrap_or_default(), inactive })
    }

    /// Returns the validators that were activated in `epoch` or earlier, including those that have exited since.
    async fn activated_by(
        &self,
        epoch: Epoch,
        synced: &[usize],
    ) -> Option<BTreeMap<ValidatorIndex, GroupKey>> {
        let mut keys = self.run_validators();
        keys.retain(|key| self.has_bls() || self.pq_key_of(&GroupKey(*key)).is_some());
        let mut failure = None;
        for &position in synced {
            match self.config.client.at(position).validators_in_background(&keys).await {
                Ok(validators) => {
                    let active = validators.iter().filter(|validator| is_activated_by(validator, epoch));
                    return Some(
                        active.map(|validator| (validator.index, GroupKey(validator.pubkey))).collect(),
                    );
                }
                Err(error) => _ = failure.get_or_insert(error),
            }
        }

        match failure {
            Some(error) => tracing::warn!(
                topic = "ledger", %error, %epoch,
                "Doppelganger check extended: failed to fetch the validators' statuses"
            ),
            None => tracing::warn!(
                topic = "ledger", %epoch,
                "Doppelganger check extended: no beacon node is known to have been synced for the whole epoch"
            ),
        }
        None
    }

    /// Returns the validators that the first responding beacon node shows as live. Teku and Grandine reject the request by default.
    async fn live_validators(
        &self,
        epoch: Epoch,
        active: &BTreeMap<ValidatorIndex, GroupKey>,
        synced: &[usize],
    ) -> BTreeSet<GroupKey> {
        let indices: Vec<ValidatorIndex> = active.keys().copied().collect();
        for &position in synced.iter().filter(|_| !indices.is_empty()) {
            match self.config.client.at(position).liveness(epoch, &indices).await {
                Ok(is_live) => {
                    let live = active.iter().filter(|(index, _)| is_live.get(index) == Some(&true));
                    return live.map(|(_, key)| *key).collect();
                }
                Err(error) => tracing::debug!(topic = "ledger", %error, %epoch, "Failed to fetch liveness"),
            }
        }
        BTreeSet::new()
    }
}

fn is_activated_by(validator: &Validator, epoch: Epoch) -> bool {
    match validator.activation_epoch {
        Some(activation) => activation <= epoch,
        None => {
            !matches!(validator.status, ValidatorStatus::PendingInitialized | ValidatorStatus::PendingQueued)
        }
    }
}
