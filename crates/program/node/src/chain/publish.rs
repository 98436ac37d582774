//! Publishes signed messages through the beacon nodes, once the operators' partial signatures have been combined into the validator's
//! signature.

use std::sync::Arc;

use beacon::api::IndexedFailure;
use beacon::{Client, Problem};
use diagnosis::attempts::Fault;
use duty::{Assignment, Duty, DutyKind, Input, Publication, XmssPublication as Xmss};
use eth::{SignedVoluntaryExit, Slot};
use retry::{Backoff, Priority, RetryPolicy};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::ChainClient;

/// The backoff after a submission that no beacon node accepted or rejected.
const BACKOFF: Backoff = Backoff::between_ms(250, 4_000);

/// The backoff for resubmitting a signed message that a beacon node has rejected. The message may really be invalid, so the delay grows
/// large, which leaves few attempts.
const REJECTION_BACKOFF: Backoff = Backoff::between_ms(250, 128_000);

impl ChainClient {
    /// Publishes signed messages through the beacon nodes. Retries until each message is accepted or permanently rejected, or until the
    /// deadline `until`. Acceptance by a low-ranked or lagging beacon node does not end the retries, because it might not propagate the
    /// message.
    ///
    /// If only some messages of a batch are accepted, those are reported to the duty engine at once, through `inputs`.
    pub(crate) async fn publish(
        self,
        duty: Duty,
        mut assignments: Vec<Assignment>,
        mut what: Publication,
        until: Instant,
        inputs: mpsc::Sender<Input>,
    ) {
        // Sending fails only when the node stops.
        let report = async |assignments, accepted| {
            drop(inputs.send(Input::Published { duty, assignments, accepted }).await)
        };
        if let Publication::Exit(exit) = what {
            let accepted = self.publish_exit_once(duty, &assignments, exit).await;
            return report(assignments, accepted).await;
        }

        for earlier_rejections in 0.. {
            let rejections = match self.submit_with_retries(duty, &assignments, &what, until).await {
                Ok(()) => Vec::new(),
                Err(beacon::Error::Rejected { failures, .. }) => failures,
                Err(error) => {
                    self.log_unpublished(duty, &what, &error);
                    return report(assignments, false).await;
                }
            };
            let accepted = self.note_accepted(duty, &assignments, &what, &rejections);
            report(accepted, true).await;
            if rejections.is_empty() {
                return;
            }

            let now = Instant::now();
            let again_at =
                now + REJECTION_BACKOFF.after(earlier_rejections, until.saturating_duration_since(now));
            let may_change = |rejection: &&IndexedFailure| !rejection.is_final() && again_at < until;
            let indices: Vec<usize> =
                rejections.iter().filter(may_change).map(|rejection| rejection.index).collect();
            let rest = if indices.is_empty() { None } else { part_of(&what, &indices) };
            let repeated = if rest.is_some() { indices.len() } else { 0 };
            log_rejections(duty, &rejections, repeated, earlier_rejections > 0);
            let Some(rest) = rest else { return };
            what = rest;
            assignments = at_indices(&assignments, &indices);
            tokio::time::sleep_until(again_at).await;
        }
    }

    /// Makes one attempt to publish an exit, and returns true if a beacon node accepted it.
    ///
    /// The chain may reject an exit for weeks. So exits are stored on disk, and a separate task in `exits.rs` resubmits them.
    async fn publish_exit_once(
        &self,
        duty: Duty,
        assignments: &[Assignment],
        exit: SignedVoluntaryExit,
    ) -> bool {
        let mut accepted = false;
        for assignment in assignments {
            accepted |= self.publish_exit(assignment.key, exit).await;
        }
        if accepted {
            self.count_publication(duty);
        }
        accepted
    }

