//! Drives each duty's consensus instance: handles consensus messages, validates proposed values, and acts on decisions.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use cluster::GroupKey;
use qbft::{Hash, PeerIndex, Role, Round};
use slashing::Rejection;

use super::{Config, Engine};
use crate::agreement::{Agreement, Excess, ValueStatus, namer_in, signer_names_stray_value};
use crate::kinds::{Proposed, steps};
use crate::permit::{self, PermitStatus};
use crate::state::{DutyState, Phase};
use crate::validation::{self, Validity};
use crate::{
    ConsensusMessage, Content, Duty, DutyFault, DutyKind, EngineEvent, Lead, Output, PeerMessage, Reason, To,
    Value,
};

impl Engine {
    pub(super) fn handle_consensus_message(
        &mut self,
        from: PeerIndex,
        message: ConsensusMessage,
        out: &mut Vec<Output>,
    ) {
        let ConsensusMessage { duty, message, values } = message;
        if !duty.kind.has_consensus() || !self.window.admits(duty, self.now) {
            return;
        }
        let mut may_validate_again = false;
        if self.agreement(duty).decided.is_some() {
            for value in values {
                self.supply_decided_value(duty, value, out);
            }
        } else {
            let store = &self.agreement(duty).values;
            may_validate_again = values.iter().any(|value| store.is_missing(&value.hash));
            match self.keep_values(duty, from, &message, values) {
                Ok(true) => {}
                // The peer that has delivered the message may have left the values out, so its signer is not blamed.
                Ok(false) => return,
                Err((peer, why)) => return out.push(Output::Event(EngineEvent::Fault { peer, duty, why })),
            }
            let now = self.now;
            let agreement = self.agreement(duty);
            may_validate_again |= agreement.supply_own_value();
            may_validate_again |= agreement.note_message(&message, now);
        }
        self.join_agreement(duty, out);
        self.step_consensus(duty, qbft::Input::Receive(message), out);
        if may_validate_again {
            self.resend_votes_with_values(duty, out);
            self.validate_open_values(duty, out);
        }
    }

    /// Stores the `values`, such as blocks, that came attached to a consensus message. The message refers to values by hash. Any value that
    /// is still missing is noted, so that it can be requested from peers.
    ///
    /// Returns false if the caller must ignore the message:
    ///
    /// - A value is missing, and this node is configured for Charon's protocol, which cannot request values.
    /// - The node that signed the message (not necessarily `from`) put a hash in an unused field, such as `prepared_value` in a COMMIT. No
    ///   honest node does that.
    fn keep_values(
        &mut self,
        duty: Duty,
        from: PeerIndex,
        message: &qbft::Message,
        values: Vec<Value>,
    ) -> Result<bool, Excess> {
        self.duties.keep(&duty, values, |hash| namer_in(message, hash))?;
        let can_request = self.speaks_fast();
        let store = &mut self.agreement(duty).values;
        if !can_request {
            return Ok(store.holds_all_of(message));
        }
        if signer_names_stray_value(message) {
            return Ok(false);
        }
        store.note_missing(from, message)?;
        Ok(true)
    }

    /// Resumes a duty for which consensus decided on a hash before this node had the data behind it, such as the block. Does nothing unless
    /// `value` is that data.
    pub(super) fn supply_decided_value(&mut self, duty: Duty, value: Value, out: &mut Vec<Output>) {
        let Some(&DutyState { phase: Phase::DecidedWithoutValue { round, leader }, .. }) =
            self.duties.get(&duty)
        else {
            return;
        };
        let agreement = self.agreement(duty);
        if agreement.decided == Some(value.hash) {
            agreement.values.hold(value);
            self.act_on_decision(duty, round, leader, out);
            self.resend_votes_with_values(duty, out);
        }
    }

    pub(super) fn step_consensus(&mut self, duty: Duty, input: qbft::Input, out: &mut Vec<Output>) {
        // The duty is over, and the sweep will drop it. If the process was suspended, stepping the instance would send a
        // ROUND_CHANGE for every round that it has missed.
        if self.window.deadline(duty) <= self.window.began(self.now) {
            return;
        }
        let mut outputs = Vec::new();
        let now = self.now;
        self.agreement(duty).instance.step(now, input, &mut outputs);
        let is_new_round = outputs.iter().any(|output| matches!(output, qbft::Output::RoundStarted { .. }));
        for output in outputs {
            self.apply_consensus_output(duty, output, out);
        }
        if is_new_round {
            self.propose_if_leader(duty, out);
        }
        self.plan_to_follow_peers(duty);
        self.apply_fast_rules(duty, out);
        self.plan_proposal_request(duty);
    }

