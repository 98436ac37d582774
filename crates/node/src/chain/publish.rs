//! Publishes complete signatures through the beacon nodes.

use std::time::Duration;

use duty::{Duty, Input, Publication, Seat};
use eth::Slot;
use https::Backoff;
use telemetry::exits::Outcome;
use tokio::time::Instant;

use super::ChainClient;

/// The pause after the first failed attempt. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(4);

impl ChainClient {
    /// Publishes until a preferred beacon node accepts the signatures or refuses some of them, or until they are useless.
    pub(crate) async fn publish(
        self,
        duty: Duty,
        seats: Vec<Seat>,
        what: Publication,
        until: Instant,
    ) -> Input {
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
        let is_exit = matches!(what, Publication::Exit(_));
        let mut is_in_reserve = false;
        loop {
            match self.submit(duty.slot, &seats, &what, until).await {
                Ok(()) => break,
                Err(ref error @ beacon::Error::Rejected { ref failures, request }) => {
                    let refused: Vec<u64> = failures.iter().map(|failure| failure.index as u64).collect();
                    tracing::error!(topic = "bcast", %duty, request, %error, "the beacon node refused signatures");
                    let accepted =
                        |(index, seat): (usize, Seat)| (!refused.contains(&(index as u64))).then_some(seat);
                    let seats: Vec<_> = seats.into_iter().enumerate().filter_map(accepted).collect();
                    if !seats.is_empty() {
                        self.count(duty);
                        self.await_inclusion(duty, &what, &refused);
                    }
                    return Input::Published { duty, seats, accepted: true };
                }
                Err(error) => {
                    let left = until.saturating_duration_since(Instant::now());
                    let asked = error.pause(backoff.pause(), left);
                    is_in_reserve |= error.is_accepted_in_reserve();
                    if asked >= left && is_in_reserve {
                        break;
                    }
                    // An exit never expires, so a refusal has to end the attempts.
                    if asked >= left || is_exit && error.is_refusal() {
                        tracing::error!(topic = "bcast", %duty, %error, "cannot publish signatures; giving up");
                        self.note_exit(&what, &seats, Outcome::Refused);
                        return Input::Published { duty, seats, accepted: false };
                    }
                    self.note_exit(&what, &seats, Outcome::Waiting);
                    if !self.config.client.are_all_unwell() {
                        tracing::warn!(topic = "bcast", %duty, %error, "cannot publish signatures yet; trying again");
                    }
                    tokio::time::sleep(asked).await;
                }
            }
        }
        self.count(duty);
        self.await_inclusion(duty, &what, &[]);
        self.note_exit(&what, &seats, Outcome::Published);
        Input::Published { duty, seats, accepted: true }
    }

    /// Tells the operator what became of a complete exit, once for each outcome.
    fn note_exit(&self, what: &Publication, seats: &[Seat], outcome: Outcome) {
        let (Publication::Exit(exit), [seat]) = (what, seats) else { return };
        if self.config.status.exits.set_outcome(seat.key, outcome) == Some(outcome) {
            return;
        }
        let validator = exit.message.validator_index.0;
        match outcome {
            Outcome::Published => tracing::info!(
                topic = "exit",
                validator,
                "the exit is published; keep the node running until `phalanx validators` shows that the validator has exited"
            ),
            Outcome::Waiting => tracing::warn!(
                topic = "exit",
                validator,
                "the exit is complete, and waits until a beacon node takes it; a partial withdrawal that is not paid yet holds it up"
            ),
            Outcome::Refused => tracing::error!(
                topic = "exit",
                validator,
                "the beacon nodes have refused the exit; when the cause is gone, the operators sign it again for another epoch"
            ),
        }
    }

    async fn submit(
        &self,
        slot: Slot,
        seats: &[Seat],
        what: &Publication,
        until: Instant,
    ) -> Result<(), beacon::Error> {
        let client = &self.config.client;
        let fork = || self.config.spec.fork_at(self.config.spec.epoch_of(slot));
        match what {
            Publication::Attestations(attestations) => client.submit_attestations(fork(), attestations).await,
            Publication::Block(block) => client.submit_block(block, until).await,
            Publication::Aggregates(aggregates) => client.submit_aggregates(fork(), aggregates).await,
            Publication::SyncMessages(messages) => client.submit_sync_messages(messages).await,
            Publication::Contributions(contributions) => client.submit_contributions(contributions).await,
            Publication::Exit(exit) => client.submit_exit(exit).await,
            Publication::Payload(payload) => client.submit_payload(payload, until).await,
            Publication::PayloadAttestations(votes) => {
                client.submit_payload_attestations(fork(), votes).await
            }
            Publication::ProposerPreferences(preferences) => {
                self.submit_preferences(fork(), seats, preferences).await
            }
            Publication::BuilderRequests(requests) => {
                self.submit_builder_requests(fork(), seats, requests).await;
                Ok(())
            }
        }
    }

    fn count(&self, duty: Duty) {
        self.config.metrics.published(duty, &self.config.spec, self.config.clock.now());
    }
}
