//! A client of one or several beacon nodes that follow the same chain.
//!
//! Queries go to the first healthy endpoint. If it fails, the next one is asked at once; if it is slow, the next one is
//! asked as well, and the first good answer wins (`failover.rs`). Submissions go to all endpoints (`submit.rs`), and
//! each must acknowledge what it needs to build our blocks (`proposers.rs`). Blocks are submitted until their duty ends
//! (`publication.rs`). An endpoint of another chain is refused (`network.rs`). Every answer has a size limit
//! (`call.rs`).

mod attestations;
mod blocks;
mod call;
mod chain;
mod config;
mod duties;
mod endpoint;
mod events;
mod exits;
mod failover;
mod forward;
mod health;
mod metrics;
mod network;
mod observation;
mod parts;
mod payload_attestations;
mod proposers;
mod publication;
mod read;
mod sse;
mod submit;
mod subscriptions;
mod sync;
mod transport;
mod validators;

use std::sync::Arc;

use eth::{Genesis, Root, Spec};
use parking_lot::{Mutex, RwLock};
use prometheus_client::registry::Registry;
use tokio::sync::watch;

use crate::error::Error;
use blocks::ChosenBuilder;
use endpoint::Endpoint;
use failover::Source;
use metrics::ClientMetrics;
pub(crate) use metrics::latency_buckets;
use publication::RequestedValidation;

pub use blocks::ProducedBlock;
pub use call::Limits;
pub(crate) use call::json_body;
#[cfg(feature = "fuzzing")]
pub(crate) use call::{Answer, Call};
pub use config::ClientConfig;
pub use events::{EventItem, Events};
pub(crate) use forward::ForwardBody;
pub use proposers::Acknowledgements;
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
    source: Option<Arc<Source>>,
}

pub(crate) struct Inner {
    config: ClientConfig,
    endpoints: Vec<Arc<Endpoint>>,
    /// The genesis that every endpoint must have: the known chain's, or else that of the first endpoint that answered.
    genesis: RwLock<Option<Genesis>>,
    /// The configuration with which every endpoint must agree up to the present.
    followed: RwLock<Option<Spec>>,
    metrics: ClientMetrics,
    /// How strictly beacon nodes check our blocks before they broadcast them.
    validation: Mutex<RequestedValidation>,
    /// The builder of the block that was produced last.
    builder: Mutex<Option<ChosenBuilder>>,
    /// The block that was published last. Its payload goes after it.
    published_block: watch::Sender<Root>,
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
            inner: Arc::new(Inner {
                config,
                endpoints,
                genesis: RwLock::new(genesis),
                followed: RwLock::default(),
                metrics,
                validation: Mutex::default(),
                builder: Mutex::default(),
                published_block: watch::Sender::default(),
            }),
        })
    }

    /// The endpoints in the configured order, without credentials.
    pub fn endpoints(&self) -> Vec<String> {
        self.inner.endpoints.iter().map(|endpoint| endpoint.name().to_owned()).collect()
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("endpoints", &self.endpoints()).finish_non_exhaustive()
    }
}
