//! Runs a node from its configuration. It first checks everything that the operator can fix, then waits for a beacon node, then starts all
//! components.

mod node;
mod parts;
mod settings;
mod tasks;
pub(crate) mod trial;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use beacon::client::{Client, ClientConfig};
use beacon::server::Tls;
use cluster::GroupKey;
use diagnosis::Readiness;
use error_help::Explanation;
use eth::{Graffiti, KnownChain};
use net::peers;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use store::chain_file::ChainFile;
use store::cluster_files::Membership;
use telemetry::alerts::Alerts;
use telemetry::monitor::Endpoint;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use self::node::{Chain, Node};
use crate::chain_watch::{BeaconNodes, NoChain};
use crate::changes::addresses;
use crate::changes::switch::{self, FirstStart};
use crate::keeper::link::Link;
use crate::keeper::openness::UnconfinedReason;
use crate::keeper::request::{PreloadedFiles, Request};
use crate::process::{OpenFiles, listen};
use crate::restart::{RestartReason, RestartRequest};
use crate::{Config, Error, graffiti, keymanager};

/// The delay between requests to a beacon node that is not responding yet at startup.
const BEACON_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The interval between log lines about a beacon node that is not responding yet at startup.
const BEACON_REMINDER: Duration = Duration::from_secs(60);

/// Starts a node and runs it until shutdown. `keeper` is its connection to the code that holds the key shares. `unconfined_reason` says why
/// the node runs without a sandbox, and is `None` if it is sandboxed.
pub(crate) async fn start_and_run(
    config: Config,
    keeper: Link,
    unconfined_reason: Option<UnconfinedReason>,
    stop: CancellationToken,
) -> Result<(), Error> {
    // Cancelled by parts of the node that have to end it, and when the start fails. `stop` does that at once only until the node runs.
    let shutdown = CancellationToken::new();
    let stops_at_once = AbortOnDropHandle::new(tokio::spawn({
        let stop = stop.clone();
        let shutdown = shutdown.clone();
        async move {
            stop.cancelled().await;
            shutdown.cancel();
        }
    }));
    let _ends_all_parts = shutdown.clone().drop_guard();
    log_sandbox(unconfined_reason.as_ref());
    let membership = Membership::load(&config.membership())?;
    log_cluster(&membership);
    let preloaded = PreloadedFiles(Some((Arc::clone(&membership.lock), membership.key.clone())));
    keeper.notify(Request::Prepare(preloaded)).await?;
    let mut setup = Setup::prepare(&config, membership, false, &shutdown).await?;
    // Not earlier: a second process, which finds the ports in use, must not remove the mapping of the node that runs.
    let mapping = map_port(&config);
    match https::proxy::describe() {
        Some(text) if https::proxy::is_enabled() => tracing::info!(topic = "app", text, "Using HTTP proxy"),
        Some(text) => tracing::warn!(topic = "app", text, "HTTP proxy not in use"),
        None => {}
    }
    let membership = &setup.membership;
    if membership.lock.definition.operators.len() == 1 {
        tracing::warn!(
            topic = "app",
            help = "add an operator with `phalanx suggest add-operator`, or exit with `phalanx suggest exit --all`",
            "Single-node cluster: this node holds the full validator keys and signs alone, with no peers as a safeguard"
        );
    }
    let _imports = keymanager::start(&config, membership, setup.failed_imports.clone());
    let mut registry = settings::registry(membership, &config);
    let file = ChainFile::of(&config.data);
    let known = file.known(membership.lock.definition.fork_version)?;
    let client = Client::new(settings::client(&config, membership, known.clone()), &mut registry)?;
    keeper.notify(Request::Prepared).await?;
    let beacon_nodes =
        BeaconNodes { client, main: config.beacon_node_endpoints.len(), file, keeper: keeper.clone() };

    let registrations = membership.registrations(&shutdown);
    let Some(known) = wait_for_beacon_node(&beacon_nodes, known.as_ref(), &shutdown).await? else {
        return Ok(registrations.require_valid()?);
    };

    setup.alerts.note_beacon_node_online();
    let has_new_shares = setup.first_start.is_some();
    let mut unused_since = None;
    if let Some(first_start) = setup.first_start.take() {
        if first_start.is_far(&known.spec) {
            keeper.notify(Request::DecryptAhead).await?;
        }
        setup.monitoring.show_begin(first_start.time(&known.spec));
        first_start.wait(&known.spec, &shutdown).await;
        if shutdown.is_cancelled() {
            return Ok(registrations.require_valid()?);
        }
        unused_since = first_start.take(&known.spec)?;
    }

    let restart = RestartRequest::new(stop.child_token(), shutdown.clone());
    let chain =
        Chain { known, beacon_nodes, registrations: registrations.clone(), unused_since, has_new_shares };
    let dashboard = setup.dashboard.clone();
    let node =
        Node::start(&config, setup, chain, registry, (&keeper, unconfined_reason), (&restart, &shutdown))
            .await?;
    if let Some(url) = dashboard {
        tracing::info!(topic = "app", %url, "Dashboard available");
    }
    node.carrier().follow(mapping.watch()).await;
    keeper.notify(Request::Prepared).await?;
    drop(stops_at_once);
    node.run(shutdown, &restart).await?;
    tracing::info!(topic = "app", "Node stopped");
    if stop.is_cancelled() {
        return Ok(());
    }
    registrations.require_valid()?;
    if restart.reason() == Some(RestartReason::NextLock) {
        switch::to_next_lock(&config)?;
    }
    let Some(reason) = restart.reason() else { return Ok(()) };
    mapping.leave();
    Err(Error::RestartNeeded { reason })
}

