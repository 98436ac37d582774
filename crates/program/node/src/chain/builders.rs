//! The builders from which the cluster's proposers request payloads (Gloas). A bid request must carry an authorisation for that builder,
//! signed with the proposer's key. The operators sign these a few slots ahead, and a builder is skipped if too few have signed.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::builders::{Builder, BuilderList};
use duty::{Assignment, EpochDuties};
use eth::{
    BuilderConfig, BuilderEntry, BuilderPreferencesEntry, BuilderRequestAuth, Fork, PublicKeyBytes,
    SignedBuilderRequestAuth, Slot,
};
use tokio::sync::watch;

use super::ChainClient;

const LATE_REQUESTS_TIMEOUT: Duration = Duration::from_millis(200);

/// The builder settings: the local operator's own, and the list that the cluster has agreed on.
#[derive(Default)]
pub(crate) struct Builders {
    /// Whether builder blocks are enabled. This is the operator's `builder-api` setting. If that is unset, they are enabled if the majority
    /// of the cluster's operators enable them.
    pub(crate) are_wanted: AtomicBool,
    /// True if the operator has not set `builder-api`. This node then enables builder blocks if the majority of the operators do.
    pub(crate) follows_peers: bool,
    /// The weight of a bid relative to the beacon node's own payload, in percent, if the operator has chosen one.
    pub(crate) chosen_boost: Option<u64>,
    /// The minimum acceptable bid, in Gwei.
    pub(crate) min_bid: u64,
    pub(crate) own: Vec<Builder>,
    pub(crate) list: watch::Sender<BuilderList>,
    /// The `Builder::data` of each builder whose request a block has waited for in vain. Every newly signed request notifies the receivers.
    pub(crate) awaited_in_vain: watch::Sender<BTreeSet<Vec<u8>>>,
}

impl Builders {
    pub(crate) fn are_wanted(&self) -> bool {
        self.are_wanted.load(Ordering::Relaxed)
    }

    pub(crate) fn list(&self) -> BuilderList {
        self.list.borrow().clone()
    }

    /// Returns the builders to request bids from directly: the cluster's list merged with the operator's own.
    pub(crate) fn direct(&self) -> Vec<Builder> {
        self.list.borrow().with_own(&self.own)
    }

    /// Returns the Beacon API's `builder_boost_factor`: the weight of a builder's bid relative to the local payload, in percent. It is 0 if
    /// the node uses no builders.
    ///
    /// The default is 100, so the better block wins. The exception is a node with `builder-api` beside a Charon peer, before Gloas. There
    /// any bid wins, because a large local block would miss consensus.
    pub(super) fn boost_factor(&self, fork: Fork, has_old_peer: bool) -> u64 {
        let are_listed = fork >= Fork::Gloas && !self.list.borrow().builders.is_empty();
        if !self.are_wanted() && !are_listed {
            return 0;
        }
        let default = if fork < Fork::Gloas && has_old_peer && !self.follows_peers { u64::MAX } else { 100 };
        self.chosen_boost.unwrap_or(default)
    }
}

impl ChainClient {
    /// Returns the `BuilderRequestAuth` messages to sign for the epoch's future proposals, each with its validator's key. Such a message
    /// authenticates the proposer to one builder when requesting a bid. Empty before Gloas.
    ///
    /// A node signs them even if it wants no builder blocks itself. Another node may be the consensus leader for the block, and needs this
    /// node's partial signature to request bids.
    pub(crate) fn wanted_builder_requests(
        &self,
        resolved: &EpochDuties,
    ) -> Vec<(PublicKeyBytes, BuilderRequestAuth)> {
        if self.config.spec.fork_at(resolved.epoch) < Fork::Gloas {
            return Vec::new();
        }
        let now = self.current_slot();
        let all_data: BTreeSet<Vec<u8>> =
            self.config.builders.direct().into_iter().map(|builder| builder.data).collect();
        let mut requests = Vec::new();
        for proposer in resolved.proposers.iter().filter(|proposer| proposer.slot > now) {
            for data in &all_data {
                let Ok(data) = data.clone().try_into() else { continue };
                requests.push((proposer.key.0, BuilderRequestAuth { data, slot: proposer.slot }));
            }
        }
        requests
    }

    /// Stores `requests` until their proposal slots, and tells the builders through the beacon nodes. Each request is a proposer's signed
    /// authorisation to ask one builder for a bid.
    pub(super) fn submit_builder_requests(
        &self,
        fork: Fork,
        assignments: &[Assignment],
        requests: &[SignedBuilderRequestAuth],
    ) {
        self.keep_builder_requests(requests);
        let requested = self.config.builders.direct();
        let mut preferences = Vec::new();
        for (assignment, request) in assignments.iter().zip(requests) {
            for builder in requested.iter().filter(|builder| *builder.data == *request.message.data) {
                let Some(url) = url(builder) else { continue };
                preferences.push(BuilderPreferencesEntry {
                    proposer_pubkey: assignment.key.0,
                    url,
                    auth: request.clone(),
                    max_execution_payment: most_promised_gwei(builder),
                });
            }
        }
        if !preferences.is_empty() {
            tokio::spawn(self.clone().tell_builders(fork, preferences));
        }
    }

