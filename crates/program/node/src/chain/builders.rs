//! The builders that the cluster's proposers ask for payloads (Gloas). Each builder needs its own authorization, which the
//! operators sign some slots ahead. A builder whose authorization has too few signatures gets no request.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::builders::{Builder, BuilderList};
use duty::{Assignment, EpochDuties};
use eth::{
    BuilderConfig, BuilderEntry, BuilderPreferencesEntry, BuilderRequestAuth, Fork, PublicKeyBytes,
    SignedBuilderRequestAuth, Slot,
};
use tokio::sync::watch;

use super::ChainClient;

/// What the operator and the cluster want of builders.
#[derive(Default)]
pub(crate) struct Builders {
    /// Whether builders' blocks are switched on, by the operator or by following the peers.
    pub(crate) are_wanted: AtomicBool,
    /// Whether the operator has left that choice to the peers.
    pub(crate) follows_peers: bool,
    /// The weight of a bid relative to the beacon node's own payload, in percent, if the operator has chosen one.
    pub(crate) chosen_boost: Option<u64>,
    /// The least that a bid has to pay, Gwei.
    pub(crate) min_bid: u64,
    /// The builders that the operator's settings name.
    pub(crate) own: Vec<Builder>,
    /// The list on which the operators have agreed.
    pub(crate) list: watch::Sender<BuilderList>,
}

impl Builders {
    pub(crate) fn are_wanted(&self) -> bool {
        self.are_wanted.load(Ordering::Relaxed)
    }

    /// The cluster's present list.
    pub(crate) fn list(&self) -> BuilderList {
        self.list.borrow().clone()
    }

    /// The builders that get a request directly.
    pub(crate) fn direct(&self) -> Vec<Builder> {
        self.list.borrow().with_own(&self.own)
    }

    /// The weight of a bid in percent. Before Gloas bids come from relays that the operator has chosen, and by default any of
    /// them wins. From Gloas on everybody may bid, so by default a bid has to pay more than the local payload. So it has at
    /// a node that merely follows its peers, whose operator has never asked for less.
    pub(super) fn boost_factor(&self, fork: Fork) -> u64 {
        let are_listed = fork >= Fork::Gloas && !self.list.borrow().builders.is_empty();
        if !self.are_wanted() && !are_listed {
            return 0;
        }
        let default = if fork < Fork::Gloas && !self.follows_peers { u64::MAX } else { 100 };
        self.chosen_boost.unwrap_or(default)
    }
}

impl ChainClient {
    /// The builder authorizations to sign for an epoch's proposals in the slots that have not begun. None before Gloas.
    ///
    /// A node whose operator weighs bids with 0 signs too, because the other leaders need its signature.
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

    /// Keeps signed authorizations until their slot, and announces the proposers to the builders.
    pub(super) async fn submit_builder_requests(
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
                    max_execution_payment: builder.trusted_gwei,
                });
            }
        }
        if !preferences.is_empty() {
            self.config.client.submit_builder_preferences(fork, &preferences).await;
        }
    }

    /// Keeps also the authorizations for builders that this node does not ask, because its peers may get a new list a moment earlier.
    fn keep_builder_requests(&self, requests: &[SignedBuilderRequestAuth]) {
        let store = self.config.builder_requests.clone();
        store.add(requests, self.current_slot());
        tokio::task::spawn_blocking(move || store.save());
    }

    /// The names of the builders for which the cluster has not signed a request in this slot.
    pub(super) fn unsigned_builders(&self, slot: Slot) -> Vec<String> {
        let mut requested = self.config.builders.direct();
        requested.retain(|builder| self.config.builder_requests.get(slot, &builder.data).is_none());
        requested.iter().map(Builder::name).collect()
    }

    /// Which payloads the beacon node may take from builders for the slot's block.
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

/// None for an address that is too long for the Beacon API.
fn url(builder: &Builder) -> Option<eth::collection::ByteList<{ eth::BUILDER_URL_MAX }>> {
    builder.url.clone().into_bytes().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_gloas_on_no_bid_beats_a_better_payload_unless_the_operator_says_so() {
        for (are_wanted, chosen_boost, expected) in [
            (false, None, [0, 0]),
            (true, None, [u64::MAX, 100]),
            (true, Some(90), [90, 90]),
            (true, Some(0), [0, 0]),
        ] {
            let builders = Builders { are_wanted: are_wanted.into(), chosen_boost, ..Builders::default() };
            assert_eq!([Fork::Fulu, Fork::Gloas].map(|fork| builders.boost_factor(fork)), expected);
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
            assert_eq!([Fork::Fulu, Fork::Gloas].map(|fork| builders.boost_factor(fork)), [expected; 2]);
        }
    }

    #[test]
    fn the_clusters_list_switches_bids_on_from_gloas_on() {
        let builder =
            store::builders::from_url(&"https://a.example".parse().expect("a URL")).expect("it has a host");
        let builders = Builders::default();
        builders.list.send_replace(BuilderList { timestamp: 1, builders: vec![builder] });
        assert_eq!([Fork::Fulu, Fork::Gloas].map(|fork| builders.boost_factor(fork)), [0, 100]);
    }
}
