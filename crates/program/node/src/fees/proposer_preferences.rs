//! Proposer preferences (Gloas): which ones the node signs, which ones a validator client may submit, and their publication.

use std::time::Duration;

use beacon::EndpointFailure;
use beacon::server::ApiError;
use cluster::GroupKey;
use diagnosis::forks::Gap;
use diagnosis::observations::ForkTest;
use duty::{Assignment, DutyKind, EpochDuties, PartialSet, ProposerSlot, Signed};
use eth::{
    Fork, GasLimitSchedule, PLAUSIBLE_GAS_LIMITS, ProposerPreferences, SignedProposerPreferences, Slot,
};
use qbft::PeerIndex;
use store::fees::GasLimits;

use crate::chain::ChainClient;

/// How many slots this node waits for the peers to sign the same proposer preferences, before it may give up on its own gas limit.
///
/// Nodes can choose different gas limits, because their beacon nodes can report different gas limit schedules. If a peer has signed a
/// different limit and this time has passed, the node falls back to the limit in the validator's builder registration, which all nodes
/// know. A peer that has signed nothing does not cause a fallback.
const TIMEOUT_SLOTS: u64 = 2;

/// When the node tracks which proposer preferences its peers have signed, it ignores any for a proposal more than this many epochs after
/// the current epoch.
const EPOCHS_AHEAD: u64 = 2;

impl ChainClient {
    pub(crate) async fn submit_xmss_preferences(
        &self,
        fork: Fork,
        signed: &[eth::izar::SignedProposerPreferences],
    ) -> Result<(), beacon::Error> {
        self.keep_xmss_preferences(signed);
        accepted_by_any(self.config.client.submit_proposer_preferences(fork, signed).await)
    }

    /// Saves fully signed proposer preferences to disk, then sends them to every beacon node. `assignments` identifies the validator for
    /// each entry of `complete`, in the same order.
    pub(crate) async fn submit_preferences(
        &self,
        fork: Fork,
        assignments: &[Assignment],
        complete: &[SignedProposerPreferences],
    ) -> Result<(), beacon::Error> {
        let preferences = self.config.preferences.clone();
        let now = self.current_slot();
        let complete =
            assignments.iter().map(|assignment| assignment.key).zip(complete.iter().copied()).collect();
        let first = tokio::task::spawn_blocking(move || preferences.publish(complete, now)).await;
        // The task is cancelled only when the process ends.
        let Ok(first) = first else { return Ok(()) };
        if let Some((one, expected)) =
            first.iter().find_map(|one| Some((one.message, self.other_gas_limit(&one.message)?)))
        {
            tracing::warn!(
                topic = "bcast", slot = %one.proposal_slot, gas_limit = one.target_gas_limit, expected,
                help = "unless the gas limit was just changed, update all nodes and beacon nodes, and check the gas limit in the \
                    validator clients",
                "Unexpected gas limit in the cluster's proposer preferences"
            );
        }
        self.note_gas_limits(&first);

        let responses = self.config.client.submit_proposer_preferences(fork, &first).await;
        for (position, (_, response)) in responses.iter().enumerate().filter(|_| !first.is_empty()) {
            match response {
                Ok(()) => self.end_passing_gaps(|test, _| test == ForkTest::Preferences(position)),
                Err(problem) => self.note_preferences_refusal(position, &first, problem),
            }
        }
        accepted_by_any(responses)
    }

    /// Reports it if the cluster has fallen back from the network's gas limit to the registered one.
    fn note_gas_limits(&self, published: &[SignedProposerPreferences]) {
        let Some(SignedProposerPreferences { message, .. }) = published.last() else { return };
        let Some(key) = self.own_indices().get(&message.validator_index).copied() else { return };

        let GasLimits { registered, wanted } = self.gas_limits(&key, message.proposal_slot);
        if message.target_gas_limit == registered && registered != wanted {
            self.note_passing_gap(
                ForkTest::GasLimit,
                Gap::GasScheduleUnshared(registered, wanted),
                message.proposal_slot,
            );
        }
    }

