//! The devnet's validator client. It talks to its node over HTTP, like an external client.
//!
//! The table shows when the client sends which Beacon API requests. Names with underscores or slashes are the ends of endpoint paths.
//! `a ─► sign ─► b` means that the client fetches data from `a`, signs it, and submits it to `b`.
//!
//! ```text
//!   when                purpose                  requests
//!   at startup          load the chain's data    genesis, spec, validators
//!   every epoch         attester duties          duties/attester, then beacon_committee_selections, then subnet subscriptions
//!                       sync committee duties    duties/sync
//!                       fee recipient, builder   prepare_beacon_proposer, register_validator
//!   start of each slot  sync status, proposers   node/syncing, duties/proposer
//!                       propose a block          blocks (v3) ─► sign ─► blocks or blinded_blocks
//!                       pick sync aggregators    sync_committee_selections
//!   on a new head       refresh attester duties  duties/attester and the selections again, if the duties now depend on another block
//!                       attest                   attestation_data ─► sign ─► pool/attestations
//!                       sync committee message   head/root ─► sign ─► pool/sync_committees
//!   2/3 into the slot   aggregate                aggregate_attestation ─► sign ─► aggregate_and_proofs
//!                       sync contribution        sync_committee_contribution ─► sign ─► contribution_and_proofs
//!
//!   from Gloas on:
//!   start of each slot  propose a block          blocks (v4) ─► sign ─► blocks
//!                       publish its payload      execution_payload_envelopes ─► sign ─► execution_payload_envelopes
//!   1/2 into the slot   attest to the payload    payload_attestation_data ─► sign ─► pool/payload_attestations
//! ```
//!
//! If the slot's block is late, attestations and sync committee messages are signed at their due time instead. From Gloas on, aggregates
//! and contributions are due halfway into the slot.
//!
//! The requests and their encodings match a recording of Lodestar in distributed mode. [`validator_client::Client`] performs the duties,
//! and this module supplies its HTTP backend and its signer.

mod api;
mod duties;
mod events;
mod exiting;
mod node;
mod registering;
mod setup;
mod unsigned_data;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bls::SecretKey;
use custody::Keyring;
use eth::{Address, Epoch, PublicKeyBytes, Slot, Spec, ValidatorIndex, VoluntaryExit};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;
use url::Url;
use validator_client::Client;

pub use api::Failure;
pub use unsigned_data::{Kind, UnsignedDataLog};

use mockchain::Clock;

use self::node::HttpNode;

/// The delay before retrying a startup request or reopening the event stream.
const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub struct ValidatorClientConfig {
    pub node: Url,
    /// The signing keys: one key share per validator, or the validators' full secret keys.
    pub shares: Vec<SecretKey>,
    /// True if the client signs with key shares. Its selection proofs are then partial, so the client sends them to the Phalanx node to be
    /// combined.
    ///
    /// False if the client has full keys. It then skips that step, and so also works with an ordinary beacon node.
    pub distributed: bool,
    /// Whether the client accepts blocks from builders. If true, the client sends builder registrations, signs the authorisations for bid
    /// requests, and requests blocks with a non-zero builder boost factor.
    pub builder: bool,
    pub fee_recipient: Address,
    pub unsigned_data: Arc<UnsignedDataLog>,
    /// The clock to use. Defaults to the system clock.
    pub clock: Option<Clock>,
    /// If true, the client performs no duties and only signs exits.
    pub only_exits: bool,
}

/// A handle to a running devnet validator client. The client stops when this is dropped.
#[derive(Debug)]
pub struct ValidatorClient {
    session: Arc<OnceLock<Arc<Session>>>,
    ended: CancellationToken,
    task: JoinHandle<()>,
}

/// The state shared by a validator client's tasks, created once the chain's configuration has been loaded.
#[derive(Debug)]
struct Session {
    node: HttpNode,
    client: Arc<Client<HttpNode>>,
    signer: Arc<Keyring>,
    spec: Arc<Spec>,
    clock: Clock,
}

impl ValidatorClient {
    /// Spawns the validator client as a background Tokio task, and returns a handle to it.
    pub fn start(config: ValidatorClientConfig) -> ValidatorClient {
        let session = Arc::new(OnceLock::new());
        let ended = CancellationToken::new();
        let run = run(config, Arc::clone(&session), ended.clone());
        ValidatorClient { session, ended, task: tokio::spawn(run) }
    }

    /// Returns true once the client has loaded its validators and their first duties.
    pub fn is_ready(&self) -> bool {
        self.session.get().is_some()
    }

    /// Signs a validator's exit and submits it to the node. All clients of a cluster must use the same epoch.
    ///
    /// # Errors
    /// The client is not ready or has no key for the validator, or the node rejects the exit.
    pub async fn exit(&self, validator: ValidatorIndex, epoch: Epoch) -> Result<(), Failure> {
        let session = self.session.get().ok_or_else(|| Failure::Own("it is not ready".to_owned()))?;
        exiting::exit(session, VoluntaryExit { epoch, validator_index: validator }).await
    }

    pub async fn stop(mut self) {
        self.ended.cancel();
        // After a panic the client has ended.
        let _ = (&mut self.task).await;
    }
}

impl Drop for ValidatorClient {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}

async fn run(config: ValidatorClientConfig, ready: Arc<OnceLock<Arc<Session>>>, ended: CancellationToken) {
    let work = async {
        let only_exits = config.only_exits;
        let session = Arc::new(setup::start(config).await);
        let mut tasks = JoinSet::new();
        tasks.spawn(events::follow(Arc::clone(&session)));
        setup::load_validators(&session).await;
        if only_exits {
            let _ = ready.set(session);
            return std::future::pending().await;
        }
        tasks.spawn(duties::follow_heads(Arc::clone(&session)));
        tasks.spawn(duties::follow_up(Arc::clone(&session), session.epoch_now(), true));
        tasks.spawn(duties::follow_slots(Arc::clone(&session), session.next_slot()));
        let work = Arc::clone(&session.client).run();
        // Only this task sets it.
        let _ = ready.set(Arc::clone(&session));
        work.await;
    };
    tokio::select! {
        () = work => {}
        () = ended.cancelled() => {}
    }
}

impl Session {
    /// The current epoch; epoch 0 before genesis.
    fn epoch_now(&self) -> Epoch {
        self.spec.epoch_of(self.spec.slot_at_ns(self.clock.now_ns()))
    }

    /// Returns the first slot that has not started yet.
    fn next_slot(&self) -> Slot {
        let now_ns = self.clock.now_ns();
        if now_ns < 0 { Slot(0) } else { Slot(self.spec.slot_at_ns(now_ns).0 + 1) }
    }

    /// Unix time, in seconds.
    fn unix_now(&self) -> u64 {
        self.spec.genesis.genesis_time.saturating_add_signed(self.clock.now_ns() / 1_000_000_000)
    }

    /// Returns the validators that this client signs for, as a map from validator index to the public key of the client's signing key. If
    /// the client holds key shares, that is the share's public key, not the validator's.
    fn validators(&self) -> BTreeMap<ValidatorIndex, PublicKeyBytes> {
        self.client.duties().validators()
    }
}
