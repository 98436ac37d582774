//! Keeps the indices and statuses of the cluster's validators up to date, concurrently with the requests for their duties.
//!
//! The validator query grows with the cluster and needs the whole head state, so it may be slow. An index never changes, so duties wait for
//! that query only while indices are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use beacon::api::{Validator, ValidatorStatus};
use cluster::GroupKey;
use eth::ValidatorIndex;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::ChainClient;

/// How long a fetch of duties waits for the beacon node to look up the cluster's validators, if some of their indices are known and others
/// are not. The lookup may find validators that have since appeared on chain. After this time, duties are fetched for the known validators
/// alone.
const WAIT_FOR_MORE: Duration = Duration::from_millis(500);

/// The query for the cluster's validators. At most one runs at a time.
#[derive(Default)]
pub(super) struct ValidatorQuery {
    is_running: AtomicBool,
    is_idle: AtomicBool,
    indices: Mutex<Arc<BTreeMap<ValidatorIndex, GroupKey>>>,
    /// Whether the last completed query succeeded.
    has_response: watch::Sender<bool>,
    /// The latest Beacon API record of each of the cluster's validators that a beacon node has returned so far, sorted by index. The
    /// metrics and the dashboard share this list.
    listed: Mutex<Arc<Vec<Validator>>>,
    /// The validators that a beacon node has reported as not slashed since this process started.
    ///
    /// If one of them is later reported as slashed, the slashing happened while this process was running. The node then stops signing as a
    /// precaution, even if that validator has already exited.
    once_unslashed: Mutex<BTreeSet<ValidatorIndex>>,
}

impl ValidatorQuery {
    /// Returns a receiver that is notified whenever a query completes. Its value is whether the query succeeded.
    pub(super) fn responses(&self) -> watch::Receiver<bool> {
        self.has_response.subscribe()
    }

    pub(super) fn listed(&self) -> BTreeMap<GroupKey, Validator> {
        self.listed.lock().iter().map(|validator| (GroupKey(validator.pubkey), validator.clone())).collect()
    }

    /// Whether all validators are exiting or have exited, ignoring those that await activation. False if no validator has been activated
    /// yet.
    pub(super) fn are_all_leaving(&self) -> bool {
        let mut is_any_leaving = false;
        for validator in self.listed.lock().iter() {
            match validator.status {
                ValidatorStatus::ActiveOngoing => return false,
                ValidatorStatus::PendingInitialized | ValidatorStatus::PendingQueued => {}
                _ => is_any_leaving = true,
            }
        }
        is_any_leaving
    }

    /// Returns the recently slashed validators. A slashing is recent if the validator has not exited yet, or if this process has earlier
    /// seen the validator unslashed.
    ///
    /// After a recent slashing, the node stops signing for all of the cluster's validators as a precaution. Older slashings are ignored, so
    /// that a long-past one does not halt a cluster that restarts for a software upgrade.
    fn recently_slashed(&self, validators: &[Validator]) -> BTreeSet<ValidatorIndex> {
        let mut once_unslashed = self.once_unslashed.lock();
        let with = |is_slashed| {
            validators.iter().filter(move |validator| validator.status.is_slashed() == is_slashed)
        };
        once_unslashed.extend(with(false).map(|validator| validator.index));
        let recent = with(true)
            .filter(|validator| validator.status.is_active() || once_unslashed.contains(&validator.index));
        recent.map(|validator| validator.index).collect()
    }

    /// Merges a response into the known validators, and returns all of them sorted by index. A validator that the response omits keeps its
    /// old entry: validators never leave the registry, so the beacon node may just be behind.
    fn merge(&self, response: &[Validator]) -> Arc<Vec<Validator>> {
        let mut listed = self.listed.lock();
        let responded: BTreeSet<_> = response.iter().map(|validator| &validator.pubkey).collect();
        let omitted = listed.iter().filter(|validator| !responded.contains(&validator.pubkey));
        let mut all: Vec<Validator> = response.iter().chain(omitted).cloned().collect();
        all.sort_unstable_by_key(|validator| (validator.index, validator.pubkey));
        *listed = Arc::new(all);
        Arc::clone(&listed)
    }
}

impl ChainClient {
    /// Returns the cluster's validators that are on chain, by index. Also starts a background refresh from the beacon nodes, unless one is
    /// running.
    ///
    /// If all validators are already known, returns them at once. If only some are known, first waits briefly for the refresh. If none is
    /// known, waits for up to a slot, and returns `None` unless the refresh succeeds in that time. The refresh continues after a timeout,
    /// so a later call can use its result.
    pub(super) async fn indices(&self) -> Option<BTreeMap<ValidatorIndex, GroupKey>> {
        let query = &self.state.validator_query;
        let mut responses = query.has_response.subscribe();
        if !query.is_running.swap(true, Ordering::SeqCst) {
            tokio::spawn(self.clone().refresh_validators());
        }
        let known = self.known_indices();
        let wait = match self.own_indices().len() {
            0 => Duration::from_millis(self.config.spec.slot_duration_ms),
            count if count < self.config.fee_recipients.len() => WAIT_FOR_MORE,
            _ => return Some(known),
        };
        let has_response =
            tokio::time::timeout(wait, responses.changed()).await.is_ok() && *responses.borrow();
        let known = self.known_indices();
        if known.is_empty() && !has_response {
            return None;
        }
        Some(known)
    }

