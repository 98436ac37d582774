//! Reports it when a builder or a beacon node refuses the cluster's preferences. The refusal comes up to two epochs before the proposal, so
//! the operator can still fix the cause.

use std::collections::BTreeMap;

use beacon::Problem;
use beacon::client::Acknowledgements;
use cluster::builders::Builder;
use cluster::text::shown;
use diagnosis::forks::Gap;
use diagnosis::observations::ForkTest;
use eth::{BuilderPreferencesEntry, Fork, SignedProposerPreferences, Slot};
use parking_lot::Mutex;
use url::Url;

use super::ChainClient;

/// A refusal counts from this attempt on, since a builder may be restarting.
const TOLERATED_ATTEMPTS: u64 = 3;

/// The slots between later attempts.
const RETRY_SLOTS: u64 = 4;

/// A shorter part of a URL is no secret, and could be part of an ordinary word.
const SHORTEST_SECRET: usize = 6;

/// The gaps that concern only some proposals, each with the last of their slots.
#[derive(Default)]
pub(super) struct PassingGaps(Mutex<BTreeMap<ForkTest, Slot>>);

impl ChainClient {
    /// Sends the preferences to their builders through every beacon node. Repeats those that none has passed on, until their proposals.
    pub(super) async fn tell_builders(self, fork: Fork, mut pending: Vec<BuilderPreferencesEntry>) {
        for attempt in 1.. {
            let responses = self.config.client.submit_builder_preferences(fork, &pending).await;
            let now = self.current_slot();

            for (index, entry) in std::mem::take(&mut pending).into_iter().enumerate() {
                let is_accepted = |(_, response): &(String, Result<(), Problem>)| {
                    response.as_ref().err().is_none_or(|problem| !problem.concerns(index))
                };
                if responses.iter().any(is_accepted) {
                    self.note_builders_response(&entry, None);
                    continue;
                }

                // A builder may refuse a slot that has begun.
                let slot = entry.auth.message.slot;
                let is_last_chance = slot.0 == now.0 + 1;
                if slot > now
                    && let Some(refusal) = refusal_of(index, &responses)
                    && (is_last_chance || (attempt >= TOLERATED_ATTEMPTS && !is_unavailable(refusal.1)))
                {
                    self.note_builders_response(&entry, Some(refusal));
                }
                if slot.0 > now.0 + 1 {
                    pending.push(entry);
                }
            }

            let Some(soonest) = pending.iter().map(|entry| entry.auth.message.slot).min() else { return };
            let delay = if attempt < TOLERATED_ATTEMPTS { 1 } else { RETRY_SLOTS };
            let next = (now.0 + delay).min(soonest.0 - 1);
            while self.quiet_moment().await.0 < next {}
        }
    }

    /// `refusal` has the beacon node's name and the reason.
    fn note_builders_response(&self, entry: &BuilderPreferencesEntry, refusal: Option<(&str, &str)>) {
        let builders = self.config.builders.direct();
        let Some(builder) = builders.iter().find(|builder| *builder.data == *entry.auth.message.data) else {
            return;
        };

        let gap = refusal.map(|(endpoint, reason)| {
            Gap::BuilderRefusesPreferences(
                builder.name(),
                endpoint.to_owned(),
                without_secrets(reason, &builders),
            )
        });
        let (component, work) = diagnosis::attempts::builder_preferences(builder.name());
        self.config.status.note_fork_attempt(component, work, self.current_slot(), Vec::from_iter(gap));
    }

    /// Reports a beacon node's refusal of newly published proposer preferences, until it accepts some or their slots have passed. It may
    /// only have called a duplicate from a peer by another name, and a lost block has a finding of its own.
    pub(crate) fn note_preferences_refusal(
        &self,
        position: usize,
        preferences: &[SignedProposerPreferences],
        problem: &Problem,
    ) {
        let refused = preferences.iter().enumerate();
        let refused =
            refused.filter_map(|(index, one)| Some((one.message.proposal_slot, problem.refusal_of(index)?)));
        let Some((last_slot, reason)) = refused.max() else { return };

        let name = self.config.client.endpoints().swap_remove(position);
        let gap = Gap::BeaconNodeRefusesPreferences(name, without_secrets(reason, &[]));
        self.note_passing_gap(ForkTest::Preferences(position), gap, last_slot);
    }

    /// Reports a gap that concerns the proposals up to `last_slot`.
    pub(crate) fn note_passing_gap(&self, test: ForkTest, gap: Gap, last_slot: Slot) {
        self.state.passing_gaps.0.lock().insert(test, last_slot);
        self.config.status.note_fork_gaps(test, &[gap]);
    }

    pub(crate) fn end_passing_gaps(&self, is_over: impl Fn(ForkTest, Slot) -> bool) {
        let ended: Vec<_> =
            self.state.passing_gaps.0.lock().extract_if(.., |test, slot| is_over(*test, *slot)).collect();
        for (test, _) in ended {
            self.config.status.note_fork_gaps(test, &[]);
        }
    }
}

/// Returns the first beacon node that has refused the item at `index`, and its reason.
fn refusal_of(index: usize, responses: &Acknowledgements) -> Option<(&str, &str)> {
    responses.iter().find_map(|(endpoint, response)| {
        let reason = response.as_ref().err()?.refusal_of(index)?;
        // This is how Lighthouse says that it lacks the route.
        (!reason.contains("Unsupported endpoint")).then_some((endpoint.as_str(), reason))
    })
}

/// Whether the beacon node quotes a server error. Lodestar's builder responds with 503 until the fork has passed and its deposit is final.
fn is_unavailable(reason: &str) -> bool {
    reason.contains("status 5")
}

/// Prepares a reason for an alert. It may quote any builder's URL, and an operator's own URL may have a password or an access key.
fn without_secrets(reason: &str, builders: &[Builder]) -> String {
    let is_url = |word: &str| word.contains("://") || word.contains(['@', '?']);
    let words: Vec<&str> =
        reason.split_whitespace().map(|word| if is_url(word) { "…" } else { word }).collect();

    let mut reason = words.join(" ");
    for url in builders.iter().filter_map(|builder| builder.url.parse::<Url>().ok()) {
        let parts =
            [url.username(), url.password().unwrap_or_default(), url.path(), url.query().unwrap_or_default()];
        for secret in parts.iter().flat_map(|part| part.split(['/', '&', '='])) {
            if secret.len() >= SHORTEST_SECRET {
                reason = reason.replace(secret, "…");
            }
        }
    }
    shown(&reason)
}