    /// Schedules a request to peers for the value that the round's leader proposed, if this node has only its hash.
    ///
    /// Does nothing if the round has no leader. Among Phalanx nodes, round 1 of an attestation or payload attestation has none: each node
    /// votes for its own data.
    fn plan_proposal_request(&mut self, duty: Duty) {
        let is_leaderless = duty.kind.is_leaderless_at_first() && self.is_fast();
        let agreement = self.agreement(duty);
        let is_needed = agreement.round > Round::FIRST || !(is_leaderless || agreement.own_vote.is_some());
        if is_needed
            && let Some(hash) = agreement.instance.proposal()
            && agreement.values.is_missing(&hash)
        {
            self.plan_value_request(duty, hash);
        }
    }

    /// Proposes this node's own value, such as its block or attestation data, if this node leads the current consensus round.
    ///
    /// The value is not proposed before this node's turn as leader, because a later response from a beacon node may still replace it.
    pub(super) fn propose_if_leader(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let leads = |agreement: &Agreement| {
            agreement.leader() == self.config.me
                && agreement.decided.is_none()
                && !self.cannot_lead(agreement)
        };
        if !self.duties.agreement(&duty).is_some_and(leads) {
            return;
        }
        let agreement = self.agreement(duty);
        if let Some(value) = agreement.own.value.clone() {
            let hash = value.hash;
            agreement.values.hold(value);
            self.step_consensus(duty, qbft::Input::Propose(hash), out);
        }
    }

    fn apply_consensus_output(&mut self, duty: Duty, output: qbft::Output, out: &mut Vec<Output>) {
        let now = self.now;
        let agreement = self.agreement(duty);
        match output {
            qbft::Output::Broadcast(draft) => self.send_vote(duty, To::All, draft, out),
            qbft::Output::Send(peer, draft) => self.send_vote(duty, To::Peer(peer), draft, out),
            qbft::Output::Skip(round) => {
                out.push(Output::SendMessage { to: To::All, message: PeerMessage::Skip { duty, round } });
            }
            qbft::Output::Check { value, round } => {
                agreement.count_turn(round);
                agreement.values.note_proposer(&value, agreement.leader_of(round));
                agreement.values.mark_for_validation(&value);
                // A leader could propose a hash and withhold the block. Dismissing the proposal keeps it from extending the round.
                if duty.kind == DutyKind::Proposer && agreement.values.is_missing(&value) {
                    self.step_consensus(duty, qbft::Input::Dismiss(value), out);
                }
                self.validate_open_values(duty, out);
            }
            qbft::Output::RoundStarted { round, cause, .. } => {
                agreement.enter_round(round, cause, now);
                // This node's own view may be the one that is out of date, although it has refused nothing.
                if cause == qbft::Cause::Skips && duty.kind.is_leaderless_at_first() {
                    agreement.schedule_retry(now);
                }
                self.validate_open_values(duty, out);
            }
            // These instances start late: when peers have reported their priorities, or when it is certain that a payload has not come.
            // Rounds that were over before the start are not reported.
            qbft::Output::RoundTimedOut { .. }
                if matches!(duty.kind, DutyKind::InfoSync | DutyKind::PayloadAttestation)
                    && agreement.started == Some(now) => {}
            qbft::Output::RoundTimedOut { round, leader, missing } => {
                self.agreement(duty).round_timeout.outlast_round();
                out.push(Output::Event(EngineEvent::RoundTimeout { duty, round, leader, missing }));
            }
            qbft::Output::Fault(qbft::Fault { peer, kind }) => {
                out.push(Output::Event(EngineEvent::Fault { peer, duty, why: DutyFault::Consensus(kind) }));
            }
            qbft::Output::Decide { value, round, leader } => {
                self.handle_decision(duty, value, round, leader, out)
            }
        }
    }

