//! Keeps the validators' lifecycle stages up to date, and logs each change.
//!
//! It reuses the responses that `validators.rs` fetches anyway. The chain's queues are read only while a validator is waiting in one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::{GroupKey, Lock, utc_time};
use diagnosis::exits::OpenExit;
use diagnosis::validator_status::{Stage, ValidatorSummary};
use eth::Epoch;
use staking::validator_status::{Facts, summaries};
use store::clock::unix_now;

use super::ChainClient;
use super::pace::{Effort, Pace};
use super::sync_positions::next_period;

/// The chain's deposit queue is read less often the longer it is. The interval between reads is one epoch, plus one more for each multiple
/// of this many queued deposits, up to `MAX_READ_INTERVAL`.
const DEPOSITS_PER_EXTRA_EPOCH: usize = 4_000;

/// The maximum interval between reads of one of the chain's queues, such as the pending deposits. In epochs, and about an hour.
const MAX_READ_INTERVAL: u64 = 10;

/// The maximum number of validators listed in one log line.
const NAMED: usize = 3;

/// When to next fetch two of the chain's queues from the beacon node.
///
/// The `deposits` field is the epoch for the pending deposits. The `departures` field is the epoch for the pending consolidations, which
/// show whether an exiting validator is being merged into another.
#[derive(Default)]
struct Due {
    deposits: Epoch,
    departures: Epoch,
    /// How many of the cluster's validators were exiting or awaiting withdrawal at the last check.
    ///
    /// If the number rises, the node fetches the pending consolidations ahead of schedule, to learn whether a validator is leaving because
    /// of a consolidation.
    leaving: usize,
}

impl ChainClient {
    /// Tracks each validator's lifecycle stage, such as activating, active or exited, until the task is aborted. Logs the changes, and
    /// updates the data that `phalanx status` shows.
    pub(crate) async fn watch_validators(self, lock: Arc<Lock>) {
        let status = &self.config.status;
        let slot = Duration::from_millis(self.config.spec.slot_duration_ms);
        let mut each_slot = self.config.clock.on_heartbeats(slot, &self.config.spec);
        let mut facts = Facts::new((*self.config.spec).clone(), BTreeMap::new(), unix_now());
        let mut due = Due::default();
        let mut log = Log::default();
        let mut is_known = false;
        let mut pace = Pace::new(self.clone()).with_max_backoff(MAX_READ_INTERVAL);
        let mut responses = self.state.validator_query.responses();
        responses.mark_changed();
        loop {
            let has_ended = tokio::select! {
                biased;
                _ = responses.changed() => true,
                _ = each_slot.tick() => false,
            };
            let has_response = has_ended && *responses.borrow();
            facts.now = unix_now();
            if has_response {
                facts.validators.append(&mut self.state.validator_query.listed());
                self.read_queues(&lock, &mut facts, &mut due, &mut pace).await;
                is_known = true;
            }
            log.report_exits(status.read(|state| state.exits.all()), lock.definition.threshold);
            if !is_known {
                continue;
            }
            // The summaries can change without a new response, when an epoch that the chain has scheduled arrives or a fee recipient
            // changes.
            let latest = self.summaries(&lock, &facts);
            if latest != *status.read(|state| Arc::clone(&state.validators)) {
                log.report_stages(&latest);
                status.update(|state| {
                    state.exits.forget(|key| log.stages.get(key).is_some_and(|stage| *stage > Stage::Active));
                    state.validators = Arc::new(latest);
                });
            }
        }
    }

    /// If all of the cluster's validators are exiting or have exited, notes in the node's status whether one of them is in the next
    /// period's sync committee.
    ///
    /// A committee is chosen a day before it serves, and its members have duties even after they exit. Without this warning, the operators
    /// would shut down their nodes too early.
    pub(super) async fn show_sync_membership_after_exits(self) {
        if !self.state.validator_query.are_all_leaving() {
            return;
        }
        let spec = &self.config.spec;
        let next = next_period(spec.epoch_of(self.current_slot()), spec);
        let indices = self.known_indices();
        let validators: Vec<_> = indices.keys().copied().collect();
        match self.config.client.sync_duties(next, &validators).await {
            Ok(members) => {
                if members.iter().any(|member| indices.contains_key(&member.validator_index)) {
                    self.config
                        .status
                        .update(|state| state.sync_membership_end = Some(next_period(next, spec)));
                }
            }
            Err(error) => {
                tracing::debug!(topic = "sched", %error, "Next sync committee is not known yet for exiting validators");
            }
        }
    }

    fn summaries(&self, lock: &Lock, facts: &Facts) -> Vec<ValidatorSummary> {
        summaries(lock, facts, |key| self.fee_recipient(key).unwrap_or_default())
    }

    async fn read_queues(&self, lock: &Lock, facts: &mut Facts, due: &mut Due, pace: &mut Pace) {
        let client = &self.config.client;
        let epoch = facts.epoch();
        let summaries = self.summaries(lock, facts);
        let is_waiting = |summary: &ValidatorSummary| summary.stage <= Stage::Queued || summary.queued > 0;
        let needs_deposits = epoch >= due.deposits && summaries.iter().any(is_waiting);
        let leaving = summaries
            .iter()
            .filter(|summary| summary.stage > Stage::Active && summary.stage != Stage::Withdrawn)
            .count();
        let needs_departures = leaving > due.leaving || (leaving > 0 && epoch >= due.departures);
        due.leaving = leaving;
        if !needs_deposits && !needs_departures {
            return;
        }
        let read = async {
            facts.read_pace(client).await;
            if needs_deposits && facts.has_fresh_head(client).await {
                let length = facts.read_deposits(client, lock).await;
                let delay =
                    length.map_or(MAX_READ_INTERVAL, |length| 1 + (length / DEPOSITS_PER_EXTRA_EPOCH) as u64);
                due.deposits = Epoch(epoch.0 + delay.min(MAX_READ_INTERVAL));
            }
            if needs_departures {
                facts.read_consolidations(client).await;
                due.departures = Epoch(epoch.0 + MAX_READ_INTERVAL);
            }
        };
        if let Err(why) = pace.request(Effort::State(epoch), read).await {
            facts.problems.push(why.to_string());
        }
        for problem in facts.problems.drain(..) {
            tracing::debug!(topic = "sched", problem, "Failed to fetch validator status or queue times");
        }
    }
}

