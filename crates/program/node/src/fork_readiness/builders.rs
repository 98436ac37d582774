//! Monitors the block builders that the cluster's operators have agreed to use from Gloas on. The running node checks that each builder has
//! a valid key and responds to requests. It also reports builders whose bids never win in the cluster's recent blocks.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cluster::builders::{BUILDERS_MAX, Builder};
use diagnosis::forks::{ForkDates, Gap};
use diagnosis::observations::ForkTest;
use earnings::{Fee, Reader};
use futures::future::join_all;
use setup::fork_readiness::{BuilderKeys, query_builder};
use store::clock::unix_now;
use url::{Host, Url};

use crate::chain::ChainClient;

/// How many blocks the cluster must propose before the node reports that none of its listed builders ever wins. Blocks count from the Gloas
/// fork or from the last change of the builder list, whichever is later.
const BLOCKS_WITHOUT_WINNER: usize = 8;

/// The sample size, in blocks per listed builder, for reporting that one builder never wins. With 3 builders on the cluster's list, a
/// builder is reported if none of the cluster's latest 48 blocks used its bid. Applies only if another listed builder has won.
///
/// A builder that wins a quarter as often as the average has less than a 2% chance of being reported by mistake.
const BLOCKS_PER_BUILDER: usize = 16;

const SAMPLED_BLOCKS: u32 = (BLOCKS_PER_BUILDER * BUILDERS_MAX) as u32;

/// Reserved domains that no real host uses (RFC 2606). Local chains use them for mock builders.
const MADE_UP_DOMAINS: [&str; 5] = [".example", ".invalid", ".example.com", ".example.net", ".example.org"];

pub(super) async fn test_keys(chain: &ChainClient) -> Vec<Gap> {
    let list = chain.config.builders.list();
    let clients = std::slice::from_ref(&chain.config.client);
    let keys = BuilderKeys::look_up(clients, &list, &chain.config.spec, chain.current_slot()).await;
    // The operator could not end an alert about this. A wrong key then shows as a builder that never wins.
    if keys == BuilderKeys::NotServed {
        return Vec::new();
    }
    list.builders.iter().filter_map(|builder| keys.gap(builder)).collect()
}

/// The URLs of the builders that have passed the status probe since the node started.
pub(super) type Reachable = parking_lot::Mutex<std::collections::BTreeSet<String>>;

pub(super) async fn test_responses(chain: &ChainClient, reachable: &Reachable) -> Vec<Gap> {
    let requested = chain.config.builders.direct();
    reachable.lock().retain(|url| requested.iter().any(|builder| builder.url == *url));

    let tests: Vec<_> =
        requested.into_iter().map(|builder| test_response(chain, builder, reachable)).collect();
    join_all(tests).await.into_iter().flatten().collect()
}

/// Probes a builder's status endpoint, and returns the problem to report, if any. A failure is inconclusive, because the beacon node may be
/// able to reach a builder that this node cannot.
async fn test_response(chain: &ChainClient, builder: Builder, reachable: &Reachable) -> Option<Gap> {
    let name = builder.name();
    let address = builder.url.parse().ok().filter(|address| !is_made_up(address));
    let Some(address) = address else {
        let network = diagnosis::forks::public_network(&chain.config.spec)?.name;
        return Some(Gap::BuilderWithoutAddress(name, network.to_string()));
    };
    // A sidecar's loopback address is one of the beacon node's machine.
    let has_local_beacon_node =
        chain.config.client.endpoints().iter().any(|name| name.parse().is_ok_and(|url| is_loopback(&url)));
    if is_loopback(&address) && !has_local_beacon_node {
        return None;
    }
    if query_builder(&address).await.is_ok() {
        reachable.lock().insert(builder.url);
        return None;
    }

    // A winning bid proves a builder that never passes the probe. One that used to pass it has gone offline, whatever it won before.
    let has_won =
        chain.config.client.chosen_builders().iter().any(|url| url.parse().as_ref() == Ok(&address));
    if has_won && !reachable.lock().contains(&builder.url) {
        return None;
    }
    Some(Gap::BuilderSilent(name))
}

fn is_made_up(address: &Url) -> bool {
    address.domain().is_some_and(|domain| MADE_UP_DOMAINS.iter().any(|ending| domain.ends_with(ending)))
}

fn is_loopback(address: &Url) -> bool {
    match address.host() {
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        host => host == Some(Host::Domain("localhost")),
    }
}

