//! Builds the settings for the node's components from its configuration, its cluster and its chain.

use std::sync::Arc;
use std::time::Duration;

use beacon::client::ClientConfig;
use beacon::server::{HostCheck, ServerConfig, Shares, Tls};
use diagnosis::{Identity, Readiness};
use duty::Time;
use eth::{KnownChain, Spec, Version};
use net::peers;
use prometheus_client::registry::Registry;
use signer::{RemoteSigner, RemoteSignerConfig};
use store::clock::unix_now;
use store::cluster_files::Membership;
use telemetry::metrics::Metrics;

use crate::chain::Builders;
use crate::process::OpenFiles;
use crate::{Config, Error};

/// Builds the configuration of the API server for validator clients.
///
/// Phalanx's duty engine may keep a request waiting, for example until the cluster reaches consensus. The server's timeout of three slots
/// is slightly longer than that wait can be. So if a duty fails, the client receives the engine's reason instead of a bare timeout.
pub(super) fn server(config: &Config, spec: &Spec, tls: Option<Tls>) -> ServerConfig {
    let slot = Duration::from_nanos(spec.slot_duration_ns().unsigned_abs());
    let connections_max = OpenFiles::of_process().api_connections();
    // No web page has a certificate that its browser accepts for this server.
    let host_check = if tls.is_some() { HostCheck::Browsers } else { config.validator_api_host_check() };
    ServerConfig { tls, host_check, request_timeout: 3 * slot, connections_max, ..ServerConfig::default() }
}

/// Returns the public key shares of this node and of the other nodes. The latter let the server detect a validator client that has another
/// node's keystores.
pub(super) fn shares(membership: &Membership) -> Shares {
    let own: Shares = membership.shares().into_iter().collect();
    let me = membership.me.0 + 1;
    let all = membership.lock.validators.iter().flat_map(|validator| validator.shares.iter().zip(1..));
    let others = all.filter(|(_, index)| *index != me);
    own.with_others(others.filter_map(|(share, index)| Some((*share, bls::ShareIndex::new(index)?))))
}

/// Creates the remote signer clients, without sending any request yet.
pub(super) fn remote_signers(
    config: &Config,
    membership: &Membership,
    spec: &Spec,
) -> Result<Vec<Arc<RemoteSigner>>, Error> {
    let shares = membership.shares();
    let signer =
        |signer: &RemoteSignerConfig| Ok(Arc::new(RemoteSigner::new(signer.clone(), &shares, spec.clone())?));
    config.remote_signers.iter().map(signer).collect()
}

pub(super) fn registry(membership: &Membership, config: &Config) -> Registry {
    let definition = &membership.lock.definition;
    let hash: String = membership.lock.lock_hash.to_string().chars().skip(2).take(7).collect();
    let name = peer_names(config, membership).into_iter().nth(membership.me.0.into()).unwrap_or_default();
    let labels = [
        ("cluster_hash", hash),
        ("cluster_name", definition.name.clone()),
        ("cluster_network", network_name(definition.fork_version)),
        ("cluster_peer", name),
        ("nickname", config.nickname.clone()),
    ];
    Registry::with_labels(labels.into_iter().map(|(key, value)| (key.into(), value.into())))
}

/// Builds the metrics registry that is served until a beacon node responds.
pub(super) fn startup_registry(membership: &Membership, config: &Config, readiness: Readiness) -> Registry {
    let mut registry = registry(membership, config);
    let metrics = Metrics::register(&mut registry, &identity(config, membership), unix_now());
    metrics.ready(readiness as i64);
    config.log_counters.register(&mut registry);
    registry
}

/// The names of the operators' nodes, in the lock's order.
fn peer_names(config: &Config, membership: &Membership) -> Vec<String> {
    peers::names(&membership.lock.operators().unwrap_or_default(), &config.peer_names)
}

pub(super) fn network_name(fork_version: Version) -> String {
    let known = cluster::Network::from_fork_version(fork_version);
    known.map_or_else(|| fork_version.to_string(), |network| network.name.into_owned())
}

pub(super) fn client(config: &Config, membership: &Membership, chain: Option<KnownChain>) -> ClientConfig {
    let usual = ClientConfig::default();
    ClientConfig {
        endpoints: config.all_beacon_node_endpoints(),
        spares: config.spare_beacon_node_endpoints.len(),
        grace: Duration::from_millis(duty::chain::GRACE_MS.unsigned_abs()),
        chain,
        headers: config.beacon_node_headers.clone(),
        genesis_fork_version: Some(membership.lock.definition.fork_version),
        timeout: config.beacon_node_timeout.unwrap_or(usual.timeout),
        submit_timeout: config.beacon_node_submit_timeout.unwrap_or(usual.submit_timeout),
        retries_queries: config.beacon_node_timeout.is_none(),
        retries_submissions: config.beacon_node_submit_timeout.is_none(),
        ..usual
    }
}

pub(super) fn builders(config: &Config, definition: &cluster::Definition) -> Builders {
    for (position, problem) in store::builders::unusable(&config.data, definition) {
        tracing::warn!(topic = "app-start", position, %problem, "Ignoring a builder in the cluster lock");
    }

    Builders {
        are_wanted: config.takes_builders().into(),
        follows_peers: config.builder_api.is_none(),
        chosen_boost: config.builder_boost_factor,
        min_bid: config.builder_min_bid,
        own: config.own_builders.clone(),
        awaited_in_vain: Default::default(),
        list: tokio::sync::watch::Sender::new(store::builders::read(&config.data, definition)),
    }
}

