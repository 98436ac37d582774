//! Probes each beacon node separately, then queries all responsive ones simultaneously to compare their views of the chain.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use beacon::client::{Client, ClientConfig};
use diagnosis::forks::ForkDates;
use diagnosis::probes::beacon_nodes::{BeaconNodes, Endpoint, Health, Responses};
use diagnosis::probes::chain_views::{ChainViews, View};
use eth::{CommitteeIndex, Fork, Spec, Version};
use futures::future::{join, join_all};
use https::web;
use prometheus_client::registry::Registry;
use store::chain_file::ChainFile;
use store::clock::{Clock, EpochClock};
use url::Url;

use super::Config;
use crate::fork_readiness::test_beacon_node;

const REQUESTS: u32 = 5;

/// The longest wait before asking a beacon node again whether it is still optimistic. Under Gloas, a healthy one may be optimistic for a
/// moment in each slot.
///
/// The wait is half a slot, using the slot length that the beacon node reports. This cap keeps a wrong slot length from stalling the check.
const LONGEST_OPTIMISTIC_WAIT: Duration = Duration::from_secs(6);

/// Probes all configured beacon nodes. Also returns a client for each one that reported its chain spec.
pub(super) async fn probe(config: &Config, network: Option<Version>) -> (BeaconNodes, Vec<Client>) {
    let chain = match network.map_or(Ok(None), |network| ChainFile::of(&config.files.data).known(network)) {
        Ok(chain) => chain,
        Err(error) => {
            return (
                BeaconNodes { chain_file_error: Some(error.to_string()), ..BeaconNodes::default() },
                Vec::new(),
            );
        }
    };
    let settings = ClientConfig {
        headers: config.beacon_node_headers.clone(),
        genesis_fork_version: network,
        chain,
        timeout: config.beacon_node_timeout,
        ..ClientConfig::default()
    };

    let usual = config.beacon_node_endpoints.iter().chain(&config.fallback_beacon_node_endpoints);
    let urls: Vec<Url> = usual.chain(&config.spare_beacon_node_endpoints).cloned().collect();
    let requested =
        urls.iter().map(|url| query(url, settings.clone(), config.spare_beacon_node_endpoints.contains(url)));
    let (mut endpoints, clients): (Vec<_>, Vec<_>) = join_all(requested).await.into_iter().unzip();
    name_as_the_node_does(&mut endpoints, ClientConfig { endpoints: urls, ..settings });
    let clients: Vec<Client> = clients.into_iter().flatten().collect();

    let mut probed = BeaconNodes { spec: best_spec(&endpoints), endpoints, ..BeaconNodes::default() };
    if let Some(spec) = &probed.spec {
        probed.views = views(&clients, spec).await;
        let gaps = join_all(clients.iter().map(|client| test_beacon_node(client, 0, spec))).await;
        probed.fork_gaps = gaps.into_iter().flatten().collect();
    }
    (probed, clients)
}

/// Gives each beacon node endpoint the display name that the running node uses for it.
///
/// A name omits the URL's path, which may be secret. If two endpoints then have the same name, the later one gets a suffix with its
/// position, such as `#2`. So a name depends on the other endpoints, and `all` must list every endpoint.
fn name_as_the_node_does(endpoints: &mut [Endpoint], all: ClientConfig) {
    let Ok(client) = Client::new(all, &mut Registry::default()) else { return };
    for (endpoint, name) in endpoints.iter_mut().zip(client.endpoints()) {
        endpoint.name = name;
    }
}

/// Chooses which beacon node's chain spec the other checks use: the first of those with the newest fork schedule. With an outdated one, the
/// readiness checks of all other components would skip a fork.
fn best_spec(endpoints: &[Endpoint]) -> Option<Spec> {
    let specs = endpoints.iter().flat_map(|endpoint| &endpoint.responses).map(|responses| &responses.spec);
    let age = |spec: &&Spec| {
        let dates = ForkDates::of(spec);
        (dates.missed.is_some(), Reverse(dates.scheduled.len()), dates.unsupported.is_none())
    };
    specs.min_by_key(age).cloned()
}

async fn query(url: &Url, settings: ClientConfig, is_spare: bool) -> (Endpoint, Option<Client>) {
    let client = match Client::new(
        ClientConfig { endpoints: vec![url.clone()], ..settings },
        &mut Registry::default(),
    ) {
        Ok(client) => client,
        Err(error) => return (Endpoint { name: web::shown(url), responses: Err(error.to_string()) }, None),
    };
    let name = client.endpoints().concat();
    let spec = match client.spec().await {
        Ok(spec) => spec,
        Err(error) => return (Endpoint { name, responses: Err(error.to_string()) }, None),
    };

    let health = health(&client, &spec).await;
    let proposers = client.proposer_duties(EpochClock::of(&spec).current_epoch()).await;
    // A spare's provider may charge for each byte.
    let takes_large_requests = if is_spare { None } else { client.takes_large_requests(0).await };

    let lists_proposers = proposers.map(drop).map_err(|error| error.to_string());
    (
        Endpoint { name, responses: Ok(Responses { spec, health, lists_proposers, takes_large_requests }) },
        Some(client),
    )
}

async fn health(client: &Client, spec: &Spec) -> Result<Health, String> {
    let version = client.version().await.ok();

    let began = Instant::now();
    let mut syncing = client.syncing().await.map_err(|error| error.to_string())?;
    for _ in 1..REQUESTS {
        syncing = client.syncing().await.map_err(|error| error.to_string())?;
    }
    let latency = began.elapsed() / REQUESTS;

    // Under Gloas, a healthy beacon node may be optimistic for a moment of each slot.
    if syncing.is_optimistic && !syncing.is_syncing && !syncing.el_offline {
        tokio::time::sleep(Duration::from_millis(spec.slot_duration_ms / 2).min(LONGEST_OPTIMISTIC_WAIT))
            .await;
        syncing = client.syncing().await.map_err(|error| error.to_string())?;
    }

    let execution = client.clients_at(0).await.ok().and_then(|names| names.execution);
    Ok(Health {
        version,
        execution_client: execution.map(|client| client.name.to_string()),
        latency,
        peers: client.peer_count().await.ok().map(|count| count.connected),
        is_syncing: syncing.is_syncing,
        sync_distance: syncing.sync_distance.0,
        is_execution_offline: syncing.el_offline,
        is_optimistic: syncing.is_optimistic,
    })
}

/// Fetches each beacon node's head slot and its source and target checkpoints. All are queried simultaneously, so that no block arrives
/// between their responses. `clients` must have one API client per beacon node.
async fn views(clients: &[Client], spec: &Spec) -> ChainViews {
    let slot = spec.slot_at_ns(Clock::new(spec.genesis.genesis_time).now().0);
    let committee =
        if spec.fork_at(spec.epoch_of(slot)) < Fork::Gloas { Some(CommitteeIndex(0)) } else { None };

    let views = clients.iter().map(async |client| {
        let data = async {
            if clients.len() > 1 { client.attestation_data_at(0, slot, committee).await.ok() } else { None }
        };
        let (syncing, data) = join(client.syncing_at(0), data).await;
        let checkpoints = data.map(|data| (data.source, data.target));
        Some(View { name: client.endpoints().concat(), head: syncing.ok()?.head_slot, checkpoints })
    });
    ChainViews { slot, views: join_all(views).await.into_iter().flatten().collect() }
}