fn log_cluster(Membership { lock, me, .. }: &Membership) {
    let network = settings::network_name(lock.definition.fork_version);
    tracing::info!(
        topic = "app",
        network,
        operator = me.0,
        validators = lock.validators.len(),
        "Cluster loaded"
    );
}

fn log_sandbox(unconfined_reason: Option<&UnconfinedReason>) {
    match unconfined_reason {
        None => tracing::info!(
            topic = "keeper",
            "Sandbox enabled: network code cannot access the key shares or the slashing DB"
        ),
        Some(why @ (UnconfinedReason::System(_) | UnconfinedReason::Pipe)) => {
            tracing::warn!(topic = "keeper", %why, "Sandbox disabled")
        }
        Some(why) => tracing::info!(topic = "keeper", %why, "Sandbox disabled"),
    }
}

fn dashboard_url(mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    format!("http://{address}/")
}

/// Starts requesting a port mapping for the node's P2P port from the router, unless the operator has disabled that.
pub fn map_port(config: &Config) -> net::PortMapping {
    let listen = peers::listen(&config.p2p_tcp_addresses, &config.p2p_udp_addresses);
    net::PortMapping::start(if config.p2p_port_mapping { &listen } else { &[] })
}

/// Checks the settings that do not depend on the cluster. This is the first step of startup.
///
/// # Errors
/// The settings are invalid for any node.
pub fn check_settings(config: &Config) -> Result<(), Error> {
    if let Some(text) = config.graffiti.as_deref() {
        graffiti::check(text)?;
    }
    peers::external(&config.p2p_external)?;
    if let Some(files) = config.validator_api_tls.clone() {
        Tls::load(files)?;
    }
    config.remote_signers.iter().try_for_each(signer::RemoteSignerConfig::check)?;
    let endpoints = config.all_beacon_node_endpoints();
    let headers = config.beacon_node_headers.clone();
    Client::new(ClientConfig { endpoints, headers, ..ClientConfig::default() }, &mut Registry::default())?;
    let listeners = [
        ("--validator-api-address", config.validator_api_address.as_slice()),
        ("--monitoring-address", std::slice::from_ref(&config.monitoring_address)),
        ("--p2p-tcp-address", &config.p2p_tcp_addresses),
    ];
    let overlap = |one: &SocketAddr, other: &SocketAddr| {
        let has_all =
            one.is_ipv4() == other.is_ipv4() && (one.ip().is_unspecified() || other.ip().is_unspecified());
        one.port() != 0 && one.port() == other.port() && (one.ip() == other.ip() || has_all)
    };
    for (earlier, later) in [(0, 1), (0, 2), (1, 2)] {
        let (other, taken) = listeners[earlier];
        let (flag, wanted) = listeners[later];
        if let Some(address) = wanted.iter().find(|one| taken.iter().any(|other| overlap(one, other))) {
            let why = Explanation::new(format!("port {} is also used by {other}", address.port()))
                .help("Use a different port for each");
            return Err(Error::Setting { flag, why });
        }
    }
    Ok(())
}

/// What a node reads, checks and binds before it needs a beacon node.
struct Setup {
    membership: Membership,
    first_start: Option<FirstStart>,
    graffiti: BTreeMap<GroupKey, Graffiti>,
    peers: Vec<net::PeerConfig>,
    external: Vec<net::Multiaddr>,
    tls: Option<Tls>,
    validator_api: Option<TcpListener>,
    monitoring: Endpoint,
    /// The dashboard's URL. The monitoring HTTP server serves it once the node runs.
    dashboard: Option<String>,
    alerts: Alerts,
    failed_imports: keymanager::FailedImports,
}

