//! Subnet subscriptions: those of the validator client, and the node's own.

use std::time::Instant;

use bytes::Bytes;
use eth::{CommitteeIndex, Epoch, Slot, SyncCommitteePosition, ValidatorIndex};
use serde::Serialize;

use super::Client;
use super::call::{Call, json_body};
use super::submit::accepted;
use crate::api::MediaType;
use crate::error::{Error, Problem};

/// What a beacon node needs to know to join a validator's subnets in time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(untagged)]
pub enum Subscription {
    /// A validator votes in a committee.
    Attester {
        /// The slot of the vote.
        slot: Slot,
        /// The validator.
        validator_index: ValidatorIndex,
        /// Its committee.
        committee_index: CommitteeIndex,
        /// How many committees the slot has.
        #[serde(with = "eth::quoted_u64")]
        committees_at_slot: u64,
        /// Whether the beacon node has to collect the committee's votes too.
        is_aggregator: bool,
    },
    /// A validator is a member of a sync committee.
    SyncMember {
        /// The first epoch after the committee's period.
        until_epoch: Epoch,
        /// The validator.
        validator_index: ValidatorIndex,
        /// Its seats.
        sync_committee_indices: Vec<SyncCommitteePosition>,
    },
}

impl Subscription {
    /// The validator that it is for.
    pub fn validator(&self) -> ValidatorIndex {
        let (Self::Attester { validator_index, .. } | Self::SyncMember { validator_index, .. }) = self;
        *validator_index
    }
}

impl Client {
    /// Sends a validator client's subscriptions, a JSON list, to all endpoints, because any of them may be asked for
    /// the aggregate. `name` is the last part of the path.
    ///
    /// # Errors
    /// When no endpoint accepts them.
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

    /// How often the endpoint at this position has returned from a failure in which it may have lost its subscriptions.
    pub fn recoveries_at(&self, position: usize) -> u64 {
        self.inner.endpoints[position].recoveries()
    }

    fn subscription_call(&self, name: &'static str, body: Bytes) -> Call {
        Call::submit(&self.inner.config, name, format!("/eth/v1/validator/{name}"), MediaType::Json, body)
    }
}
