//! Checks whether the validator client is ready for Gloas, by comparing the fee recipients, gas limits and builder authorizations that it
//! sends with the cluster's settings. The rules are in `client_evidence`.

use beacon::api::ProposerPreparation;
use beacon::server::ClientSettings;
use cluster::GroupKey;
use diagnosis::attempts::{Component, Work};
use diagnosis::forks::Gap;
use diagnosis::observations::ForkTest;
use diagnosis::validator_status::Stage;
use duty::{DutyKind, EpochDuties};
use eth::{
    BuilderRequestAuth, Epoch, Fork, ProposerPreferences, Slot, ValidatorIndex, ValidatorRegistration,
};

use crate::chain::ChainClient;
use crate::client_evidence::{Comparison, Setting, Source};

/// How many epochs before a proposal's epoch a validator client may sign its proposer preferences and `BuilderRequestAuth` messages
/// (Gloas).
const EPOCHS_AHEAD: u64 = 1;

/// Before Gloas, a validator client with active validators is reported as silent if it sends no fee recipients within this many epochs.
const SILENT_EPOCHS: u64 = 3;

/// Checks once per slot whether the validator client is ready for Gloas. Never returns.
///
/// The check compares the fee recipients, gas limits and builder authorisations that the client has sent with the cluster's settings.
/// Problems are logged, and shown in the node's status.
pub(super) async fn watch(chain: &ChainClient) {
    let spec = &chain.config.spec;
    let status = &chain.config.status;
    let started = chain.config.clock.now();
    let mut active_slots = 0;
    status.update(|state| state.forks.expect(ForkTest::ValidatorClient));

    loop {
        let now = chain.quiet_moment().await;
        if status.read(|state| state.validators.iter().any(|validator| validator.stage == Stage::Active)) {
            active_slots += 1;
        }
        let builders = chain.config.builders.direct();
        let mut evidence = chain.client_evidence();
        let has_client = evidence.has_sent_settings || status.read(|state| state.signers.is_none());
        let proposal = evidence.close_proposals(now, &builders, |slot, key| {
            // A client does not repeat what it has sent before the node's restart.
            let earliest = spec.first_slot(Epoch(spec.epoch_of(slot).0.saturating_sub(EPOCHS_AHEAD)));
            has_client
                && !status.read(|state| state.signs_for(key))
                && started.0 <= spec.slot_start_ns(earliest)
        });
        if let Some((slot, gaps)) = proposal {
            status.note_fork_attempt(
                Component::ValidatorClient,
                Work::Duty(DutyKind::ProposerPreferences),
                slot,
                gaps,
            );
        }

        let mut gaps = evidence.gaps(now, spec.slots_per_epoch);
        let is_unseen = has_client && !evidence.has_sent_settings;
        let is_silent = is_unseen && active_slots > SILENT_EPOCHS * spec.slots_per_epoch;
        drop(evidence);
        if is_silent && gaps.is_empty() && spec.fork_at(spec.epoch_of(now)) < Fork::Gloas {
            gaps.push(Gap::ClientSilent);
        }

        if is_unseen && gaps.is_empty() {
            status.update(|state| state.forks.expect(ForkTest::ValidatorClient));
        } else {
            status.note_fork_gaps(ForkTest::ValidatorClient, &gaps);
        }
    }
}

impl ChainClient {
    pub(crate) fn has_client_sent_settings(&self) -> bool {
        self.client_evidence().has_sent_settings
    }

    pub(crate) fn note_client_settings(&self, settings: ClientSettings) {
        if self.config.spec.fork_epoch(Fork::Gloas).is_none() {
            return;
        }

        let now = self.current_slot();
        let prepared = |sent: &ProposerPreparation| {
            let setting = Setting { fee_recipient: sent.fee_recipient, gas_limit: None };
            self.compare_setting(self.key_at(sent.validator_index)?, setting, now)
        };
        // A registration's gas limit says nothing of the one after the fork, since clients follow the network's schedule by themselves.
        let registered = |sent: &ValidatorRegistration| {
            let setting = Setting { fee_recipient: sent.fee_recipient, gas_limit: None };
            self.compare_setting(GroupKey(sent.pubkey), setting, now)
        };
        let (source, comparisons) = match settings {
            ClientSettings::Preparations(list) => {
                (Source::Preparation, list.map(|list| list.iter().filter_map(prepared).collect()))
            }
            ClientSettings::Registrations(list) => {
                (Source::Registration, list.map(|list| list.iter().filter_map(registered).collect()))
            }
        };
        self.client_evidence().note_settings(source, comparisons, now);
    }

    pub(crate) fn note_client_preferences(&self, sent: &ProposerPreferences) {
        let setting = Setting { fee_recipient: sent.fee_recipient, gas_limit: Some(sent.target_gas_limit) };
        if self.is_coming_under_gloas(sent.proposal_slot)
            && let Some(key) = self.key_at(sent.validator_index)
            && let Some(comparison) = self.compare_setting(key, setting, sent.proposal_slot)
        {
            self.client_evidence().note_preferences(sent.proposal_slot, comparison);
        }
    }

    pub(crate) fn note_client_builder_request(&self, sent: &BuilderRequestAuth) {
        if self.is_coming_under_gloas(sent.slot) {
            self.client_evidence().note_builder_request(sent.slot, &sent.data);
        }
    }

    /// Records the epoch's future proposals, so that the node can detect if the validator client fails to sign their proposer preferences
    /// and `BuilderRequestAuth` messages. Slots that have already started are skipped, because the client may not have had time to sign.
    pub(crate) fn expect_client_proposals(&self, duties: &EpochDuties) {
        let spec = &self.config.spec;
        if !(Fork::Gloas..Fork::Izar).contains(&spec.fork_at(duties.epoch)) {
            return;
        }
        let first = spec.first_slot(duties.epoch).max(Slot(self.current_slot().0 + 1));
        let end = spec.first_slot(Epoch(duties.epoch.0 + 1));
        let proposers = duties.proposers.iter().map(|proposer| (proposer.slot, proposer.key));
        self.client_evidence().expect(first..end, proposers);
    }

    /// Returns true if a validator client could be signing proposer preferences or builder requests now for a proposal in `slot`. The slot
    /// must be under Gloas, not in the past, and at most `EPOCHS_AHEAD + 1` epochs ahead. The `+ 1` allows for a client whose clock is
    /// fast.
    fn is_coming_under_gloas(&self, slot: Slot) -> bool {
        let spec = &self.config.spec;
        let now = self.current_slot();
        let epoch = spec.epoch_of(slot);
        slot >= now
            && epoch.0 <= spec.epoch_of(now).0 + EPOCHS_AHEAD + 1
            && spec.fork_at(epoch) >= Fork::Gloas
    }

    fn key_at(&self, index: ValidatorIndex) -> Option<GroupKey> {
        self.own_indices().get(&index).copied()
    }

    /// Pairs the fee recipient and gas limit that the external validator client sent with the cluster's values. Returns `None` if one of
    /// the node's own signers has the validator's key share, because the client's settings then do not matter.
    fn compare_setting(&self, key: GroupKey, sent: Setting, slot: Slot) -> Option<Comparison> {
        if self.config.status.read(|state| state.signs_for(&key)) {
            return None;
        }
        let mut wanted = Setting { fee_recipient: self.fee_recipient(&key)?, gas_limit: None };
        if sent.gas_limit.is_some() {
            wanted.gas_limit = Some(self.gas_limits(&key, slot).wanted);
        }
        Some(Comparison { key, sent, wanted })
    }
}
