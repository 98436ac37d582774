//! Publishes complete signatures through the beacon nodes.

use std::time::Duration;

use duty::{Duty, Input, Publication, Seat};
use eth::Slot;
use https::Backoff;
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
        // An exit never expires, so `exits.rs` makes all further attempts.
        if let Publication::Exit(exit) = what {
            let mut accepted = false;
            for seat in &seats {
                accepted |= self.publish_exit(seat.key, exit).await;
            }
            if accepted {
                self.count(duty);
            }
            return Input::Published { duty, seats, accepted };
        }
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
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
                    if asked >= left {
                        self.log_unpublished(duty, &what, &error);
                        return Input::Published { duty, seats, accepted: false };
                    }
                    if !self.config.client.are_all_unwell() {
                        tracing::warn!(topic = "bcast", %duty, %error, "cannot publish signatures yet; trying again");
                    }
                    tokio::time::sleep(asked).await;
                }
            }
        }
        self.count(duty);
        self.await_inclusion(duty, &what, &[]);
        Input::Published { duty, seats, accepted: true }
    }

    /// Each node publishes, so a failure here is an error only for what the peers may lack.
    fn log_unpublished(&self, duty: Duty, what: &Publication, error: &beacon::Error) {
        let is_shared = !matches!(what, Publication::Block(_) | Publication::Payload(_));
        match (is_shared, self.config.client.are_all_unwell()) {
            (true, true) => {
                tracing::debug!(topic = "bcast", %duty, %error, "no beacon node is healthy, so this node publishes nothing")
            }
            (true, false) => {
                tracing::warn!(topic = "bcast", %duty, %error, "cannot publish signatures; that is left to the peers")
            }
            (false, true) => {
                tracing::info!(topic = "bcast", %duty, "no beacon node is healthy, so only a peer can publish this")
            }
            (false, false) => {
                tracing::error!(topic = "bcast", %duty, %error, "cannot publish signatures; giving up")
            }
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
            Publication::Exit(_) => unreachable!("`publish` sends every exit past its guard in exits.rs"),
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
