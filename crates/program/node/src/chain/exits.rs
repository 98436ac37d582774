//! Stores fully signed exits on disk, and resubmits them to the beacon nodes until they are on chain. The chain may reject an exit for
//! weeks, and a beacon node that accepted one may lose it.
//!
//! Every exit goes through this module, whether the operators approved it as a cluster change or signed it manually. Before an exit is
//! stored or submitted, [`ChainClient::is_wanted`] checks that the operator has not cancelled it, and that its validator is still in the
//! cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use beacon::Problem;
use beacon::api::ValidatorStatus;
use cluster::GroupKey;
use diagnosis::exits::Outcome;
use eth::SignedVoluntaryExit;
use tokio::task::spawn_blocking;

use super::ChainClient;

/// The minimum delay before retrying an exit after a beacon node responded with 429, 502 or 503. There is only one quick retry. If it fails
/// too, the exit is resubmitted an epoch later.
const BUSY_DELAY: Duration = Duration::from_millis(250);

type Exits = Vec<(GroupKey, SignedVoluntaryExit)>;

impl ChainClient {
    /// Resubmits the stored exits once per epoch, until the task is aborted.
    pub(crate) async fn watch_exits(self) {
        loop {
            self.offer_stored_exits().await;
            let _ = tokio::time::timeout(self.epoch_duration(), self.state.new_exits.notified()).await;
        }
    }

    /// Queues fully signed exits for publication. Returns once they are stored.
    pub(crate) async fn publish_exits(&self, exits: Exits) {
        self.store_exits(exits).await;
        self.state.new_exits.notify_one();
    }

    /// Stores one exit and submits it immediately. Returns whether a beacon node accepted it.
    pub(super) async fn publish_exit(&self, key: GroupKey, exit: SignedVoluntaryExit) -> bool {
        self.store_exits(vec![(key, exit)]).await;
        self.submit_exit(key, &exit).await
    }

    /// Returns false if the operator has cancelled this voluntary exit with `phalanx exit drop`. Peers resend their partial signatures
    /// after each restart, so without this check the node would combine them again and publish the exit.
    async fn is_wanted(&self, key: GroupKey, exit: &SignedVoluntaryExit) -> bool {
        let store = self.config.complete_exits.clone();
        let epoch = exit.message.epoch;
        // A removed validator may belong to somebody else by now.
        // From Izar on, every signed exit is void.
        let is_ours = self.config.fee_recipients.contains_key(&key) && self.has_bls();
        let is_wanted =
            is_ours && spawn_blocking(move || !store.is_dropped(&key, epoch)).await.unwrap_or(false);
        if !is_wanted {
            self.note_exit(key, exit, Outcome::Dropped, "");
        }
        is_wanted
    }

    /// Submits an exit, and returns whether a beacon node accepted it. No other code sends exits to a beacon node.
    async fn submit_exit(&self, key: GroupKey, exit: &SignedVoluntaryExit) -> bool {
        if !self.is_wanted(key, exit).await {
            return false;
        }
        let mut error = self.config.client.submit_exit(exit).await.err();
        let slot_duration = Duration::from_millis(self.config.spec.slot_duration_ms);
        if let Some(delay) = error.as_ref().and_then(|error| delay_if_busy(error, slot_duration)) {
            tokio::time::sleep(delay).await;
            if !self.is_wanted(key, exit).await {
                return false;
            }
            error = self.config.client.submit_exit(exit).await.err();
        }
        let outcome = match &error {
            None => Outcome::Published,
            Some(error) if error.is_rejection() => Outcome::Refused,
            Some(_) => Outcome::Waiting,
        };
        self.note_exit(key, exit, outcome, &error.map(|error| error.to_string()).unwrap_or_default());
        outcome == Outcome::Published
    }

    /// Saves fully signed exits to disk, except those that the operator has cancelled with `phalanx exit drop`. Retries until that
    /// succeeds. A failing disk must not block the exits, so they are submitted from memory in the meantime.
    async fn store_exits(&self, complete: Exits) {
        let mut exits = Vec::new();
        for (key, exit) in complete {
            if self.is_wanted(key, &exit).await {
                exits.push((key, exit));
            }
        }
        loop {
            let store = self.config.complete_exits.clone();
            let all = exits.clone();
            let written =
                spawn_blocking(move || all.iter().try_for_each(|(key, exit)| store.write(key, *exit)));
            let Ok(Err(error)) = written.await else { return };
            tracing::error!(
                topic = "exit", %error,
                help = "keep the node running until the exit is on chain",
                "Failed to save signed exit"
            );
            self.offer_exits(exits.clone()).await;
            tokio::time::sleep(self.epoch_duration()).await;
        }
    }

