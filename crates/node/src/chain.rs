//! The beacon nodes as the engine uses them. Every request is answered with an input, also after an error.

mod block_check;
mod block_events;
mod builders;
mod done_by_peers;
mod duties;
mod fetch;
mod inclusion;
mod liveness;
mod publish;
mod subscriptions;
mod validators;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use beacon::api::HeadEvent;
use beacon::client::Client;
use cluster::GroupKey;
use duty::{BeaconNodeId, Head, Input};
use eth::{Address, Graffiti, Root, SignedBuilderRequestAuth, Slot, Spec, ValidatorIndex};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use self::block_events::BlockWatch;
pub(crate) use self::builders::{Builder, Builders};
use store::fees::{PreferenceStore, Registrations};
use store::ledger::LedgerHandle;
use telemetry::metrics::Metrics;
use telemetry::status::Status;

/// Talks to the beacon nodes for the engine. Clones share what is known.
#[derive(Clone)]
pub(crate) struct ChainClient {
    pub(crate) config: Arc<ChainConfig>,
    pub(crate) state: Arc<ChainState>,
}

/// What a [`ChainClient`] needs.
pub(crate) struct ChainConfig {
    pub(crate) client: Client,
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
    /// The ledger, which has to refuse slashed validators.
    pub(crate) ledger: LedgerHandle,
}

/// What the beacon nodes have reported.
#[derive(Default)]
pub(crate) struct ChainState {
    /// Indices of the cluster's validators, as far as the beacon node knows them.
    pub(crate) indices: Mutex<BTreeMap<ValidatorIndex, GroupKey>>,
    /// The request that refreshes the indices.
    validator_query: validators::ValidatorQuery,
    /// What the beacon nodes should be subscribed to.
    subscriptions: watch::Sender<subscriptions::Wanted>,
    /// The published blocks that are being looked for on the chain.
    watched_blocks: Mutex<BTreeSet<Root>>,
    /// The latest head event.
    head: Mutex<Option<Head>>,
    /// How many requests in a row for the current epoch's duties had no complete answer.
    incomplete_answers: AtomicU32,
    /// The slots from the current one on in which the cluster proposes.
    pub(crate) proposals: Mutex<BTreeSet<Slot>>,
    /// The builder authorizations that have the cluster's signature, by slot and the builder's address (Gloas).
    builder_requests: Mutex<BTreeMap<(Slot, String), SignedBuilderRequestAuth>>,
    /// Published attestations and sync committee messages that no block has included yet.
    awaited: Mutex<BTreeMap<duty::Duty, inclusion::Awaited>>,
    /// Locked while fee recipients are sent to the beacon nodes.
    pub(crate) sending_fee_recipients: tokio::sync::Mutex<()>,
}

impl ChainClient {
    pub(crate) fn new(config: ChainConfig) -> ChainClient {
        ChainClient { config: Arc::new(config), state: Arc::default() }
    }

    pub(crate) fn current_slot(&self) -> Slot {
        self.config.spec.slot_at_ns(self.config.clock.now().0)
    }

    /// Passes new heads to the engine, and keeps the beacon nodes subscribed. Returns when the engine has stopped.
    pub(crate) async fn watch(self, inputs: mpsc::Sender<Input>) {
        tokio::select! {
            () = self.clone().watch_heads(inputs) => {}
            () = self.keep_subscribed() => {}
        }
    }

    /// Passes every new head to the engine.
    async fn watch_heads(self, inputs: mpsc::Sender<Input>) {
        use beacon::client::EventItem;
        use futures::StreamExt;
        let topics: Vec<&str> = HeadEvent::TOPICS.into_iter().chain(block_events::TOPICS).collect();
        let mut events = self.config.client.events(&topics);
        let mut blocks = BlockWatch::new(self.config.metrics.blocks.clone());
        let (mut beacon_node, mut source) = (String::new(), BeaconNodeId::default());
        while let Some(item) = events.next().await {
            let (name, data) = match item {
                EventItem::Event { name, data } => (name, data),
                EventItem::Connected { endpoint, source: position } => {
                    (beacon_node, source) = (endpoint, BeaconNodeId(position));
                    self.state.subscriptions.send_modify(subscriptions::Wanted::connected);
                    continue;
                }
                EventItem::Gap(_) => continue,
            };
            let now = self.config.clock.now();
            if block_events::TOPICS.contains(&name.as_str()) {
                if let Err(error) = blocks.event(&beacon_node, (&name, &data), now, &self.config.spec) {
                    tracing::debug!(topic = "sse", name, %error, "ignoring an event that cannot be read");
                }
                continue;
            }
            match HeadEvent::read(&name, &data) {
                Ok(event) => {
                    let head = head(event);
                    let former = self.state.head.lock().replace(head);
                    // Many beacon nodes send two events for a head, one in the old format and one in the new.
                    if former == Some(head) {
                        continue;
                    }
                    blocks.head(&beacon_node, head.root, now);
                    let slot_start_ns = self.config.spec.slot_start_ns(head.slot);
                    let delay_ns = now.0.saturating_sub(slot_start_ns).max(0);
                    let delay = Duration::from_nanos(delay_ns.unsigned_abs());
                    self.config.metrics.upstream.head(&beacon_node, head.slot, delay);
                    if inputs.send(Input::Head { source, head }).await.is_err() {
                        return;
                    }
                    self.remind_of_fee_recipients();
                }
                Err(error) => {
                    tracing::warn!(topic = "sse", %error, "ignoring a head event that cannot be read")
                }
            }
        }
    }
}

fn head(event: HeadEvent) -> Head {
    Head {
        slot: event.slot,
        root: event.block,
        previous_dependent_root: event.previous_duty_dependent_root,
        current_dependent_root: event.current_duty_dependent_root,
        is_optimistic: event.execution_optimistic,
    }
}

#[cfg(test)]
pub(crate) mod tests;
