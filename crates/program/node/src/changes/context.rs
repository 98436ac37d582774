//! The handles and state shared by the tasks that carry out changes to a running cluster, such as an exit, a new fee recipient or a new
//! operator.

use std::sync::Arc;

use cluster::{Lock, NodeKey};
use custody::CustodyHandle;
use diagnosis::validator_status::Stage;
use eth::{Epoch, Spec};
use parking_lot::Mutex;
use qbft::PeerIndex;
use signer::{KeyTable, ShareSources};
use store::clock::Clock;
use store::fees::Registrations;
use store::lock_rotation::LockRotation;
use tokio_util::sync::CancellationToken;

use super::replacement_proofs::KnownProofs;
use crate::Config;
use crate::chain::ChainClient;
use crate::fees::PeerQueues;
use crate::keeper::link::Link;
use crate::keeper::openness::UnconfinedReason;
use crate::peer_reports::PeerReports;
use crate::restart::RestartRequest;
use crate::status::Status;

/// The handles and state of a running node, shared by the tasks that execute cluster changes.
pub(crate) struct Context {
    pub(crate) config: Config,
    pub(crate) lock: Arc<Lock>,
    pub(crate) key: NodeKey,
    pub(crate) me: PeerIndex,
    pub(crate) keys: Arc<KeyTable>,
    pub(crate) peers: Vec<net::PeerConfig>,
    pub(crate) host: net::Host,
    pub(crate) chain: ChainClient,
    pub(crate) spec: Arc<Spec>,
    pub(crate) clock: Clock,
    pub(crate) ledger: CustodyHandle,
    /// The connection to the keeper, which is the process that holds the key shares and the slashing protection database.
    pub(crate) keeper: Link,
    /// Why the node is not sandboxed, or `None` if it is. Without a sandbox, the node runs in the process that holds the key shares.
    pub(crate) unconfined_reason: Option<UnconfinedReason>,
    pub(crate) proofs: KnownProofs,
    pub(crate) peer_reports: PeerReports,
    pub(crate) is_restored: bool,
    /// The last epoch in which this node may sign before it leaves the cluster. `None` until the peers' reports show that this operator has
    /// been removed.
    pub(crate) leaves_after: Mutex<Option<Epoch>>,
    /// Status text that describes what the node is waiting for after a ceremony, such as the switch to the new cluster lock.
    pub(crate) waiting: Mutex<Option<String>>,
    pub(crate) status: Arc<Status>,
    pub(crate) registrations: Registrations,
    /// Passes signed validator registrations to the task that keeps the validators' fee recipients up to date. Each node of the cluster,
    /// including this one, has its own queue, so that no sender can crowd out another.
    pub(crate) fee_updates: PeerQueues,
    pub(crate) restart: RestartRequest,
    pub(crate) shutdown: CancellationToken,
}

impl Context {
    /// Whether this process runs in the sandbox, where it cannot read the key shares. A separate process then holds them.
    pub(super) fn is_sandboxed(&self) -> bool {
        self.unconfined_reason.is_none()
    }

    pub(super) fn lock_rotation(&self) -> LockRotation {
        LockRotation::of(&self.config.data)
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.spec.epoch_of(self.spec.slot_at_ns(self.clock.now().0))
    }

    /// Returns the current state that a suggested cluster change can alter: the validator registrations, the builder list, and which
    /// validators are exiting or have exited.
    pub(super) fn in_effect(&self) -> reconfiguration::InEffect {
        let mut registrations = store::fees::in_lock(&self.lock);
        for (key, registration) in &mut registrations {
            if let Some(changed) = self.registrations.changed_of(key) {
                *registration = changed.message;
            }
        }

        let validators = self.status.read(|state| Arc::clone(&state.validators));
        let leaving = validators.iter().filter(|validator| validator.stage > Stage::Active);
        reconfiguration::InEffect {
            registrations,
            builders: self.chain.config.builders.list(),
            leaving: leaving.map(|validator| validator.key).collect(),
        }
    }

    /// Returns the settings for loading key shares from the keystores in `directory`, using the node's configured passphrase and key cache.
    pub(super) fn keystores(&self, directory: std::path::PathBuf) -> ShareSources {
        let passphrase = self.config.validator_keys_passphrase.clone();
        let key_cache = Some(self.config.data.path(store::names::KEY_CACHE));
        ShareSources { keystores: Some(directory), passphrase, key_cache, ..ShareSources::default() }
    }

    /// Returns the configuration for a network endpoint that talks to the cluster's peers on the side channel (subprotocol) `name`.
    ///
    /// A side channel uses the node's existing peer connections, so the endpoint needs no addresses or relays of its own.
    pub(super) fn subprotocol_host(&self, name: &str) -> net::HostConfig {
        net::HostConfig {
            key: self.key.clone(),
            me: self.me,
            peers: self.peers.clone(),
            listen: Vec::new(),
            external: Vec::new(),
            relays: net::peers::relays(&[]),
            limits: net::Limits::default(),
            refused: None,
            subprotocol: Some(self.subprotocol(name.to_owned())),
        }
    }

    /// Returns the subprotocol `name`: a side channel on the node's existing peer connections.
    pub(super) fn subprotocol(&self, name: String) -> net::Subprotocol {
        net::Subprotocol { name, carrier: Some(self.host.carrier()) }
    }
}
