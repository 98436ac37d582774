//! Starts the parts of a node, connects them, and stops them again.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beacon::client::Client;
use beacon::server::Server;
use cluster::GroupKey;
use duty::{Engine, PeerMemory};
use eth::{Graffiti, KnownChain, Spec};
use futures::future::select_all;
use prometheus_client::registry::Registry;
use qbft::PeerIndex;
use store::clock::{Clock, EpochClock};
use store::cluster_files::Membership;
use store::exits::PartialExitStore;
use store::fees::{Preferences, Registrations};
use store::ledger::LedgerHandle;
use store::ledger_control::ControlServer;
use store::ledger_setup;
use store::peer_watermarks::WatermarkFile;
use store::selections::SelectionStore;
use telemetry::health::HealthChecks;
use telemetry::metrics::{Identity, Metrics};
use telemetry::monitor::{self, Monitor};
use telemetry::record::Recorder;
use telemetry::status::Status;
use telemetry::{dashboard, notices};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{Setup, settings};
use crate::backend::{EngineBackend, EngineRequest, REQUESTS};
use crate::chain::{Builder, Builders, ChainClient, ChainConfig};
use crate::chain_watch::BeaconNodes;
use crate::fees::{FeeChanges, FeeState, PeerQueues};
use crate::key_watch::{self, KeyWatchParts, SigningPeers};
use crate::restart::RestartRequest;
use crate::runtime::{Components, Runtime};
use crate::signing::{OwnSigning, OwnSigningParts};
use crate::{Config, Error, memory};

/// How long open connections may delay the end of the node.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the slashing ledger may take to close on a slow disk. After that its write-ahead log stays, and the next start
/// reads it.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// What is known of the chain once a beacon node answers.
pub(super) struct Chain {
    pub(super) client: Client,
    pub(super) spec: Arc<Spec>,
    pub(super) known: KnownChain,
    pub(super) beacon_nodes: BeaconNodes,
    pub(super) registrations: Registrations,
}

/// A started node. Only its runtime does not run yet.
pub(super) struct Node {
    runtime: Runtime,
    requests: mpsc::Receiver<EngineRequest>,
    events: mpsc::Receiver<net::Event>,
    host: net::Host,
    ledger: LedgerHandle,
    control_server: Option<ControlServer>,
    /// Tasks that watch the beacon nodes, the execution node, the fee recipients and the memory. They have to be aborted, and
    /// one that ends by itself stops the node.
    watchers: Vec<JoinHandle<()>>,
    /// Tasks that end by themselves at the shutdown.
    services: [JoinHandle<()>; 3],
}

