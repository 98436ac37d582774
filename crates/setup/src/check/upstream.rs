//! The beacon nodes, each alone, and then those that answer against each other.

use std::time::{Duration, Instant};

use beacon::client::{Client, ClientConfig};
use diagnosis::gloas::{Grade, announcement_missed, first_epoch, missed_announcement};
use eth::{Spec, Version};
use futures::future::join_all;
use prometheus_client::registry::Registry;
use store::chain_file::ChainFile;
use store::clock::EpochClock;

use super::{Config, Finding, Verdict, chain_views};
use crate::gloas::test_beacon_node;

/// Requests that are measured.
const REQUESTS: u32 = 5;

/// Examines all beacon nodes. Returns the chain's configuration, if a beacon node reports it, and a client of each that does.
pub(super) async fn check(
    config: &Config,
    network: Option<Version>,
) -> (Option<Spec>, Vec<Client>, Vec<Finding>) {
    let known = network.map_or(Ok(None), |network| ChainFile::of(&config.files.data).known(network));
    let chain = match known {
        Ok(chain) => chain,
        Err(error) => {
            return (None, Vec::new(), vec![Finding::new("spec", Verdict::Wrong, error.to_string())]);
        }
    };
    let endpoints = config.beacon_node_endpoints.iter().chain(&config.fallback_beacon_node_endpoints);
    let examined = endpoints.chain(&config.spare_beacon_node_endpoints).map(async |url| {
        let client = Client::new(
            ClientConfig {
                endpoints: vec![url.clone()],
                headers: config.beacon_node_headers.clone(),
                genesis_fork_version: network,
                chain: chain.clone(),
                timeout: config.beacon_node_timeout,
                ..ClientConfig::default()
            },
            &mut Registry::default(),
        );
        match client {
            Ok(client) => {
                let (spec, findings) = examine(&client).await;
                (spec.map(|spec| (spec, client)), findings)
            }
            Err(error) => (None, vec![Finding::new("beacon node", Verdict::Wrong, error.to_string())]),
        }
    });
    let (answering, findings): (Vec<_>, Vec<_>) = join_all(examined).await.into_iter().unzip();
    let (specs, clients): (Vec<_>, Vec<_>) = answering.into_iter().flatten().unzip();
    // If the first beacon node is outdated, the other parties still have to be tested for Gloas.
    let spec = specs
        .iter()
        .find(|spec| first_epoch(spec).is_some() && missed_announcement(spec).is_none())
        .or(specs.first())
        .cloned();
    let mut findings = findings.concat();
    if let Some(spec) = &spec {
        findings.extend(chain_views::check(&clients, spec).await);
        let gaps = join_all(clients.iter().map(|client| test_beacon_node(client, 0, spec))).await;
        findings.extend(gaps.into_iter().flatten().map(|gap| Finding::of_gloas(gap.grade(), gap.text())));
        if missed_announcement(spec).is_some() {
            findings.push(Finding::of_gloas(Grade::Unmet, announcement_missed().sentences()));
        }
    }
    (spec, clients, findings)
}

async fn examine(client: &Client) -> (Option<Spec>, Vec<Finding>) {
    let name = client.endpoints().join("");
    let subject = format!("beacon node {name}");
    let spec = match client.spec().await {
        Ok(spec) => spec,
        Err(error) => {
            return (
                None,
                vec![Finding::new(subject, Verdict::Wrong, error.to_string()).leaving_gloas_untested()],
            );
        }
    };
    let network = cluster::Network::from_fork_version(spec.genesis.genesis_fork_version);
    let network = network.map_or_else(|| spec.config_name.clone(), |network| network.name.into_owned());
    let chain = format!(
        "{name} is on {network}, with {} slots of {} ms in an epoch",
        spec.slots_per_epoch, spec.slot_duration_ms
    );
    let epoch = EpochClock::of(&spec).current_epoch();
    let forks = match spec.fork_without_blocks() {
        Some(fork) if fork.epoch <= epoch => Finding::new("forks", Verdict::Wrong, fork.to_string()),
        Some(fork) => Finding::new("forks", Verdict::Poor, fork.to_string()),
        None => Finding::good("forks", format!("this release knows all that {name} has scheduled")),
    };
    let findings = vec![state(client, &subject).await, Finding::good("spec", chain), forks];
    (Some(spec), findings)
}

/// Version, sync state, peers and latency in one line.
async fn state(client: &Client, subject: &str) -> Finding {
    let version = client.version().await.unwrap_or_else(|_| "unknown version".to_owned());
    let began = Instant::now();
    let mut syncing = client.syncing().await;
    for _ in 1..REQUESTS {
        if syncing.is_ok() {
            syncing = client.syncing().await;
        }
    }
    let latency = began.elapsed() / REQUESTS;
    let syncing = match syncing {
        Ok(syncing) => syncing,
        Err(error) => return Finding::new(subject, Verdict::Wrong, error.to_string()),
    };
    let peers = client.peer_count().await.ok().map(|count| count.connected);
    let (verdict, remedy) = if syncing.is_syncing || syncing.sync_distance.0 > 32 {
        (Verdict::Wrong, "; it is syncing: wait until it is done")
    } else if syncing.el_offline {
        (Verdict::Wrong, "; its execution client is offline: start it, and check how the two are connected")
    } else if syncing.is_optimistic {
        (Verdict::Wrong, "; its execution client has not verified the head yet: wait until it is synced")
    } else if peers == Some(0) {
        (Verdict::Wrong, "; it has no peers: check its ports and its network")
    } else if latency > Duration::from_millis(250) {
        (Verdict::Poor, "; it is slow: use one on this machine or near it")
    } else {
        (Verdict::Good, "")
    };
    let peers = peers.map_or_else(String::new, |peers| format!(", {}", cluster::words::count(peers, "peer")));
    let execution = client.clients_at(0).await.ok().and_then(|names| names.execution);
    let version = version + &execution.map(|client| format!(" with {}", client.name)).unwrap_or_default();
    Finding::new(subject, verdict, format!("{version}, answers in {} ms{peers}{remedy}", latency.as_millis()))
}
