//! Carries out the outputs of an engine.

use std::sync::Arc;

use duty::{
    Assignment, ConsensusMessage, Duty, DutyFault, DutyKind, EngineEvent, Input, Marker, Output, PartialSet,
    PeerMessage, Publication, To, Value,
};
use eth::SignedProposal;
use qbft::{Draft, Hash};
use slashing::{Rejection, Request};

use super::disk::Disk;
use super::disk::is_durable;
use super::network::Packet;
use super::{Event, World};
use crate::checker::Invariant;
use crate::cost::Moment;

impl World {
    pub(super) fn carry_out(&mut self, node: usize, output: Output) {
        if let Some(fault) = self.take_transient_fault(node, &output) {
            return self.carry_out_with_fault(node, output, fault);
        }
        self.reaches_stage(node, &output);
        match output {
            Output::Reveal { .. } | Output::SignWithKeepers { .. } | Output::StoreWatched(_) => {
                unreachable!("the worlds end before Izar")
            }
            Output::Resolve(epoch) => self.resolve(node, epoch),
            Output::Fetch { duty, what, head, source } => {
                self.fetch((node, source), duty, &what, head.as_ref())
            }
            Output::PollCheckpoints { source, slot } => self.poll_checkpoints(node, source, slot),
            Output::RankBeaconNodes(ranking) => self.nodes[node].endpoints.ranking = ranking,
            Output::FollowHead { source, head } => {
                self.nodes[node]
                    .endpoints
                    .followed
                    .extend(self.settings.is_observed.then_some((self.now, source, head)));
            }
            Output::CheckBlock { duty, block } => self.check_block(node, duty, block),
            Output::CheckLiveness(epoch) => self.check_liveness(node, epoch),
            Output::ExchangePriorities { slot, timeout_ns } => {
                self.exchange_priorities(node, slot, timeout_ns)
            }
            Output::AnnounceHead(head) => self.nodes[node].memory.peers_head = Some((head.slot, head.root)),
            Output::MeasureClocks => self.measure_clocks(node),
            Output::TakeUpWallTime { ahead_ns } => self.take_up_wall_time(node, ahead_ns),
            Output::Restart => self.restart_soon(node),
            Output::SearchBlocks(search) => {
                self.nodes[node].searches += 1;
                self.search_blocks(node, search);
            }
            Output::VerifySighting { sighting, key, evidence } => {
                self.verify_sighting(node, &sighting, key, evidence)
            }
            Output::StoreUnchecked(validators) => self.store_unchecked(node, validators),
            Output::DeleteMarker(Marker::Doppelganger) => self.store_unchecked(node, Default::default()),
            // No ledger of a world began after a Charon node, and a restarted node goes without the stored proofs.
            Output::DeleteMarker(Marker::AfterCharon) | Output::StoreSelections { .. } => {}
            Output::StoreBrake(record) => self.store_brake(node, record),
            Output::Register(epoch) => self.nodes[node].registrations.push((self.now, epoch)),
            Output::Subscribe(aggregators) => self.nodes[node].subscriptions.extend(aggregators),
            Output::Publish { duty, assignments, what } => {
                if self.is_honest(node) {
                    let restarts = self.nodes[node].restarts;
                    self.checks.completed((node, restarts), &self.spec, duty, &assignments, &what);
                }
                self.publish(node, duty, assignments, what);
            }
            Output::Send { to, duty, draft, values, sends_value } => {
                self.send(node, to, duty, draft, (values, sends_value))
            }
            Output::SendMessage { to, message } => self.send_message(node, to, message),
            Output::SendPartials { to, set } => self.send_partials(node, to, set),
            Output::Respond { request, response } => self.on_response(node, request, response),
            Output::Consult { duty, value, request } => self.consult(node, duty, value, &request),
            Output::Permit { duty, request } => self.permit(node, duty, request),
            Output::Verify { .. } | Output::Combine { .. } if self.nodes[node].workers_are_lost => {}
            Output::Verify { job, items } => {
                let good = items.iter().map(|item| self.cryptography.verify(item)).collect();
                self.input_soon(node, Input::Verified { job, good });
            }
            Output::Combine { job, items } => {
                let threshold = self.settings.threshold();
                let outcomes = items.iter().map(|item| self.cryptography.combine(item, threshold)).collect();
                self.input_soon(node, Input::Combined { job, outcomes });
            }
            Output::WatermarkQuery { to, query } => self.query_watermarks(node, to, query),
            Output::WatermarkReply { query, reply } => self.reply_watermarks(node, query, reply),
            Output::FastForward(seen) => self.fast_forward(node, &seen),
            Output::StoreWatermarks(memory) => self.nodes[node].rollback_check.memory = memory,
            Output::Event(event) => {
                if let EngineEvent::Started(duty) = &event {
                    let it = &self.nodes[node];
                    let slot = self.spec.slot_at_ns(it.clock.local(self.now).0);
                    self.checks.began((node, it.restarts), *duty, slot);
                }
                if let EngineEvent::LedgerBehind { peers, .. } = &event
                    && peers.iter().all(|peer| self.checks.liars.contains(&usize::from(peer.0)))
                {
                    self.checks.excluded.insert(self.nodes[node].peer);
                }
                if let EngineEvent::Decided { duty, value, .. } = &event
                    && self.is_honest(node)
                {
                    self.checks.agreed(self.nodes[node].peer, *duty, *value);
                }
                if let EngineEvent::Decided { duty, round, .. } = &event {
                    let at = self.moment(*duty);
                    self.meter.decided(node, *duty, *round, at);
                }
                if let EngineEvent::Fault {
                    peer,
                    duty,
                    why: why @ (DutyFault::TooManyValueRequests | DutyFault::WrongPayload),
                } = &event
                {
                    let is_right =
                        self.checks.liars.contains(&usize::from(peer.0)) || self.checks.has_too_many_liars();
                    self.checks.ensure(is_right, Invariant::OnlyLiarsAreNamed, || {
                        format!("node {node} says of {duty} that node {peer} {why}")
                    });
                }
                let is_validated = matches!(event, EngineEvent::Decided { .. } | EngineEvent::Over(_));
                if is_validated || self.settings.is_observed {
                    self.nodes[node].events.push((self.now, event));
                }
            }
        }
    }