impl Node {
    pub(super) async fn start(
        config: &Config,
        setup: Setup,
        chain: Chain,
        mut registry: Registry,
        (restart, shutdown): (&RestartRequest, &CancellationToken),
    ) -> Result<Node, Error> {
        let Setup { membership, graffiti, peers, external, tls, keystores, validator_api, monitoring } =
            setup;
        let watched = watched_keys(config, &chain.spec)?;
        let ledger = open_ledger(config, &membership, &chain.spec)?;
        chain.beacon_nodes.store_at_start(&chain.known)?;
        let control_server = control_server(config, &membership, &chain.spec, &ledger);
        let network = settings::network(config, &membership, peers, external, &chain.spec);
        let (host, events) = net::Host::start(network, &mut registry).await?;
        let shared = Shared::new(config, &membership, &chain, &mut registry);
        if let Ok(promised) = ledger.promised_handover().await {
            let epoch = shared.spec.epoch_of(shared.spec.slot_at_ns(shared.clock.now().0));
            notices::report_handover(promised, epoch, &shared.status);
        }
        let signing_peers = match watched {
            Some(marker) => Some(shared.watch_keys(config, &membership, ledger.clone(), marker).await),
            None => None,
        };
        let fork_watch = chain.beacon_nodes.watch(chain.known, restart.clone());
        let (registrations, ledger_of_slashed) = (chain.registrations, ledger.clone());
        let preferences =
            Preferences::load(&config.ledger_file, &membership.lock, &membership.key_table(), &shared.spec);
        let fees =
            FeeState::load(config, &membership, registrations.clone(), preferences.clone(), &shared.spec);
        let (fee_news, news) = PeerQueues::new(host.nodes());
        let chain =
            shared.chain_client(config, &membership, graffiti, registrations, preferences, ledger_of_slashed);
        let (request_sender, requests) = mpsc::channel(REQUESTS);
        let backend = EngineBackend::new(request_sender, shared.client.clone(), Arc::clone(&shared.status));
        let remote_signers = settings::remote_signers(config, &membership, &shared.spec)?;
        let signs = keystores.is_some() || !remote_signers.is_empty();
        let own_signing = signs.then(|| {
            OwnSigning::start(OwnSigningParts {
                backend: backend.clone(),
                keystores,
                remote_signers,
                ledger: ledger.clone(),
                chain: chain.clone(),
                status: Arc::clone(&shared.status),
                spec: Arc::clone(&shared.spec),
                clock: shared.clock.clone(),
            })
        });
        let server = Server::new(
            settings::server(&shared.spec, tls),
            backend
                .for_clients(own_signing.as_ref().map(OwnSigning::signers))
                .checking_preferences(chain.clone()),
            shared.client.clone(),
            settings::shares(&membership),
            (*shared.spec).clone(),
            &mut registry,
        );
        let links = Links {
            host: host.clone(),
            chain: chain.clone(),
            ledger: ledger.clone(),
            restart: restart.clone(),
            own_signing,
            signing_peers,
            changed_fees: fees.validators(),
            fee_news,
        };
        let (runtime, watermark_writer) = shared.runtime(config, &membership, links)?;
        tracing::info!(
            topic = "app",
            peer = host.peer_name(membership.me),
            validators = membership.lock.validators.len(),
            slot_ms = shared.spec.slot_duration_ms,
            "the node is running"
        );
        let mut watchers = Vec::from(shared.watch_upstream(config, chain, &runtime));
        watchers.push(tokio::spawn(fork_watch));
        let (spec, clock) = (Arc::clone(&shared.spec), shared.clock.clone());
        let fee_changes = FeeChanges { host: host.clone(), engine: runtime.input_sender(), spec, clock };
        watchers.push(tokio::spawn(fee_changes.follow(fees, news)));
        let releasing =
            memory::release_each_slot(host.clone(), shared.clock.clone(), Arc::clone(&shared.spec));
        watchers.push(tokio::spawn(releasing));
        let services = [
            tokio::spawn(shared.monitor(registry).serve(monitoring, dashboard::routes(), shutdown.clone())),
            tokio::spawn(serve_validator_api(server, validator_api, shutdown.clone())),
            watermark_writer,
        ];
        Ok(Node { runtime, requests, events, host, ledger, control_server, watchers, services })
    }

    /// Runs until the shutdown, or until a part ends without one. Then it stops all parts.
    pub(super) async fn run(mut self, shutdown: CancellationToken) -> Result<(), Error> {
        // As a task, it goes on where a message woke it. Otherwise each message would have to wake this thread.
        let mut running = tokio::spawn(self.runtime.run(self.requests, self.events, shutdown.clone()));
        let part = tokio::select! {
            biased;
            _ = &mut running => "the network or the duty engine",
            () = self.ledger.ended() => "the thread of the slashing ledger",
            _ = select_all(&mut self.watchers) => "a task that watches the chain, the fee recipients or the memory",
            _ = select_all(&mut self.services) => "the validator API, monitoring or the store of watermarks",
        };
        let ended = if shutdown.is_cancelled() { Ok(()) } else { Err(Error::PartEnded { part }) };
        shutdown.cancel();
        if !running.is_finished() {
            let _ = running.await;
        }
        self.watchers.iter().for_each(JoinHandle::abort);
        drop(self.control_server);
        // An operator may move the ledger as soon as the node has stopped.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.ledger.close()).await;
        self.host.shutdown().await;
        // Answers on open connections are useless now, so they do not delay the end for long.
        let open = self.services.into_iter().filter(|service| !service.is_finished());
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, futures::future::join_all(open)).await;
        ended
    }
}

