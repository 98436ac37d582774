//! Turns external events into engine inputs: job results, validator client requests and peer events.

use duty::{ClientQuery, ClockSample, DutyKind, Input, PeerMessage, RequestId, Submission, WatermarkQueryId};
use telemetry::event_log;

use super::{Components, Runtime};
use crate::backend::EngineRequest;
use crate::fees::PeerUpdate;

impl Runtime {
    pub(super) fn on_job_result(&mut self, mut input: Input) {
        if let Input::Resolved(duties) = &mut input {
            self.parts.engine.add_omitted_duties(duties);
        }
        let stored_exits = self.take_submittable_exits(&input);
        self.delete_published_exits(&input);
        if let Input::Published { duty, .. } = &input
            && duty.kind == DutyKind::Attester
        {
            self.parts.chain.state.progress.attested.send_modify(|last| *last = duty.slot.max(*last));
        }
        let Components { status, engine, spec, clock, .. } = &self.parts;
        let now = clock.now();
        status.journal.happened(&input, spec.slot_at_ns(now.0), spec);
        status.update(|state| state.note_input(&input, engine, now, spec));
        match (&input, &self.parts.own_signing) {
            (Input::Resolved(duties), _) if !spec.fork_at(duties.epoch).has_bls() => {
                self.parts.pq_signer.set_duties(duties)
            }
            (Input::Resolved(duties), Some(own_signing)) => own_signing.set_duties(duties),
            _ => {}
        }
        let from = if let Input::WatermarkReply { from, .. } = input { Some(from) } else { None };
        self.step_from(from, input);
        let head = self.followed.take();
        let Components { chain, engine, .. } = &self.parts;
        if let Some(head) = head
            && let Some(published) = chain.proposal_in(&head, || engine.open_duties())
        {
            self.on_job_result(published);
        }
        for exit in stored_exits {
            // The response is dropped, because no client is waiting for it.
            let request = self.new_request();
            self.step(Input::Submit { request, submission: Submission::Exit(exit) });
        }
    }

    /// If `input` delivers an epoch's duties, removes and returns the queued voluntary exits of the validators that it lists. These are
    /// partially signed exits that were loaded from disk at startup.
    ///
    /// Other exits stay queued, because the duty engine rejects exits of validators that it does not know yet.
    fn take_submittable_exits(&mut self, input: &Input) -> Vec<eth::SignedVoluntaryExit> {
        let Input::Resolved(duties) = input else { return Vec::new() };
        self.stored_exits
            .extract_if(.., |exit| duties.validators.contains_key(&exit.message.validator_index))
            .collect()
    }

    /// If `input` reports an attempt to publish voluntary exits, deletes their partial signatures from disk. It does so even if no beacon
    /// node accepted the exits, because the fully signed exits are stored by then.
    fn delete_published_exits(&self, input: &Input) {
        let Input::Published { duty, assignments, .. } = input else { return };
        if duty.kind == DutyKind::Exit {
            let exits = self.parts.exits.clone();
            let epoch = self.parts.spec.epoch_of(duty.slot);
            let keys: Vec<_> = assignments.iter().map(|assignment| assignment.key).collect();
            self.tasks.spawn_blocking(move || {
                for key in &keys {
                    exits.delete(key, epoch);
                }
            });
        }
    }

    pub(super) fn on_client_request(&mut self, request: EngineRequest) {
        if request.is_for_duty() {
            self.parts.status.update(|state| state.client_seen_at = self.parts.clock.now());
        }
        if matches!(request, EngineRequest::Query(ClientQuery::CommitteeSelections(_), _)) {
            self.choose_whether_to_gather_proofs();
        }

        let id = self.new_request();
        let (input, response) = match request {
            EngineRequest::Query(query, response) => (Input::Query { request: id, query }, response),
            EngineRequest::Submission(submission, response) => {
                (Input::Submit { request: id, submission }, response)
            }
        };
        self.waiting.insert(id, response);

        let Components { status, engine, spec, clock, .. } = &self.parts;
        status.update(|state| state.note_input(&input, engine, clock.now(), spec));
        self.step(input);
    }