    pub(super) fn input_soon(&mut self, node: usize, input: Input) {
        let after_ms = self.random.between(1, 5);
        self.input_in(node, after_ms, input);
    }

    pub(super) fn publish(
        &mut self,
        node: usize,
        duty: Duty,
        assignments: Vec<Assignment>,
        what: Publication,
    ) {
        let is_spare_copy =
            duty.kind == DutyKind::Proposer && self.is_payload_held(duty.slot) && self.is_on_chain(duty);
        let is_refused = self.is_refused_once(node, "publication", duty);
        if self.nodes[node].has_beacon() && !is_refused && self.chain_takes(node, duty, &what) {
            if let Publication::Block(block) = &what
                && self.settings.is_observed
            {
                self.nodes[node].blocks.push(SignedProposal::clone(block));
            }
            if self.is_honest(node) {
                self.checks.published(node, duty, &assignments, &what, &self.spec);
            }
            self.include(duty.slot, &what);
            let at = (!is_spare_copy).then(|| self.moment(duty));
            self.meter.published(node, duty, at);
            return self.input_from_beacon(node, Input::Published { duty, assignments, accepted: true });
        }
        let again = self.now.plus_ms(500);
        let deadline = self.nodes[node].engine.as_ref().map(|engine| engine.deadline_of(duty));
        if deadline.is_some_and(|deadline| again < deadline) {
            let (restarts, what) = (self.nodes[node].restarts, Box::new(what));
            return self.schedule(again, Event::PublishAgain { node, restarts, duty, assignments, what });
        }
        self.input_from_beacon(node, Input::Published { duty, assignments, accepted: false });
    }

    fn send(
        &mut self,
        node: usize,
        to: To,
        duty: Duty,
        draft: Draft,
        (values, sends_value): (Vec<Value>, bool),
    ) {
        if let (To::All, Some(lie)) = (to, self.nodes[node].lie)
            && let Some(invalid) = lie.false_proposals(&self.chain, duty, &draft, &values)
        {
            return self.send_invalid(node, duty, &draft, invalid);
        }
        if self.settings.is_observed {
            self.nodes[node].votes.push((duty, draft.kind));
        }
        if self.is_honest(node) {
            self.checks.voted(node, duty, &draft);
        }
        let at = self.moment(duty);
        self.meter.sent(node, to, duty, &draft, at);
        let message = self.signed(node, duty, draft, values);
        if to == To::All {
            self.nodes[node].own.push_back(message.clone());
        }
        self.send_packet(node, to, Packet::Consensus(message), sends_value);
    }

    fn send_message(&mut self, node: usize, to: To, message: PeerMessage) {
        message.duty().into_iter().for_each(|duty| self.meter.sent_other(duty));
        if self.settings.is_observed
            && !matches!(message, PeerMessage::Status(_) | PeerMessage::BeaconNodes(_))
        {
            self.nodes[node].messages.push((to, message.clone()));
        }
        let is_report = matches!(message, PeerMessage::BeaconNodes(_));
        let send = |world: &mut World| world.send_packet(node, to, Packet::Message(message), false);
        if is_report { self.watching(send) } else { send(self) }
    }

