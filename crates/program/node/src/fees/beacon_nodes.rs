//! Sends fee recipients and builder registrations to the beacon nodes. From Gloas onwards, proposer preferences take their place.

use std::ops::RangeInclusive;
use std::time::Duration;

use beacon::Problem;
use beacon::api::ProposerPreparation;
use cluster::GroupKey;
use diagnosis::observations::ForkTest;
use diagnosis::risk::Degradation;
use eth::{
    Address, Epoch, Fork, SignedProposerPreferences, SignedValidatorRegistration, Slot, ValidatorIndex,
};
use futures::future::{OptionFuture, join_all};
use qbft::Time;

use crate::chain::{Acknowledged, ChainClient};

/// How many slots before a proposal its proposer preferences are resent.
const REMINDED_SLOTS: u64 = 2;

/// The backoff between attempts to send the fee recipients, in seconds.
const RETRY_DELAYS_S: [u64; 6] = [1, 2, 4, 8, 16, 32];

/// How long a block request waits for a beacon node that is told its fee recipient only just before.
const LAST_REMINDER_TIMEOUT: Duration = Duration::from_millis(250);

/// A guard that holds the exclusive right to send fee recipients to one beacon node, until dropped.
struct EndpointClaim {
    chain: ChainClient,
    position: usize,
}

impl Drop for EndpointClaim {
    fn drop(&mut self) {
        self.chain.end_sending_fees(self.position);
    }
}

impl EndpointClaim {
    /// Makes one attempt to send the validators' fee recipients, and the proposer preferences for the next slots, to the beacon node at
    /// `self.position`.
    async fn send(&self) -> Result<(), Problem> {
        let chain = &self.chain;
        let position = self.position;
        let client = chain.config.client.at(position);
        let preparations = chain.preparations();
        let mut responses = Vec::new();
        if !preparations.is_empty() {
            if chain.is_gloas() {
                client.offer_preparations(&preparations).await;
            } else {
                responses = client.prepare_beacon_proposer(&preparations).await;
            }
        }

        let fork_of =
            |signed: &SignedProposerPreferences| chain.config.spec.fork_at_slot(signed.message.proposal_slot);
        for of_one_fork in
            chain.preferences_of_next_slots().chunk_by(|one, next| fork_of(one) == fork_of(next))
        {
            let acknowledged =
                client.submit_proposer_preferences(fork_of(&of_one_fork[0]), of_one_fork).await;
            if acknowledged.iter().all(|(_, response)| response.is_ok()) {
                chain.end_passing_gaps(|test, _| test == ForkTest::Preferences(position));
            }
            responses.extend(acknowledged);
        }

        let now = chain.current_slot();
        let soon = chain.xmss_preferences(Slot(now.0 + 1)..=Slot(now.0 + REMINDED_SLOTS));
        if !soon.is_empty() {
            responses
                .extend(client.submit_proposer_preferences(chain.config.spec.fork_at_slot(now), &soon).await);
        }

        let failure =
            responses.into_iter().find_map(|(endpoint, response)| Some((endpoint, response.err()?)));
        if chain.note_fees_acknowledged(position, failure.is_none()) == Acknowledged::AfterOutage {
            chain.register_again(position);
        }
        let status = &chain.config.status;
        status.note_degradation(
            Degradation::FeeRecipients(position),
            failure.as_ref().map(|(_, problem)| format!("it {problem}")),
        );
        if chain.is_gloas() {
            status.note_degradation(Degradation::Registrations, None);
        }
        let should_warn = client.should_warn(position, "fees", failure.is_some());
        if should_warn && let Some((endpoint, problem)) = &failure {
            tracing::warn!(
                topic = "sched", endpoint, %problem,
                "Beacon node has not acknowledged the fee recipients; fees from any block it builds would be lost"
            );
        }
        failure.map_or(Ok(()), |(_, problem)| Err(problem))
    }
}

