//! Starts duties, and handles beacon node responses: epoch duties, heads, values to propose, and block checks.

use eth::{AttestationData, Root, Slot};
use qbft::Time;

use super::Engine;
use crate::chain;
use crate::kinds::steps;
use crate::state::{DutyState, Phase, PlannedStep};
use crate::validation::{OwnBlock, Validity};
use crate::window::Window;
use crate::{
    Assignment, BeaconNodeId, BlockPosition, BlockStatus, Content, Duty, DutyKind, EngineEvent, EpochDuties,
    FetchInfo, Head, Output, Reason, Value,
};

/// How long to wait for late peers when the nodes exchange their supported versions, protocols and block types (Charon's priority
/// protocol). The timeout matches Charon's, but is capped at half a slot on chains with short slots.
const PRIORITIES_TIMEOUT_NS: i64 = 6_000_000_000;

/// How long before the start of the slot, by the peers' clocks, this node may request a block from its beacon node. If the local clock is
/// further ahead than this, the request is delayed.
///
/// Lodestar and Nimbus reject a request that comes half a second before the slot. After such an early request, Teku also rejects all later
/// requests for that slot.
const EARLY_REQUEST_NS: i64 = 250_000_000;

impl Engine {
    pub(super) fn handle_epoch_duties(&mut self, mut duties: EpochDuties, out: &mut Vec<Output>) {
        let epoch = duties.epoch;
        duties.attesters.retain(|duty| self.config.validators.contains_key(&cluster::GroupKey(duty.pubkey)));
        duties.proposers.retain(|duty| self.config.validators.contains_key(&duty.key));
        duties.sync_members.retain(|member| self.config.validators.contains_key(&member.key));
        duties.validators.retain(|_, key| self.config.validators.contains_key(key));
        self.schedule.resolve(&self.window, self.now, duties);
        self.guards.search.hurry(self.slot_at(self.now));
        if let Some((check, attesters)) =
            self.guards.doppelganger.as_mut().zip(self.schedule.attesters_in(epoch))
            && self.window.spec().fork_at(epoch).has_bls()
        {
            check.note_attesters(&attesters.collect());
        }
        if epoch == self.current_epoch() {
            self.list_unchecked();
        }
        if self.beacon.local.are_all_unhealthy() {
            self.schedule.note_unhealthy_source(&self.window, epoch, self.beacon.local.stated_head_slot());
        }
        for duty in self.undecided_duties(|duty, window| window.spec().epoch_of(duty.slot) == epoch) {
            self.validate_open_values(duty, out);
        }
        // Clients may have requested the selections of this epoch before its duties were known.
        let spec = self.window.spec();
        let first = spec.first_slot(epoch).0;
        let slots = first.max(self.slot_at(self.now).0)..first.saturating_add(spec.slots_per_epoch);
        self.subscribe_aggregators(slots.map(Slot), |_| true, out);
        if self.is_agreeing(Duty::new(self.slot_at(self.now), DutyKind::Proposer)) {
            self.request_reveal(self.slot_at(self.now), out);
        }
        self.retry_block_requests(out);
        self.refuse_foreign_requests(out);
    }

    pub(super) fn follow_head(&mut self, head: Head, out: &mut Vec<Output>) {
        self.clocks.set_head(head.slot);
        self.schedule.set_head(&self.window, head);
        self.schedule.time_head(&self.window, self.now);
        self.guards.search.hurry(self.slot_at(self.now));
        // With a new head, the beacon node may now know a missing block or return other data.
        for duty in self.undecided_duties(|duty, _| duty.slot.0 <= head.slot.0.saturating_add(1)) {
            let now = self.now;
            let has_outdated_target =
                self.duties.agreement(&duty).is_some_and(|agreement| self.has_outdated_target(agreement));
            let agreement = self.agreement(duty);
            // A skipped round ends before a rejected value could show this node that its data is out of date.
            let is_outdated =
                |own: AttestationData| own.slot == head.slot && own.beacon_block_root != head.root;
            if has_outdated_target
                || (agreement.round_timeout.is_on && agreement.own.attestation.is_some_and(is_outdated))
            {
                agreement.schedule_retry(now);
            }
            agreement.retry_now(now);
            self.validate_open_values(duty, out);
        }
        self.choose_sync_head(Duty::new(self.slot_at(self.now), DutyKind::SyncMessage), out);
    }

