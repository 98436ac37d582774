//! A validator client that asks its node over HTTP, as other clients do.
//!
//! ```text
//!   start ── genesis, spec, validators
//!   every epoch: attester duties ─► beacon_committee_selections ─► subscriptions; sync duties; prepare, register
//!   every slot:  syncing, proposer duties
//!     0      block v3 ─► sign ─► blocks or blinded_blocks          sync_committee_selections ─► who contributes
//!     head   attester duties and selections again if they depend on another block
//!     head   attestation_data ─► sign ─► pool/attestations         head ─► sign ─► pool/sync_committees
//!     2/3    aggregate_attestation ─► sign ─► aggregate_and_proofs  sync_committee_contribution ─► sign
//!                                                                     ─► contribution_and_proofs
//!   since Gloas:
//!     0      block v4 ─► sign ─► blocks ─► execution_payload_envelopes ─► sign ─► execution_payload_envelopes
//!     1/2    payload_attestation_data ─► sign ─► pool/payload_attestations
//! ```
//!
//! It sends the requests of a recorded Lodestar client in distributed mode, in the same encodings. The duties are done by
//! [`validator_client::Client`]; here are its node and its signer.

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

/// The pause between two attempts at the start.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The configuration of a validator client.
#[derive(Debug)]
pub struct ValidatorClientConfig {
    /// Its node's validator API.
    pub node: Url,
    /// Its key share of each validator, or the whole keys.
    pub shares: Vec<SecretKey>,
    /// Whether the keys are shares. Then the node combines the selection proofs. With whole keys the client may use a
    /// plain beacon node.
    pub distributed: bool,
    /// Whether it uses builders.
    pub builder: bool,
    /// The fee recipient that it sends to the node.
    pub fee_recipient: Address,
    /// Records the data that the client was asked to sign.
    pub unsigned_data: Arc<UnsignedDataLog>,
    /// Its clock; by default that of the machine.
    pub clock: Option<Clock>,
    /// Whether it signs only exits.
    pub only_exits: bool,
}

/// A running validator client. Ends when dropped.
#[derive(Debug)]
pub struct ValidatorClient {
    session: Arc<OnceLock<Arc<Session>>>,
    ended: CancellationToken,
    task: JoinHandle<()>,
}

/// A client that has the chain's configuration.
#[derive(Debug)]
struct Session {
    node: HttpNode,
    client: Arc<Client<HttpNode>>,
    signer: Arc<Keyring>,
    spec: Arc<Spec>,
    clock: Clock,
}

impl ValidatorClient {
    /// Starts a client.
    pub fn start(config: ValidatorClientConfig) -> ValidatorClient {
        let session = Arc::new(OnceLock::new());
        let ended = CancellationToken::new();
        let run = run(config, Arc::clone(&session), ended.clone());
        ValidatorClient { session, ended, task: tokio::spawn(run) }
    }

    /// Whether it has its validators and their first duties.
    pub fn is_ready(&self) -> bool {
        self.session.get().is_some()
    }

    /// Signs a validator's exit and submits it to the node. All clients of a cluster must name the same epoch.
    ///
    /// # Errors
    /// The client is not ready or has no key of the validator, or the node refuses the exit.
    pub async fn exit(&self, validator: ValidatorIndex, epoch: Epoch) -> Result<(), Failure> {
        let session = self.session.get().ok_or_else(|| Failure::Own("it is not ready".to_owned()))?;
        exiting::exit(session, VoluntaryExit { epoch, validator_index: validator }).await
    }

    /// Ends the client.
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

    /// The first slot that has not begun.
    fn next_slot(&self) -> Slot {
        let now_ns = self.clock.now_ns();
        if now_ns < 0 { Slot(0) } else { Slot(self.spec.slot_at_ns(now_ns).0 + 1) }
    }

    /// Unix time, in seconds.
    fn unix_now(&self) -> u64 {
        self.spec.genesis.genesis_time.saturating_add_signed(self.clock.now_ns() / 1_000_000_000)
    }

    /// The validators and their keys.
    fn validators(&self) -> BTreeMap<ValidatorIndex, PublicKeyBytes> {
        self.client.duties().validators()
    }
}
