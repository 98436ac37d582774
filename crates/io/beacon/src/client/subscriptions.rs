//! Sends subnet subscriptions to the beacon nodes, both the validator client's and the node's own.

use std::time::Instant;

use bytes::Bytes;
use eth::{CommitteeIndex, Epoch, Slot, SyncCommitteePosition, ValidatorIndex};
use serde::Serialize;

use super::Client;
use super::call::{Call, json_body};
use super::submit::accepted;
use crate::api::MediaType;
use crate::error::{Error, Problem};

/// A subnet subscription, which lets a beacon node join a validator's subnets in time for its duty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(untagged)]
pub enum Subscription {
    Attester {
        slot: Slot,
        validator_index: ValidatorIndex,
        committee_index: CommitteeIndex,
        /// How many committees the slot has.
        #[serde(with = "eth::quoted_u64")]
        committees_at_slot: u64,
        /// Whether the validator is an aggregator, so the beacon node must also collect the committee's attestations.
        is_aggregator: bool,
    },
    /// Asks the beacon node to join the gossip subnets that a validator needs as a member of the sync committee.
    SyncMember {
        /// The first epoch after the committee's period.
        until_epoch: Epoch,
        validator_index: ValidatorIndex,
        sync_committee_indices: Vec<SyncCommitteePosition>,
    },
}

impl Subscription {
    pub fn validator(&self) -> ValidatorIndex {
        let (Self::Attester { validator_index, .. } | Self::SyncMember { validator_index, .. }) = self;
        *validator_index
    }
}

impl Client {
    /// Sends a validator client's subscriptions, a JSON list, to all endpoints, because the aggregate may be requested from any of them.
    /// `name` is the last segment of the path.
    ///
    /// # Errors
    /// Fails if no endpoint accepts them.
    pub(crate) async fn subscribe(&self, name: &'static str, body: Bytes) -> Result<(), Error> {
        self.submit_to_all(self.subscription_call(name, body)).await
    }

    /// Sends subscriptions to the endpoint at this position of [`Client::endpoints`], with one request for each kind. An empty
    /// list is not sent, because some beacon nodes refuse it.
    ///
    /// # Errors
    /// The endpoint does not accept all of them.
    pub async fn subscribe_at(&self, position: usize, subscriptions: &[Subscription]) -> Result<(), Problem> {
        let (attesters, members): (Vec<_>, Vec<_>) =
            subscriptions.iter().partition(|each| matches!(each, Subscription::Attester { .. }));
        let lists =
            [("beacon_committee_subscriptions", attesters), ("sync_committee_subscriptions", members)];
        for (name, list) in lists.into_iter().filter(|(_, list)| !list.is_empty()) {
            let call = self.subscription_call(name, json_body(&list));
            let started = Instant::now();
            self.inner.metrics.request(name);
            let result = self.submit_in_parts(&self.inner.endpoints[position], &call, &accepted).await;
            self.at(position).count_finished(name, started, result.is_err());
            result?;
        }
        Ok(())
    }

    /// Returns how many times a beacon node has responded again after a failure that suggests a restart. A restarted beacon node has lost
    /// its subnet subscriptions. `position` is the beacon node's index in the configured order.
    pub fn recoveries_at(&self, position: usize) -> u64 {
        self.inner.endpoints[position].recoveries()
    }

    fn subscription_call(&self, name: &'static str, body: Bytes) -> Call {
        Call::submit(&self.inner.config, name, format!("/eth/v1/validator/{name}"), MediaType::Json, body)
    }
}