    fn undecided_duties(&self, fits: impl Fn(&Duty, &Window) -> bool) -> Vec<Duty> {
        let mut running = self.duties.waiting(DutyState::is_agreeing);
        running.retain(|duty| fits(duty, &self.window));
        running
    }

    /// Takes the first step of a duty that has become due. For most kinds, that is to fetch the data to sign and start consensus on it.
    pub(super) fn begin_duty(&mut self, duty: Duty, out: &mut Vec<Output>) {
        match duty.kind {
            DutyKind::BuilderRegistration if self.config.takes_builders => {
                out.push(Output::Register(self.window.spec().epoch_of(duty.slot)));
            }
            DutyKind::BuilderRegistration => {}
            // There is nothing to agree on: nodes with the same head sign the same.
            DutyKind::SyncMessage => self.expect_assignments(duty, self.assignments(duty), out),
            DutyKind::Aggregator | DutyKind::SyncContribution => self.begin_aggregating(duty, out),
            DutyKind::PayloadAttestation => self.await_block(duty, out),
            DutyKind::Proposer => {
                // Proposer preferences are due before the slot. Late ones are of no use, but the operator should learn of the miss.
                let preferences = Duty::new(duty.slot, DutyKind::ProposerPreferences);
                self.expect_assignments(preferences, self.assignments(preferences), out);
                self.request_reveal(duty.slot, out);
                self.begin_agreement(duty, out);
            }
            _ => self.begin_agreement(duty, out),
        }
    }

    /// Starts a payload attestation duty by requesting its data from the beacon node. Consensus is put off until the data arrives, and the
    /// request is repeated while the slot's block may still come. An empty slot needs no payload attestation, so no consensus runs and no
    /// duty is missed.
    ///
    /// If a peer has already started consensus on the duty, this node requests the data too, but joins consensus without waiting for the
    /// response.
    fn await_block(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if self.duties.agreement(&duty).is_some() {
            return self.begin_agreement(duty, out);
        }
        self.duties.state(duty).phase = Phase::AwaitingBlock;
        out.extend(self.fetch_request(duty));
    }

    pub(super) fn fetch_request(&self, duty: Duty) -> Option<Output> {
        let what = self.what_to_fetch(duty)?;
        Some(Output::Fetch { duty, what, head: self.schedule.head().copied(), source: None })
    }

    /// If `slot` is the last of its epoch, has the nodes send each other ranked lists (priorities) of the versions, protocols and block
    /// types that they support. They then agree on those that they have in common.
    pub(super) fn exchange_priorities_if_due(&self, slot: Slot, out: &mut Vec<Output>) {
        let spec = self.window.spec();
        if spec.epoch_of(Slot(slot.0.saturating_add(1))) != spec.epoch_of(slot) {
            let timeout_ns = PRIORITIES_TIMEOUT_NS.min(self.window.slot_ns() / 2);
            out.push(Output::ExchangePriorities { slot, timeout_ns });
        }
    }

    /// Starts consensus on the software versions, protocols and block types that the nodes have in common. The nodes have just exchanged
    /// their lists, and `value` is the common list as this node computed it.
    ///
    /// This consensus runs as `InfoSync`, an internal duty with no validator signature. It is started here instead of by the duty schedule.
    pub(super) fn handle_exchanged_priorities(&mut self, slot: Slot, value: Value, out: &mut Vec<Output>) {
        let duty = Duty::new(slot, DutyKind::InfoSync);
        if self.window.admits(duty, self.now) {
            self.begin_agreement(duty, out);
            self.take_own_value(duty, value, FetchInfo::default(), out);
        }
    }

    pub(super) fn begin_agreement(&mut self, duty: Duty, out: &mut Vec<Output>) {
        self.start_agreement(duty, out);
        self.fetch_own_value(duty, out);
        self.validate_open_values(duty, out);
    }