    /// Validates each of the duty's proposed values that is neither accepted nor permanently rejected.
    pub(super) fn validate_open_values(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(agreement) = self.duties.agreement(&duty) else { return };
        if agreement.decided.is_some() || agreement.role == Role::Observer {
            return;
        }
        for hash in agreement.values.open() {
            // A verdict on an earlier value may have changed the round, and with it what is open.
            let Some(value) = self.duties.agreement(&duty).and_then(|agreement| agreement.open_value(&hash))
            else {
                continue;
            };
            let value = value.clone();
            self.appraise_bid(duty, &value.content);
            let validity = self.validate_value(duty, &value);
            self.apply_validity(duty, hash, validity, out);
        }
    }

    pub(super) fn validate_value(&self, duty: Duty, value: &Value) -> Validity {
        let Some(agreement) = self.duties.agreement(&duty) else {
            return Validity::Wait(Reason::DutiesUnknown);
        };
        let is_late = agreement.is_late(&value.hash, self.now);
        let is_vouched_for = agreement.values.is_vouched_for(&value.hash);
        let is_target_tolerated = self.tolerates_target(duty, value);
        let proposed = Proposed {
            content: &value.content,
            hash: value.hash,
            agreement,
            is_late,
            is_vouched_for,
            is_target_tolerated,
        };
        steps(duty.kind).validate(self.view(), duty.slot, &proposed)
    }

    fn content(&self, duty: Duty, value: &Hash) -> Option<&Content> {
        Some(&self.duties.agreement(&duty)?.values.get(value)?.content)
    }

    fn apply_validity(&mut self, duty: Duty, value: Hash, validity: Validity, out: &mut Vec<Output>) {
        match validity {
            Validity::Accept if duty.kind.is_slashable() => self.consult_ledger(duty, value, out),
            Validity::Accept => {
                self.agreement(duty).values.set_status(&value, ValueStatus::Accepted);
                self.step_consensus(duty, qbft::Input::Verdict { value, accept: true }, out);
            }
            Validity::Wait(reason) => {
                let now = self.now;
                self.agreement(duty).values.set_status(&value, ValueStatus::Waiting);
                match reason {
                    Reason::ParentUnknown | Reason::HeadUnknown => self.check_block(duty, value, out),
                    Reason::BlockOptimistic => self.agreement(duty).schedule_retry(now),
                    Reason::OwnViewMissing if duty.kind == DutyKind::Proposer => {
                        let agreement = self.agreement(duty);
                        agreement.own.compare_at = Some(agreement.own_block_by());
                    }
                    _ => {}
                }
            }
            Validity::Refuse(reason) => self.refuse_value(duty, value, reason, None, out),
        }
    }

    /// Asks the slashing protection database whether the proposed data with hash `value` is safe to sign. This ensures that this node never
    /// votes in consensus (with a QBFT PREPARE) for slashable data.
    fn consult_ledger(&mut self, duty: Duty, value: Hash, out: &mut Vec<Output>) {
        let Some(content) = self.content(duty, &value) else { return };
        let request = permit::request(duty, content, self.window.spec());
        self.agreement(duty).values.set_status(&value, ValueStatus::Consulting);
        out.push(Output::Consult { duty, value, request });
    }

    /// Asks the beacon node whether it knows and has verified the block that a consensus proposal depends on: a proposed block's parent, or
    /// an attestation's head. `value` is the proposal's hash.
    ///
    /// Sends only the first request for each block. If the block is unknown, the duty engine retries later.
    fn check_block(&mut self, duty: Duty, value: Hash, out: &mut Vec<Output>) {
        let Some(block) = self.content(duty, &value).and_then(Content::basis) else { return };
        if let Entry::Vacant(unknown) = self.agreement(duty).own.blocks.entry(block) {
            unknown.insert(None);
            out.push(Output::CheckBlock { duty, block });
        }
    }

