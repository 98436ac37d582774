//! A client of one or several beacon nodes that follow the same chain.
//!
//! The client asks and reports, and its caller judges: the caller names one endpoint for a query, or ranks them all (`ranking.rs`).
//! If the best one fails, the next one is asked at once; if it is slow, the next one is asked as well, and the first good answer wins
//! (`failover.rs`). Submissions go to all endpoints (`submit.rs`), and each must acknowledge what it needs to build our blocks
//! (`proposers.rs`). Blocks are submitted until their duty ends (`publication.rs`). An endpoint of another chain is refused
//! (`network.rs`). Every answer has a size limit (`call.rs`), and a deadline (`exchange.rs`).
//! `reporting.rs` decides what the log says of an endpoint.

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
mod forward;
mod gather;
mod gloas_readiness;
mod gloas_routes;
mod health;
mod latency;
mod metrics;
mod names;
mod network;
mod observation;
mod parts;
mod payload_attestations;
mod proposers;
mod publication;
mod queues;
mod ranking;
mod read;
mod reporting;
mod request_size;
mod rewards;
mod slots;
mod sse;
mod submit;
mod subscriptions;
mod sync;
mod sync_cache;
mod transport;
mod validators;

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
pub use proposers::Acknowledgements;
pub use queues::{PendingConsolidation, PendingDeposit, PendingWithdrawal};
pub use ranking::Ranking;
pub use rewards::{AttestationReward, AttestationRewards, BlockPlace, RewardSource};
pub use slots::AtSlot;
pub(crate) use sse::encode as encode_event;
#[cfg(feature = "fuzzing")]
pub(crate) use sse::read as read_events;
pub use subscriptions::Subscription;
pub(crate) use validators::{Liveness, ValidatorList, ValidatorQuery};

/// The client. It is cheap to clone; clones share connections and the health of the endpoints.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
    /// Shared by the clones of a client that [`noting_source`](Client::noting_source) has returned.
    source: Option<Arc<OnceLock<usize>>>,
    /// The position of the only endpoint that is asked, if [`at`](Client::at) has named one.
    only: Option<usize>,
    /// When the answers become useless, if [`until`](Client::until) has said so.
    deadline: Option<tokio::time::Instant>,
    /// The callback of [`observing_publications`](Client::observing_publications).
    publication_observer: Option<PublicationObserver>,
}

pub(crate) struct Inner {
    config: ClientConfig,
    endpoints: Vec<Arc<Endpoint>>,
    /// The genesis that every endpoint must have: the known chain's, or else that of the first endpoint that answered.
    genesis: RwLock<Option<Genesis>>,
    /// The configuration with which every endpoint must agree up to the present.
    followed: RwLock<Option<Spec>>,
    metrics: ClientMetrics,
    ranking: watch::Sender<Ranking>,
    heads: Mutex<Heads>,
    /// Whether the caller polls the endpoints and logs their conditions.
    is_watched: AtomicBool,
    /// How strictly beacon nodes check our blocks before they broadcast them.
    validation: Mutex<RequestedValidation>,
    /// The builders of the blocks that were produced last, the latest first.
    builders: Mutex<VecDeque<ChosenBuilder>>,
    /// The block that was published last. Its payload goes after it.
    published_block: watch::Sender<Root>,
    sync_cache: Mutex<sync_cache::SyncCache>,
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
                published_block: watch::Sender::default(),
                sync_cache: Mutex::default(),
            }),
        })
    }

    /// The endpoints in the configured order, without credentials.
    pub fn endpoints(&self) -> Vec<String> {
        self.inner.endpoints.iter().map(|endpoint| endpoint.name().to_owned()).collect()
    }

    /// Whether there is more than one endpoint.
    pub fn has_several(&self) -> bool {
        self.inner.endpoints.len() > 1
    }

    /// The length of a slot; that of mainnet until a chain is followed.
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