    fn start_agreement(&mut self, duty: Duty, out: &mut Vec<Output>) {
        self.expect_assignments(duty, self.assignments(duty), out);
        out.push(Output::Event(EngineEvent::Started(duty)));
        let now = self.now;
        let agreement = self.agreement(duty);
        agreement.started = Some(now);
        if agreement.decided.is_none() {
            self.duties.state(duty).phase = Phase::Agreeing;
        }
        self.step_consensus(duty, qbft::Input::Start, out);
    }

    /// Lists the signatures that the duty requires from this node, with one `Assignment` per signature. Each `Assignment` names the
    /// validator, and for a sync contribution also the subcommittee.
    pub(super) fn assignments(&self, duty: Duty) -> Vec<Assignment> {
        steps(duty.kind).assignments(self.view(), duty.slot)
    }

    /// Requests the duty's data to sign, such as a block, from the local beacon node. Does nothing if a request is already running, or if
    /// the data is not needed.
    ///
    /// While consensus is running, the data is needed only if this node votes. Once consensus has finished, it is needed only if this node
    /// knows just the hash of the agreed attestation or payload attestation. The beacon node probably returns the same data, which saves a
    /// peer from sending it.
    pub(super) fn fetch_own_value(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(request) = self.fetch_request(duty) else { return };
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        let is_of_use = match agreement.decided {
            None => agreement.role == qbft::Role::Voter,
            // The local beacon node probably returns the decided value, which saves a peer from sending it.
            Some(_) => duty.kind.is_leaderless_at_first() && agreement.decision().is_none(),
        };
        if agreement.started.is_none() || !is_of_use || agreement.own.fetching {
            return;
        }
        let now = self.now;
        let is_decided = agreement.decided.is_some();
        if let Some(at) = self.postponed_request(duty) {
            let own = &mut self.agreement(duty).own;
            own.retry_at = Some(at);
            own.postponed_to = Some(at);
            // By its own clock, this node's round could end before its block is built. So its peers skip it as a leader.
            self.announce_failures(out);
            return self.apply_fast_rules(duty, out);
        }

        let agreement = self.agreement(duty);
        agreement.own.fetching = true;
        agreement.own.retry_at = None;
        self.duties.state(duty).planned = None;
        if self.uses_fan_out(duty) && !is_decided {
            self.agreement(duty).own.fan_out.open(now);
            return self.advance_fan_out(duty, out);
        }
        if duty.kind == DutyKind::Attester
            && let Some(only) = self.only_beacon_node()
        {
            self.beacon.local.note_request(only, duty.slot, now);
        }
        self.watch_request(duty);
        self.note_aggregation_request(duty);
        out.push(request);
    }

    /// Returns when to request the block from the beacon node, if this node's clock is so far ahead that the request must wait. Otherwise
    /// returns `None`.
    ///
    /// Consensus cannot decide until the slot has started by the clocks of a quorum of nodes. The request goes out 250 ms
    /// (`EARLY_REQUEST_NS`) before that moment.
    fn postponed_request(&self, duty: Duty) -> Option<Time> {
        if duty.kind != DutyKind::Proposer {
            return None;
        }
        // A node that is truly a slot ahead gets no RANDAO reveal in time. So only the peers' wall time is wrong then.
        let lead_ns = self.clocks.lead_over_quorum_ns(self.config.peers);
        if lead_ns >= self.window.slot_ns() {
            return None;
        }

        let at = Time(self.window.due(duty).0.saturating_add(lead_ns - EARLY_REQUEST_NS));
        if self.now < at { Some(at) } else { None }
    }

    fn only_beacon_node(&self) -> Option<BeaconNodeId> {
        if self.beacon.local.len() == 1 { Some(BeaconNodeId(0)) } else { None }
    }