/// What several parts of the node use.
struct Shared {
    client: Client,
    spec: Arc<Spec>,
    clock: Clock,
    metrics: Metrics,
    status: Arc<Status>,
    identity: Arc<Identity>,
    me: PeerIndex,
}

/// The parts that only the runtime uses.
struct Links {
    host: net::Host,
    chain: ChainClient,
    ledger: LedgerHandle,
    restart: RestartRequest,
    own_signing: Option<OwnSigning>,
    signing_peers: Option<SigningPeers>,
    changed_fees: BTreeMap<GroupKey, duty::ValidatorConfig>,
    fee_news: PeerQueues,
}

impl Shared {
    fn new(config: &Config, membership: &Membership, chain: &Chain, registry: &mut Registry) -> Shared {
        let clock = Clock::new(chain.spec.genesis.genesis_time);
        let identity = settings::identity(config, membership);
        let metrics = Metrics::register(registry, &identity, store::clock::unix_now());
        config.log_counters.register(registry);
        let quorum = qbft::quorum(membership.lock.definition.operators.len());
        let status = Arc::new(Status::new(quorum - 1, clock.now()));
        Shared {
            client: chain.client.clone(),
            spec: Arc::clone(&chain.spec),
            clock,
            metrics,
            status,
            identity: Arc::new(identity),
            me: membership.me,
        }
    }

    fn chain_client(
        &self,
        config: &Config,
        membership: &Membership,
        graffiti: BTreeMap<GroupKey, Graffiti>,
        registrations: Registrations,
        preferences: Preferences,
        ledger: LedgerHandle,
    ) -> ChainClient {
        let validators = membership.validators();
        ChainClient::new(ChainConfig {
            client: self.client.clone(),
            spec: Arc::clone(&self.spec),
            clock: self.clock.clone(),
            metrics: self.metrics.clone(),
            status: Arc::clone(&self.status),
            fee_recipients: validators.iter().map(|(key, known)| (*key, known.fee_recipient)).collect(),
            builders: Builders {
                are_wanted: config.builder_api,
                chosen_boost: config.builder_boost_factor,
                min_bid: config.builder_min_bid,
                asked: config.builder_urls.iter().filter_map(Builder::at).collect(),
            },
            graffiti,
            registrations,
            preferences,
            ledger,
        })
    }

    /// Watches whether another client signs with the validators' keys.
    async fn watch_keys(
        &self,
        config: &Config,
        membership: &Membership,
        ledger: LedgerHandle,
        marker: PathBuf,
    ) -> SigningPeers {
        let parts = KeyWatchParts {
            client: self.client.clone(),
            ledger,
            status: Arc::clone(&self.status),
            spec: Arc::clone(&self.spec),
            clock: self.clock.clone(),
            validators: membership.lock.validators.iter().map(|validator| validator.group_key).collect(),
            epochs: config.doppelganger_epochs,
            peers: qbft::faults(membership.lock.definition.operators.len()) + 1,
        };
        key_watch::start(parts, marker).await
    }