/// Tracks whose bids the cluster's blocks have used, and reports configured builders that never win. Counts the blocks since the cluster's
/// builder list last changed, including those from before this process started. Never returns.
pub(super) async fn watch_wins(chain: &ChainClient, history: PathBuf) {
    let config = &chain.config;
    let started = unix_now();
    let mut list = config.builders.list();
    let mut since = list.timestamp.max(ForkDates::of(&config.spec).begins(eth::Fork::Gloas).unwrap_or(0));
    let mut last_inputs = None;
    loop {
        chain.quiet_moment().await;
        if list != config.builders.list() {
            list = config.builders.list();
            since = since.max(unix_now());
        }
        let inputs =
            Some((since, config.status.earnings.fees().into_iter().next(), config.client.chosen_builders()));
        if last_inputs == inputs {
            continue;
        }
        last_inputs = inputs;

        // A block that no beacon node has shown names no address, and its winner is unknown.
        let mut blocks = stored_fees(history.clone(), SAMPLED_BLOCKS).await;
        blocks.retain(|fee| fee.time >= since && fee.named_address.is_some());
        let mut listed = list.with_own(&config.builders.own);
        listed.truncate(list.builders.len());
        let wins = Wins { blocks: blocks.iter().collect(), started, chosen: config.client.chosen_builders() };
        config.status.note_fork_gaps(ForkTest::BuilderWins, wins.gap(&listed).as_slice());
    }
}

/// Reads up to `most` of the latest fee records from the earnings history. Returns none on a file error, which the earnings collector
/// reports.
pub(super) async fn stored_fees(path: PathBuf, most: u32) -> Vec<Fee> {
    if !path.exists() {
        return Vec::new();
    }
    let read = move || Reader::open(&path, unix_now())?.latest_fees(most);
    tokio::task::spawn_blocking(read).await.ok().and_then(Result::ok).unwrap_or_default()
}

/// The evidence for which of the cluster's builders have won bids recently.
///
/// If a builder's public key is configured, the cluster's recent blocks show whether it won. Without the key, the only evidence is a beacon
/// node's report that it chose a bid from that builder's URL.
struct Wins<'a> {
    /// The fee records of the cluster's recently proposed blocks, the latest first.
    blocks: Vec<&'a Fee>,
    /// When this process started, in Unix seconds.
    started: u64,
    /// The URLs of the builders whose bids this node's beacon nodes have chosen when producing blocks, since this process started.
    chosen: BTreeSet<String>,
}

impl Wins<'_> {
    fn gap(&self, listed: &[Builder]) -> Option<Gap> {
        let has_winner = listed
            .iter()
            .any(|builder| self.blocks.iter().any(|fee| self.may_have_won(builder, fee, listed)));
        let sample_size = if has_winner { BLOCKS_PER_BUILDER * listed.len() } else { BLOCKS_WITHOUT_WINNER };
        let latest = self.blocks.get(..sample_size)?;
        let losers =
            listed.iter().filter(|builder| !latest.iter().any(|fee| self.may_have_won(builder, fee, listed)));
        let names: Vec<String> = losers.map(Builder::name).collect();
        if names.is_empty() {
            return None;
        }
        Some(Gap::BuildersNeverWin(names, sample_size))
    }

    fn may_have_won(&self, builder: &Builder, fee: &Fee, listed: &[Builder]) -> bool {
        let Some(winner) = &fee.builder else { return false };
        // The chain does not show whether a bid came from a builder without listed keys. Only a beacon node reports that.
        if builder.keys.is_empty() {
            let is_chosen =
                self.chosen.iter().any(|url| url.trim_end_matches('/') == builder.url.trim_end_matches('/'));
            return is_chosen || fee.time < self.started;
        }
        // A block names only one of the builders that share a key.
        let named = listed.iter().find(|other| other.name() == *winner);
        named.is_some_and(|named| named.keys.iter().any(|key| builder.keys.contains(key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn builder(name: &str, key: Option<u8>) -> Builder {
        let keys = key.map(|byte| eth::PublicKeyBytes([byte; 48])).into_iter().collect();
        Builder { url: format!("https://{name}/"), data: name.into(), keys, trusted_gwei: 0 }
    }

    /// Who is named after so many blocks with one winner. The beacon node has chosen the builder `chosen`.
    fn named(listed: &[Builder], blocks: usize, winner: &str) -> Option<String> {
        let fee = Fee { builder: Some(winner.to_owned()), ..Fee::default() };
        let wins =
            Wins { blocks: vec![&fee; blocks], started: 0, chosen: ["https://chosen".to_owned()].into() };
        let text = wins.gap(listed)?.text();
        Some(
            text.split_once("used a bid from ")
                .expect("the builders are named")
                .1
                .split(". ")
                .take(1)
                .collect(),
        )
    }

    #[test]
    fn a_builder_that_never_wins_gets_more_time_while_another_listed_one_does() {
        let listed = [builder("a", Some(1)), builder("twin", Some(1)), builder("b", Some(2))];
        assert_eq!(named(&listed, 7, "99"), None);
        assert_eq!(named(&listed, 8, "99").as_deref(), Some("a or twin or b"));
        assert_eq!(named(&listed, 47, "a"), None);
        assert_eq!(named(&listed, 48, "a").as_deref(), Some("b"));
        assert_eq!(named(&[], 48, "99"), None);
    }

    #[test]
    fn a_builder_without_keys_wins_by_the_beacon_nodes_word() {
        let listed = [builder("chosen", None), builder("other", None)];
        assert_eq!(named(&listed, 32, "99").as_deref(), Some("other"));
    }
}