    pub(super) fn handle_fetched_value(
        &mut self,
        duty: Duty,
        value: Value,
        info: FetchInfo,
        out: &mut Vec<Output>,
    ) {
        if self.has_missed_aggregators(duty) {
            let own = &mut self.agreement(duty).own;
            own.fetching = false;
            own.incomplete = Some((value, info));
            return self.fetch_own_value(duty, out);
        }

        let source = Some(info.source);
        // An optimistic block may be invalid. As leader, this node must not propose to attest to it or to build on it.
        if let Some(block) = value.content.basis()
            && info.is_optimistic
            && !self.heads.is_verified(block)
        {
            if self.beacon.local.len() <= 1 {
                out.push(Output::Event(EngineEvent::OwnValueOptimistic { duty, block }));
            }
            return self.finish_fetch(duty, source, None, out);
        }
        let is_final = |data| {
            chain::is_final(data, duty.slot, self.now, &self.window)
                && !self.is_payload_vote_stale(duty.slot, data)
        };
        if let Content::PayloadAttestation(all) = &value.content
            && !all.values().all(is_final)
        {
            return self.plan_payload_poll(duty);
        }
        if let Content::Proposer { proposal, .. } = &value.content
            && self.is_parent_stale(duty, info.source, proposal.parent_root())
        {
            return self.finish_fetch(duty, source, None, out);
        }
        self.appraise_bid(duty, &value.content);
        self.finish_fetch(duty, source, Some((value, info)), out);
    }

    /// Handles a beacon node's response for a duty, or its failure to return one. If several beacon nodes are being queried in parallel,
    /// the result is recorded so that one response can be chosen. Otherwise it becomes the value that this node proposes in consensus, or
    /// counts as a failed fetch.
    pub(super) fn finish_fetch(
        &mut self,
        duty: Duty,
        source: Option<BeaconNodeId>,
        response: Option<(Value, FetchInfo)>,
        out: &mut Vec<Output>,
    ) {
        let source = source.or(self.only_beacon_node());
        if let Some(source) = source
            && duty.kind == DutyKind::Attester
        {
            // A beacon node that has not verified the block confirms nothing, also if another one has.
            let verified = response.as_ref().filter(|(_, info)| !info.is_optimistic);
            let data = verified.and_then(|(value, _)| value.content.attestation_data()).copied();
            self.beacon.local.note_vote(source, duty.slot, data, self.now);
        }
        let uses_fan_out = self.uses_fan_out(duty);
        match (self.duties.agreement_mut(&duty), response) {
            (Some(agreement), response) if uses_fan_out && agreement.decided.is_none() => {
                let own = &mut agreement.own;
                let is_needed = own.fan_out.since.is_some() || own.value.is_none();
                if let Some(source) = source {
                    let response = if is_needed { response } else { None };
                    own.fan_out.end(source, response, self.now);
                }
                self.advance_fan_out(duty, out);
            }
            (_, Some((value, info))) => self.take_own_value(duty, value, info, out),
            (_, None) => self.handle_failed_fetch(duty, out),
        }
        if duty.kind == DutyKind::Attester {
            self.handle_checkpoints_change(out);
        }
    }

    fn plan_payload_poll(&mut self, duty: Duty) {
        if let Some(state) = self.duties.get_mut(&duty) {
            let at = chain::next_payload_poll(duty.slot, self.now, &self.window);
            state.planned = Some((PlannedStep::FetchPayloadVote, at));
        }
    }

