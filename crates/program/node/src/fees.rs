//! Manages fee recipients and gas limits while the node runs (docs/protocol/registrations.md).
//!
//! | module | purpose |
//! |---|---|
//! | this one | accepts changes from `--overrides-file` and from peers, and passes them to the duty engine and all peers |
//! | `state` | tracks which fee recipients are valid |
//! | `beacon_nodes` | regularly sends fee recipients and builder registrations to the beacon nodes |
//! | `proposer_preferences` | chooses, checks and publishes proposer preferences (Gloas) |
//!
//! **Never here:** this module must not define file formats or verify a file's signatures. CLI commands need that code without a running
//! node, so it belongs in `store::fees`.

mod beacon_nodes;
mod proposer_preferences;
mod state;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use diagnosis::risk::{Risk, StoredFile};
use duty::Input;
use eth::{Epoch, SignedValidatorRegistration, Spec};
use futures::StreamExt as _;
use futures::stream::{self, BoxStream, SelectAll};
use qbft::PeerIndex;
pub(crate) use state::FeeState;
use state::Now;
use store::clock::{Clock, unix_now};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::status::Status;

/// How often the node checks for changes in the overrides file, which holds signed builder registrations that replace those in the cluster
/// lock.
const FILE_CHECK: Duration = Duration::from_secs(2);

/// The timeout for sending registrations to a peer. The peer gets them again when it connects.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// How many incoming messages with builder registrations can be queued per peer. A message carries up to 1,000 registrations, so the queue
/// is large enough for 100,000 validators.
const WAITING: usize = 128;

/// An event that makes this node exchange builder registrations with a peer, so that both use the same fee recipients and gas limits.
pub(crate) enum PeerUpdate {
    /// The peer has connected. While it was disconnected, it may have missed builder registrations that change a fee recipient or gas
    /// limit.
    Connected,
    /// The peer has sent this node these builder registrations, which may change a validator's fee recipient or gas limit.
    Sent(Vec<SignedValidatorRegistration>),
}

/// One queue of registration updates per peer, so that no peer can crowd out another's messages.
#[derive(Clone)]
pub(crate) struct PeerQueues(Vec<mpsc::Sender<PeerUpdate>>);

/// The receiving end of [`PeerQueues`]: one stream that reports when any peer connects or sends builder registrations.
pub(crate) type Updates = SelectAll<BoxStream<'static, (PeerIndex, PeerUpdate)>>;

impl PeerQueues {
    pub(crate) fn new(nodes: usize) -> (PeerQueues, Updates) {
        let queue = |peer| {
            let (sender, mut receiver) = mpsc::channel(WAITING);
            let updates = stream::poll_fn(move |context| receiver.poll_recv(context));
            (sender, updates.map(move |update| (PeerIndex(peer), update)).boxed())
        };
        let (senders, updates): (Vec<_>, Vec<_>) = (0..=u8::MAX).take(nodes).map(queue).unzip();
        (PeerQueues(senders), stream::select_all(updates))
    }

    /// Notifies the task that syncs builder registrations that `peer` has connected or has sent registrations. Drops the update if that
    /// peer's queue is full.
    pub(crate) fn push(&self, peer: PeerIndex, update: PeerUpdate) {
        if let Some(queue) = self.0.get(usize::from(peer.0)) {
            let _ = queue.try_send(update);
        }
    }
}

/// The task that applies changes to the validators' fee recipients and gas limits. They arrive as signed builder registrations, from the
/// operator's overrides file or from peers. The task passes them on to the peers and to this node's duty engine.
pub(crate) struct FeeChanges {
    pub(crate) host: net::Host,
    pub(crate) engine: mpsc::Sender<Input>,
    pub(crate) spec: Arc<Spec>,
    pub(crate) clock: Clock,
    pub(crate) status: Arc<Status>,
}

impl FeeChanges {
    /// Applies changes of fee recipients and gas limits, until the task is aborted. Each change is a signed builder registration. It comes
    /// from a peer, or from the local file of registrations that override those in the cluster lock.
    pub(crate) async fn follow(self, mut state: FeeState, mut updates: Updates) {
        let mut file_check = store::ticks::now();
        // Invalid signatures are expensive to check, so a peer that sends one is ignored for the rest of that epoch.
        let mut forged_in: BTreeMap<PeerIndex, Epoch> = BTreeMap::new();
        loop {
            let update = tokio::select! {
                Some(update) = updates.next() => Some(update),
                () = &mut file_check => {
                    file_check = store::ticks::next(FILE_CHECK);
                    None
                }
            };
            let epoch = self.spec.epoch_of(self.spec.slot_at_ns(self.clock.now().0));
            let now = Now { epoch, unix_s: unix_now() };
            match update {
                None => {
                    let changed;
                    (state, changed) = run_blocking(state, move |state| state.take_from_file(now)).await;
                    self.status.note_risk(Risk::FeeChangeIgnored, state.ignores_a_change);
                    self.status
                        .note_risk(Risk::Unstored(StoredFile::FeeRecipients), state.is_ahead_of_files());
                    self.announce_changes(&mut state, &changed, "the file").await;
                }
                Some((peer, PeerUpdate::Connected)) => self.send(net::To::Peer(peer), &state.registrations()),
                Some((peer, PeerUpdate::Sent(_))) if forged_in.get(&peer) == Some(&epoch) => {}
                Some((peer, PeerUpdate::Sent(sent))) => {
                    let taken;
                    (state, taken) = run_blocking(state, move |state| state.take_from_peer(sent, now)).await;
                    let name = self.host.operator(peer);
                    if let Some(problem) = taken.problems.first() {
                        forged_in.insert(peer, epoch);
                        tracing::warn!(
                            topic = "lock",
                            peer = name,
                            problem,
                            "Ignoring fee recipient from peer"
                        );
                    }
                    if !taken.changed.is_empty() {
                        store::ticks::wake();
                    }
                    let changed: Vec<_> = taken.changed.into_values().collect();
                    self.announce_changes(&mut state, &changed, &name).await;
                }
            }
        }
    }

    async fn announce_changes(
        &self,
        state: &mut FeeState,
        changed: &[SignedValidatorRegistration],
        from: &str,
    ) {
        let has_honoured_changed = state.honour_published(&self.spec);
        if has_honoured_changed || !changed.is_empty() {
            // Sending fails only when the node stops.
            let _ = self.engine.send(Input::FeeRecipients(state.validators())).await;
        }
        let Some(first) = changed.first().map(|first| first.message) else { return };
        self.send(net::To::All, changed);
        tracing::info!(
            topic = "lock", from, validators = changed.len(), fee_recipient = %first.fee_recipient, gas_limit = first.gas_limit,
            "Fee recipient and gas limit updated"
        );
    }

    fn send(&self, to: net::To, registrations: &[SignedValidatorRegistration]) {
        self.host.send_registrations(to, registrations, Instant::now() + SEND_TIMEOUT);
    }
}

async fn run_blocking<T: Send + 'static>(
    mut state: FeeState,
    work: impl FnOnce(&mut FeeState) -> T + Send + 'static,
) -> (FeeState, T) {
    let work = move || {
        let result = work(&mut state);
        (state, result)
    };
    tokio::task::spawn_blocking(work).await.expect("reading registrations does not panic")
}