impl ChainClient {
    pub(crate) fn fee_recipient(&self, key: &GroupKey) -> Option<Address> {
        let changed = self.config.registrations.changed_of(key).map(|one| one.message.fee_recipient);
        changed
            .or_else(|| self.config.fee_recipients.get(key).copied())
            .or_else(|| self.joining_recipient(key))
    }

    /// Claims a beacon node, unless a send to it is in progress. Each is claimed separately, so that a slow one does not delay the others.
    fn claim(&self, position: usize) -> Option<EndpointClaim> {
        self.begin_sending_fees(position).then(|| EndpointClaim { chain: self.clone(), position })
    }

    /// Sends the validators' fee recipients to every beacon node, and retries failed sends for about a minute. Skips any beacon node to
    /// which a send is already in progress.
    ///
    /// A beacon node that lacks the fee recipients would build blocks that pay their fees to the zero address.
    pub(crate) async fn send_fee_recipients(&self) {
        if !self.preparations().is_empty() {
            join_all(
                self.config.client.positions().into_iter().map(|position| self.send_with_retries(position)),
            )
            .await;
        }
    }

    /// Holds no claim between the attempts, so that the backoff delays no other send once the beacon node is back.
    async fn send_with_retries(&self, position: usize) {
        let mut delays_s = RETRY_DELAYS_S.into_iter();
        while let Some(claim) = self.claim(position) {
            let Err(problem) = claim.send().await else { return };
            drop(claim);

            let Some(delay_s) = delays_s.next() else { return };
            tokio::time::sleep(problem.retry_delay(Duration::from_secs(delay_s), Duration::MAX)).await;
            if !self.may_lack_fees(position) {
                return;
            }
        }
    }

    /// Resends the fee recipients to the beacon nodes once per slot, whether or not the slot has a block. At the first heartbeat no duty is
    /// due, and the beacon nodes have not yet prepared the next payload. Never returns.
    pub(crate) async fn keep_reminding(&self) {
        let spec = &self.config.spec;
        let reminder_ns = duty::heartbeat_ns(spec);
        let mut slot = self.current_slot();
        loop {
            let at = Time(spec.slot_start_ns(slot).saturating_add(reminder_ns));
            tokio::time::sleep_until(self.config.clock.instant(at).into()).await;
            self.remind_of_fee_recipients();
            self.end_passing_gaps(|_, last_slot| last_slot < slot);
            slot = self.current_slot().max(Slot(slot.0 + 1));
        }
    }

    /// Resends the fee recipients and the upcoming proposals' preferences, because a beacon node forgets them when it restarts. A spare (a
    /// rate-limited backup beacon node) that is not in use only gets them shortly before a proposal.
    pub(crate) fn remind_of_fee_recipients(&self) {
        let is_due = |position: &usize| !self.config.client.is_idle(*position) || self.proposes_soon();
        self.config.client.positions().into_iter().filter(is_due).for_each(|position| self.remind(position));
    }

    /// Resends the fee recipients and the upcoming proposals' preferences to one beacon node, in the background.
    pub(crate) fn remind(&self, position: usize) {
        if let Some(claim) = self.claim(position) {
            // After a failure, the next slot brings another attempt.
            tokio::spawn(async move { claim.send().await.ok() });
        }
    }

    /// Tells a beacon node where the fees of the block in `slot` go, if it may have restarted since it was last told. Without a `source`,
    /// any beacon node may be asked for the block.
    pub(crate) async fn remind_before_block(&self, source: Option<usize>, slot: Slot, key: &GroupKey) {
        let positions = source.map_or_else(|| self.config.client.positions(), |position| vec![position]);
        let preparation = self.known_index(key).zip(self.fee_recipient(key));
        let preparation = preparation
            .map(|(validator_index, fee_recipient)| ProposerPreparation { validator_index, fee_recipient });
        let preferences = self.config.preferences.preferred().latest(slot);

        let remind = async |position: usize| {
            let client = self.config.client.at(position);
            let preparing = OptionFuture::from(
                preparation.as_ref().map(|one| client.offer_preparations(std::slice::from_ref(one))),
            );
            let fork = self.config.spec.fork_at_slot(slot);
            let preferring =
                OptionFuture::from(preferences.map(|one| client.submit_late_preferences(fork, one)));
            tokio::join!(preparing, preferring);
        };
        let doubtful = positions.into_iter().filter(|position| self.may_lack_fees(*position));
        // The block is requested in any case.
        let _ = tokio::time::timeout(LAST_REMINDER_TIMEOUT, join_all(doubtful.map(remind))).await;
    }

