//! The embedded beacon chain: a mock Beacon API server that validates messages as a real beacon node does.
//!
//! `server` receives the requests, `validation` verifies their signatures, and `state` applies them to the chain. The resulting events go
//! back to `server`, which streams them as server-sent events. `state` builds on these modules:
//!
//! - `schedule`: the attesters, proposers and sync committees.
//! - `tree`: the blocks, with their attestations and checkpoints.
//! - `finality`: justification and finalization.
//! - `history`: all signed attestations and blocks, to find slashable ones.
//! - `pool`: the attestations that are waiting for a block.
//! - `message_log`: the accepted messages with their arrival times, and the reasons for rejections.
//!
//! The chain runs Fulu and the later forks. Everything that duties depend on works as on a real chain: committees, aggregators, the sync
//! committee, proposers, parent blocks, checkpoints, justification, exits and slashing rules. Instead of a full beacon state, the chain
//! keeps only the head's validators and balances. A block's "state root" is a hash over the preceding blocks.
//!
//! From Izar on, it verifies leanXMSS signatures with the Ethereum Foundation's library, and counts a leaf that signs twice as slashable.
//!
//! A [`Scenario`] adds a builder, blobs, a reorg, or a network that includes only aggregated attestations. For the local test cluster of
//! `phalanx rehearsal` ([`ChainConfig::rehearsal`]), the chain also accepts deposits, withdrawal requests and consolidation requests.
//!
//! A chain may have several [`BeaconNode`]s, which share its messages but build their own blocks. Each is served as an [`Endpoint`], whose
//! [`Fault`]s give it its own view of the chain.
//!
//! **Never here:** code that a production cluster needs; nodes and validator clients (`devnet`).
//!
//! **Read next:** [`Chain`], then `validation.rs` and `state.rs`.

#![forbid(unsafe_code)]
// This crate may read the clock; the files of `contents/sized` are compiled once for each preset.
#![allow(clippy::disallowed_types, clippy::disallowed_methods, clippy::duplicate_mod)]

mod beacon_node;
pub mod builders;
mod clients;
mod clock;
mod config;
mod constants;
mod contents;
mod endpoint;
mod error;
mod event;
mod fault;
mod finality;
mod history;
mod keys;
mod known;
mod message_log;
mod others;
mod pool;
mod rejection;
mod scenario;
mod schedule;
mod server;
mod state;
mod transaction;
mod tree;
mod validation;
mod verdict;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use eth::{Address, Epoch, Fork, Root, Slot, Spec, ValidatorIndex};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, broadcast};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use url::Url;

pub use beacon_node::BeaconNode;
pub use clients::Clients;
pub use clock::Clock;
pub use config::ChainConfig;
pub use endpoint::Endpoint;
pub use error::Error;
pub use event::{Event, Reorganization};
pub use fault::{Behaviour, BuildFault, Fault, TransientFault};
pub use keys::interop_key;
pub use message_log::*;
pub use rejection::Rejection;
pub use scenario::{Reorg, Scenario};
pub use transaction::Transaction;
pub use verdict::{Departure, Duty, EpochTally, FeeRecipient, Miss, Tally, Verdict};

use self::state::ChainState;

/// The maximum number of signature batches that are verified concurrently.
const VERIFICATIONS: usize = 2;

/// A running mock beacon chain with its Beacon API server. It stops when dropped.
#[derive(Debug)]
pub struct Chain {
    shared: Arc<Shared>,
    address: SocketAddr,
    server: JoinHandle<()>,
}

#[derive(Debug)]
pub(crate) struct Shared {
    state: Mutex<ChainState>,
    clock: Clock,
    events: broadcast::Sender<Event>,
    verifications: Semaphore,
    /// Held while a request's validator messages are validated, so that only one request is validated at a time.
    one_request: Semaphore,
    /// Ensures that only one block is validated at a time. Every node of a cluster submits the same block, so later copies wait and are
    /// then recognised as duplicates without being verified again.
    one_block: Semaphore,
    ended: CancellationToken,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChainStatus {
    pub head: Slot,
    pub justified: Epoch,
    pub finalized: Epoch,
}

impl Chain {
    /// Starts a chain that runs on the system clock.
    ///
    /// # Errors
    /// [`Error::Options`] if the configuration is invalid, [`Error::Listen`] if the address is in use.
    pub async fn start(config: ChainConfig) -> Result<Chain, Error> {
        let clock = Clock::Wall { genesis_time: config.genesis_time };
        Chain::start_by(clock, config).await
    }