    /// Adopts `value`, the duty's data as this node obtained it, as what this node proposes when it leads a consensus round. The value is
    /// dropped if it fails the validation that a peer's proposal would get.
    pub(super) fn take_own_value(
        &mut self,
        duty: Duty,
        value: Value,
        info: FetchInfo,
        out: &mut Vec<Output>,
    ) {
        self.note_time(duty, |times| &mut times.fetched);
        if self.awaits_block(duty) {
            self.start_agreement(duty, out);
        }
        let now = self.now;
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        agreement.note_response(duty, now);
        agreement.own.incomplete = None;
        if agreement.decided.is_some() {
            return self.supply_decided_value(duty, value, out);
        }
        match &value.content {
            Content::Attester(_) => agreement.own.attestation = value.content.attestation_data().copied(),
            Content::Proposer { proposal, .. } => {
                // A beacon node builds on nothing that it has not verified.
                let parent = BlockStatus::Known { is_of_slot: false };
                agreement.own.blocks.insert(proposal.parent_root(), Some(parent));
                agreement.own.block = Some(OwnBlock::of(proposal, agreement.bid_gwei(proposal), &info));
            }
            Content::Aggregator(_) | Content::SyncContribution(_) | Content::Priorities(_) => {}
            Content::PayloadAttestation(_) => {
                // The new data replaces the earlier value even if the new data is refused.
                agreement.own.value = None;
                agreement.own.votes_since.get_or_insert((agreement.round, now));
            }
        }
        // A lagging beacon node builds on an old parent, so its block would be orphaned. An accepted block is never fetched again,
        // and this node would still propose it after the beacon node has caught up.
        let is_stale = duty.kind == DutyKind::Proposer && self.is_behind();
        match self.validate_value(duty, &value) {
            _ if is_stale => self.refuse_own_value(duty, Reason::StaleParent, out),
            Validity::Refuse(reason) => self.refuse_own_value(duty, reason, out),
            Validity::Accept | Validity::Wait(_) => {
                let own = &mut self.agreement(duty).own;
                own.value = Some(value);
                own.refused = None;
                self.duties.state(duty).whole_blocks.own = info.whole_block;
                if self.agreement(duty).supply_own_value() {
                    self.resend_votes_with_values(duty, out);
                }
                self.propose_if_leader(duty, out);
            }
        }
        self.announce_failures(out);
        self.apply_fast_rules(duty, out);
        self.validate_open_values(duty, out);
    }

    /// Drops the duty data (such as a block) that the local beacon node returned, and schedules another request. Called when that data
    /// fails the checks that this node applies to peers' proposals.
    fn refuse_own_value(&mut self, duty: Duty, reason: Reason, out: &mut Vec<Output>) {
        let now = self.now;
        let leader = self.config.me;
        let agreement = self.agreement(duty);
        agreement.own.attestation = None;
        agreement.own.block = None;
        agreement.own.value = None;
        agreement.own.refused = Some(reason);
        agreement.schedule_retry(now);
        let round = agreement.round;
        out.push(Output::Event(EngineEvent::ValueRefused { duty, round, leader, reason, rejection: None }));
    }

    pub(super) fn handle_failed_fetch(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if duty.kind == DutyKind::PayloadAttestation
            && chain::may_block_still_come(duty.slot, self.now, &self.window)
        {
            return self.plan_payload_poll(duty);
        }
        if self.awaits_block(duty) {
            self.duties.state(duty).phase = Phase::WithoutBlock;
            return self.refuse_impossible_requests(duty, out);
        }
        if self.fall_back_on_incomplete_value(duty, out) {
            return;
        }
        if let Some(agreement) = self.duties.agreement_mut(&duty) {
            agreement.note_response(duty, self.now);
            agreement.schedule_retry(self.now);
            self.announce_failures(out);
            self.apply_fast_rules(duty, out);
        }
    }

    pub(super) fn handle_block_check(
        &mut self,
        duty: Duty,
        block: Root,
        status: BlockStatus,
        position: BlockPosition,
        out: &mut Vec<Output>,
    ) {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        if agreement.decided.is_some() {
            return;
        }
        agreement.own.positions.insert(block, position);
        let before = agreement.own.blocks.insert(block, Some(status)).flatten();
        if status == BlockStatus::Optimistic && before != Some(status) {
            out.push(Output::Event(EngineEvent::BlockOptimistic { duty, block }));
        }
        self.validate_open_values(duty, out);
    }

    pub(super) fn retry_beacon_requests_if_due(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        if agreement.decided.is_some() || agreement.own.retry_at.is_none_or(|at| self.now < at) {
            return;
        }
        agreement.own.retry_at = None;
        for (block, status) in &agreement.own.blocks {
            if matches!(status, Some(BlockStatus::Unknown | BlockStatus::Optimistic)) {
                out.push(Output::CheckBlock { duty, block: *block });
            }
        }
        // A block is fetched once; what may be attested to can change until the round is over.
        let has_block = duty.kind == DutyKind::Proposer && agreement.own.value.is_some();
        if !has_block {
            self.fetch_own_value(duty, out);
        }
        self.validate_open_values(duty, out);
    }
}