    /// Returns the proposer preferences to sign for the epoch's future proposals, or none before Gloas or in an unknown fork. `since` is
    /// the slot in which the node first tried to sign them.
    ///
    /// The gas limit is normally the one in the validator's builder registration. If that limit is just a default, the network's scheduled
    /// limit is used instead.
    ///
    /// Nodes can disagree on the schedule, but a threshold of them must sign the same limit. So this node falls back to the registered
    /// limit, which all nodes know, and signs again if all of these hold:
    ///
    /// - The cluster has not published preferences for the proposal yet.
    /// - A peer has signed a different limit.
    /// - The proposal is in the next slot, or `TIMEOUT_SLOTS` have passed since `since`.
    pub(crate) fn wanted_preferences(&self, resolved: &EpochDuties, since: Slot) -> Vec<ProposerPreferences> {
        let spec = &self.config.spec;
        if spec.fork_at(resolved.epoch) < Fork::Gloas || spec.check_known(resolved.epoch).is_err() {
            return Vec::new();
        }
        let now = self.current_slot();
        let preferences = |proposer: &ProposerSlot| {
            let GasLimits { registered, wanted } = self.gas_limits(&proposer.key, proposer.slot);
            let wanted = ProposerPreferences {
                dependent_root: resolved.attester_dependent_root,
                proposal_slot: proposer.slot,
                validator_index: proposer.validator,
                fee_recipient: self.fee_recipient(&proposer.key)?,
                target_gas_limit: wanted,
            };
            let preferred = self.config.preferences.preferred();
            let cannot_wait = now.0 >= since.0 + TIMEOUT_SLOTS || proposer.slot.0 == now.0 + 1;
            let unpublished = if cannot_wait && preferred.gives_way(&wanted) {
                ProposerPreferences { target_gas_limit: registered, ..wanted }
            } else {
                wanted
            };
            Some(preferred.published_for(&wanted).unwrap_or(unpublished))
        };
        resolved.proposers.iter().filter(|proposer| proposer.slot > now).filter_map(preferences).collect()
    }

    /// Whether the cluster has published any proposer preferences with the same slot, validator and dependent root as `preferences`.
    pub(crate) fn has_published(&self, preferences: &ProposerPreferences) -> bool {
        self.config.preferences.preferred().published_for(preferences).is_some()
    }

    /// Records which proposer preferences `peer` has signed in `set`, so that this node can detect a disagreement about the gas limit.
    /// Ignores sets for other duties.
    pub(crate) fn note_preferences(&self, peer: PeerIndex, set: &PartialSet) {
        if set.duty.kind != DutyKind::ProposerPreferences {
            return;
        }
        let spec = &self.config.spec;
        let now = self.current_slot();
        let mut preferred = self.config.preferences.preferred();
        preferred.forget_before(Slot(now.0.saturating_sub(1)));
        for partial in set.partials.values() {
            if let Signed::ProposerPreferences(signed) = partial.signed
                && spec.epoch_of(signed.proposal_slot).0 <= spec.epoch_of(now).0 + EPOCHS_AHEAD
            {
                preferred.note_peer(peer, signed);
            }
        }
    }