    fn send_invalid(&mut self, node: usize, duty: Duty, draft: &Draft, invalid: Vec<Value>) {
        for (turn, peer) in self.peers_of(node).into_iter().enumerate() {
            let Some(value) = invalid.get(turn % invalid.len().max(1)) else { continue };
            let draft = Draft { value: Some(value.hash), ..draft.clone() };
            let message = self.signed(node, duty, draft, vec![value.clone()]);
            self.deliver(node, peer, Packet::Consensus(message));
        }
    }

    fn signed(&mut self, node: usize, duty: Duty, draft: Draft, values: Vec<Value>) -> ConsensusMessage {
        let message =
            ConsensusMessage { duty, message: draft.signed(self.peer(node), Arc::from([])), values };
        self.register(&message);
        message
    }

    fn send_partials(&mut self, node: usize, to: To, set: PartialSet) {
        self.trace_release(node, &set);
        if self.is_honest(node) {
            self.check_fees(node, &set);
            self.check_brake(node, to, &set);
            self.check_for_doppelganger(node, &set);
            let restarts = self.nodes[node].restarts;
            let ledger = self.nodes[node].ledger.as_ref();
            let peer = self.nodes[node].peer;
            // Restarts of a duplicate are counted apart.
            let restarts = restarts + if node == peer { 0 } else { 1_000 };
            self.checks
                .released((peer, restarts), &set, &self.spec, |key, root| is_durable(ledger, key, root));
        }
        if self.settings.is_observed {
            self.nodes[node].sent_partials.push((to, set.clone()));
        }
        self.meter.sent_other(set.duty);
        self.send_packet(node, to, Packet::Partials(set), false);
    }

    /// The current time relative to a duty, to measure its cost.
    fn moment(&self, duty: Duty) -> Moment {
        let due_ns = match duty.kind {
            DutyKind::Attester => self.spec.attestation_due_ns(duty.slot),
            DutyKind::Aggregator => self.spec.aggregate_due_ns(duty.slot),
            DutyKind::SyncContribution => self.spec.contribution_due_ns(duty.slot),
            DutyKind::PayloadAttestation => self.spec.payload_due_ns(),
            _ => 0,
        };
        let due = due_ns / 1_000_000;
        // Attesting begins with the head, if that comes early.
        let head_ms = self.settings.head_ms.filter(|_| duty.kind == DutyKind::Attester);
        Moment {
            now: (self.now.0 - self.spec.slot_start_ns(duty.slot)) / 1_000_000,
            could_begin: head_ms.map_or(due, |head_ms| head_ms.min(due)),
            due,
        }
    }

    fn consult(&mut self, node: usize, duty: Duty, value: Hash, request: &Request) {
        let verdicts = match self.open_ledger(node) {
            Some(ledger) => ledger.check(request),
            None => vec![Err(Rejection::LedgerClosed); request.items.len()],
        };
        let peer = self.peer(node);
        // The ledger lacks what a duplicate of the node signed.
        if self.nodes_of(peer).len() == 1 {
            self.checks.consulted(node, request, |place| verdicts[place].is_err());
        }
        let verdicts = request.items.iter().map(|item| item.key).zip(verdicts);
        let refused = verdicts.filter_map(|(key, verdict)| Some((key, verdict.err()?))).collect();
        self.input_soon(node, Input::Consulted { duty, value, refused });
    }

    fn permit(&mut self, node: usize, duty: Duty, request: Request) {
        if self.is_honest(node) {
            self.checks.decided(node, duty, &request);
            self.check_ledger_covers_responses(node, duty);
        }
        if self.settings.is_observed {
            self.nodes[node]
                .endpoints
                .permits
                .extend(request.items.first().map(|item| (duty, item.signing_root)));
        }
        let (is_traced, mut floors) = (self.traces.is_some(), Vec::new());
        let (fails_to_sync, mut written) = (self.nodes[node].disk == Disk::Unsynced, Vec::new());
        let permit = match self.open_ledger(node) {
            Some(ledger) => {
                let keys = request.items.iter().filter(|_| is_traced).map(|item| item.key);
                floors.extend(keys.filter_map(|key| Some((key, ledger.floor(&key)?))));
                if is_traced && fails_to_sync {
                    let validated = request.items.iter().zip(ledger.check(&request));
                    written.extend(validated.filter_map(|(item, verdict)| verdict.is_ok().then_some(*item)));
                }
                ledger.permit(request)
            }
            None => Err(Rejection::LedgerClosed),
        };
        if let Ok(permit) = &permit {
            self.trace_records(node, "permit", permit.granted(), &floors);
            self.checks.permitted(self.nodes[node].peer, permit);
        } else {
            self.trace_records(node, "unsynced", &written, &floors);
        }
        self.input_soon(node, Input::Permitted { duty, permit });
    }
}
