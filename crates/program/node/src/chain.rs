//! The beacon nodes as the engine uses them. Every request is answered with an input, also after an error.

mod block_check;
mod block_events;
mod builders;
mod done_by_peers;
mod duties;
mod endpoints;
mod exits;
mod fetch;
mod fetch_log;
mod gloas_block;
mod heads;
mod inclusion;
mod liveness;
mod open_epochs;
pub(crate) mod pace;
mod parts;
pub(crate) mod progress;
mod publish;
mod restart_turn;
mod silence;
mod slashings;
mod subscriptions;
mod sync_positions;
mod validator_status;
mod validators;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32};

use beacon::client::Client;
use cluster::GroupKey;
use custody::CustodyHandle;
use duty::beacon_nodes::Clients;
use duty::{BeaconNodeId, Head, Input};
use eth::{Address, Graffiti, Root, Slot, Spec, ValidatorIndex};
use parking_lot::Mutex;
use store::builder_requests::BuilderRequestStore;
use store::exits::ExitStore;
use store::fees::{PreferenceStore, Registrations};
use telemetry::metrics::Metrics;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

pub(crate) use self::builders::Builders;
use crate::config::OptionalRequests;
use crate::status::Status;

/// Talks to the beacon nodes for the engine. Clones share what is known.
#[derive(Clone)]
pub(crate) struct ChainClient {
    pub(crate) config: Arc<ChainConfig>,
    pub(crate) state: Arc<ChainState>,
    /// When the answers become useless, if this clone works for one duty.
    deadline: Option<Instant>,
    /// Where this clone reports what it learns before a request ends.
    early_inputs: Option<mpsc::Sender<Input>>,
}

/// What a [`ChainClient`] needs.
pub(crate) struct ChainConfig {
    pub(crate) client: Client,
    /// The clients that the operator has named, by the position of their endpoint.
    pub(crate) named_clients: Vec<Clients>,
    pub(crate) spec: Arc<Spec>,
    pub(crate) clock: store::clock::Clock,
    pub(crate) metrics: Metrics,
    pub(crate) status: Arc<Status>,
    /// The fee recipients in the cluster lock.
    pub(crate) fee_recipients: BTreeMap<GroupKey, Address>,
    pub(crate) builders: Builders,
    pub(crate) graffiti: BTreeMap<GroupKey, Graffiti>,
    pub(crate) registrations: Registrations,
    pub(crate) preferences: PreferenceStore,
    pub(crate) builder_requests: BuilderRequestStore,
    pub(crate) complete_exits: ExitStore,
    pub(crate) optional_requests: OptionalRequests,
    pub(crate) turn: pace::Turn,
    /// The ledger, which has to refuse slashed validators.
    pub(crate) ledger: CustodyHandle,
}

