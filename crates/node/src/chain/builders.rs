//! The builders that the cluster's proposers ask for payloads (Gloas). Each builder needs its own authorization, which the
//! operators sign some slots ahead. A builder whose authorization has too few signatures gets no request.

use duty::{EpochDuties, ProposerSlot, Seat};
use eth::{
    BuilderConfig, BuilderEntry, BuilderPreferencesEntry, BuilderRequestAuth, Fork, PublicKeyBytes,
    SignedBuilderRequestAuth, Slot,
};
use url::Url;

use super::ChainClient;

/// What the operator wants of builders.
#[derive(Default)]
pub(crate) struct Builders {
    /// Whether the operator wants their blocks at all.
    pub(crate) are_wanted: bool,
    /// The weight of a bid relative to the beacon node's own payload, in percent, if the operator has chosen one.
    pub(crate) chosen_boost: Option<u64>,
    /// The least that a bid has to pay, Gwei.
    pub(crate) min_bid: u64,
    /// The builders that get a request directly.
    pub(crate) asked: Vec<Builder>,
}

impl Builders {
    /// The weight of a bid in percent. Before Gloas bids come from relays that the operator has chosen, and by default any of
    /// them wins. From Gloas on everybody may bid, so by default a bid has to pay more than the local payload.
    pub(super) fn boost_factor(&self, fork: Fork) -> u64 {
        match self.chosen_boost {
            _ if !self.are_wanted => 0,
            Some(chosen) => chosen,
            None if fork < Fork::Gloas => u64::MAX,
            None => 100,
        }
    }
}

/// A builder to ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Builder {
    url: String,
    /// The host name. It is the content of the authorization, since no other content is agreed with the builder.
    host: String,
}

impl Builder {
    /// None if the address names no host.
    pub(crate) fn at(url: &Url) -> Option<Builder> {
        let host = url.host_str()?.to_owned();
        // Beacon nodes append the path of the request.
        Some(Builder { url: url.as_str().trim_end_matches('/').to_owned(), host })
    }

    fn request(&self, slot: Slot) -> Option<BuilderRequestAuth> {
        Some(BuilderRequestAuth { data: self.host.clone().into_bytes().try_into().ok()?, slot })
    }

    fn is_named_by(&self, request: &SignedBuilderRequestAuth) -> bool {
        *request.message.data == *self.host.as_bytes()
    }
}

impl ChainClient {
    /// The builder authorizations to sign for an epoch's proposals in the slots that have not begun. None before Gloas.
    pub(crate) fn wanted_builder_requests(
        &self,
        resolved: &EpochDuties,
    ) -> Vec<(PublicKeyBytes, BuilderRequestAuth)> {
        let fork = self.config.spec.fork_at(resolved.epoch);
        if fork < Fork::Gloas || self.config.builders.boost_factor(fork) == 0 {
            return Vec::new();
        }
        let now = self.current_slot();
        let of_proposer = |proposer: &ProposerSlot| {
            let (key, slot) = (proposer.key.0, proposer.slot);
            self.config.builders.asked.iter().filter_map(move |builder| Some((key, builder.request(slot)?)))
        };
        resolved.proposers.iter().filter(|proposer| proposer.slot > now).flat_map(of_proposer).collect()
    }

    /// Keeps signed authorizations until their slot, and announces the proposers to the builders.
    pub(super) async fn submit_builder_requests(
        &self,
        fork: Fork,
        seats: &[Seat],
        requests: &[SignedBuilderRequestAuth],
    ) {
        let now = self.current_slot();
        let mut preferences = Vec::new();
        {
            let mut known = self.state.builder_requests.lock();
            known.retain(|(slot, _), _| *slot >= now);
            for (seat, request) in seats.iter().zip(requests) {
                let builders = self.config.builders.asked.iter();
                for builder in builders.filter(|builder| builder.is_named_by(request)) {
                    known.insert((request.message.slot, builder.url.clone()), request.clone());
                    preferences.extend(url(builder).map(|url| BuilderPreferencesEntry {
                        proposer_pubkey: seat.key.0,
                        url,
                        auth: request.clone(),
                        max_execution_payment: 0,
                    }));
                }
            }
        }
        if !preferences.is_empty() {
            self.config.client.submit_builder_preferences(fork, &preferences).await;
        }
    }

    /// Which payloads the beacon node may take from builders for the slot's block.
    pub(super) fn builder_config(&self, slot: Slot, builder_boost_factor: u64) -> BuilderConfig {
        let min_bid = self.config.builders.min_bid;
        let mut config = BuilderConfig { min_bid, builder_boost_factor, ..BuilderConfig::default() };
        if builder_boost_factor == 0 {
            return config;
        }
        let known = self.state.builder_requests.lock();
        for builder in &self.config.builders.asked {
            let Some(auth) = known.get(&(slot, builder.url.clone())) else {
                tracing::warn!(
                    topic = "sched", %slot, builder = builder.host,
                    "this builder is not asked for a payload: too few operators have signed for it. All have to name the same \
                     builders"
                );
                continue;
            };
            let entry = url(builder).map(|url| BuilderEntry {
                url,
                auth: auth.clone(),
                min_bid,
                builder_boost_factor,
                ..BuilderEntry::default()
            });
            // There are never more than the list can have (`duty::BUILDERS_MAX`).
            _ = entry.map(|entry| config.builders.push(entry));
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
            let builders = Builders { are_wanted, chosen_boost, ..Builders::default() };
            assert_eq!([Fork::Fulu, Fork::Gloas].map(|fork| builders.boost_factor(fork)), expected);
        }
    }

    #[test]
    fn a_builder_is_called_by_its_host_alone() {
        for (url, expected) in [
            (
                "https://Builder.Example:9443/path?a=b",
                ("https://builder.example:9443/path?a=b", "builder.example"),
            ),
            ("https://0xab@bücher.example/", ("https://0xab@xn--bcher-kva.example", "xn--bcher-kva.example")),
            ("http://[2001:db8:0:0::1]:80", ("http://[2001:db8::1]", "[2001:db8::1]")),
            ("http://127.0.0.1:18550", ("http://127.0.0.1:18550", "127.0.0.1")),
        ] {
            let builder = Builder::at(&url.parse().expect("a URL")).expect("it has a host");
            assert_eq!((builder.url.as_str(), builder.host.as_str()), expected);
        }
        assert_eq!(Builder::at(&"unix:/run/builder".parse().expect("a URL")), None);
    }
}
