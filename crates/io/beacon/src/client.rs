//! A Beacon API client for one or more beacon nodes (*endpoints*) that follow the same chain.
//!
//! The client sends requests and reports the results, but the caller assesses the endpoints: it either picks one for a query, or ranks them
//! all (`ranking.rs`). If the best endpoint fails, the next one is queried at once. If it is slow, the next one gets a hedged request, and
//! the first good response wins (`failover.rs`).
//!
//! Submissions go to all endpoints (`submit.rs`). Any endpoint may build our next block, so every endpoint must acknowledge the fee
//! recipients and builder registrations (`proposers.rs`). Blocks are resubmitted until their duty ends (`publication.rs`). An endpoint on a
//! different chain is rejected (`network.rs`). Every response has a size limit (`call.rs`) and a deadline (`exchange.rs`). `reporting.rs`
//! decides what is logged about an endpoint.

mod attestations;
mod blocks;
mod call;
mod chain;
mod config;
mod duties;
mod endpoint;
mod events;
mod exchange;
mod exits;
mod failover;
mod followed;
mod fork_readiness;
mod forward;
mod gather;
mod gloas_routes;
mod health;
mod latency;
mod metrics;
mod names;
mod network;
mod observation;
mod parts;
mod payload_attestations;
mod pq_registrations;
mod proposers;
mod publication;
mod queues;
mod ranking;
mod read;
mod reporting;
mod request_size;
mod rewards;
mod search;
mod slots;
mod sse;
mod submit;
mod subscriptions;
mod sync;
mod sync_cache;
mod transport;
mod validators;
mod xmss_keys;

use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use eth::{Genesis, Root, Spec};
use parking_lot::{Mutex, RwLock};
use prometheus_client::registry::Registry;
use tokio::sync::watch;

use crate::error::Error;
use blocks::ChosenBuilder;
use endpoint::Endpoint;
use followed::Heads;
use metrics::ClientMetrics;
pub(crate) use metrics::latency_buckets;
use publication::{PublicationObserver, RequestedValidation};

pub use blocks::ProducedBlock;
pub use call::Limits;
pub(crate) use call::json_body;
#[cfg(feature = "fuzzing")]
pub(crate) use call::{ApiResponse, Call};
pub use config::ClientConfig;
pub use events::{EventItem, Events};
pub(crate) use forward::ForwardBody;
pub use names::{ClientName, ClientNames};
pub use pq_registrations::{PqRegistration, PqRegistrations};
pub use proposers::Acknowledgements;
pub use queues::{PendingConsolidation, PendingDeposit, PendingWithdrawal};
pub use ranking::Ranking;
pub use rewards::{AttestationReward, AttestationRewards, BlockPlace, RewardSource};
pub use search::SignedHeader;
pub use slots::AtSlot;
pub(crate) use sse::encode as encode_event;
#[cfg(feature = "fuzzing")]
pub(crate) use sse::read as read_events;
pub use subscriptions::Subscription;
pub(crate) use validators::{Liveness, ValidatorList, ValidatorQuery};

/// A Beacon API client that fails over between several beacon nodes. It is cheap to clone; clones share connections and endpoint health.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    /// Lets a caller find out which beacon node a response came from. It stores the index of the endpoint that served the first successful
    /// query after [`noting_source`](Client::noting_source), and is shared with clones. `None` if that method was not called.
    source: Option<Arc<OnceLock<usize>>>,
    /// The position of the only endpoint to query, if [`at`](Client::at) has selected one.
    only: Option<usize>,
    /// The time after which responses are useless, if [`until`](Client::until) has set one.
    deadline: Option<tokio::time::Instant>,
    /// A callback that gets each endpoint's result when a block or a payload is published. Set with
    /// [`observing_publications`](Client::observing_publications).
    publication_observer: Option<PublicationObserver>,
}

pub(crate) struct Inner {
    config: ClientConfig,
    endpoints: Vec<Arc<Endpoint>>,
    /// The genesis that every endpoint must have: the known chain's, or else that of the first endpoint to respond.
    genesis: RwLock<Option<Genesis>>,
    /// The chain configuration that endpoints are checked against, or `None` until `Client::follow` sets it. An endpoint must have the same
    /// constants, and the same forks up to the current epoch.
    followed: RwLock<Option<Spec>>,
    metrics: ClientMetrics,
    ranking: watch::Sender<Ranking>,
    heads: Mutex<Heads>,
    /// Whether the caller polls the endpoints and logs changes in their health itself, as a running node does. If so, this client does not
    /// log those changes. Set by `set_watched`.
    is_watched: AtomicBool,
    /// How strictly beacon nodes check our blocks before they broadcast them.
    validation: Mutex<RequestedValidation>,
    /// The builders of the blocks that were most recently requested through this client, newest first. A builder's URL is needed again when
    /// the signed block is published.
    builders: Mutex<VecDeque<ChosenBuilder>>,
    /// The root of the block that this client published most recently. From Gloas on, a beacon node rejects an execution payload until it
    /// has the payload's block. So the client watches this root to learn when it can submit the payload.
    published_block: watch::Sender<Root>,
    sync_cache: Mutex<sync_cache::SyncCache>,
    xmss_keys: Mutex<xmss_keys::XmssKeys>,
}

impl Client {
    /// Builds the client and registers its metrics. No connection is made yet.
    ///
    /// # Errors
    /// When there is no endpoint, an endpoint is not an HTTP URL, or a header is invalid.
    pub fn new(config: ClientConfig, registry: &mut Registry) -> Result<Client, Error> {
        crate::install_crypto();
        if config.endpoints.is_empty() {
            return Err(Error::NoEndpoint);
        }
        let endpoints = Endpoint::all_of(&config)?;
        let metrics = ClientMetrics::register(registry);
        let genesis = config.chain.as_ref().map(|known| known.spec.genesis);
        Ok(Client {
            source: None,
            only: None,
            deadline: None,
            publication_observer: None,
            inner: Arc::new(Inner {
                ranking: watch::Sender::new(Ranking::configured(&config)),
                heads: Mutex::new(Heads::new(endpoints.len())),
                is_watched: AtomicBool::new(false),
                config,
                endpoints,
                genesis: RwLock::new(genesis),
                followed: RwLock::default(),
                metrics,
                validation: Mutex::default(),
                builders: Mutex::default(),
                xmss_keys: Mutex::default(),
                published_block: watch::Sender::default(),
                sync_cache: Mutex::default(),
            }),
        })
    }

    /// Returns the endpoints' addresses in the configured order, without credentials.
    pub fn endpoints(&self) -> Vec<String> {
        self.inner.endpoints.iter().map(|endpoint| endpoint.name().to_owned()).collect()
    }

    pub fn has_several(&self) -> bool {
        self.inner.endpoints.len() > 1
    }

    /// Returns the slot duration. Until `follow` has set the chain's configuration, this is mainnet's 12 seconds.
    fn slot_duration(&self) -> Duration {
        Duration::from_millis(
            self.inner.followed.read().as_ref().map_or(12_000, |spec| spec.slot_duration_ms),
        )
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("endpoints", &self.endpoints()).finish_non_exhaustive()
    }
}