    /// Submits the signed messages, retrying until a beacon node accepts or rejects them, or until the deadline `until`.
    ///
    /// Some beacon nodes might accept the messages without gossiping them: those that are behind the chain head, and those that this node
    /// ranks as a last resort. If only such beacon nodes accept, the retries continue. But the result is then `Ok` even if no retry
    /// succeeds.
    async fn submit_with_retries(
        &self,
        duty: Duty,
        assignments: &[Assignment],
        what: &Publication,
        until: Instant,
    ) -> Result<(), beacon::Error> {
        // The client repeats these at each endpoint.
        if is_block_or_payload(what) {
            return self.submit(duty.slot, assignments, what, until).await;
        }

        let lifetime = until.saturating_duration_since(Instant::now());
        let retried = self.state.submissions.start(RetryPolicy {
            kind: duty.kind.name(),
            priority: Priority::Usual,
            hedge_after: lifetime,
            backoff: BACKOFF,
            lifetime,
        });
        let mut is_in_reserve = false;
        loop {
            let error = match self.submit(duty.slot, assignments, what, until).await {
                outcome @ (Ok(()) | Err(beacon::Error::Rejected { .. })) => {
                    retried.note_response();
                    return outcome;
                }
                Err(error) => error,
            };

            is_in_reserve |= error.is_accepted_in_reserve();
            if !retried.wait_for_next_try(error.retry_after()).await {
                return if is_in_reserve { Ok(()) } else { Err(error) };
            }
            if !self.config.client.are_all_unwell() {
                tracing::warn!(topic = "bcast", %duty, %error, "Failed to publish signatures, retrying");
            }
        }
    }

    /// Records which of a duty's published messages the beacon nodes accepted. Updates the metrics, and starts tracking whether blocks
    /// include those messages.
    ///
    /// `assignments` has one entry per published message. Returns the entries whose index is not listed in `rejections`.
    fn note_accepted(
        &self,
        duty: Duty,
        assignments: &[Assignment],
        what: &Publication,
        rejections: &[IndexedFailure],
    ) -> Vec<Assignment> {
        let refused: Vec<u64> = rejections.iter().map(|rejection| rejection.index as u64).collect();
        let is_accepted = |(index, _): &(u64, &Assignment)| !refused.contains(index);
        let accepted: Vec<Assignment> =
            (0..).zip(assignments).filter(is_accepted).map(|(_, assignment)| *assignment).collect();
        if refused.is_empty() || !accepted.is_empty() {
            self.count_publication(duty);
            self.await_inclusion(duty, what, &refused);
        }
        accepted
    }

    /// Logs a failure to publish. For most messages this is at most a warning, because every peer publishes the same message. For a block
    /// or payload it can be an error, because this node may have the only full copy.
    fn log_unpublished(&self, duty: Duty, what: &Publication, error: &beacon::Error) {
        let is_shared = !is_block_or_payload(what);
        match (is_shared, self.config.client.are_all_unwell()) {
            (true, true) => {
                tracing::debug!(topic = "bcast", %duty, %error, "Not publishing: no healthy beacon node")
            }
            (true, false) => {
                tracing::warn!(topic = "bcast", %duty, %error, "Failed to publish signatures, relying on peers")
            }
            (false, true) => {
                tracing::info!(topic = "bcast", %duty, "No healthy beacon node, relying on peers to publish")
            }
            (false, false) => {
                tracing::error!(topic = "bcast", %duty, %error, "Failed to publish signatures, giving up")
            }
        }
    }

    async fn submit(
        &self,
        slot: Slot,
        assignments: &[Assignment],
        what: &Publication,
        until: Instant,
    ) -> Result<(), beacon::Error> {
        let client = self.config.client.until(until);
        let fork = || self.config.spec.fork_at(self.config.spec.epoch_of(slot));
        match what {
            Publication::Attestations(attestations) => client.submit_attestations(fork(), attestations).await,
            Publication::Block(block) => {
                self.remembering_results(&client, Duty::new(slot, DutyKind::Proposer))
                    .submit_block(block, until)
                    .await
            }
            Publication::Aggregates(aggregates) => client.submit_aggregates(fork(), aggregates).await,
            Publication::SyncMessages(messages) => client.submit_sync_messages(messages).await,
            Publication::Contributions(contributions) => client.submit_contributions(contributions).await,
            Publication::Exit(_) => unreachable!("`publish` sends every exit past its guard in exits.rs"),
            Publication::Payload(payload) => {
                self.remembering_results(&client, Duty::new(slot, DutyKind::Payload))
                    .submit_payload(payload, until)
                    .await
            }
            Publication::PayloadAttestations(votes) => {
                client.submit_payload_attestations(fork(), votes).await
            }
            Publication::ProposerPreferences(preferences) => {
                self.submit_preferences(fork(), assignments, preferences).await
            }
            Publication::Xmss(Xmss::Attestations(all)) => client.submit_attestations(fork(), all).await,
            Publication::Xmss(Xmss::Block(block)) => {
                self.remembering_results(&client, Duty::new(slot, DutyKind::Proposer))
                    .submit_xmss_block(block, until)
                    .await
            }
            Publication::Xmss(Xmss::Payload(payload)) => {
                self.remembering_results(&client, Duty::new(slot, DutyKind::Payload))
                    .submit_xmss_payload(payload, until)
                    .await
            }
            Publication::Xmss(Xmss::PayloadAttestations(votes)) => {
                client.submit_payload_attestations(fork(), votes).await
            }
            Publication::Xmss(Xmss::ProposerPreferences(all)) => {
                self.submit_xmss_preferences(fork(), all).await
            }
            Publication::BuilderRequests(requests) => {
                self.submit_builder_requests(fork(), assignments, requests);
                Ok(())
            }
        }
    }

