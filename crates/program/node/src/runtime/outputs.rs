//! Carries out the actions that the duty engine requests, such as sending messages to peers or querying a beacon node.

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use cluster::GroupKey;
use duty::{
    ConsensusMessage, Duty, DutyKind, EngineEvent, Input, Marker, Output, PartialSet, PeerMessage, To,
};
use store::ledger_setup;
use telemetry::event_log;
use tokio::time::Instant;

use super::Runtime;
use crate::restart::RestartReason;

/// The minimum interval between log lines about one peer's faults.
const BETWEEN_PEER_FAULTS: Duration = Duration::from_secs(1);

/// How long the status message (heartbeat) that this node sends to each peer every second may stay queued. Newer ones have superseded it by
/// then.
const STATUS_LIFETIME: Duration = Duration::from_secs(2);

impl Runtime {
    pub(super) fn carry_out(&mut self, output: Output) {
        match output {
            Output::Resolve(epoch) => {
                self.tasks.spawn(self.parts.chain.clone().resolve(epoch, self.result_sender.clone()));
            }
            Output::Fetch { duty, what, head, source } => {
                self.parts
                    .status
                    .update(|state| state.note_fetch(duty, source, self.parts.clock.now(), &self.parts.spec));
                let chain =
                    self.parts.chain.until(self.expiry(duty)).reporting_to(self.result_sender.clone());
                self.spawn(|_| chain.fetch(duty, what, head, source))
            }
            Output::PollCheckpoints { source, slot } => {
                self.spawn(|parts| parts.chain.clone().poll_checkpoints(source, slot))
            }
            Output::RankBeaconNodes(ranking) => self.parts.chain.rank(&ranking),
            Output::FollowHead { source, head } => {
                self.parts.chain.follow_head(source, head);
                if let Some(own_signing) = &self.parts.own_signing {
                    own_signing.note_head(&head);
                }
                self.followed = Some(head);
            }
            Output::CheckLiveness(epoch) => self.spawn(|parts| parts.chain.clone().liveness(epoch)),
            Output::SearchBlocks(search) => self.spawn(|parts| parts.chain.clone().search_blocks(search)),
            Output::VerifySighting { sighting, key, evidence } => {
                self.spawn(|parts| parts.chain.clone().verify_sighting(sighting, key, evidence))
            }
            Output::ExchangePriorities { slot, timeout_ns } => self.exchange_priorities(slot, timeout_ns),
            Output::AnnounceHead(head) => {
                _ = self.parts.chain.state.progress.peers_head.send_replace(Some(head))
            }
            Output::MeasureClocks => self.parts.host.refresh_peer_info(),
            Output::TakeUpWallTime { ahead_ns } => {
                self.parts.clock.catch_up(ahead_ns);
                let by_ms = ahead_ns / 1_000_000;
                tracing::info!(
                    topic = "clock",
                    by_ms,
                    "Advanced the node's clock to the system time, confirmed by peers"
                );
            }
            Output::Restart => self.parts.restart.request(RestartReason::Clock),
            Output::CheckBlock { duty, block } => {
                let until = self.expiry(duty);
                self.spawn(|parts| parts.chain.until(until).check_block(duty, block));
            }
            Output::Register(epoch) => {
                let chain = self.parts.chain.clone();
                self.tasks.spawn(async move { chain.register(epoch).await });
            }
            Output::Subscribe(aggregators) => self.parts.chain.subscribe_aggregators(&aggregators),
            Output::Publish { duty, assignments, what } => {
                let block = match &what {
                    duty::Publication::Block(block) => Some(block.proposal()),
                    duty::Publication::Xmss(duty::XmssPublication::Block(block)) => Some(block.proposal()),
                    _ => None,
                };
                if let Some(block) = block {
                    let (now, spec) = (self.parts.clock.now(), &self.parts.spec);
                    self.parts.status.update(|state| state.note_signed_block(duty, block, now, spec));
                }
                let until = self.expiry(duty);
                let inputs = self.result_sender.clone();
                self.tasks.spawn(self.parts.chain.clone().publish(duty, assignments, what, until, inputs));
            }
            Output::Send { to, duty, draft, values, sends_value } => {
                let message = wire::charon::sign(&self.parts.key, self.parts.me, duty, draft);
                self.send_consensus(to, ConsensusMessage { duty, message, values }, sends_value);
            }
            Output::SendMessage { to, message } => self.send_message(to, &message),
            Output::SendPartials { to, set } => self.send_partials(to, &set),
            Output::Respond { request, response } => {
                if let Some(waiting) = self.waiting.remove(&request) {
                    // The client may have closed its connection.
                    let _ = waiting.send(response);
                }
            }
            Output::Reveal { slot, key } => {
                let (chain, inputs) = (self.parts.chain.clone(), self.result_sender.clone());
                self.tasks.spawn(async move {
                    if let Some(proof) = chain.vrf_proof(key, slot).await {
                        let _ = inputs
                            .send(Input::Revealed { slot, key, root: eth::Container::root(&proof) })
                            .await;
                    }
                });
            }
            Output::SignWithKeepers { duty, requests } => self.parts.pq_signer.sign(duty, requests),
            Output::StoreWatched(epoch) => {
                let data = self.parts.data.clone();
                self.tasks.spawn_blocking(move || store::pq_keys::store_watched_epoch(&data, epoch));
            }
            Output::Consult { duty, value, request } => self.check_ledger(duty, value, request),
            Output::Permit { duty, request } => self.request_permit(duty, request),
            Output::Verify { job, items } if self.parts.keys.are_trusted(&items) => {
                self.spawn(|parts| ready(Input::Verified { job, good: parts.keys.verify(&items) }));
            }
            Output::Verify { job, items } => {
                self.compute(move |keys| Input::Verified { job, good: keys.verify(&items) });
            }
            Output::Combine { job, items } => {
                self.compute(move |keys| Input::Combined { job, outcomes: keys.combine(&items) });
            }
            Output::WatermarkQuery { to, query } => self.query_watermarks(to, query),
            Output::WatermarkReply { query, reply } => {
                if let Some((_, responder)) = self.query.take_if(|(id, _)| *id == query) {
                    responder.send(reply);
                }
            }
            Output::FastForward(seen) => self.fast_forward_ledger(seen),
            Output::StoreWatermarks(memory) => drop(self.parts.peer_watermarks.send_replace(memory.into())),
            Output::StoreBrake(record) => {
                self.parts.status.update(|state| state.history.acknowledged.clone_from(&record.acknowledged));
                self.parts.brake.send_replace(record);
            }
            Output::StoreSelections { from, set } => self.store_selections(from, &set),
            Output::DeleteMarker(Marker::AfterCharon) => {
                ledger_setup::remove_charon_marker(&self.parts.data);
                self.end_restore();
            }
            Output::StoreUnchecked(validators) => self.store_unchecked(&validators),
            Output::DeleteMarker(Marker::Doppelganger) => self.end_doppelganger_check(),
            Output::Event(event) => {
                let event = event_log::since_start(event, self.began, &self.parts.spec);
                let event =
                    event_log::without_preferences(event, |slot| self.parts.chain.lacked_preferences(slot));
                self.report_event(&event_log::at_switch(event, self.parts.new_shares_begin));
            }
        }
    }