    /// Creates the runtime, and the task that stores the watermarks of its peers.
    fn runtime(
        &self,
        config: &Config,
        membership: &Membership,
        links: Links,
    ) -> Result<(Runtime, JoinHandle<()>), Error> {
        let Links { host, chain, ledger, restart, own_signing, signing_peers, changed_fees, fee_news } =
            links;
        let watermark_file = WatermarkFile::for_ledger(&config.ledger_file, membership.lock.lock_hash);
        let engine = Engine::new(settings::engine(config, membership, &self.spec), self.clock.now());
        let engine = engine.remembering(watermark_file.load());
        let (peer_watermarks, latest) = watch::channel(PeerMemory::default());
        let watermark_writer = watermark_file.store_latest(latest);
        let epoch = self.spec.epoch_of(self.spec.slot_at_ns(self.clock.now().0));
        let (selections, stored_selections) = SelectionStore::open(&config.ledger_file, host.codec(), epoch);
        let recorder = settings::recorder(config, membership, &self.spec, self.clock.now())?;
        let runtime = Runtime::new(Components {
            engine,
            clock: self.clock.clone(),
            spec: Arc::clone(&self.spec),
            me: membership.me,
            key: Arc::new(membership.key.clone()),
            host,
            chain,
            ledger,
            exits: PartialExitStore::for_ledger(&config.ledger_file),
            selections,
            stored_selections,
            ledger_file: config.ledger_file.clone(),
            peer_watermarks,
            recorder: Recorder::start(recorder),
            keys: membership.key_table(),
            metrics: self.metrics.clone(),
            status: Arc::clone(&self.status),
            restart,
            own_signing,
            signing_peers,
            changed_fees,
            fee_news,
            takes_builders: config.builder_api,
        });
        Ok((runtime, watermark_writer))
    }

    fn watch_upstream(&self, config: &Config, chain: ChainClient, runtime: &Runtime) -> [JoinHandle<()>; 5] {
        let slot = Duration::from_nanos(self.spec.slot_duration_ns().unsigned_abs());
        let (client, status) = (self.client.clone(), Arc::clone(&self.status));
        [
            tokio::spawn(chain.clone().watch_inclusion()),
            tokio::spawn(chain.clone().watch_gas_limit_schedule()),
            tokio::spawn(chain.watch(runtime.input_sender())),
            tokio::spawn(monitor::watch_beacon(
                client,
                status,
                self.metrics.clone(),
                slot.min(Duration::from_secs(6)),
                runtime.input_sender(),
            )),
            tokio::spawn(monitor::watch_execution_node(config.execution_node.clone(), self.metrics.clone())),
        ]
    }

    fn monitor(self, mut registry: Registry) -> Monitor {
        let health = HealthChecks::register(&mut registry);
        let Shared { spec, clock, metrics, status, identity, me, .. } = self;
        Monitor {
            registry: Arc::new(Mutex::new(registry)),
            status,
            clock,
            spec,
            metrics,
            identity,
            me,
            health,
        }
    }
}

/// The marker of the watch over split keys, if there has to be one.
fn watched_keys(config: &Config, spec: &Spec) -> Result<Option<PathBuf>, Error> {
    if config.doppelganger_epochs == 0 {
        key_watch::skip(&config.ledger_file);
        return Ok(None);
    }
    key_watch::begin(&config.ledger_file, &config.signing_history_file, EpochClock::of(spec).current_epoch())
}

fn open_ledger(config: &Config, membership: &Membership, spec: &Spec) -> Result<LedgerHandle, Error> {
    let owner = settings::ledger_owner(membership, spec);
    let path = config.ledger_file.clone();
    let ledger = ledger_setup::open_ledger(&path, &config.signing_history_file, &owner)?;
    Ok(LedgerHandle::start(ledger, EpochClock::of(spec), move || ledger_setup::open(&path, &owner)))
}

/// Lets a ceremony use the ledger while the node runs. The node can run without it.
fn control_server(
    config: &Config,
    membership: &Membership,
    spec: &Spec,
    ledger: &LedgerHandle,
) -> Option<ControlServer> {
    let (lock_hash, clock) = (membership.lock.lock_hash, EpochClock::of(spec));
    ControlServer::start(&config.ledger_file, lock_hash, clock, ledger.clone())
        .inspect_err(|error| {
            tracing::warn!(
                topic = "ledger", %error,
                "cannot open the ledger control socket; stop this node before running `phalanx edit`"
            );
        })
        .ok()
}

async fn serve_validator_api(
    server: Server<EngineBackend>,
    listener: Option<TcpListener>,
    shutdown: CancellationToken,
) {
    let Some(listener) = listener else { return shutdown.cancelled().await };
    if let Err(error) = server.serve(listener, shutdown).await {
        tracing::error!(topic = "vapi", %error, "the validator API stopped");
    }
}

#[cfg(test)]
mod tests;
