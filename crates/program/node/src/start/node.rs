//! Starts a node's components, connects them, and stops them again.

use std::sync::Arc;
use std::time::Duration;

use beacon::server::Server;
use diagnosis::risk::{Risk, StoredFile};
use duty::{Engine, PeerMemory, StartState};
use eth::KnownChain;
use prometheus_client::registry::Registry;
use recording::Recorder;
use store::clock::Clock;
use store::exits::ExitStore;
use store::fees::{PreferenceStore, Registrations};
use store::peer_watermarks::WatermarkFile;
use store::selections::SelectionStore;
use telemetry::metrics::Metrics;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::parts::{Lifecycle, Parts, Signing};
use super::tasks::Tasks;
use super::{Setup, settings};
use crate::backend::{EngineBackend, EngineRequest};
use crate::chain_watch::BeaconNodes;
use crate::error::Failure;
use crate::fees::{FeeChanges, FeeState, PeerQueues};
use crate::keeper::link::Link;
use crate::keeper::openness::UnconfinedReason;
use crate::keeper::request::{Request, Response};
use crate::peer_reports::PeerReports;
use crate::restart::{RestartReason, RestartRequest};
use crate::runtime::{Components, Runtime};
use crate::status::Status;
use crate::{Config, Error, changes, memory};

/// How long open connections may delay the node's shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// What the node knows about the chain once a beacon node has responded.
pub(super) struct Chain {
    pub(super) known: KnownChain,
    pub(super) beacon_nodes: BeaconNodes,
    pub(super) registrations: Registrations,
    /// `Some` if this is the node's first start with new key shares, and the first slot in which they are valid has not ended. The shares
    /// then count as unused, so the node skips asking its peers whether its slashing DB is outdated.
    ///
    /// The duty engine takes the value as its start time, and signs only in later slots. If the shares' first slot has already begun, the
    /// value is backdated to just before that slot, so that the node can still sign in it.
    pub(super) unused_since: Option<duty::Time>,
    /// True if this is the node's first start with new key shares. The node then begins no doppelganger check, which could mistake recent
    /// attestations from the old shares for a doppelganger's.
    pub(super) has_new_shares: bool,
}

/// A node whose components have all started, except for `runtime`, the event loop that drives the duty engine.
pub(super) struct Node {
    runtime: Runtime,
    requests: mpsc::Receiver<EngineRequest>,
    events: mpsc::Receiver<net::Event>,
    host: net::Host,
    keeper: Link,
    /// The tasks that must be aborted on shutdown.
    tasks: Tasks,
    /// The monitoring server and the validator API server. They exit by themselves on shutdown.
    servers: Tasks,
    writers: Tasks,
}

impl Node {
    pub(super) fn carrier(&self) -> net::Carrier {
        self.host.carrier()
    }

