//! Makes beacon node requests for the duty engine. The engine gets the result of every request as an `Input`, even if the request fails.

mod block_check;
mod block_events;
mod builders;
mod committee_positions;
mod done_by_peers;
mod duties;
mod endpoints;
mod exits;
mod fees;
mod fetch;
mod fetch_log;
mod gloas_block;
mod heads;
mod inclusion;
mod liveness;
mod open_epochs;
pub(crate) mod pace;
mod parts;
mod pq_keys;
pub(crate) mod progress;
mod publish;
mod refusals;
mod restart_turn;
mod search;
mod sightings;
mod silence;
mod slashings;
mod subscriptions;
mod sync_positions;
mod validator_status;
mod validators;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use beacon::client::Client;
use cluster::GroupKey;
use custody::CustodyHandle;
use duty::beacon_nodes::Clients;
use duty::{BeaconNodeId, Input};
use eth::{Address, Graffiti, Slot, Spec};
use parking_lot::{Mutex, MutexGuard};
use store::builder_requests::BuilderRequestStore;
use store::exits::ExitStore;
use store::fees::{PreferenceStore, Registrations};
use telemetry::metrics::Metrics;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tokio::time::Instant;

pub(crate) use self::builders::Builders;
pub(crate) use self::fees::Acknowledged;
use crate::client_evidence::ClientEvidence;
use crate::config::OptionalRequests;
use crate::status::Status;

/// Makes beacon node requests on behalf of the duty engine. Clones share their state.
#[derive(Clone)]
pub(crate) struct ChainClient {
    pub(crate) config: Arc<ChainConfig>,
    pub(crate) state: Arc<ChainState>,
    /// The time at which the duty that this client serves expires. Beacon node requests are retried until then, because a later response is
    /// useless.
    ///
    /// The method `until` sets the deadline. `None` if the client is not tied to one duty.
    deadline: Option<Instant>,
    /// If set, the head block's payload hash is sent to the duty engine on this channel as soon as the hash is known.
    ///
    /// From Gloas on, the engine must check which payload the consensus leader's block builds on. With the hash, the engine can do so
    /// without waiting for this node's own block to be built.
    early_inputs: Option<mpsc::Sender<Input>>,
}

/// The settings and handles that a [`ChainClient`] is created with, such as the Beacon API client, the chain spec and the block proposal
/// settings.
pub(crate) struct ChainConfig {
    pub(crate) client: Client,
    /// The client software that the operator has declared for each beacon node, by endpoint position.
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
    pub(crate) recordings: std::path::PathBuf,
    pub(crate) optional_requests: OptionalRequests,
    pub(crate) turn: pace::Turn,
    /// The handle to the ledger. `ChainClient` passes it the validators that are slashed on chain, so that it refuses to sign for them.
    pub(crate) ledger: CustodyHandle,
}

/// What all clones of a `ChainClient` share. Each part belongs to the module that defines it, and the others use that module's methods.
#[derive(Default)]
pub(crate) struct ChainState {
    validator_query: validators::ValidatorQuery,
    heads: heads::Heads,
    schedule: duties::Schedule,
    subscriptions: subscriptions::Subscriptions,
    inclusions: inclusion::Inclusions,
    slashings: slashings::SlashingWatch,
    search: Mutex<search::SearchState>,
    endpoints: Mutex<endpoints::Findings>,
    fetches: Mutex<fetch_log::FetchLog>,
    fees: fees::Fees,
    pq_keys: pq_keys::PqKeys,
    /// Set once the node has started. It supplies the RANDAO reveals from Izar on.
    pub(crate) keeper: OnceLock<crate::keeper::link::Link>,
    passing_gaps: refusals::PassingGaps,
    /// Whether the latest block request with builders hung.
    did_bids_hang: std::sync::atomic::AtomicBool,
    client_evidence: Mutex<ClientEvidence>,
    pub(crate) progress: Arc<progress::Progress>,
    /// Receives the sightings of the cluster's validators. Set by [`ChainClient::watch`].
    engine: OnceLock<mpsc::Sender<Input>>,
    /// Notified when fully signed exits have been stored and not yet submitted to any beacon node.
    new_exits: Notify,
    /// Each attempt to submit a message goes to all beacon nodes at once, so one retry budget covers them all.
    submissions: https::retries::Retrier,
}

impl ChainClient {
    pub(crate) fn new(config: ChainConfig) -> ChainClient {
        ChainClient { config: Arc::new(config), state: Arc::default(), deadline: None, early_inputs: None }
    }

    /// Returns a clone of this client that retries its beacon node requests until `deadline`, the time at which their duty expires.
    pub(crate) fn until(&self, deadline: Instant) -> ChainClient {
        ChainClient { deadline: Some(deadline), ..self.clone() }
    }

    /// Makes this client send the head block's payload hash to the duty engine, through `inputs`, as soon as the hash is known (Gloas).
    ///
    /// The engine must check that the consensus leader's block builds on the right payload. It normally compares the leader's block with
    /// this node's own block, which may be slow to build. With the hash, the engine can do the check sooner.
    pub(crate) fn reporting_to(self, inputs: mpsc::Sender<Input>) -> ChainClient {
        ChainClient { early_inputs: Some(inputs), ..self }
    }

    /// Returns a beacon node client that retries each request until `self.deadline`. Returns the ordinary client if there is no deadline.
    fn retrying_client(&self) -> Client {
        match self.deadline {
            Some(deadline) => self.config.client.until(deadline),
            None => self.config.client.clone(),
        }
    }

    pub(crate) fn client_evidence(&self) -> MutexGuard<'_, ClientEvidence> {
        self.state.client_evidence.lock()
    }

    pub(crate) fn current_slot(&self) -> Slot {
        self.config.spec.slot_at_ns(self.config.clock.now().0)
    }

    /// Forwards each beacon node's events and status to the engine, and keeps the beacon nodes subscribed to their subnets. Each beacon
    /// node has its own task, so that none delays another. Returns when the engine has stopped.
    pub(crate) async fn watch(self, inputs: mpsc::Sender<Input>) {
        self.config.client.set_watched();
        self.state.engine.get_or_init(|| inputs.clone());
        let mut endpoints = JoinSet::new();
        for position in 0..self.config.client.endpoints().len() {
            endpoints.spawn(self.clone().watch_endpoint(position, inputs.clone()));
        }
        tokio::select! {
            _ = endpoints.join_next() => {}
            () = self.keep_subscribed() => {}
            () = self.keep_reminding() => {}
            () = self.watch_slashings(&inputs) => {}
        }
    }

    /// Listens to one beacon node's events and polls its status. Pauses while that beacon node is an idle spare, meaning a backup that is
    /// not used while the other beacon nodes are healthy.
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

/// Converts an index into the list of configured beacon nodes to the ID that the duty engine uses for that beacon node.
fn id(position: usize) -> BeaconNodeId {
    BeaconNodeId(u8::try_from(position).unwrap_or(u8::MAX))
}

#[cfg(test)]
pub(crate) mod tests;