/// What the beacon nodes have reported.
#[derive(Default)]
pub(crate) struct ChainState {
    /// Indices of the cluster's validators, as far as the beacon node knows them.
    pub(crate) indices: Mutex<BTreeMap<ValidatorIndex, GroupKey>>,
    /// The request that refreshes the indices.
    validator_query: validators::ValidatorQuery,
    slashings: slashings::SlashingWatch,
    pub(crate) progress: Arc<progress::Progress>,
    /// What the beacon nodes should be subscribed to.
    subscriptions: watch::Sender<subscriptions::Wanted>,
    /// The published blocks that are being looked for on the chain.
    watched_blocks: Mutex<BTreeSet<Root>>,
    /// The cluster's blocks on the chain whose fees are to be checked.
    pub(crate) unchecked_blocks: Mutex<BTreeMap<Slot, Root>>,
    /// The validators whose fee recipients are no longer those of the lock.
    pub(crate) changed_fees: Mutex<BTreeMap<GroupKey, duty::ValidatorConfig>>,
    /// What the polls and the engine have found of each endpoint.
    endpoints: Mutex<endpoints::Findings>,
    /// How the requests for the values of the latest duties have ended.
    fetches: Mutex<fetch_log::FetchLog>,
    /// Notified when complete exits are stored that no beacon node has got yet.
    new_exits: Notify,
    /// Whether a beacon node has reported that no validator is active.
    pub(crate) is_idle: AtomicBool,
    /// Whether the node was restored, and newer key shares may exist although the chain is quiet.
    pub(crate) doubts_shares: AtomicBool,
    /// The head that the engine follows.
    head: Mutex<Option<Head>>,
    /// By position, each endpoint's latest head whose payload status it has announced, and whether it has that payload.
    head_payloads: Mutex<BTreeMap<usize, (Root, bool)>>,
    /// How many reorganisations the beacon nodes have announced.
    reorganisations: AtomicU32,
    /// The epochs of which some duties are requested or lacking.
    open_epochs: Mutex<open_epochs::OpenEpochs>,
    sync_positions: Mutex<sync_positions::SyncPositions>,
    /// The kinds of duties whose latest answer was empty.
    kinds_without_duties: Mutex<BTreeSet<duty::DutyKind>>,
    /// The slots from the current one on in which the cluster proposes.
    pub(crate) proposals: Mutex<BTreeSet<Slot>>,
    /// A submission goes to all beacon nodes, so they are one party for its repetition.
    submissions: https::retries::Retrier,
    /// The latest of those slots that have begun under Gloas without published proposer preferences.
    pub(crate) without_preferences: Mutex<BTreeSet<Slot>>,
    /// What the validator client has sent for proposals.
    pub(crate) client_evidence: Mutex<crate::client_evidence::ClientEvidence>,
    /// Published attestations and sync committee messages that no block has included yet.
    awaited: Mutex<BTreeMap<duty::Duty, inclusion::Awaited>>,
    /// By position, the endpoints to which fee recipients are being sent.
    pub(crate) sending_fee_recipients: Mutex<BTreeSet<usize>>,
    /// By position, the endpoints that have not acknowledged the latest fee recipients.
    pub(crate) lacking_fee_recipients: Mutex<BTreeSet<usize>>,
}

impl ChainClient {
    pub(crate) fn new(config: ChainConfig) -> ChainClient {
        ChainClient { config: Arc::new(config), state: Arc::default(), deadline: None, early_inputs: None }
    }

    /// A clone for the requests of a duty that ends at this moment.
    pub(crate) fn until(&self, deadline: Instant) -> ChainClient {
        ChainClient { deadline: Some(deadline), ..self.clone() }
    }

    /// Lets this clone tell the engine of the head's payload while a block is being built.
    pub(crate) fn reporting_to(self, inputs: mpsc::Sender<Input>) -> ChainClient {
        ChainClient { early_inputs: Some(inputs), ..self }
    }

    /// The client of the beacon nodes, which pursues each request until this clone's deadline.
    fn retrying_client(&self) -> Client {
        match self.deadline {
            Some(deadline) => self.config.client.until(deadline),
            None => self.config.client.clone(),
        }
    }

    pub(crate) fn current_slot(&self) -> Slot {
        self.config.spec.slot_at_ns(self.config.clock.now().0)
    }

    /// Tells the engine what each beacon node announces and says of itself, and keeps them subscribed. Each has a task of its own, so
    /// that none delays another. Returns when the engine has stopped.
    pub(crate) async fn watch(self, inputs: mpsc::Sender<Input>) {
        self.config.client.set_watched();
        let mut endpoints = JoinSet::new();
        for position in 0..self.config.client.endpoints().len() {
            endpoints.spawn(self.clone().watch_endpoint(position, inputs.clone()));
        }
        tokio::select! {
            _ = endpoints.join_next() => {}
            () = self.keep_subscribed() => {}
            () = self.keep_reminding() => {}
            () = self.watch_liveness_support() => {}
            () = self.watch_slashings(&inputs) => {}
        }
    }

    /// Listens to one endpoint and polls it; a spare only while it is needed.
    async fn watch_endpoint(self, position: usize, inputs: mpsc::Sender<Input>) {
        let client = &self.config.client;
        if let Some(&clients) = self.config.named_clients.get(position) {
            let _ = inputs.send(Input::Clients { source: id(position), clients }).await;
        }
        loop {
            client.until_idle_is(position, false).await;
            tokio::select! {
                () = client.until_idle_is(position, true) => self.forget_endpoint(position),
                () = self.watch_heads(position, &inputs) => return,
                () = self.poll(position, &inputs) => return,
            }
        }
    }
}

/// The engine's name for the endpoint at this position.
fn id(position: usize) -> BeaconNodeId {
    BeaconNodeId(u8::try_from(position).unwrap_or(u8::MAX))
}

#[cfg(test)]
pub(crate) mod tests;