    fn store_unchecked(&self, validators: &BTreeSet<GroupKey>) {
        let barred = self.parts.engine.holds().unchecked.barred;
        match ledger_setup::write_unchecked_validators(&self.parts.data, validators, &barred) {
            Ok(()) => self.end_restore(),
            Err(error) => tracing::warn!(
                topic = "ledger", %error,
                "Failed to save the doppelganger check's progress, so the next start will repeat it"
            ),
        }
    }

    fn end_doppelganger_check(&self) {
        if let Err(error) = ledger_setup::remove_doppelganger_marker(&self.parts.data) {
            tracing::warn!(
                topic = "ledger", %error,
                "Failed to delete the doppelganger check's marker file, so the check will run again on the next start"
            );
        }
        self.end_restore();
    }

    /// Deletes the file that marks the node as restored from a backup, once both startup checks have finished. One asks the peers whether
    /// the slashing protection database is missing signatures, and the other is the doppelganger check.
    fn end_restore(&self) {
        let holds = self.parts.engine.holds();
        if holds.rollback_check.is_none() && !holds.is_restored {
            store::backups::remove_restored_marker(&self.parts.data);
        }
    }

    fn send_consensus(&mut self, to: To, message: ConsensusMessage, sends_value: bool) {
        self.parts.host.send_consensus(recipients(to), &message, sends_value, self.expiry(message.duty));
        if to == To::All {
            self.own_messages.push_back(message);
        }
    }