    /// Submits the signed voluntary exits that are stored on disk, and deletes those whose validators have exited. The files are reread
    /// each time, because the operator may cancel an exit with `phalanx exit drop`.
    pub(super) async fn offer_stored_exits(&self) {
        let store = self.config.complete_exits.clone();
        let Ok((exits, store)) = spawn_blocking(move || (store.by_validator(), store)).await else { return };
        if exits.is_empty() {
            return;
        }
        let exited = self.offer_exits(exits).await;
        let _ = spawn_blocking(move || {
            for (key, exit) in &exited {
                store.delete(key, exit.message.epoch);
            }
        })
        .await;
    }

    /// Submits each exit, unless its validator is known to be not yet active, or already exiting or exited. Returns the exits whose
    /// validators have already exited, so that the caller can delete them.
    async fn offer_exits(&self, exits: Exits) -> Exits {
        use ValidatorStatus::{
            ActiveExiting, ActiveOngoing, ActiveSlashed, ExitedSlashed, ExitedUnslashed, PendingInitialized,
            PendingQueued, WithdrawalDone, WithdrawalPossible,
        };
        let keys: Vec<_> = exits.iter().map(|(key, _)| key.0).collect();
        let known = self.config.client.validators_in_background(&keys).await.unwrap_or_default();
        let statuses: BTreeMap<_, _> = known.iter().map(|known| (known.pubkey, known.status)).collect();
        let mut exited = Vec::new();
        for (key, exit) in exits {
            match statuses.get(&key.0) {
                None | Some(ActiveOngoing) => _ = self.submit_exit(key, &exit).await,
                Some(PendingInitialized | PendingQueued) => {
                    self.note_exit(key, &exit, Outcome::Waiting, "the validator is not active yet");
                }
                // The file stays, because a reorganisation may still take the exit out of the chain.
                Some(ActiveExiting | ActiveSlashed) => {}
                Some(ExitedUnslashed | ExitedSlashed | WithdrawalPossible | WithdrawalDone) => {
                    exited.push((key, exit))
                }
            }
        }
        exited
    }

    /// Records the outcome for a fully signed exit, and logs it whenever it changes.
    fn note_exit(&self, key: GroupKey, exit: &SignedVoluntaryExit, outcome: Outcome, why: &str) {
        if self.config.status.update(|state| state.exits.set_outcome(key, outcome)) == Some(outcome) {
            return;
        }
        let validator = exit.message.validator_index.0;
        match outcome {
            Outcome::Published => tracing::info!(
                topic = "exit",
                validator,
                help = "keep the node running until `phalanx validators` shows it as exited",
                "Published exit"
            ),
            Outcome::Waiting => tracing::warn!(
                topic = "exit",
                validator,
                why,
                help = "a pending partial withdrawal delays an exit until it is paid out",
                "Exit is signed but no beacon node has accepted it yet"
            ),
            Outcome::Dropped => tracing::warn!(
                topic = "exit",
                validator,
                "An exit that you cancelled with `phalanx exit drop` is now fully signed; another node may publish it, so the validator can still exit"
            ),
            Outcome::Refused => tracing::warn!(
                topic = "exit",
                validator,
                why,
                "Beacon nodes rejected the exit, retrying every epoch until it is on chain"
            ),
        }
    }

    fn epoch_duration(&self) -> Duration {
        Duration::from_millis(self.config.spec.slot_duration_ms * self.config.spec.slots_per_epoch)
    }
}

/// Returns the shortest retry delay requested by a busy beacon node, or by a gateway in front of it. `None` if none rejected the request as
/// busy.
fn delay_if_busy(error: &beacon::Error, slot_duration: Duration) -> Option<Duration> {
    let beacon::Error::Failed { failures, .. } = error else { return None };
    let problems = failures.iter().map(|failure| &failure.problem);
    let busy = problems.filter(|problem| matches!(problem, Problem::Status { code: 429 | 502 | 503, .. }));
    busy.map(|problem| problem.retry_delay(BUSY_DELAY, slot_duration)).min()
}
