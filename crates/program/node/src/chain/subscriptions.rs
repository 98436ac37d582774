//! Keeps every beacon node subscribed to the subnets of the cluster's validators.
//!
//! A beacon node holds subscriptions in memory only, and no request shows whether it still has them. So the node remembers what
//! each endpoint has accepted, and sends it again whenever the endpoint may have lost it.

use std::collections::{BTreeMap, BTreeSet};

use beacon::Problem;
use beacon::api::{Validator, ValidatorStatus};
use beacon::client::Subscription;
use duty::ProposerSlot;
use eth::{AttesterDuty, Epoch, Slot, Spec, SyncDuty, ValidatorIndex};
use futures::future::join_all;
use parking_lot::Mutex;

use super::ChainClient;
use super::sync_positions::{SyncPositions, next_period};

/// How many epochs before its period the next sync committee is subscribed, so that beacon nodes have time to find peers in its subnets.
const SYNC_EPOCHS_AHEAD: u64 = 4;

/// How many slots before a proposal the proposer's subnet subscription is resent. From Gloas on, Prysm prepares payloads only for
/// validators that it knows from a subscription.
const PROPOSAL_SLOTS_AHEAD: u64 = 2;

/// The attestation and sync committee subnet subscriptions that the beacon nodes should have, and the upcoming proposers that they should
/// prepare for.
#[derive(Default)]
pub(super) struct Wanted {
    subscriptions: BTreeSet<Subscription>,
    proposers: BTreeMap<Slot, ValidatorIndex>,
    /// Validators that have exited or are slashed. They keep their sync committee positions, but Prysm rejects any subscription list that
    /// contains one. So their subscriptions are sent in a separate batch.
    exited: BTreeSet<ValidatorIndex>,
    /// How many times each beacon node's event stream has been opened, keyed by the beacon node's index in the configured list. A higher
    /// count means that the beacon node may have restarted, and needs its subnet subscriptions again.
    connections: BTreeMap<usize, u64>,
}

/// Subscriptions that are sent together. A beacon node accepts or refuses a request as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Batch {
    Attesters { epoch: Epoch, are_aggregators: bool },
    SyncMembers { until_epoch: Epoch, have_exited: bool },
}

#[derive(Default)]
struct Sent {
    position: usize,
    accepted: BTreeSet<Subscription>,
    /// The subscriptions that the endpoint has not accepted in this slot.
    failed: BTreeSet<Subscription>,
    connections: u64,
    recoveries: u64,
    slot: Slot,
}

impl Wanted {
    /// Sets an epoch's attester subscriptions, replacing any from before a reorg.
    fn set_attesters(&mut self, epoch: Epoch, duties: &[AttesterDuty], spec: &Spec) {
        self.subscriptions.retain(|each| {
            !matches!(each, Subscription::Attester { slot, is_aggregator: false, .. } if spec.epoch_of(*slot) == epoch)
        });
        let of_epoch = duties.iter().filter(|duty| spec.epoch_of(duty.slot) == epoch);
        self.subscriptions.extend(of_epoch.map(|duty| attester(duty, false)));
    }

    /// Sets the subscriptions for the sync committee whose period ends just before epoch `until`.
    fn set_sync_members(&mut self, until: Epoch, members: impl Iterator<Item = SyncDuty>) {
        self.subscriptions.retain(
            |each| !matches!(each, Subscription::SyncMember { until_epoch, .. } if *until_epoch == until),
        );
        self.subscriptions.extend(members.map(|member| Subscription::SyncMember {
            until_epoch: until,
            validator_index: member.validator_index,
            sync_committee_indices: member.validator_sync_committee_indices,
        }));
    }

    /// Records which of `validators` have exited or are slashed. Their sync committee subscriptions are sent in a separate batch, because
    /// Prysm rejects any batch that contains one.
    ///
    /// Statuses arrive once per epoch, so a validator that exits in the next epoch already counts as exited.
    pub(super) fn set_statuses(&mut self, validators: &[Validator], now: Epoch) {
        let has_exited = |validator: &&Validator| {
            let leaves_now =
                validator.details.exit_epoch.is_some_and(|exit| exit.0 <= now.0.saturating_add(1));
            leaves_now
                || !matches!(
                    validator.status,
                    ValidatorStatus::ActiveOngoing | ValidatorStatus::ActiveExiting
                )
        };
        self.exited = validators.iter().filter(has_exited).map(|validator| validator.index).collect();
    }

    /// Records that a beacon node's event stream was opened or reopened. `position` is the beacon node's index in the configured list.
    ///
    /// The beacon node may have restarted and lost its subnet subscriptions, so this call causes them to be resent.
    pub(super) fn connected(&mut self, position: usize) {
        *self.connections.entry(position).or_default() += 1;
    }

    /// Returns how many times the event stream of the beacon node with index `position` has been opened. If the count has risen, the beacon
    /// node may have restarted and lost its subnet subscriptions.
    pub(super) fn connections(&self, position: usize) -> u64 {
        self.connections.get(&position).copied().unwrap_or(0)
    }

