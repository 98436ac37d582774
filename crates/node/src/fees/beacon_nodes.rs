//! Sends fee recipients and builder registrations to the beacon nodes; from Gloas on proposer preferences in their place.

use std::ops::RangeInclusive;
use std::time::Duration;

use beacon::api::ProposerPreparation;
use beacon::client::Acknowledgements;
use cluster::GroupKey;
use eth::{Address, Epoch, Fork, SignedProposerPreferences, Slot, ValidatorIndex};

use crate::chain::ChainClient;

/// Slots before a proposal in which its proposer preferences are sent again.
const REMINDED_SLOTS: u64 = 2;

/// Pauses between attempts, in seconds.
const PAUSES_S: [u64; 6] = [1, 2, 4, 8, 16, 32];

impl ChainClient {
    /// Where the validator's fees go now.
    pub(crate) fn fee_recipient(&self, key: &GroupKey) -> Option<Address> {
        let changed = self.config.registrations.changed_of(key).map(|one| one.message.fee_recipient);
        changed.or_else(|| self.config.fee_recipients.get(key).copied())
    }

    /// Sends the fee recipients until every beacon node has acknowledged them. A block from a node without them would
    /// pay its fees to the zero address.
    pub(crate) async fn send_fee_recipients(&self) {
        let Ok(_sending) = self.state.sending_fee_recipients.try_lock() else { return };
        let preparations = self.preparations();
        if preparations.is_empty() {
            return;
        }
        if self.is_gloas() {
            return self.config.client.prepare_beacon_proposer_since_gloas(&preparations).await;
        }
        for pause_s in PAUSES_S.map(Some).into_iter().chain([None]) {
            let answers = self.config.client.prepare_beacon_proposer(&preparations).await;
            let failed: Vec<_> =
                answers.into_iter().filter_map(|(name, result)| Some((name, result.err()?))).collect();
            self.config.metrics.unacknowledged_fees(failed.len());
            for (endpoint, problem) in &failed {
                tracing::warn!(
                    topic = "sched",
                    endpoint,
                    %problem,
                    "this beacon node has not acknowledged the fee recipients: the fees of a block that it builds \
                     would be lost"
                );
            }
            let Some(pause) = pause_s.map(Duration::from_secs).filter(|_| !failed.is_empty()) else { return };
            let asked = failed.iter().map(|(_, problem)| problem.pause(pause, Duration::MAX));
            tokio::time::sleep(asked.min().unwrap_or(pause)).await;
        }
    }

    /// Sends the fee recipients again in the middle of the slot, when little else is done, because a restarted beacon node has
    /// forgotten them.
    pub(crate) fn remind_of_fee_recipients(&self) {
        let chain = self.clone();
        tokio::spawn(async move {
            // A beacon node that catches up sends many heads at once.
            let Ok(_sending) = chain.state.sending_fee_recipients.try_lock() else { return };
            tokio::time::sleep(Duration::from_millis(chain.config.spec.slot_duration_ms / 2)).await;
            let (client, preparations) = (&chain.config.client, chain.preparations());
            let count =
                |answers: Acknowledgements| answers.iter().filter(|(_, answer)| answer.is_err()).count();
            let mut failed = match preparations.is_empty() {
                true => 0,
                false if chain.is_gloas() => {
                    client.prepare_beacon_proposer_since_gloas(&preparations).await;
                    0
                }
                false => count(client.prepare_beacon_proposer(&preparations).await),
            };
            let soon = chain.preferences_of_next_slots();
            if !soon.is_empty() {
                failed = failed.max(count(client.submit_proposer_preferences(Fork::Gloas, &soon).await));
            }
            chain.config.metrics.unacknowledged_fees(failed);
        });
    }

    pub(crate) fn preferences_of_next_slots(&self) -> Vec<SignedProposerPreferences> {
        let (next, preferred) = (self.next_slots(), self.config.preferences.preferred());
        (next.start().0..=next.end().0).filter_map(|slot| preferred.latest(Slot(slot))).collect()
    }

    fn is_gloas(&self) -> bool {
        let spec = &self.config.spec;
        spec.fork_at(spec.epoch_of(self.current_slot())) >= Fork::Gloas
    }

    /// Notes slots in which the cluster proposes.
    pub(crate) fn note_proposals(&self, slots: impl Iterator<Item = Slot>) {
        let now = self.current_slot();
        let mut proposals = self.state.proposals.lock();
        proposals.extend(slots);
        proposals.retain(|slot| *slot >= now);
    }

    fn proposes_soon(&self) -> bool {
        let proposals = self.state.proposals.lock();
        proposals.range(self.next_slots()).next().is_some()
    }

    fn next_slots(&self) -> RangeInclusive<Slot> {
        let now = self.current_slot().0;
        Slot(now + 1)..=Slot(now + REMINDED_SLOTS)
    }

    /// The fee recipients to send. From Gloas on they are sent only just before a proposal: some beacon nodes log a warning for
    /// each such request, and others need the request for the payloads that they build.
    fn preparations(&self) -> Vec<ProposerPreparation> {
        if self.is_gloas() && !self.proposes_soon() {
            return Vec::new();
        }
        let indices = self.state.indices.lock();
        let preparation = |(index, key): (&ValidatorIndex, &GroupKey)| {
            let fee_recipient = self.fee_recipient(key)?;
            Some(ProposerPreparation { validator_index: *index, fee_recipient })
        };
        indices.iter().filter_map(preparation).collect()
    }

    /// Sends the builder registrations.
    pub(crate) async fn register(&self, epoch: Epoch) {
        let registrations = self.config.registrations.verified().await.unwrap_or_default();
        if registrations.is_empty() {
            return;
        }
        match self.config.client.register_validators(&registrations).await {
            Ok(()) => self.config.metrics.registered(true),
            Err(error) => {
                self.config.metrics.registered(false);
                tracing::warn!(topic = "bcast", %epoch, %error, "no beacon node accepted the builder registrations");
            }
        }
    }
}