    /// Rejects a validator client's proposer preferences if the cluster has already published different ones for that proposal. If none are
    /// published yet, this check accepts any fee recipient and gas limit.
    ///
    /// A gas limit that differs from this node's own only logs a warning. The other operators' validator clients may all use that limit,
    /// and then the partial signatures still combine. Preferences with an unexpected gas limit are better than none.
    pub(crate) fn check_client_preferences(&self, signed: &ProposerPreferences) -> Result<(), ApiError> {
        let ProposerPreferences { proposal_slot: slot, target_gas_limit: gas_limit, .. } = *signed;
        let published = self.config.preferences.preferred().published_for(signed);
        if let Some(expected) = self.other_gas_limit(signed) {
            tracing::warn!(
                topic = "vapi", %slot, gas_limit, expected,
                help = "set the expected gas limit in the validator client",
                "Validator client's gas limit differs from the cluster's, so its proposer preferences may not get enough signatures"
            );
        }
        match published.filter(|published| published != signed) {
            None => Ok(()),
            Some(ProposerPreferences { fee_recipient, target_gas_limit, .. }) => Err(ApiError::new(
                400,
                "preferences_published",
                format!(
                    "the cluster already published proposer preferences for slot {slot} with fee recipient {fee_recipient} and gas \
                     limit {target_gas_limit}, and the network accepts no others: changes apply to later proposals"
                ),
            )),
        }
    }

    /// Compares the gas limit in `signed` with the one that this node expects. Returns the expected limit if they differ, or `None` if they
    /// match or the validator is unknown.
    pub(crate) fn other_gas_limit(&self, signed: &ProposerPreferences) -> Option<u64> {
        let indices = self.own_indices();
        let key = *indices.get(&signed.validator_index)?;
        drop(indices);
        let wanted = self.gas_limits(&key, signed.proposal_slot).wanted;
        if wanted == signed.target_gas_limit { None } else { Some(wanted) }
    }

    pub(crate) fn gas_limits(&self, key: &GroupKey, slot: Slot) -> GasLimits {
        let changed = self.config.registrations.changed_of(key).map(|one| one.message.gas_limit);
        let scheduled = self.config.preferences.schedule().at(self.config.spec.epoch_of(slot));
        self.config.preferences.gas_limits(key, changed, scheduled)
    }

    /// Polls the gas limit schedule once per epoch, because a beacon node upgrade can extend it without a fork.
    pub(crate) async fn watch_gas_limit_schedule(self) {
        let spec = &self.config.spec;
        let epoch = Duration::from_millis(spec.slot_duration_ms.saturating_mul(spec.slots_per_epoch));
        log_schedule(&cluster::gas_limit_schedule(spec));
        loop {
            tokio::time::sleep(epoch).await;
            if let Ok(reported) = self.config.client.spec().await {
                self.follow_schedule(reported.gas_limit_schedule);
            }
        }
    }

    /// Adopts the network's gas limit schedule (the target gas limit by epoch) as a beacon node has `reported` it. An empty schedule is
    /// ignored, so that a beacon node without one does not erase what another has reported.
    pub(crate) fn follow_schedule(&self, reported: GasLimitSchedule) {
        let mut known = self.config.preferences.schedule();
        if !reported.0.is_empty() && reported != *known {
            log_schedule(&reported);
            *known = reported;
        }
    }
}

fn accepted_by_any(responses: beacon::client::Acknowledgements) -> Result<(), beacon::Error> {
    if responses.iter().any(|(_, result)| result.is_ok()) {
        return Ok(());
    }

    let failure = |(endpoint, result): (String, Result<(), _>)| {
        result.err().map(|problem| EndpointFailure { endpoint, problem })
    };
    Err(beacon::Error::Failed {
        request: "submit_proposer_preferences",
        failures: responses.into_iter().filter_map(failure).collect(),
    })
}

fn log_schedule(schedule: &GasLimitSchedule) {
    let absurd = schedule.0.iter().find(|(_, limit)| !PLAUSIBLE_GAS_LIMITS.contains(limit));
    if let Some((epoch, gas_limit)) = absurd {
        tracing::warn!(
            topic = "sched", %epoch, gas_limit,
            help = "check the beacon node's configuration",
            "Ignoring implausible gas limit schedule, using the registered gas limit from this epoch"
        );
    } else if let Some((epoch, gas_limit)) = schedule.0.last_key_value() {
        tracing::info!(
            topic = "sched", %epoch, gas_limit,
            "Network gas limit scheduled, applies to validators without a custom gas limit"
        );
    }
}
