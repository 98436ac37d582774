//! Builds a node's components, grouped by subsystem: the chain, signing, the node lifecycle and monitoring.

use std::collections::BTreeMap;
use std::sync::Arc;

use beacon::client::Client;
use beacon::server::{Server, Tls};
use cluster::GroupKey;
use custody::CustodyHandle;
use diagnosis::risk::Risk;
use duty::{BrakeRecord, Input};
use eth::{Epoch, Graffiti, KnownChain, Slot, Spec};
use futures::FutureExt;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use store::builder_requests::BuilderRequestStore;
use store::clock::Clock;
use store::cluster_files::Membership;
use store::exits::ExitStore;
use store::fees::{PreferenceStore, Registrations};
use telemetry::alerts::Alerts;
use telemetry::dashboard;
use telemetry::metrics::Metrics;
use telemetry::monitor::{Endpoint, Monitor, NodeData};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::settings;
use super::tasks::Tasks;
use crate::address_discovery::AddressDiscovery;
use crate::backend::{EngineBackend, EngineRequest, REQUESTS};
use crate::chain::pace::Turn;
use crate::chain::{ChainClient, ChainConfig};
use crate::chain_watch::BeaconNodes;
use crate::earnings::{Collector, rebuild};
use crate::fees::PeerQueues;
use crate::keeper::link::Link;
use crate::keeper::openness::UnconfinedReason;
use crate::keymanager::FailedImports;
use crate::peer_reports::PeerReports;
use crate::restart::RestartRequest;
use crate::signing::{OwnShares, OwnSigning};
use crate::status::Status;
use crate::{Config, Error, changes, fork_readiness, status, upstream};

pub(super) struct Parts<'a> {
    pub(super) config: &'a Config,
    pub(super) membership: Membership,
    pub(super) spec: Arc<Spec>,
    pub(super) clock: Clock,
    pub(super) client: Client,
    pub(super) host: net::Host,
    pub(super) keeper: &'a Link,
    pub(super) ledger: CustodyHandle,
    pub(super) metrics: Metrics,
    pub(super) status: Arc<Status>,
    pub(super) restart: &'a RestartRequest,
    pub(super) shutdown: &'a CancellationToken,
}

/// A node's sources of signatures: the server for external validator clients, and the built-in validator client.
pub(super) struct Signing {
    pub(super) server: Server<EngineBackend>,
    pub(super) own: Option<OwnSigning>,
    /// Requests to the engine from both the external and the built-in validator clients.
    pub(super) requests: mpsc::Receiver<EngineRequest>,
}

/// The inputs for starting the background tasks that handle cluster changes, restores and backups. They include state loaded at startup,
/// such as the peer list, and channels for updates, such as the peers' fee recipient changes.
pub(super) struct Lifecycle {
    pub(super) peers: Vec<net::PeerConfig>,
    pub(super) proofs: changes::KnownProofs,
    pub(super) registrations: Registrations,
    pub(super) fee_updates: PeerQueues,
    pub(super) brake: watch::Receiver<BrakeRecord>,
    pub(super) peer_reports: PeerReports,
    pub(super) is_restored: bool,
    pub(super) unconfined_reason: Option<UnconfinedReason>,
}

