//! Reports it when a builder or a beacon node refuses the cluster's preferences. The refusal comes up to two epochs before the proposal, so
//! the operator can still fix the cause.

use std::collections::BTreeMap;

use beacon::Problem;
use cluster::builders::Builder;
use cluster::text::shown;
use diagnosis::attempts::{Component, Work};
use diagnosis::forks::Gap;
use diagnosis::observations::ForkTest;
use eth::{BuilderPreferencesEntry, Fork, SignedProposerPreferences, Slot};
use futures::future::join_all;
use parking_lot::Mutex;
use url::Url;

use super::ChainClient;

/// How often builder preferences are sent to a beacon node, once a slot. Only the last refusal counts, since a builder may be restarting.
const ATTEMPTS: usize = 3;

/// A builder's `data`, and the reason for its refusal unless it has accepted.
type Outcome = (Vec<u8>, Option<String>);

/// The last slot whose proposer preferences each beacon node has refused, by its position.
#[derive(Default)]
pub(super) struct Refusals(Mutex<BTreeMap<usize, Slot>>);

impl ChainClient {
    /// Sends the preferences to their builders through every beacon node, and records which builders refuse them.
    pub(super) async fn tell_builders(self, fork: Fork, preferences: Vec<BuilderPreferencesEntry>) {
        let endpoints = self.config.client.endpoints();
        let positions = 0..endpoints.len();
        let outcomes =
            join_all(positions.map(|position| self.tell_builders_at(position, fork, preferences.clone())))
                .await;

        for builder in self.config.builders.direct() {
            let results: Vec<_> = (endpoints.iter().zip(&outcomes))
                .flat_map(|(endpoint, outcomes)| outcomes.iter().map(move |outcome| (endpoint, outcome)))
                .filter(|(_, (data, _))| *data == builder.data)
                .collect();
            if results.is_empty() {
                continue;
            }

            let gap = results.into_iter().find_map(|(endpoint, (_, refusal))| {
                let reason = shown(&without_secrets(refusal.as_ref()?, &builder));
                Some(Gap::BuilderRefusesPreferences(builder.name(), endpoint.clone(), reason))
            });
            let (component, work) =
                (Component::Builder(builder.name()), Work::Message("preferences".to_owned()));
            self.config.status.note_fork_attempt(component, work, self.current_slot(), Vec::from_iter(gap));
        }
    }

    /// Returns no outcome for preferences that the beacon node was unable to pass on.
    async fn tell_builders_at(
        &self,
        position: usize,
        fork: Fork,
        mut pending: Vec<BuilderPreferencesEntry>,
    ) -> Vec<Outcome> {
        let client = self.config.client.at(position);
        let data_of = |entry: &BuilderPreferencesEntry| entry.auth.message.data.to_vec();
        let mut outcomes = Vec::new();

        for attempt in 1..=ATTEMPTS {
            let result = client.submit_builder_preferences(fork, &pending).await.pop();
            let problem = result.and_then(|(_, result)| result.err());
            let now = self.current_slot();

            for (index, entry) in std::mem::take(&mut pending).into_iter().enumerate() {
                let slot = entry.auth.message.slot;
                match problem.as_ref().filter(|problem| problem.concerns(index)) {
                    None => outcomes.push((data_of(&entry), None)),
                    Some(_) if attempt < ATTEMPTS && slot.0 > now.0 + 1 => pending.push(entry),
                    // A builder may refuse a slot that has begun.
                    Some(problem) if slot > now => {
                        outcomes.extend(
                            problem.refusal_of(index).map(|why| (data_of(&entry), Some(why.to_owned()))),
                        );
                    }
                    Some(_) => {}
                }
            }
            if pending.is_empty() {
                break;
            }
            self.quiet_moment().await;
        }
        outcomes
    }

    /// Reports a beacon node's refusal of newly published proposer preferences, until it accepts some or their slots have passed. It
    /// may only have called a duplicate from a peer by another name, and a lost block has a finding of its own.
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
        self.state.refusals.0.lock().insert(position, last_slot);
        let gap = Gap::BeaconNodeRefusesPreferences(name, shown(reason));
        self.config.status.note_fork_gaps(ForkTest::Preferences(position), &[gap]);
    }

    /// Ends the refusals for which `is_over` is true, given the beacon node's position and the last slot that it has refused.
    pub(crate) fn end_preferences_refusals(&self, is_over: impl Fn(usize, Slot) -> bool) {
        let ended: Vec<_> =
            self.state.refusals.0.lock().extract_if(.., |position, slot| is_over(*position, *slot)).collect();
        for (position, _) in ended {
            self.config.status.note_fork_gaps(ForkTest::Preferences(position), &[]);
        }
    }
}

/// A beacon node may quote the builder's URL, and an operator's own URL may have a password or an access key.
fn without_secrets(reason: &str, builder: &Builder) -> String {
    let Ok(url) = builder.url.parse::<Url>() else { return reason.to_owned() };
    let parts = [url.password(), Some(url.username()), url.query(), Some(url.path().trim_matches('/'))];
    let secrets = parts.into_iter().flatten().filter(|secret| !secret.is_empty());
    secrets.fold(reason.to_owned(), |reason, secret| reason.replace(secret, "…"))
}