impl Setup {
    /// Reads, checks and binds everything that needs no beacon node. If `is_trial` is set (a dry run), no alerts are sent.
    async fn prepare(
        config: &Config,
        membership: Membership,
        is_trial: bool,
        shutdown: &CancellationToken,
    ) -> Result<Setup, Error> {
        let graffiti = graffiti::of_validators(config.graffiti.as_deref(), &membership.lock)?;
        let operators = settings::operators(config, &membership)?;
        let mut peers =
            peers::configured((0..).map(PeerIndex).zip(&operators), &addresses::of(config, &operators))?;
        match peers::name(&mut peers, &config.peer_names) {
            // The node has changed the operators itself, and must not stop for names.
            Err(error) if addresses::have_operators_changed(config) => {
                tracing::warn!(topic = "p2p", %error, "Ignoring setting")
            }
            named => named?,
        }
        peers::warn_of_unknown(&peers, membership.me, !config.p2p_relays.is_empty());
        let external = peers::external(&config.p2p_external)?;
        peers::require_free(&config.p2p_tcp_addresses)?;
        let tls = config.validator_api_tls.clone().map(Tls::load).transpose()?;

        let validator_api = match config.validator_api_address {
            Some(address) => Some(listen("the validator API", "--validator-api-address", address).await?),
            None if config.validator_keys_dir.is_none() && config.remote_signers.is_empty() => {
                return Err(Error::NothingSigns);
            }
            None => None,
        };
        let first_start = FirstStart::find(config, membership.lock.lock_hash);
        let readiness =
            if first_start.is_some() { Readiness::SharesPending } else { Readiness::BeaconNodeDown };
        let listener = listen("monitoring", "--monitoring-address", config.monitoring_address).await?;
        let dashboard = listener.local_addr().ok().map(dashboard_url);
        let monitoring = Endpoint::start(
            listener,
            settings::startup_registry(&membership, config, readiness),
            readiness,
            OpenFiles::of_process().monitoring_connections(),
            config.monitoring_host_check(),
            shutdown.clone(),
        );
        let alerts =
            if is_trial { Alerts::default() } else { settings::alerts(config, &membership, shutdown) };
        Ok(Setup {
            membership,
            first_start,
            graffiti,
            peers,
            external,
            tls,
            validator_api,
            monitoring,
            dashboard,
            alerts,
            failed_imports: Default::default(),
        })
    }
}

/// Waits until a beacon node on the cluster's chain responds, and returns the chain to follow. Returns `None` on shutdown.
async fn wait_for_beacon_node(
    beacon_nodes: &BeaconNodes,
    known: Option<&KnownChain>,
    shutdown: &CancellationToken,
) -> Result<Option<KnownChain>, Error> {
    let began = Instant::now();
    let mut logged: Option<(Instant, String)> = None;
    loop {
        let response = tokio::select! {
            () = shutdown.cancelled() => return Ok(None),
            chain = beacon_nodes.find_chain(known) => chain,
        };
        let waited_s = began.elapsed().as_secs();
        match response {
            Ok(chain) => {
                if logged.is_some() {
                    tracing::info!(topic = "app", waited_s, "Beacon node is now reachable");
                }
                if let Some(fork) = &chain.spec.newer_fork {
                    tracing::warn!(topic = "app", text = %fork, "Upgrade required: all duties stop at this fork");
                }
                return Ok(Some(chain));
            }
            Err(NoChain::Refused(error)) => return Err(*error),
            Err(NoChain::NotYet(error)) => {
                let is_known =
                    |(at, logged): &(Instant, String)| *logged == error && at.elapsed() < BEACON_REMINDER;
                if !logged.as_ref().is_some_and(is_known) {
                    tracing::warn!(topic = "app", error, waited_s, "Waiting for a beacon node");
                    logged = Some((Instant::now(), error));
                }
            }
        }
        tokio::select! {
            () = shutdown.cancelled() => return Ok(None),
            () = tokio::time::sleep(BEACON_RETRY_DELAY) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_log_names_the_cluster_at_once_but_the_dashboard_only_when_it_is_served() {
        let (place, cluster) = (tempfile::tempdir().expect("a directory"), fixtures::cluster());
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", silent.local_addr().expect("it is bound")).parse().expect("a URL");
        let config = Config {
            beacon_node_endpoints: vec![url],
            beacon_node_timeout: Some(Duration::from_millis(20)),
            is_after_charon: true,
            ..crate::testing::config(place.path(), &cluster, &cluster.lock.to_json())
        };
        let file = tempfile::NamedTempFile::new().expect("a file");
        let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(file.reopen().expect("a file"));
        let _logs = tracing::subscriber::set_default(lines.finish());
        let logged = || std::fs::read_to_string(file.path()).expect("text").replace('"', "");

        let stop = CancellationToken::new();
        let keeper = crate::keeper::Keeper::new(config.clone(), stop.clone());
        tokio::select! {
            ended = start_and_run(config, keeper.link(), Some(UnconfinedReason::Setting), stop) => panic!("{ended:?}"),
            () = async {
                while !logged().contains("Waiting for a beacon node") {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            } => {}
            () = tokio::time::sleep(Duration::from_secs(120)) => panic!("{}", logged()),
        }

        let text = logged();
        let network = settings::network_name(cluster.lock.definition.fork_version);
        let of_cluster = format!("network={network} operator=1 validators={}", cluster.lock.validators.len());
        assert!(text.contains(&format!("Cluster loaded topic=app {of_cluster}\n")), "{text}");
        assert!(text.contains("Sandbox disabled") && !text.contains("Dashboard available"), "{text}");
    }

    #[test]
    fn the_dashboard_url_can_be_opened_on_this_machine() {
        for (address, url) in [
            ("127.0.0.1:3620", "http://127.0.0.1:3620/"),
            ("0.0.0.0:3620", "http://127.0.0.1:3620/"),
            ("[::]:80", "http://[::1]:80/"),
            ("192.0.2.1:7", "http://192.0.2.1:7/"),
        ] {
            assert_eq!(dashboard_url(address.parse().expect("an address")), url);
        }
    }
}