    /// Stores the cluster's signed authorizations for requesting bids from builders. Those for builders that this node does not use are
    /// stored too, because peers may adopt a new builder list slightly before this node does.
    fn keep_builder_requests(&self, requests: &[SignedBuilderRequestAuth]) {
        let store = self.config.builder_requests.clone();
        store.add(requests, self.current_slot());
        tokio::task::spawn_blocking(move || store.save());

        self.config.builders.awaited_in_vain.send_modify(|builders| {
            builders.retain(|data| requests.iter().all(|request| *request.message.data != **data));
        });
    }

    /// Waits briefly until the cluster has signed the slot's request to each builder. Nimbus's validator client signs these only when it
    /// asks for the block. A builder whose request did not come is not waited for again, until one does.
    pub(super) async fn await_builder_requests(&self, slot: Slot) {
        let in_vain = &self.config.builders.awaited_in_vain;
        let missing = || self.unsigned_builders(slot).into_iter().map(|builder| builder.data);

        let mut changes = in_vain.subscribe();
        let signed = changes.wait_for(|in_vain| missing().all(|data| in_vain.contains(&data)));
        if tokio::time::timeout(LATE_REQUESTS_TIMEOUT, signed).await.is_err() {
            in_vain.send_modify(|in_vain| in_vain.extend(missing()));
        }
    }

    /// Returns the builders that cannot be asked for a bid in `slot`, because the cluster has not signed the authorization
    /// that such a request needs.
    pub(super) fn unsigned_builders(&self, slot: Slot) -> Vec<Builder> {
        let mut requested = self.config.builders.direct();
        requested.retain(|builder| self.config.builder_requests.get(slot, &builder.data).is_none());
        requested
    }

    /// Returns the builder configuration for the slot's block request, which determines the bids that the beacon node may accept.
    pub(super) fn builder_config(&self, slot: Slot, builder_boost_factor: u64) -> BuilderConfig {
        let min_bid = self.config.builders.min_bid;
        let mut config = BuilderConfig { min_bid, builder_boost_factor, ..BuilderConfig::default() };
        if builder_boost_factor == 0 {
            return config;
        }
        for builder in self.config.builders.direct() {
            let Some(auth) = self.config.builder_requests.get(slot, &builder.data) else {
                tracing::warn!(
                    topic = "sched", %slot, builder = builder.name(),
                    help = "configure the same builders on all nodes and validator clients",
                    "Skipping builder: too few operators signed the bid request"
                );
                continue;
            };
            let Some(url) = url(&builder) else { continue };
            let entry = BuilderEntry {
                url,
                auth,
                builder_pubkeys: builder.keys.try_into().expect("a builder has few keys"),
                max_execution_payment: builder.trusted_gwei,
                min_bid,
                builder_boost_factor,
            };
            config.builders.push(entry).expect("a node asks few builders");
        }
        config
    }
}

/// Returns the most that a builder may promise. A builder drops any block that pays more, so a trusted one gets no limit. Its trust only
/// caps what a promise counts for in the block request.
fn most_promised_gwei(builder: &Builder) -> u64 {
    if builder.trusted_gwei > 0 { u64::MAX } else { 0 }
}

/// Returns the builder's URL as bytes, or `None` if it is too long for the Beacon API.
fn url(builder: &Builder) -> Option<eth::collection::ByteList<{ eth::BUILDER_URL_MAX }>> {
    builder.url.clone().into_bytes().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_bid_beats_a_better_payload_unless_the_operator_says_so_or_a_peer_is_charon() {
        for (are_wanted, chosen_boost, has_old_peer, expected) in [
            (false, None, true, [0, 0]),
            (true, None, false, [100, 100]),
            (true, None, true, [u64::MAX, 100]),
            (true, Some(90), true, [90, 90]),
            (true, Some(0), true, [0, 0]),
        ] {
            let builders = Builders { are_wanted: are_wanted.into(), chosen_boost, ..Builders::default() };
            assert_eq!(
                [Fork::Fulu, Fork::Gloas].map(|fork| builders.boost_factor(fork, has_old_peer)),
                expected
            );
        }
    }

    #[test]
    fn a_follower_prefers_no_worse_bid_and_keeps_its_operators_factor() {
        for (chosen_boost, expected) in [(None, 100), (Some(90), 90)] {
            let builders = Builders {
                are_wanted: true.into(),
                follows_peers: true,
                chosen_boost,
                ..Builders::default()
            };
            assert_eq!(
                [Fork::Fulu, Fork::Gloas].map(|fork| builders.boost_factor(fork, true)),
                [expected; 2]
            );
        }
    }

    #[test]
    fn the_clusters_list_switches_bids_on_from_gloas_on() {
        let builder =
            store::builders::from_url(&"https://a.example".parse().expect("a URL")).expect("it has a host");
        let builders = Builders::default();
        builders.list.send_replace(BuilderList { timestamp: 1, builders: vec![builder] });
        assert_eq!([Fork::Fulu, Fork::Gloas].map(|fork| builders.boost_factor(fork, true)), [0, 100]);
    }
}