    pub(super) async fn start(
        config: &Config,
        setup: Setup,
        chain: Chain,
        mut registry: Registry,
        (keeper, unconfined_reason): (&Link, Option<UnconfinedReason>),
        (restart, shutdown): (&RestartRequest, &CancellationToken),
    ) -> Result<Node, Error> {
        let Setup {
            membership,
            graffiti,
            peers,
            external,
            tls,
            validator_api,
            monitoring,
            alerts,
            failed_imports,
            ..
        } = setup;
        let Chain { known, beacon_nodes, registrations, unused_since, has_new_shares } = chain;
        let client = beacon_nodes.client.clone();
        let spec = Arc::new(known.spec.clone());
        let (brake, brake_records) = watch::channel(store::brake::read(&config.data)?);
        let opening = Request::Open {
            chain: store::chain_file::to_json(&known),
            has_new_shares,
            is_unused: unused_since.is_some(),
        };
        let Response::StartState(start) = keeper.request(opening).await? else {
            return Err(Failure::new("the key process did not open the slashing DB").into());
        };
        let ledger = keeper.custody(Arc::clone(&spec));
        let proofs = changes::KnownProofs::open(config.data.clone(), &membership)?;
        let network = settings::network(config, &membership, peers.clone(), external, &spec);
        let (host, events) = net::Host::start(network, &mut registry).await?;

        let clock = Clock::new(spec.genesis.genesis_time);
        let metrics = Metrics::register(
            &mut registry,
            &settings::identity(config, &membership),
            store::clock::unix_now(),
        );
        config.log_counters.register(&mut registry);
        let status = Arc::new(Status::new(qbft::quorum(host.nodes()) - 1, clock.now()));
        status.update(|state| {
            state.ignored_settings.clone_from(&config.ignored_settings);
            state.beacon_endpoints = client.endpoints();
            state.builders.has_own_setting = config.builder_api.is_some();
            state.peer_names = settings::identity(config, &membership).peers;
            state.expects_transactions = diagnosis::forks::public_network(&spec).is_some();
        });
        let parts = Parts {
            config,
            membership,
            spec,
            clock,
            client,
            host,
            keeper,
            ledger,
            metrics,
            status,
            restart,
            shutdown,
        };
        let Parts { membership, spec, clock, host, ledger, status, .. } = &parts;
        // The node's lifecycle reports this too, but monitoring may be queried before its first step.
        if let Ok(Some(handover)) = ledger.promised_handover().await {
            status.update(|state| state.last_epoch = Some(handover.last_epoch));
        }

        let preferences =
            PreferenceStore::load(&config.data, &membership.lock, &membership.key_table(), spec);
        let fees = FeeState::load(config, membership, registrations.clone(), preferences.clone(), spec);
        let (fee_updates, updates) = PeerQueues::new(host.nodes());
        let chain = parts.build_chain_client(graffiti, registrations.clone(), preferences);
        chain.state.keeper.get_or_init(|| keeper.clone());
        if let Response::OwnPqKeys(keys) = keeper.request(Request::OwnPqKeys).await? {
            chain.add_pq_keys(keys);
        }
        let (pq_signer, pq_signing) =
            crate::pq_signing::PqSigner::new(chain.clone(), membership.me, host.nodes());

        let first_slot = unused_since.map(|since| eth::Slot(spec.slot_at_ns(since.0).0 + 1));
        let Signing { server, own, requests } =
            parts.start_signing(&chain, tls, first_slot, &mut registry).await?;

        let watermark_file = WatermarkFile::of(&config.data, membership.lock.lock_hash);
        let began = unused_since.unwrap_or_else(|| clock.now());
        let remembering = StartState { peer_memory: Some(watermark_file.load()), ..start.clone() };
        let mut engine_config = settings::engine(config, membership, spec);
        engine_config.validators.extend(chain.joining());
        let engine = Engine::new(engine_config, &remembering, began);
        status.update(|state| {
            state.was_restored = start.is_restored;
            state.set_holds(engine.holds());
        });
        let (peer_watermarks, latest) = watch::channel(PeerMemory::default().into());
        let writers = Tasks(vec![(
            "the peer watermark task",
            watermark_file.store_latest(latest, parts.risk_reporter(Risk::Unstored(StoredFile::Watermarks))),
        )]);
        let (selections, stored_selections) = SelectionStore::open(&config.data, host.codec(), parts.epoch());
        let peer_reports = PeerReports::default();
        let runtime = Runtime::new(Components {
            peer_reports: peer_reports.clone(),
            engine,
            clock: clock.clone(),
            spec: Arc::clone(spec),
            me: membership.me,
            key: Arc::new(membership.key.clone()),
            host: host.clone(),
            chain: chain.clone(),
            ledger: ledger.clone(),
            exits: ExitStore::partial(&config.data),
            selections,
            stored_selections,
            data: config.data.clone(),
            new_shares_begin: first_slot,
            peer_watermarks,
            brake,
            recorder: Recorder::start(settings::recorder(config, membership, spec, &start, began)?),
            keys: membership.key_table(),
            metrics: parts.metrics.clone(),
            status: Arc::clone(status),
            restart: restart.clone(),
            own_signing: own,
            pq_signer,
            changed_fees: fees.validators(),
            fee_updates: fee_updates.clone(),
            builder_setting: settings::builder_setting(config, membership),
        });
        parts.start_monitoring(registry, &monitoring, &alerts);
        tracing::info!(
            topic = "app",
            peer = host.operator(membership.me),
            validators = membership.lock.validators.len(),
            slot_ms = spec.slot_duration_ms,
            "Node started"
        );

        let mut tasks = Tasks::default();
        tasks.spawn(
            "the post-quantum signing task",
            pq_signing.run(keeper.clone(), host.clone(), runtime.input_sender()),
        );
        parts.start_observers(&mut tasks, failed_imports);
        parts.follow_chain(
            &mut tasks,
            &chain,
            (beacon_nodes, known),
            unconfined_reason.as_ref(),
            runtime.input_sender(),
        );
        let lifecycle = Lifecycle {
            peers,
            proofs,
            registrations,
            fee_updates,
            brake: brake_records,
            peer_reports,
            is_restored: start.is_restored,
            unconfined_reason,
        };
        parts.follow_lifecycle(&mut tasks, &chain, lifecycle, runtime.input_sender());
        let Parts { host, spec, clock, status, .. } = parts;
        let fee_changes = FeeChanges {
            status,
            host: host.clone(),
            engine: runtime.input_sender(),
            spec: Arc::clone(&spec),
            clock: clock.clone(),
        };
        tasks.spawn("the fee recipient task", fee_changes.follow(fees, updates));
        tasks.spawn("the memory cleanup task", memory::release_each_slot(host.clone(), clock, spec));
        let mut servers = Tasks(vec![("the monitoring server", monitoring.into_task())]);
        servers
            .spawn("the validator API server", serve_validator_api(server, validator_api, shutdown.clone()));
        Ok(Node { runtime, requests, events, host, keeper: keeper.clone(), tasks, servers, writers })
    }