    /// Starts a chain with the caller's clock.
    ///
    /// # Errors
    /// As [`Chain::start`].
    pub async fn start_by(clock: Clock, config: ChainConfig) -> Result<Chain, Error> {
        let state = ChainState::new(&config)?;
        let listen_error = |why| Error::Listen { address: config.listen, why };
        let listener = TcpListener::bind(config.listen).await.map_err(listen_error)?;
        let address = listener.local_addr().map_err(listen_error)?;
        let endpoint = Endpoint::new(
            url(address),
            BeaconNode::default(),
            clock.clone(),
            state.spec().slot_duration_ns(),
        );
        let shared = Arc::new(Shared {
            state: Mutex::new(state),
            clock,
            events: broadcast::Sender::new(constants::EVENTS_BUFFERED),
            verifications: Semaphore::new(VERIFICATIONS),
            one_request: Semaphore::new(1),
            one_block: Semaphore::new(1),
            ended: CancellationToken::new(),
        });
        let server = tokio::spawn(server::serve(listener, Arc::clone(&shared), endpoint));
        if config.scenario.is_rehearsal {
            tokio::spawn(shared.ended.clone().run_until_cancelled_owned(others::run(Arc::clone(&shared))));
        }
        Ok(Chain { shared, address, server })
    }

    /// Starts an additional beacon node for this chain on a free port. It runs until the chain stops.
    ///
    /// # Errors
    /// [`Error::Listen`] if no port is free.
    pub async fn add_beacon_node(&self, node: BeaconNode) -> Result<Endpoint, Error> {
        let address = SocketAddr::new(self.address.ip(), 0);
        let listen_error = |why| Error::Listen { address, why };
        let listener = TcpListener::bind(address).await.map_err(listen_error)?;
        let address = listener.local_addr().map_err(listen_error)?;
        let endpoint =
            Endpoint::new(url(address), node, self.shared.clock.clone(), self.spec().slot_duration_ns());
        tokio::spawn(server::serve(listener, Arc::clone(&self.shared), endpoint.clone()));
        Ok(endpoint)
    }

    /// Returns the URL of the default beacon node's Beacon API.
    pub fn url(&self) -> Url {
        url(self.address)
    }

    /// Returns the address on which the default beacon node listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn spec(&self) -> Spec {
        self.shared.state().spec().clone()
    }

    /// Nanoseconds since genesis.
    pub fn now_ns(&self) -> i64 {
        self.shared.clock.now_ns()
    }

    /// Returns the head slot and the justified and finalized epochs.
    pub fn status(&self) -> ChainStatus {
        let state = self.shared.state();
        let head = state.tree().head();
        ChainStatus {
            head: head.header.slot,
            justified: head.finality.current_justified.epoch,
            finalized: head.finality.finalized.epoch,
        }
    }

    /// Returns a snapshot of the chain's log of validator messages: which ones it accepted and when, and why it rejected others.
    pub fn messages(&self) -> MessageLog {
        self.shared.state().messages().clone()
    }

    /// Returns a report on how the deposited validators have performed so far. `phalanx rehearsal` shows it to the user.
    pub fn verdict(&self) -> Verdict {
        self.shared.state().verdict(self.now_ns())
    }