    /// Returns a copy of `client` that records, for `phalanx status`, whether each beacon node managed to publish the block or payload.
    ///
    /// Peers publish the same block, so the block can reach a faulty beacon node by gossip. The submission as a whole then counts as a
    /// success, although that beacon node's own response was an error. Recording each response keeps the fault visible.
    fn remembering_results(&self, client: &Client, duty: Duty) -> Client {
        let observed = Arc::clone(&self.config.status);
        client.observing_publications(move |position, result| {
            let fault = result.err().map(|problem| match problem {
                Problem::Status { code, .. } => Fault::Publishing { status: Some(*code) },
                _ => Fault::Publishing { status: None },
            });
            observed.update(|state| state.note_publication(duty, position, fault));
        })
    }

    fn count_publication(&self, duty: Duty) {
        self.config.metrics.published(duty, &self.config.spec, self.config.clock.now());
    }
}

/// Returns the signed messages at `indices` in the batch `what`, so that only those are resubmitted. Returns `None` for a block, payload or
/// exit, which is a single message, and for proposer preferences and builder authorisations, which are retried separately.
fn part_of(what: &Publication, indices: &[usize]) -> Option<Publication> {
    match what {
        Publication::Attestations(items) => Some(Publication::Attestations(at_indices(items, indices))),
        Publication::Aggregates(items) => Some(Publication::Aggregates(at_indices(items, indices))),
        Publication::SyncMessages(items) => Some(Publication::SyncMessages(at_indices(items, indices))),
        Publication::Contributions(items) => Some(Publication::Contributions(at_indices(items, indices))),
        Publication::PayloadAttestations(items) => {
            Some(Publication::PayloadAttestations(at_indices(items, indices)))
        }
        Publication::Xmss(Xmss::Attestations(items)) => {
            Some(Publication::Xmss(Xmss::Attestations(at_indices(items, indices))))
        }
        Publication::Xmss(Xmss::PayloadAttestations(items)) => {
            Some(Publication::Xmss(Xmss::PayloadAttestations(at_indices(items, indices))))
        }
        Publication::Block(_)
        | Publication::Xmss(_)
        | Publication::Payload(_)
        | Publication::Exit(_)
        | Publication::ProposerPreferences(_)
        | Publication::BuilderRequests(_) => None,
    }
}

fn is_block_or_payload(what: &Publication) -> bool {
    matches!(
        what,
        Publication::Block(_)
            | Publication::Payload(_)
            | Publication::Xmss(Xmss::Block(_) | Xmss::Payload(_))
    )
}

/// Returns the items at `indices`. The indices come from a beacon node, so any that are out of range are skipped.
fn at_indices<T: Clone>(items: &[T], indices: &[usize]) -> Vec<T> {
    indices.iter().filter_map(|index| items.get(*index)).cloned().collect()
}

/// Logs that a beacon node rejected signatures. `repeated` is how many of them will be resubmitted, and `was_repeated` means that this
/// attempt was already a resubmission. Only the first and the final rejection are logged.
fn log_rejections(duty: Duty, rejections: &[IndexedFailure], repeated: usize, was_repeated: bool) {
    let refused = rejections.len();
    let error = rejections.first().map_or("", |rejection| rejection.message.as_str());
    if repeated < refused {
        tracing::error!(topic = "bcast", %duty, refused, error, "Beacon node rejected signatures");
    } else if !was_repeated {
        tracing::warn!(topic = "bcast", %duty, refused, error, "Beacon node rejected signatures, retrying");
    }
}