    pub(crate) fn preferences_of_next_slots(&self) -> Vec<SignedProposerPreferences> {
        let next = self.next_slots();
        let preferred = self.config.preferences.preferred();
        (next.start().0..=next.end().0).filter_map(|slot| preferred.latest(Slot(slot))).collect()
    }

    pub(crate) fn is_gloas(&self) -> bool {
        let spec = &self.config.spec;
        spec.fork_at(spec.epoch_of(self.current_slot())) >= Fork::Gloas
    }

    fn proposes_soon(&self) -> bool {
        let proposals = self.proposals();
        proposals.range(self.next_slots()).next().is_some()
    }

    fn next_slots(&self) -> RangeInclusive<Slot> {
        let now = self.current_slot().0;
        Slot(now + 1)..=Slot(now + REMINDED_SLOTS)
    }

    /// Returns the fee recipients to send to the beacon nodes as proposer preparations.
    ///
    /// From Gloas on, the list is empty except shortly before a proposal. This is a compromise: some beacon nodes log a warning for every
    /// preparation request, while others still need preparations to build payloads.
    fn preparations(&self) -> Vec<ProposerPreparation> {
        let indices = match self.indices_around_izar() {
            Some(indices) => indices,
            None if self.is_gloas() && !self.proposes_soon() => return Vec::new(),
            None => self.known_indices(),
        };
        let preparation = |(index, key): (&ValidatorIndex, &GroupKey)| {
            let fee_recipient = self.fee_recipient(key)?;
            Some(ProposerPreparation { validator_index: *index, fee_recipient })
        };
        indices.iter().filter_map(preparation).collect()
    }

    /// Returns the builder registrations of pending and active validators.
    ///
    /// Other validators, such as exited ones, are left out. Prysm would forward their registrations to the MEV relays, and a single such
    /// registration makes a relay reject the whole list.
    async fn wanted_registrations(&self) -> Vec<SignedValidatorRegistration> {
        let mut registrations = self.config.registrations.verified().await.unwrap_or_default();
        // If no beacon node returns the validator statuses, a list that may be rejected is better than none.
        if let Some(wanted) = self.pending_or_active().await {
            registrations.retain(|registration| wanted.contains(&GroupKey(registration.message.pubkey)));
        }
        registrations
    }

    /// Repeats this epoch's builder registrations at a beacon node that is back after an outage, at most once.
    fn register_again(&self, position: usize) {
        if self.is_gloas() || !self.take_repeated_registration(position) {
            return;
        }

        let chain = self.clone();
        tokio::spawn(async move {
            let (registrations, client) =
                (chain.wanted_registrations().await, chain.config.client.at(position));
            if !registrations.is_empty() && client.register_validators(&registrations).await.is_ok() {
                chain.config.status.note_degradation(Degradation::Registrations, None);
            }
        });
    }

    pub(crate) async fn register(&self, epoch: Epoch) {
        self.note_registration(epoch);
        let registrations = self.wanted_registrations().await;
        if registrations.is_empty() {
            return self.config.status.note_degradation(Degradation::Registrations, None);
        }
        let response = self.config.client.register_validators(&registrations).await;
        self.config
            .status
            .note_degradation(Degradation::Registrations, response.as_ref().err().map(ToString::to_string));
        match response {
            Ok(()) => self.config.metrics.registered(true),
            Err(error) => {
                self.config.metrics.registered(false);
                tracing::warn!(topic = "bcast", %epoch, %error, "No beacon node accepted the builder registrations");
            }
        }
    }
}