    fn drop_past(&mut self, now: Slot, spec: &Spec) {
        self.proposers.retain(|slot, _| *slot > now);
        self.subscriptions.retain(|each| match each {
            Subscription::Attester { slot, .. } => *slot >= now,
            Subscription::SyncMember { until_epoch, .. } => *until_epoch > spec.epoch_of(now),
        });
    }

    fn batch_of(&self, subscription: &Subscription, spec: &Spec) -> Batch {
        match *subscription {
            Subscription::Attester { slot, is_aggregator, .. } => {
                Batch::Attesters { epoch: spec.epoch_of(slot), are_aggregators: is_aggregator }
            }
            Subscription::SyncMember { until_epoch, validator_index, .. } => {
                Batch::SyncMembers { until_epoch, have_exited: self.exited.contains(&validator_index) }
            }
        }
    }
}

impl Batch {
    /// Whether the error is expected for this batch. Some beacon nodes always respond with HTTP 400 to sync committee subscriptions for
    /// exited validators.
    fn is_expected(self, problem: &Problem) -> bool {
        matches!(self, Batch::SyncMembers { have_exited: true, .. })
            && matches!(problem, Problem::Status { code: 400, .. })
    }
}

impl Sent {
    /// Returns the subscriptions to send to the endpoint now, grouped into batches.
    fn due(&mut self, wanted: &Wanted, spec: &Spec) -> BTreeMap<Batch, Vec<Subscription>> {
        let connections = wanted.connections(self.position);
        if self.connections != connections {
            self.connections = connections;
            self.accepted.clear();
            self.failed.clear();
        }
        let mut batches: BTreeMap<Batch, Vec<Subscription>> = BTreeMap::new();
        for each in wanted.subscriptions.difference(&self.accepted).filter(|each| !self.failed.contains(each))
        {
            batches.entry(wanted.batch_of(each, spec)).or_default().push(each.clone());
        }
        batches
    }

    /// Marks a batch's subscriptions as accepted or failed, according to the endpoint's response.
    fn on_response(
        &mut self,
        batch: Batch,
        subscriptions: Vec<Subscription>,
        response: &Result<(), Problem>,
    ) {
        match response {
            Err(problem) if !batch.is_expected(problem) => {
                if matches!(problem, Problem::Unreachable(_) | Problem::Broke(_)) {
                    // It may be restarting.
                    self.failed.append(&mut self.accepted);
                }
                self.failed.extend(subscriptions);
            }
            _ => self.accepted.extend(subscriptions),
        }
    }

    /// Records how many times the endpoint has come back after a failure. If the count has changed, the beacon node may have restarted and
    /// lost its subscriptions, so all of them are resent.
    fn note_recoveries(&mut self, recoveries: u64) {
        if self.recoveries != recoveries {
            self.recoveries = recoveries;
            self.accepted.clear();
        }
    }

    /// Marks the subnet subscriptions that should be sent to this beacon node again. Call this once per slot. It marks:
    ///
    /// - Subscriptions that failed.
    /// - The attestation subscriptions of validators that propose soon. From Gloas on, Prysm prepares payloads only for validators that it
    ///   knows from a subscription.
    /// - All sync committee subscriptions, once per epoch. A beacon node loses them when it restarts. This node can miss the restart if it
    ///   does not read that beacon node's event stream.
    fn renew(&mut self, wanted: &Wanted, now: Slot, spec: &Spec) {
        let is_new_epoch = spec.epoch_of(self.slot) != spec.epoch_of(now);
        self.slot = now;
        let soon = wanted.proposers.range(Slot(now.0 + 1)..=Slot(now.0 + PROPOSAL_SLOTS_AHEAD));
        let proposers: BTreeSet<ValidatorIndex> = soon.map(|(_, validator)| *validator).collect();
        let is_due = |each: &Subscription| match each {
            Subscription::Attester { .. } => proposers.contains(&each.validator()),
            Subscription::SyncMember { .. } => is_new_epoch,
        };
        self.accepted.retain(|each| wanted.subscriptions.contains(each) && !is_due(each));
        self.failed.clear();
    }
}

#[derive(Default)]
pub(super) struct Subscriptions {
    wanted: tokio::sync::watch::Sender<Wanted>,
    sync_positions: Mutex<SyncPositions>,
}

impl ChainClient {
    /// Subscribes the beacon nodes to the attestation subnets of these aggregators' committees, so that they collect the attestations to
    /// aggregate.
    pub(crate) fn subscribe_aggregators(&self, aggregators: &[AttesterDuty]) {
        self.update_wanted(|wanted| {
            wanted.subscriptions.extend(aggregators.iter().map(|duty| attester(duty, true)))
        });
    }

    /// Subscribes the beacon nodes to the attestation subnets needed for `duties`, the attester duties of `epoch`.
    pub(super) fn subscribe_attesters(&self, epoch: Epoch, duties: &[AttesterDuty]) {
        self.update_wanted(|wanted| wanted.set_attesters(epoch, duties, &self.config.spec));
    }