impl Parts<'_> {
    pub(super) fn epoch(&self) -> Epoch {
        self.spec.epoch_of(self.spec.slot_at_ns(self.clock.now().0))
    }

    pub(super) fn build_chain_client(
        &self,
        graffiti: BTreeMap<GroupKey, Graffiti>,
        registrations: Registrations,
        preferences: PreferenceStore,
    ) -> ChainClient {
        let Parts { config, membership, .. } = self;
        ChainClient::new(ChainConfig {
            client: self.client.clone(),
            named_clients: config.beacon_node_clients.clone(),
            spec: Arc::clone(&self.spec),
            clock: self.clock.clone(),
            metrics: self.metrics.clone(),
            status: Arc::clone(&self.status),
            fee_recipients: membership
                .validators()
                .iter()
                .map(|(key, known)| (*key, known.fee_recipient))
                .collect(),
            builders: settings::builders(config, &membership.lock.definition),
            graffiti,
            registrations,
            preferences,
            builder_requests: BuilderRequestStore::load(&config.data),
            complete_exits: ExitStore::complete(&config.data),
            recordings: config.data.path(store::names::RECORD),
            optional_requests: config.optional_requests,
            turn: Turn { me: membership.me, nodes: self.host.nodes() },
            ledger: self.ledger.clone(),
        })
    }

    /// Sets up the validator API server and the built-in validator client.
    ///
    /// The built-in client normally skips the slot that is in progress. But all nodes restart together when they switch to new key shares,
    /// and would all miss the new shares' first slot. In that case `first_slot` names the slot, and the client performs the slot's duties
    /// even if the slot has already begun.
    pub(super) async fn start_signing(
        &self,
        chain: &ChainClient,
        tls: Option<Tls>,
        first_slot: Option<Slot>,
        registry: &mut Registry,
    ) -> Result<Signing, Error> {
        let (sender, requests) = mpsc::channel(REQUESTS);
        let backend = EngineBackend::new(sender, self.client.clone(), Arc::clone(&chain.state.progress));
        let remote_signers = settings::remote_signers(self.config, &self.membership, &self.spec)?;
        let shares = match self.config.validator_keys_dir {
            Some(_) => Some(OwnShares::of(self.keeper, self.ledger.clone(), &self.membership).await?),
            None => None,
        };
        let has_validator_api = self.config.validator_api_address.is_some();
        chain.config.status.update(|state| state.has_validator_api = has_validator_api);
        let signs = shares.is_some() || !remote_signers.is_empty();
        let own = if signs {
            Some(OwnSigning::start(backend.clone(), chain.clone(), shares, remote_signers, first_slot))
        } else {
            None
        };
        let server = Server::new(
            settings::server(self.config, &self.spec, tls),
            backend.for_clients(own.as_ref().map(OwnSigning::signers)).on_chain(chain.clone()),
            self.client.clone(),
            settings::shares(&self.membership),
            (*self.spec).clone(),
            registry,
        );
        Ok(Signing { server, own, requests })
    }

    /// Switches the monitoring endpoint from the startup page to the running node. All components must have registered their metrics by
    /// now.
    pub(super) fn start_monitoring(&self, registry: Registry, endpoint: &Endpoint, alerts: &Alerts) {
        let identity = settings::identity(self.config, &self.membership);
        let metrics = self.metrics.clone();
        let spec = Arc::clone(&self.spec);
        let data = NodeData {
            observations: Arc::clone(&self.status.observations),
            earnings: Arc::clone(&self.status.earnings),
        };
        let monitor =
            Monitor::new(registry, metrics, data, self.clock.clone(), spec, identity, self.membership.me);
        alerts.watch(monitor.clone());
        endpoint.check_health(
            monitor.clone(),
            self.host.clone(),
            self.client.clone(),
            self.config.takes_builders(),
        );
        endpoint.show(monitor, dashboard::routes());
    }

    /// Starts the tasks that poll for state that produces no events, such as free disk space.
    pub(super) fn start_observers(&self, tasks: &mut Tasks, failed_imports: FailedImports) {
        let status = || Arc::clone(&self.status);
        tasks.spawn(
            "the peer ping task",
            status::watch::peers(
                status(),
                self.host.clone(),
                (settings::identity(self.config, &self.membership), self.membership.me),
                self.clock.clone(),
                Arc::clone(&self.spec),
            ),
        );
        tasks.spawn(
            "the disk space task",
            status::watch::disk(status(), self.config.data.ledger().to_owned()),
        );
        tasks.spawn("the keymanager task", status::watch::keymanager(status(), failed_imports));
    }

    /// Returns a callback that reports whether `risk` is currently present (true) or not (false). A risk is an ongoing problem that no
    /// missed duty would reveal. The callback lets a component update the status shown to the operator without having access to that
    /// status.
    pub(super) fn risk_reporter(&self, risk: Risk) -> impl Fn(bool) + Send + use<> {
        let status = Arc::clone(&self.status);
        move |is_present| status.note_risk(risk, is_present)
    }

    /// Spawns the background tasks that watch the chain through the beacon nodes and the execution node. They send chain events to
    /// `engine`, and track things such as validator statuses, inclusion of published messages, earnings and Gloas readiness.
    ///
    /// Also spawns the tasks that update the proposer config, save the failure history and check file permissions.
    pub(super) fn follow_chain(
        &self,
        tasks: &mut Tasks,
        chain: &ChainClient,
        (beacon_nodes, known): (BeaconNodes, KnownChain),
        unconfined_reason: Option<&UnconfinedReason>,
        engine: mpsc::Sender<Input>,
    ) {
        let execution_node = &self.config.execution_node;
        let lock = Arc::clone(&self.membership.lock);
        tasks.spawn("the beacon node task", chain.clone().watch(engine));
        tasks.spawn("the inclusion check task", chain.clone().watch_inclusion());
        tasks.spawn("the exit publishing task", chain.clone().watch_exits());
        tasks.spawn("the gas limit schedule task", chain.clone().watch_gas_limit_schedule());
        tasks.spawn("the validator status task", chain.clone().watch_validators(lock));
        let identity = settings::identity(self.config, &self.membership);
        tasks.spawn(
            "the failure history task",
            status::attempts::keep(chain.clone(), identity, self.membership.me, self.config.data.clone()),
        );
        tasks.spawn(
            "the proposer config task",
            status::proposer_config::follow(
                chain.clone(),
                self.keeper.clone(),
                self.config.relies_on_validator_client(),
            ),
        );
        tasks.spawn(
            "the file permissions task",
            status::permissions::follow(Arc::clone(&self.status), self.keeper.clone()),
        );
        tasks.spawn(
            "the removed validators task",
            status::removed::follow(chain.clone(), self.keeper.clone()),
        );
        let turns = chain.clone();
        tasks.spawn(
            "the fork schedule task",
            beacon_nodes.watch(known, self.restart.clone(), Arc::clone(&self.status), move |schedule| {
                turns.clone().wait_for_restart(schedule)
            }),
        );
        tasks.spawn(
            "the execution client task",
            upstream::watch_execution_node(execution_node.clone(), self.metrics.clone()),
        );
        let collector = Collector::of_node(self.config, &self.membership, chain, &self.host);
        let fee_check = collector.fee_check(execution_node.clone());
        let trusted = rebuild::until_trusted(rebuild::untrusted_history(self.config, unconfined_reason))
            .boxed()
            .shared();
        tasks.spawn("the block fee check task", trusted.clone().then(|()| fee_check.run()));
        let block_log = collector.block_log();
        tasks.spawn("the block timing task", trusted.clone().then(|()| block_log.run()));
        let history = collector.history_path();
        let trusted_history = trusted.clone().map(|()| history);
        tasks.spawn(
            "the Gloas readiness task",
            fork_readiness::watch(chain.clone(), execution_node.clone(), trusted_history),
        );
        tasks.spawn("the earnings task", trusted.then(|()| collector.run()));
    }

    /// Starts the background tasks that manage:
    ///
    /// - changes to the cluster's operators, validators or settings;
    /// - restores and backups;
    /// - the peers' addresses;
    /// - the emergency stop of all the cluster's validators if one of them is slashed (the "brake").
    pub(super) fn follow_lifecycle(
        &self,
        tasks: &mut Tasks,
        chain: &ChainClient,
        lifecycle: Lifecycle,
        engine: mpsc::Sender<Input>,
    ) {
        let Parts { config, membership, host, spec, clock, status, .. } = self;
        let me = self.membership.me;
        let Lifecycle {
            peers,
            proofs,
            registrations,
            fee_updates,
            brake,
            peer_reports,
            is_restored,
            unconfined_reason,
        } = lifecycle;

        let address_discovery = AddressDiscovery {
            host: host.clone(),
            me,
            peers: peers.clone(),
            known_nodes: proofs.watch().borrow().nodes(),
            config: Config::clone(config),
            status: Arc::clone(status),
        };
        let changes = changes::Context {
            config: Config::clone(config),
            lock: Arc::clone(&membership.lock),
            key: membership.key.clone(),
            me,
            keys: membership.key_table(),
            peers,
            host: host.clone(),
            chain: chain.clone(),
            spec: Arc::clone(spec),
            clock: clock.clone(),
            ledger: self.ledger.clone(),
            status: Arc::clone(status),
            registrations,
            proofs,
            peer_reports,
            is_restored,
            keeper: self.keeper.clone(),
            unconfined_reason,
            leaves_after: Mutex::default(),
            waiting: Mutex::default(),
            fee_updates,
            restart: self.restart.clone(),
            shutdown: self.shutdown.clone(),
        };
        for (name, task) in changes::tasks(changes, brake, engine) {
            tasks.spawn(name, task);
        }
        tasks.spawn("the peer address task", address_discovery.keep());
    }
}