/// What was last logged about each validator, so that only changes are logged: its lifecycle stage (such as active or exited), and which
/// operators have signed its pending voluntary exit.
#[derive(Default)]
struct Log {
    stages: BTreeMap<GroupKey, Stage>,
    exits: BTreeMap<GroupKey, OpenExit>,
}

impl Log {
    /// Returns the validators whose stage has changed since it was last logged, grouped by the new stage and by whether they are being
    /// consolidated.
    fn changes<'a>(
        &mut self,
        summaries: &'a [ValidatorSummary],
    ) -> BTreeMap<(Stage, bool), Vec<&'a ValidatorSummary>> {
        let mut changes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for summary in summaries.iter().filter(|summary| summary.stage != Stage::Unknown) {
            if self.stages.insert(summary.key, summary.stage) != Some(summary.stage) {
                changes
                    .entry((summary.stage, summary.consolidates_into.is_some()))
                    .or_default()
                    .push(summary);
            }
        }
        changes
    }

    fn report_stages(&mut self, summaries: &[ValidatorSummary]) {
        for ((stage, is_consolidated), changed) in self.changes(summaries) {
            let name = |summary: &&ValidatorSummary| {
                summary.index.map_or_else(|| summary.key.to_string(), |index| index.to_string())
            };
            let first = changed.iter().take(NAMED).map(name).collect::<Vec<_>>().join(" ");
            let next = changed.iter().filter_map(|summary| summary.next).max_by_key(|next| next.time);
            tracing::info!(
                topic = "sched",
                stage = stage.name(),
                validators = changed.len(),
                first,
                next = next.map(|next| next.stage.name()),
                expected = next.and_then(|next| next.time).map(utc_time),
                "{}",
                describe_stage(stage, is_consolidated)
            );
        }
    }

    /// Logs which operators have signed exits, with one line for all validators that have the same signers.
    fn report_exits(&mut self, open: BTreeMap<GroupKey, OpenExit>, threshold: u64) {
        let mut changes: BTreeMap<&OpenExit, Vec<&GroupKey>> = BTreeMap::new();
        for (key, exit) in open.iter().filter(|(_, exit)| !exit.signers.is_empty()) {
            if self.exits.get(key).is_none_or(|reported| reported.signers != exit.signers) {
                changes.entry(exit).or_default().push(key);
            }
        }
        for (exit, keys) in changes {
            let validators = keys.len();
            let first = keys[0].to_string();
            let signed_by = exit.signers_text(&cluster::Roster::default());
            if exit.is_split(threshold) {
                tracing::warn!(
                    topic = "exit",
                    validators,
                    first,
                    signed_by,
                    needed = threshold,
                    help = "sign again with the same --exit-epoch",
                    "Operators signed an exit for different epochs, so the signatures cannot be combined"
                );
            } else {
                tracing::info!(
                    topic = "exit",
                    validators,
                    first,
                    signed_by,
                    needed = threshold,
                    "Exit signatures received"
                );
            }
        }
        self.exits = open;
    }
}

fn describe_stage(stage: Stage, is_consolidated: bool) -> &'static str {
    match stage {
        Stage::Unknown => "Validator status unknown",
        Stage::Unpaid => "Validators awaiting deposit, see `phalanx deposit check`",
        Stage::Underpaid => "Validators underfunded, see `phalanx deposit check`",
        Stage::Queued => "Deposits queued on chain",
        Stage::Activating => "Validators awaiting activation",
        Stage::Active => "Validators active",
        Stage::Exiting if is_consolidated => {
            "Validators consolidating; keep the node running until they have exited and left any sync committee"
        }
        Stage::Exiting => {
            "Validators exiting; keep the node running until they have exited and left any sync committee"
        }
        Stage::Slashed => "Validators slashed, remaining stake awaiting withdrawal",
        Stage::Exited if is_consolidated => "Validators exited, stake awaiting consolidation",
        Stage::Exited => "Validators exited, stake awaiting withdrawal",
        Stage::Withdrawn => "Validator stake fully withdrawn or consolidated",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validators_that_change_together_share_a_line_and_an_unknown_stage_is_no_change() {
        let lock = fixtures::cluster().lock;
        let facts = Facts::new(fixtures::spec(), BTreeMap::new(), 0);
        let mut log = Log::default();
        let mut lines = |stages: [Stage; 3]| {
            let all = summaries(&lock, &facts, |_| eth::Address::default()).into_iter().zip(stages);
            let all: Vec<ValidatorSummary> =
                all.map(|(summary, stage)| ValidatorSummary { stage, ..summary }).collect();
            log.changes(&all)
                .into_iter()
                .map(|((stage, _), changed)| (stage, changed.len()))
                .collect::<Vec<_>>()
        };
        assert_eq!(lines([Stage::Queued; 3]), [(Stage::Queued, 3)]);
        assert_eq!(lines([Stage::Unknown; 3]), []);
        assert_eq!(lines([Stage::Activating, Stage::Queued, Stage::Activating]), [(Stage::Activating, 2)]);
    }
}