    /// Runs until shutdown, or until a component exits unexpectedly. Then stops all components.
    pub(super) async fn run(
        mut self,
        shutdown: CancellationToken,
        restart: &RestartRequest,
    ) -> Result<(), Error> {
        // As a task, it goes on where a message woke it. Otherwise each message would have to wake this thread.
        let mut running = tokio::spawn(self.runtime.run(
            self.requests,
            self.events,
            (restart.leave.clone(), shutdown.clone()),
        ));
        let part = tokio::select! {
            biased;
            _ = &mut running => "the network or the duty engine",
            _ = self.keeper.request(Request::AwaitClosed) => "the slashing DB thread",
            name = self.tasks.ended() => name,
            name = self.servers.ended() => name,
            name = self.writers.ended() => name,
        };
        let ended = if shutdown.is_cancelled() { Ok(()) } else { Err(Error::PartEnded { part }) };
        shutdown.cancel();
        if !running.is_finished() {
            let _ = running.await;
        }
        self.tasks.abort();
        let _ = self.keeper.request(Request::Close).await;
        self.host.shutdown().await;
        // Responses on open connections are useless now, so wait only briefly for them. A lock switch does not wait at all, since the whole
        // cluster is down in the meantime.
        let is_switching = restart.reason() == Some(RestartReason::NextLock);
        let servers = if is_switching { Vec::new() } else { self.servers.0 };
        let draining = servers.into_iter().chain(self.writers.0);
        let open = draining.map(|(_, task)| task).filter(|task| !task.is_finished());
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, futures::future::join_all(open)).await;
        ended
    }
}

async fn serve_validator_api(
    server: Server<EngineBackend>,
    listener: Option<TcpListener>,
    shutdown: CancellationToken,
) {
    let Some(listener) = listener else { return shutdown.cancelled().await };
    if let Err(error) = server.serve(listener, shutdown).await {
        tracing::error!(topic = "vapi", %error, "Validator API stopped");
    }
}

#[cfg(test)]
mod tests;