    /// Moves the next fork to the earliest epoch that running nodes can prepare for, and returns it. Never postpones a fork. Returns `None`
    /// if no fork is ahead. Izar is ahead once a validator has registered a post-quantum key.
    ///
    /// The nodes get six slots to detect the new schedule. They then get one whole epoch to publish their proposer preferences.
    ///
    /// If the fork is moved, every second block from the fork on is assigned to a validator that was deposited after genesis. In `phalanx
    /// rehearsal`, those are the user's validators, so the user soon sees several proposals.
    pub fn hasten_next_fork(&self) -> Option<eth::ScheduledFork> {
        self.shared.state().hasten_next_fork(self.now_ns())
    }

    /// Makes this validator the proposer of `slot`. Must be called before any client requests that epoch's proposer duties.
    pub fn give_block(&self, slot: Slot, validator: eth::ValidatorIndex) {
        self.shared.state().give_block(slot, validator);
    }

    /// Returns the slot's expected duties, and which of them have been performed so far.
    pub fn slot(&self, slot: Slot) -> SlotOutcome {
        self.shared.state().slot_outcome(slot)
    }

    pub fn attesters(&self, slot: Slot) -> Vec<ValidatorIndex> {
        self.shared.state().attesters(slot)
    }

    pub fn proposer(&self, slot: Slot) -> ValidatorIndex {
        self.shared.state().schedule().proposer(slot)
    }

    /// Returns the members of the sync committee that signs in `slot`, in committee order. As on a real chain, the last slot of a period is
    /// signed by the next period's committee.
    pub fn sync_committee(&self, slot: Slot) -> Vec<ValidatorIndex> {
        self.shared.state().sync_committee_due(slot).positions().to_vec()
    }

    /// Whether a validator has attester and proposer duties in an epoch. After its exit it may still be in the sync
    /// committee.
    pub fn is_active(&self, validator: ValidatorIndex, epoch: Epoch) -> bool {
        self.shared.state().schedule().is_active(validator, epoch)
    }

    /// Returns the fee recipient that a validator's client has set for the block in `slot`, if any.
    ///
    /// Before Gloas, the client must have sent the address in the slot's epoch or the previous two. From Gloas on, the result is instead
    /// the address in the proposer preferences for `slot`.
    pub fn prepared(&self, validator: ValidatorIndex, slot: Slot) -> Option<Address> {
        self.shared.state().fee_recipient(validator, slot)
    }

    /// The slot of the block that included a validator's attestation, if the head's branch has one.
    pub fn inclusion(&self, slot: Slot, validator: ValidatorIndex) -> Option<Slot> {
        self.shared.state().tree().inclusion(slot, validator)
    }

    /// Returns the head root that a correct attestation for `slot` contains.
    pub fn right_head(&self, slot: Slot) -> Option<Root> {
        let state = self.shared.state();
        state.tree().ancestor(&state.tree().head().root, slot).map(|block| block.root)
    }

    /// Returns the members of the slot's payload committee, by position. Empty before Gloas.
    pub fn payload_committee(&self, slot: Slot) -> Vec<ValidatorIndex> {
        let state = self.shared.state();
        if state.fork_of(slot) < Fork::Gloas { Vec::new() } else { state.schedule().payload_committee(slot) }
    }

    pub fn subscribe(&self) -> broadcast::Receiver<Event> {
        self.shared.events.subscribe()
    }

    pub async fn stop(mut self) {
        self.shared.ended.cancel();
        // The server ends after its streams. Its result has no information.
        let _ = (&mut self.server).await;
    }
}

fn url(address: SocketAddr) -> Url {
    Url::parse(&format!("http://{address}/")).expect("an address makes a URL")
}

impl Drop for Chain {
    fn drop(&mut self) {
        self.shared.ended.cancel();
    }
}

impl Shared {
    pub(crate) fn state(&self) -> MutexGuard<'_, ChainState> {
        let mut state = self.state.lock().expect("nothing panics while it holds the state");
        state.cross_izar_if_due(self.now_ns());
        state
    }

    pub(crate) fn now_ns(&self) -> i64 {
        self.clock.now_ns()
    }

    /// Sends events to all subscribers. Without subscribers there is nothing to do.
    pub(crate) fn publish(&self, events: Vec<Event>) {
        for event in events {
            let _ = self.events.send(event);
        }
    }
}