    /// Rejects the consensus proposal whose hash is `value`, for `reason`. If the slashing protection database caused this, `rejection`
    /// holds its detailed error.
    fn refuse_value(
        &mut self,
        duty: Duty,
        value: Hash,
        reason: Reason,
        rejection: Option<Rejection>,
        out: &mut Vec<Output>,
    ) {
        let now = self.now;
        let me = self.config.me;
        let agreement = self.agreement(duty);
        let may_be_behind = reason.may_mean_behind();
        if may_be_behind {
            // The local beacon node may be a block behind, so the request is repeated before the round is over.
            agreement.schedule_retry(now);
        }
        // A block that comes after a doubled round is too late for the attestations of its slot, so a refused block adds no time to its
        // round. But if an honest peer has accepted the block, the quorum may be waiting for this node to catch up.
        let verdict = if may_be_behind && agreement.values.is_vouched_for(&value) {
            qbft::Input::Verdict { value, accept: false }
        } else {
            qbft::Input::Dismiss(value)
        };
        if agreement.values.status(&value) != Some(ValueStatus::Refused(reason)) {
            agreement.values.set_status(&value, ValueStatus::Refused(reason));
            let round = agreement.round;
            let is_own = agreement.own_vote == Some(value) && agreement.instance.proposal() != Some(value);
            let leader = if is_own { me } else { agreement.leader() };
            out.push(Output::Event(EngineEvent::ValueRefused { duty, round, leader, reason, rejection }));
        }
        if duty.kind == DutyKind::Proposer {
            self.step_consensus(duty, verdict, out);
        }
        self.apply_fast_rules(duty, out);
    }

    pub(super) fn handle_ledger_verdict(
        &mut self,
        duty: Duty,
        value: Hash,
        refused: &[(GroupKey, Rejection)],
        out: &mut Vec<Output>,
    ) {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        if agreement.values.status(&value) != Some(ValueStatus::Consulting) {
            return;
        }
        let Some(validators) = agreement.values.get(&value).map(|value| value.content.validators()) else {
            return;
        };
        let (reason, rejection) = permit::why_refused(refused);
        // One validator with a conflicting history must not cost all the others their duty: the permit leaves that validator out.
        if reason != Reason::LedgerUnavailable && refused.len() < validators {
            agreement.refused = None;
            agreement.values.set_status(&value, ValueStatus::Accepted);
            self.step_consensus(duty, qbft::Input::Verdict { value, accept: true }, out);
        } else {
            agreement.refused = rejection.map(|rejection| (reason, rejection.clone()));
            self.refuse_value(duty, value, reason, rejection.cloned(), out);
        }
    }

    fn handle_decision(
        &mut self,
        duty: Duty,
        value: Hash,
        round: Round,
        leader: PeerIndex,
        out: &mut Vec<Output>,
    ) {
        self.note_time(duty, |times| &mut times.decided);
        self.duties.state(duty).is_decided_while_unhealthy = self.beacon.local.are_all_unhealthy();
        self.report_withheld_values(duty, value, out);
        self.remember_round_timeout(duty, round);
        if duty.kind == DutyKind::Proposer {
            if let Some(lead) = self.lead_of(duty, value) {
                out.push(Output::Event(EngineEvent::BlockLed { duty, lead }));
            }
            if let Some(leader) = self.agreement(duty).values.author(&value) {
                out.push(Output::Event(EngineEvent::BlockChosen { duty, leader }));
            }
        }
        let agreement = self.agreement(duty);
        agreement.decide(value);
        let duration_ns = agreement.started.map(|started| self.now.0 - started.0);
        out.push(Output::Event(EngineEvent::Decided { duty, value, round, leader, duration_ns }));
        if self.agreement(duty).decision().is_some() {
            return self.act_on_decision(duty, round, leader, out);
        }
        self.duties.state(duty).phase = Phase::DecidedWithoutValue { round, leader };
        self.plan_value_request(duty, value);
    }

    /// Returns who led the consensus on the decided block, whose hash is `value`. The result names two nodes: the one that first proposed
    /// the block, and the one that was expected to.
    ///
    /// The expected node is the first available one in the leader rotation. The two differ if a later leader took over. Returns `None` if
    /// this node has not seen the proposal.
    fn lead_of(&self, duty: Duty, value: Hash) -> Option<Lead> {
        let agreement = self.duties.agreement(&duty)?;
        let leader = agreement.values.proposer(&value)?;
        let rounds = (1..=self.config.peers as u64).filter_map(Round::new);
        let is_able = |node: &PeerIndex| *node == leader || self.is_present(*node, duty, agreement);
        let turn = rounds.map(|round| agreement.leader_of(round)).find(is_able)?;
        Some(Lead { turn, leader })
    }