    /// Schedules each proposer's attestation subnet subscriptions to be resent just before its proposal.
    ///
    /// From Gloas on, Prysm prepares payloads only for validators that it knows from a subscription. No request shows whether a beacon node
    /// still has an earlier subscription, so the subscription is sent again to be sure.
    pub(super) fn subscribe_proposers(&self, proposers: &[ProposerSlot]) {
        self.update_wanted(|wanted| {
            wanted.proposers.extend(proposers.iter().map(|each| (each.slot, each.validator)))
        });
    }

    /// Subscribes the cluster's members of an epoch's sync committee to their subnets, and returns those members.
    ///
    /// A beacon node's `response` may be incomplete, so committee positions known from earlier responses are added to it.
    pub(super) fn subscribe_sync_members(&self, epoch: Epoch, response: Vec<SyncDuty>) -> Vec<SyncDuty> {
        let spec = &self.config.spec;
        let indices = self.known_indices();
        let own = response.into_iter().filter(|member| indices.contains_key(&member.validator_index));
        let members = self.state.subscriptions.sync_positions.lock().complete(
            epoch,
            own,
            spec.epoch_of(self.current_slot()),
            spec,
        );

        self.update_wanted(|wanted| {
            wanted.set_sync_members(next_period(epoch, spec), members.iter().cloned())
        });
        members
    }

    /// Sends the subnet subscriptions for the cluster's validators in the next sync committee, if its period begins within
    /// `SYNC_EPOCHS_AHEAD` epochs after `epoch`. After a failure, the next request for duties tries again.
    pub(super) async fn subscribe_next_sync_members(self, epoch: Epoch, validators: Vec<ValidatorIndex>) {
        let next = next_period(epoch, &self.config.spec);
        if next.0 - epoch.0 > SYNC_EPOCHS_AHEAD {
            return;
        }
        match self.config.client.sync_duties(next, &validators).await {
            Ok(members) => _ = self.subscribe_sync_members(next, members),
            Err(error) => {
                tracing::debug!(topic = "sched", %error, "Next sync committee not available yet")
            }
        }
    }

    /// Returns how often a beacon node's event stream has been opened.
    pub(super) fn event_connections(&self, position: usize) -> u64 {
        self.state.subscriptions.wanted.borrow().connections(position)
    }

    pub(super) fn update_wanted(&self, change: impl FnOnce(&mut Wanted)) {
        self.state.subscriptions.wanted.send_modify(change);
    }

    /// Keeps sending each endpoint its missing subscriptions. The endpoints are served concurrently, so that a slow one does not delay the
    /// others. Never returns.
    pub(super) async fn keep_subscribed(&self) {
        let endpoints = self.config.client.endpoints().into_iter().enumerate();
        join_all(endpoints.map(|(position, name)| self.keep_subscribed_at(position, name))).await;
    }

    async fn keep_subscribed_at(&self, position: usize, endpoint: String) {
        let spec = &self.config.spec;
        let clock = &self.config.clock;
        let mut wanted = self.state.subscriptions.wanted.subscribe();
        let mut sent = Sent { position, slot: self.current_slot(), ..Sent::default() };
        loop {
            // What is past needs no request, so the other endpoints' tasks are not woken.
            self.state.subscriptions.wanted.send_if_modified(|wanted| {
                wanted.drop_past(self.current_slot(), spec);
                false
            });
            let due = sent.due(&wanted.borrow_and_update(), spec);
            let has_tried = !due.is_empty();
            for (batch, subscriptions) in due {
                let response = self.config.client.subscribe_at(position, &subscriptions).await;
                sent.on_response(batch, subscriptions, &response);
                if let Err(problem) = response
                    && !batch.is_expected(&problem)
                    && self.config.client.should_warn(position, "subscriptions", true)
                {
                    tracing::warn!(
                        topic = "sched", endpoint, %problem,
                        "Subnet subscription failed, retrying every slot; aggregates may be incomplete"
                    );
                }
            }
            if has_tried && sent.failed.is_empty() {
                self.config.client.should_warn(position, "subscriptions", false);
            }
            // Renew with the heartbeat in the middle of a slot, when a beacon node gets few other requests.
            let renew_ns = spec.slot_start_ns(Slot(sent.slot.0 + 1)) + duty::heartbeat_ns(spec);
            tokio::select! {
                _ = wanted.changed() => {}
                () = clock.until(renew_ns) => {
                    let now = self.current_slot().max(Slot(sent.slot.0 + 1));
                    sent.note_recoveries(self.config.client.recoveries_at(position));
                    sent.renew(&wanted.borrow(), now, spec);
                }
            }
        }
    }
}

fn attester(duty: &AttesterDuty, is_aggregator: bool) -> Subscription {
    let AttesterDuty { slot, validator_index, committee_index, committees_at_slot, .. } = *duty;
    Subscription::Attester { slot, validator_index, committee_index, committees_at_slot, is_aggregator }
}

#[cfg(test)]
mod tests;