    /// Returns the cluster's validators that are on chain and have not exited. `None` if no beacon node has reported them.
    pub(crate) async fn pending_or_active(&self) -> Option<BTreeSet<GroupKey>> {
        if self.own_indices().is_empty() {
            self.indices().await?;
        }
        let is_pending_or_active = |status: ValidatorStatus| {
            status.is_active()
                || matches!(status, ValidatorStatus::PendingInitialized | ValidatorStatus::PendingQueued)
        };
        let listed = self.state.validator_query.listed.lock();
        let validators = listed.iter().filter(|validator| is_pending_or_active(validator.status));
        Some(validators.map(|validator| GroupKey(validator.pubkey)).collect())
    }

    pub(crate) fn known_index(&self, key: &GroupKey) -> Option<ValidatorIndex> {
        self.own_indices().iter().find(|(_, known)| *known == key).map(|(index, _)| *index)
    }

    pub(crate) fn known_indices(&self) -> BTreeMap<ValidatorIndex, GroupKey> {
        let mut indices = BTreeMap::clone(&self.own_indices());
        self.keep_signable(&mut indices);
        indices
    }

    pub(crate) fn own_indices(&self) -> Arc<BTreeMap<ValidatorIndex, GroupKey>> {
        Arc::clone(&self.state.validator_query.indices.lock())
    }

    #[cfg(test)]
    pub(crate) fn add_indices(&self, indices: impl IntoIterator<Item = (ValidatorIndex, GroupKey)>) {
        Arc::make_mut(&mut self.state.validator_query.indices.lock()).extend(indices);
    }

    /// Whether a beacon node has reported that none of the cluster's validators is active.
    pub(crate) fn is_idle(&self) -> bool {
        self.state.validator_query.is_idle.load(Ordering::SeqCst)
    }

    /// Fetches which validators of the cluster are on the chain, and sends their fee recipients to the beacon nodes.
    async fn refresh_validators(self) {
        let keys = self.run_validators();
        let query = &self.state.validator_query;
        let mut response = self.config.client.validators_in_background(&keys).await;
        let follows_a_response = *query.has_response.borrow();
        if !follows_a_response && response.as_ref().is_ok_and(Vec::is_empty) {
            // After startup, an empty list would leave the node without duties until the next refresh. So confirm it with a second request.
            response = self.config.client.validators_in_background(&keys).await;
        }
        match &response {
            Ok(validators) => self.take_validators(validators).await,
            Err(error) => {
                tracing::warn!(topic = "sched", %error, "Failed to fetch validator indices and statuses");
            }
        }
        query.is_running.store(false, Ordering::SeqCst);
        query.has_response.send_replace(response.is_ok());
        self.send_fee_recipients().await;
    }

    /// Processes the validator records that a beacon node returned: updates the validator indices, the metrics and the data for `phalanx
    /// status`, and stops the duties of slashed validators. The response must contain only validators from the cluster lock, each at most
    /// once.
    pub(super) async fn take_validators(&self, response: &[Validator]) {
        for validator in response {
            validator
                .details
                .xmss_key
                .into_iter()
                .for_each(|key| self.note_key_on_chain(GroupKey(validator.pubkey), key));
        }

        let validators = &self.state.validator_query.merge(response);
        let active = validators.iter().filter(|validator| validator.status.is_active()).count();
        self.config.metrics.active(active);
        self.state.validator_query.is_idle.store(active == 0, Ordering::SeqCst);
        if active == 0 {
            // Without active validators the validator client has no duties to request, so its silence is no problem.
            self.config.status.update(|state| state.client_seen_at = self.config.clock.now());
        }
        self.config.metrics.upstream.validators(Arc::clone(validators));
        self.config.status.set_chain_validators(Arc::clone(validators));
        self.stop_slashed(validators).await;
        let epoch = self.config.spec.epoch_of(self.config.spec.slot_at_ns(self.config.clock.now().0));
        self.update_wanted(|wanted| wanted.set_statuses(validators, epoch));
        // If two keys were reported with the same index, the latest response wins.
        let indices =
            validators.iter().chain(response).map(|validator| (validator.index, GroupKey(validator.pubkey)));
        *self.state.validator_query.indices.lock() = Arc::new(indices.collect());
    }

    /// Stops the duties of validators that are slashed on chain.
    ///
    /// Also reports new slashings to the duty engine, which stops signing for the cluster's other validators as a precaution. A slashing
    /// counts as new if the validator has not exited yet, or if this process saw the validator before it was slashed. Older slashings are
    /// left out, so that they do not halt the cluster at every restart.
    async fn stop_slashed(&self, validators: &[Validator]) {
        let slashed = validators.iter().filter(|validator| validator.status.is_slashed());
        let is_new = self.state.progress.set_slashed(slashed.clone().map(|validator| validator.index));
        self.state.slashings.recent.send_replace(self.state.validator_query.recently_slashed(validators));
        let slashed: BTreeSet<GroupKey> = slashed.map(|validator| GroupKey(validator.pubkey)).collect();
        self.config.ledger.set_slashed(slashed.clone()).await;
        self.config.metrics.slashed(slashed.len());
        if slashed.is_empty() || !is_new {
            return;
        }
        let named: Vec<String> = slashed.iter().take(3).map(GroupKey::to_string).collect();
        tracing::error!(
            topic = "ledger",
            reason = duty::Reason::ValidatorSlashed.code(),
            validators = slashed.len(),
            first = named.join(" "),
            help = "find out what else signed with their keys before you resume the other validators",
            "Validators slashed: this node has stopped all duties for them"
        );
    }
}