    /// Only the built-in validator client is known to go on with its other duties while it waits for selection proofs.
    fn choose_whether_to_gather_proofs(&mut self) {
        let has_external_client = self.parts.chain.has_client_sent_settings();
        let gathers_proofs = self.parts.own_signing.is_some() && !has_external_client;

        if std::mem::replace(&mut self.gathers_proofs, gathers_proofs) != gathers_proofs {
            self.step(Input::GathersProofs(gathers_proofs));
        }
    }

    fn new_request(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    pub(super) fn on_peer_event(&mut self, event: net::Event) {
        match event {
            net::Event::Consensus { from, message } => {
                self.step_from(Some(from), Input::Consensus { from, message })
            }
            net::Event::Message { from, message: PeerMessage::Keeper { duty, messages } } => {
                self.parts.pq_signer.receive(from, duty, messages)
            }
            net::Event::Message { from, message } => {
                if matches!(&message, PeerMessage::Status(status) if status.is_leaving)
                    && self.leaving_peers.insert(from)
                {
                    self.parts.status.update(|state| state.peers.note_shutdown(from, self.parts.clock.now()));
                    tracing::info!(
                        topic = "p2p",
                        peer = self.parts.host.operator(from),
                        "Peer is shutting down"
                    );
                }
                self.step_from(Some(from), Input::Message { from, message })
            }
            net::Event::Partials { from, set } => {
                self.parts.chain.note_preferences(from, &set);
                self.step_from(Some(from), Input::Partials { from, set });
            }
            net::Event::Registrations { from, registrations } => {
                self.parts.fee_updates.push(from, PeerUpdate::Sent(registrations));
            }
            net::Event::Connected(peer) => {
                self.leaving_peers.remove(&peer);
                self.parts.pq_signer.note_connected(peer);
                self.parts.fee_updates.push(peer, PeerUpdate::Connected);
                self.note_connected_peers();
                self.step(Input::Connected(peer));
            }
            net::Event::Disconnected(peer) => {
                store::ticks::allow_rest(None);
                self.log_if_offline(peer);
                self.note_connected_peers();
                self.step(Input::Disconnected(peer));
            }
            net::Event::PeerInfo { peer, info, clock_offset_ns, round_trip } => {
                self.parts.peer_reports.take_report(peer, &info);
                self.parts.status.update(|state| state.peers.insert(peer, &info));
                let doubt_ns = i64::try_from(round_trip.as_nanos() / 2).unwrap_or(i64::MAX);
                event_log::log_peer_info(&self.parts.host.operator(peer), &info, clock_offset_ns, doubt_ns);
                let wall_ahead_ns = self.parts.clock.behind_ns();
                let sample = ClockSample {
                    ahead_ns: clock_offset_ns.saturating_add(wall_ahead_ns),
                    wall_ahead_ns,
                    doubt_ns,
                };
                self.step(Input::PeerClock { peer, sample });
                self.note_builder_setting(peer, &info);
                let reads_plural_contributions = info.reads_plural_contributions();
                self.step(Input::PeerInfo { peer, reads_plural_contributions });
            }
            net::Event::PeerAnnouncement { peer, info } => {
                self.parts.status.update(|state| state.peers.insert(peer, &info));
            }
            net::Event::WatermarkQuery { from, query, responder } => {
                self.next_query += 1;
                let id = WatermarkQueryId(self.next_query);
                self.query = Some((id, responder));
                self.step_from(Some(from), Input::WatermarkQuery { from, id, query });
            }
            net::Event::Fault { peer, .. } if !self.may_log_fault(peer) => {}
            net::Event::Fault { peer, fault } => {
                let peer = self.parts.host.operator(peer);
                tracing::warn!(topic = "p2p", peer, why = %fault, "Dropped message from peer");
            }
        }
    }

    /// Logs that a peer is offline, unless its connection was merely replaced by a new one.
    fn log_if_offline(&self, peer: qbft::PeerIndex) {
        let Components { host, engine, .. } = &self.parts;
        let connected = host.connected();
        if !connected.contains(&peer) {
            let is_planned = self.leaving_peers.contains(&peer);
            event_log::log_peer_offline(
                &host.operator(peer),
                peer,
                is_planned,
                connected.len() + 1,
                engine.threshold(),
            );
        }
    }

    fn note_connected_peers(&self) {
        let connected = self.parts.host.connected();
        self.parts.status.journal.set_connected(&connected);
        self.parts.status.update(|state| state.set_connected(connected, self.parts.clock.now()));
    }
}