    fn send_message(&self, to: To, message: &PeerMessage) {
        if let PeerMessage::Status(status) = message {
            store::ticks::allow_rest(status.pause().map(|_| self.rest()));
        }

        let expires =
            message.duty().map_or_else(|| Instant::now() + STATUS_LIFETIME, |duty| self.expiry(duty));
        self.parts.host.send_message(recipients(to), message, expires);
    }

    fn send_partials(&self, to: To, set: &PartialSet) {
        if set.duty.kind == DutyKind::Exit && to == To::All {
            self.parts.status.update(|state| state.exits.note_own(set.partials.keys().copied()));
            let exits = self.parts.exits.clone();
            let data = self.parts.data.clone();
            let set = set.clone();
            self.tasks.spawn_blocking(move || {
                exits.store(&set);
                crate::exit_record::note_sent(&data, &set);
            });
        }
        self.parts.status.update(|state| state.note_own_partials(set, &self.parts.spec));
        if to == To::All {
            self.store_selections(self.parts.me, set);
        }
        let expires = self.expiry(set.duty);
        self.parts.host.send_partials(recipients(to), set, expires);
    }

    fn report_event(&mut self, event: &EngineEvent) {
        let now = self.parts.clock.now();
        self.parts.metrics.count(event, now, &self.parts.spec);
        let spec = &self.parts.spec;
        self.parts.status.journal.note_event(event, self.parts.me, spec.slot_at_ns(now.0), spec);
        self.parts.status.update(|state| state.note_event(event, self.parts.me, now, spec));
        if let EngineEvent::Fault { peer, .. } = event
            && !self.may_log_fault(*peer)
        {
            return;
        }
        match event {
            EngineEvent::PrioritiesAgreed { common, .. } => self.log_priorities(common),
            EngineEvent::PartialsStored { duty, share, .. } if duty.kind == DutyKind::Attester => {
                let epoch = Some(self.parts.spec.epoch_of(duty.slot));
                self.parts.peer_reports.update(qbft::PeerIndex(share.number() - 1), |signer| {
                    signer.attested_in = signer.attested_in.max(epoch)
                });
            }
            EngineEvent::Decided { duty, .. } if duty.kind == DutyKind::Proposer => {
                tokio::spawn(self.parts.chain.clone().watch_decided_slot(duty.slot));
            }
            EngineEvent::BeaconNodes(overview) => self.parts.chain.note_overview(overview),
            EngineEvent::BeaconNode { source, condition } => {
                self.parts.chain.note_condition(*source, *condition)
            }
            _ => {}
        }
        self.published.note(event, now, &self.parts.spec, |key| self.parts.chain.known_index(key));
        let host = &self.parts.host;
        let is_connected = |peer| peer == self.parts.me || host.connected().contains(&peer);
        event_log::log(event, &self.parts.status.observations, |peer| host.operator(peer), is_connected);
    }

    /// Returns true if another fault from this peer may be logged now. The rate limit stops a peer from filling the disk, and the metrics
    /// still count every fault.
    pub(super) fn may_log_fault(&mut self, peer: qbft::PeerIndex) -> bool {
        let now = Instant::now();
        let last = self.peer_fault_logged.get(&peer);
        let is_due = last.is_none_or(|last| now >= *last + BETWEEN_PEER_FAULTS);
        if is_due {
            self.peer_fault_logged.insert(peer, now);
        }
        is_due
    }

    /// Returns the deadline after which messages about the duty are no longer useful.
    fn expiry(&self, duty: Duty) -> Instant {
        Instant::from_std(self.parts.clock.instant(self.parts.engine.deadline_of(duty)))
    }
}

fn recipients(to: To) -> net::To {
    match to {
        To::All => net::To::All,
        To::Peer(peer) => net::To::Peer(peer),
    }
}