pub(super) fn operators(
    config: &Config,
    membership: &Membership,
) -> Result<Vec<cluster::Operator>, store::Error> {
    membership.lock.operators().map_err(|error| store::Error::Invalid {
        what: "cluster lock",
        path: config.data.lock().to_owned(),
        why: error.to_string().into(),
    })
}

pub(super) fn network(
    config: &Config,
    membership: &Membership,
    peers: Vec<net::PeerConfig>,
    external: Vec<net::Multiaddr>,
    spec: &Arc<Spec>,
) -> net::Config {
    let mut limits = net::Limits::default();
    limits.pending_connections = OpenFiles::of_process().handshakes(limits.pending_connections);
    let host = net::HostConfig {
        key: membership.key.clone(),
        me: membership.me,
        peers,
        listen: peers::listen(&config.p2p_tcp_addresses, &config.p2p_udp_addresses),
        external,
        relays: peers::relays(&config.p2p_relays),
        limits,
        refused: None,
        subprotocol: None,
    };
    net::Config {
        host,
        lock_hash: membership.lock.lock_hash.0,
        key_shares: membership.lock.shares_hash().0,
        spec: Arc::clone(spec),
        validators: membership.lock.validators.iter().map(|validator| validator.group_key).collect(),
        about: net::NodeInfo {
            version: config.version.clone(),
            git_hash: config.git_hash.clone(),
            nickname: config.nickname.clone(),
            builder_api: config.takes_builders(),
            follows_on_builders: config.builder_api.is_none(),
        },
    }
}

pub(super) fn identity(config: &Config, membership: &Membership) -> Identity {
    let definition = &membership.lock.definition;
    let peers = peer_names(config, membership);
    Identity {
        network: network_name(definition.fork_version),
        lock_hash: membership.lock.lock_hash,
        operators: definition.operators.len(),
        threshold: definition.threshold as usize,
        validators: membership.lock.validators.len(),
        peer_name: peers.get(usize::from(membership.me.0)).cloned().unwrap_or_default(),
        nickname: config.nickname.clone(),
        cluster: config.fleet_cluster.clone().unwrap_or_else(|| definition.name.clone()),
        is_in_fleet: config.fleet_cluster.is_some(),
        version: config.version.clone(),
        git_hash: config.git_hash.clone(),
        peers,
    }
}

/// Starts the alerting. Each alert identifies the node that sent it, since a receiver may serve several operators and clusters.
pub(super) fn alerts(
    config: &Config,
    membership: &Membership,
    shutdown: &tokio_util::sync::CancellationToken,
) -> telemetry::alerts::Alerts {
    let Identity { nickname, peer_name, network, cluster: cluster_name, .. } = identity(config, membership);
    let operator = cluster::OperatorName::at(membership.me.0).nickname(&nickname).peer_name(&peer_name);
    let sender = match cluster_name.as_str() {
        "" => format!("{operator} on {network}"),
        name => format!("{operator} on {network}, cluster {name}"),
    };
    telemetry::alerts::Alerts::start(&config.alerts, &sender, &config.data, shutdown)
}

pub(super) fn recorder(
    config: &Config,
    membership: &Membership,
    spec: &Arc<Spec>,
    start: &duty::StartState,
    began: Time,
) -> Result<recording::RecorderConfig, Error> {
    Ok(recording::RecorderConfig {
        data: config.data.clone(),
        minutes: config.record_minutes,
        version: config.version.clone(),
        me: membership.me,
        takes_builders: config.takes_builders(),
        min_bid_gwei: config.builder_min_bid,
        start: start.clone(),
        rules: rules(config),
        beacon_nodes: config.beacon_rules(),
        began,
        spec: Arc::clone(spec),
        lock: Arc::clone(&membership.lock),
        peers: operators(config, membership)?.into_iter().map(|operator| operator.public_key).collect(),
    })
}

pub(super) fn engine(config: &Config, membership: &Membership, spec: &Spec) -> duty::Config {
    duty::Config {
        spec: spec.clone(),
        me: membership.me,
        peers: membership.lock.definition.operators.len(),
        threshold: membership.lock.definition.threshold as usize,
        validators: membership.validators(),
        takes_builders: config.takes_builders(),
        min_bid_gwei: config.builder_min_bid,
        builders: Default::default(),
        rules: rules(config),
        beacon_nodes: config.beacon_rules(),
        nonce: nonce(),
    }
}

fn rules(config: &Config) -> duty::ConsensusRules {
    duty::ConsensusRules { needs_full_blocks: config.full_blocks, ..duty::ConsensusRules::FAST }
}

fn nonce() -> [u8; 16] {
    let mut nonce = [0; 16];
    getrandom::fill(&mut nonce).expect("the operating system has randomness");
    nonce
}

/// Creates the `BuilderSetting`, which decides whether the node accepts builders' blocks. If the operator has not set `--builder-api`, the
/// node follows its peers. Until they report their settings, it uses the value that it last adopted from them.
pub(super) fn builder_setting(config: &Config, membership: &Membership) -> duty::BuilderSetting {
    duty::BuilderSetting::new(
        membership.me,
        membership.lock.definition.operators.len(),
        config.builder_api,
        config.takes_builders(),
    )
}