    /// Whether `content` is a block that would be rejected because its fee recipient is not one that the cluster has configured for the
    /// validator.
    pub fn pays_other_address(&self, duty: Duty, content: &Content) -> bool {
        self.check_without_beacon_node(duty, content) == Err(Reason::WrongFeeRecipient)
    }

    /// Checks `content`, such as a block or attestation data, against the duty and the cluster's configuration only. For example, a block
    /// must have the right slot, fork and fee recipient.
    pub(super) fn check_without_beacon_node(&self, duty: Duty, content: &Content) -> Result<(), Reason> {
        let Config { takes_builders, validators, .. } = &self.config;
        validation::decision(content, duty, self.window.spec(), *takes_builders, validators)
    }

    /// Runs a final check on the decided value, and asks slashing protection for permission to sign it. Then resumes the duties that depend
    /// on the decision.
    fn act_on_decision(&mut self, duty: Duty, round: Round, leader: PeerIndex, out: &mut Vec<Output>) {
        self.duties.state(duty).phase = Phase::Decided(PermitStatus::NotRequested);
        let Some(content) = self.decision(duty) else { return };
        match self.check_without_beacon_node(duty, content) {
            Ok(()) if duty.kind.is_slashable() => self.request_permit(duty, out),
            Ok(()) => {
                self.respond_to_held_requests(duty, out);
                self.sign_decision(duty, out);
            }
            Err(reason) => {
                let refused = EngineEvent::ValueRefused { duty, round, leader, reason, rejection: None };
                out.push(Output::Event(refused));
                self.duties.state(duty).phase = Phase::Decided(PermitStatus::Refused(reason));
                self.respond_to_held_requests(duty, out);
            }
        }
        if let Some(Content::Priorities(common)) = self.decision(duty) {
            let common = Arc::clone(common);
            out.push(Output::Event(EngineEvent::PrioritiesAgreed { duty, common: Arc::clone(&common) }));
            self.common = Some(common);
        }
        if duty.kind == DutyKind::Proposer {
            self.expect_decided_proposer(duty, out);
            self.drop_false_payloads(duty, out);
            self.plan_to_send_payload(duty);
            self.publish_decided_block(duty, out);
            self.expect_payload(Duty::new(duty.slot, DutyKind::Payload), out);
        }
        if duty.kind == DutyKind::Attester {
            let aggregating = Duty::new(duty.slot, DutyKind::Aggregator);
            self.resume_aggregating(aggregating, out);
            self.refuse_impossible_requests(aggregating, out);
        }
    }

    pub(super) fn handle_peer_connected(&mut self, peer: PeerIndex, out: &mut Vec<Output>) {
        if !self.is_other_peer(peer) {
            return;
        }
        let is_new = self.connected.insert(peer);
        if !is_new {
            return;
        }
        self.first_connected.get_or_insert(self.now);
        self.greet_peer(peer, out);
        self.query_watermarks(peer, out);
        let recent = self.window.slot_at(self.now).0.saturating_sub(1);
        // If the process was suspended for long, expired duties have not been swept yet.
        let is_alive = |(duty, state): &(&Duty, &DutyState)| {
            state.agreement.is_some() && self.window.began(self.now) < self.window.deadline(**duty)
        };
        let duties = self.duties.iter().filter(is_alive).map(|(duty, _)| *duty);
        for duty in duties.collect::<Vec<_>>() {
            let now = self.now;
            let agreement = self.agreement(duty);
            agreement.requests.reconnect(peer, now);
            if let Some(round) = agreement.instance.wish() {
                let message = PeerMessage::Skip { duty, round };
                out.push(Output::SendMessage { to: To::Peer(peer), message });
            }
            if duty.slot.0 >= recent {
                self.step_consensus(duty, qbft::Input::Connected(peer), out);
            }
        }
        self.send_payload_again(peer, out);
        self.send_own_partials_again(recent, peer, out);
    }

    pub(super) fn handle_peer_disconnected(&mut self, peer: PeerIndex, out: &mut Vec<Output>) {
        self.connected.remove(&peer);
        self.guards.rollback.trust.note_disconnect(peer);
        self.clocks.forget(peer);
        self.beacon.cluster.disconnect(peer);
        self.presence.disconnect(peer, self.now);
        self.handle_presence_change(out);
    }
}
