//! Fan-out: requests a duty's attestation data or block from several beacon nodes, and chooses one response for this node to propose in
//! consensus.

use std::cmp::Reverse;

use eth::{AttestationData, Fork, Slot};
use qbft::Time;

use super::Engine;
use crate::agreement::FanOut;
use crate::beacon_nodes::Checkpoints;
use crate::chain::{BIDS_TIMEOUT_MS, Candidate, GRACE_MS, best_block};
use crate::validation::{self, Validity};
use crate::{BeaconNodeId, Content, Duty, DutyKind, FetchInfo, Output, Reason, Value};

/// How long to wait before asking a beacon node for attestation data again, after it returned stale data. The data is stale if its head is
/// not the block that the same beacon node last announced.
///
/// Also the interval at which this node looks again at a pending fetch, while it waits for a usable response or for the attestation to be
/// due.
const RETRY_DELAY_MS: i64 = 250;

/// How many quick requests for attestation data, including the first, go to a beacon node that keeps returning stale data. The data is
/// stale if its head is not the block that the same beacon node last announced. Further requests are `LONG_RETRY_DELAY_MS` apart.
const QUICK_TRIES: u8 = 3;

/// The interval between requests for attestation data after the first few quick attempts (`QUICK_TRIES`). A beacon node is asked again
/// while its data does not vote for the block in its own latest head event. Retries stop when the attestation is due.
const LONG_RETRY_DELAY_MS: i64 = 1_000;

/// How long to hold out for attestation data with a newer head, counted from the request.
///
/// For example, one beacon node has returned data with the block of slot 9 as its head. Another has announced the block of slot 10, but has
/// not responded yet. This node waits this long for the second beacon node, then uses the first one's data.
const NEWER_HEAD_MS: i64 = 500;

/// How long to wait for a beacon node to return a duty's data, before this node makes do without it. For example, this node then:
///
/// - Uses the response of a lagging beacon node.
/// - Asks a lower-ranked beacon node to build the block.
/// - Tells its peers to run consensus without waiting for its attestation data.
///
/// In the last example, the time counts from when the attestation is due. Otherwise it counts from the request.
const LAST_RESORT_MS: i64 = 2_000;

/// The deadline for collecting blocks from several beacon nodes, in milliseconds into the slot. Once one block has arrived, this node waits
/// until the deadline in case a better one follows.
///
/// The deadline is early enough for a consensus leader to send the chosen block to its peers before its round ends.
const BUILDING_MS: i64 = 400;

/// The deadline for collecting blocks from several beacon nodes if the cluster accepts builder blocks, in milliseconds into the slot.
/// Applies before Gloas.
///
/// This deadline is later than `BUILDING_MS`, because MEV-boost waits nearly a second for bids.
const BUILDING_WITH_BUILDERS_MS: i64 = 1_000;

/// What to do next while requesting a duty's attestation data or block from several beacon nodes and choosing one response.
enum Next {
    Choose(BeaconNodeId),
    Request(Vec<BeaconNodeId>),
    WaitUntil(Time),
    Fail,
}

/// The rank of a beacon node's attestation data. Fields are compared in declaration order, and the highest rank wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct AttestationRank {
    is_believed: bool,
    slot: Slot,
    is_followed: bool,
    is_announced: bool,
    source: Reverse<BeaconNodeId>,
}

impl Engine {
    /// Whether this node compares its beacon nodes' responses to choose the duty's data (a *fan-out*), instead of using the first response.
    /// This applies to attestations, and to blocks if there are several beacon nodes.
    pub(super) fn uses_fan_out(&self, duty: Duty) -> bool {
        match duty.kind {
            DutyKind::Attester => self.beacon.local.len() > 0,
            DutyKind::Proposer => self.beacon.local.len() > 1,
            _ => false,
        }
    }

    /// Takes the next steps in fetching the duty's data from several beacon nodes (a *fan-out*). Sends any requests that are due, then
    /// chooses a response, sets a timer or gives up.
    ///
    /// A fan-out that has given up keeps its responses, and a later call may still choose one. For example, attestation data becomes usable
    /// once enough beacon nodes have confirmed its checkpoints.
    pub(super) fn advance_fan_out(&mut self, duty: Duty, out: &mut Vec<Output>) {
        loop {
            let confirmed = self.confirmed_checkpoints(duty.slot);
            if !self.uses_fan_out(duty) {
                return;
            }
            let Some(agreement) = self.duties.agreement(&duty) else { return };
            let fan_out = &agreement.own.fan_out;
            let is_open = agreement.own.fan_out.since.is_some();
            if agreement.decided.is_some() || (!is_open && agreement.own.value.is_some()) {
                return;
            }
            let next = match duty.kind {
                DutyKind::Attester => self.next_for_attestation(duty, fan_out, confirmed),
                _ => self.next_for_block(duty, fan_out),
            };
            let is_unconfirmed = duty.kind == DutyKind::Attester
                && self.beacon.local.ids().any(|id| fan_out.response(id).is_some());
            if is_unconfirmed {
                self.agreement(duty).own.refused = Some(Reason::CheckpointsUnconfirmed);
            }
            match next {
                Next::Choose(source) => return self.choose_response(duty, source, out),
                _ if !is_open => return,
                Next::Request(sources) => self.fetch_from_each(duty, sources, out),
                Next::WaitUntil(at) => return self.wake_fan_out_at(duty, at, out),
                Next::Fail => {
                    self.agreement(duty).own.fan_out.close();
                    return self.handle_failed_fetch(duty, out);
                }
            }
        }
    }

    fn fetch_from_each(&mut self, duty: Duty, sources: Vec<BeaconNodeId>, out: &mut Vec<Output>) {
        let now = self.now;
        let what = self.what_to_fetch(duty);
        for source in sources {
            let head = self.beacon.local.head(source).copied();
            let fan_out = &mut self.agreement(duty).own.fan_out;
            fan_out.note_sent(source, head.map(|head| head.root), now);
            let Some(what) = what.clone() else {
                fan_out.end(source, None, now);
                continue;
            };
            if duty.kind == DutyKind::Attester {
                self.beacon.local.note_request(source, duty.slot, now);
            }
            // A request without a specific beacon node is retried until the duty ends, which is right if there is no other to try.
            let named = if self.beacon.local.len() > 1 { Some(source) } else { None };
            out.push(Output::Fetch { duty, what, head, source: named });
        }
    }

    fn wake_fan_out_at(&mut self, duty: Duty, at: Time, out: &mut Vec<Output>) {
        let now = self.now;
        let is_overdue =
            duty.kind == DutyKind::Attester && now >= self.window.due(duty).plus_ms(LAST_RESORT_MS);
        self.agreement(duty).own.fan_out.check_at = Some(at);
        if is_overdue {
            self.note_overdue_request(duty, out);
        }
    }

    /// Starts a timer of `LAST_RESORT_MS` for the beacon node request that fetches the duty's data. If no response has arrived by then,
    /// this node tells its peers to run consensus without waiting for it.
    ///
    /// This is for duties that send one request instead of querying several beacon nodes. Block proposals get no timer, because it would
    /// fire too late for a peer to take over and publish the block in time.
    pub(super) fn watch_request(&mut self, duty: Duty) {
        let overdue_at = self.now.plus_ms(LAST_RESORT_MS);
        let own = &mut self.agreement(duty).own;
        if own.responded_at.is_none() && duty.kind != DutyKind::Proposer {
            own.overdue_at = Some(overdue_at);
        }
    }

    /// Tells the peers that this node has nothing to propose for `duty`, because its beacon node request is overdue. The peers then need
    /// not wait for this node's proposal or vote in consensus.
    ///
    /// The request is not cancelled, and a late response is still used.
    pub(super) fn note_overdue_request(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let now = self.now;
        let own = &mut self.agreement(duty).own;
        if own.responded_at.is_none() {
            own.responded_at = Some(now);
            self.announce_failures(out);
            self.apply_fast_rules(duty, out);
        }
    }

    fn choose_response(&mut self, duty: Duty, source: BeaconNodeId, out: &mut Vec<Output>) {
        let ids = self.beacon.local.ids();
        let fan_out = &mut self.agreement(duty).own.fan_out;
        let others =
            ids.filter(|id| *id != source).filter_map(|id| fan_out.response(id)?.1.payload_gwei).max();
        let Some((value, mut info)) = fan_out.choose(source) else { return };
        // A leader's bid is compared with this amount. One beacon node that overstates it must not make this node refuse honest blocks.
        info.payload_gwei = info.payload_gwei.map(|claimed| claimed.min(others.unwrap_or(claimed)));
        self.take_own_value(duty, value, info, out);
    }

    /// Returns the next step in fetching attestation data from several beacon nodes.
    ///
    /// Until the attestation is due, only beacon nodes that have announced the slot's block are queried. Data from the others would have
    /// the previous block as its head, and in an epoch's first slot also as its target. Once the attestation is due, all are queried, and
    /// the data with the newest head is chosen.
    fn next_for_attestation(&self, duty: Duty, fan_out: &FanOut, confirmed: Option<Checkpoints>) -> Next {
        let now = self.now;
        let due = self.window.due(duty);
        let local = &self.beacon.local;
        let data_of = |id: BeaconNodeId| fan_out.response(id)?.0.content.attestation_data();
        let head_slot = |id: BeaconNodeId| local.head_slot(id).unwrap_or_default().min(duty.slot);
        let rank = |id: BeaconNodeId| {
            let data = data_of(id).filter(|data| Some(Checkpoints::from(*data)) == confirmed)?;
            self.check_without_beacon_node(duty, &fan_out.response(id)?.0.content).ok()?;
            let announced = local.slot_of(data.beacon_block_root);
            // A block that nobody has announced is newer than the last one that its beacon node was seen to have.
            let slot = announced.unwrap_or(Slot(head_slot(id).0.saturating_add(1))).min(duty.slot);
            let is_followed = self.schedule.head().is_some_and(|head| head.root == data.beacon_block_root);
            Some(AttestationRank {
                is_believed: local.is_believed(id),
                slot,
                is_followed,
                is_announced: announced.is_some(),
                source: Reverse(id),
            })
        };
        let best = local.ids().filter_map(rank).max();
        if let Some(best) = best
            && best.is_believed
            && best.is_announced
            && best.slot == duty.slot
        {
            return Next::Choose(best.source.0);
        }
        let beacon_nodes_to_query =
            |id: &BeaconNodeId| self.should_fetch_attestation(duty, *id, fan_out, data_of(*id));
        let sources: Vec<BeaconNodeId> = local.ids().filter(beacon_nodes_to_query).collect();
        if !sources.is_empty() && fan_out.since.is_some() {
            return Next::Request(sources);
        }
        if now < due {
            return Next::WaitUntil(due.min(now.plus_ms(RETRY_DELAY_MS)));
        }
        let Some(AttestationRank { is_believed, slot, source: Reverse(id), .. }) = best else {
            if fan_out.running().any(|(id, _)| local.is_responsive(id, now)) {
                return Next::WaitUntil(now.plus_ms(RETRY_DELAY_MS));
            }
            let spares: Vec<BeaconNodeId> = local.ids().filter(|id| fan_out.request(*id).is_none()).collect();
            return if spares.is_empty() { Next::Fail } else { Next::Request(spares) };
        };
        let awaited_until = |(other, requested_at): (BeaconNodeId, Time)| {
            let newer_by = head_slot(other).0.saturating_sub(slot.0);
            let timeout_ms = if newer_by > 1 || !is_believed { LAST_RESORT_MS } else { NEWER_HEAD_MS };
            let is_better = local.is_believed(other)
                && local.is_responsive(other, now)
                && (newer_by > 0 || !is_believed || other == id);
            if is_better { Some(requested_at.plus_ms(timeout_ms)) } else { None }
        };
        match fan_out.running().filter_map(awaited_until).filter(|until| now < *until).min() {
            Some(until) => Next::WaitUntil(until),
            None => Next::Choose(id),
        }
    }

    fn should_fetch_attestation(
        &self,
        duty: Duty,
        id: BeaconNodeId,
        fan_out: &FanOut,
        response: Option<&AttestationData>,
    ) -> bool {
        let local = &self.beacon.local;
        let announced = local.head(id).filter(|head| head.slot >= duty.slot);
        let Some(request) = fan_out.request(id) else {
            return announced.is_some() || (self.now >= self.window.due(duty) && !local.is_idle(id));
        };
        let Some(head) = announced.filter(|head| head.slot == duty.slot) else { return false };
        let is_served = response.is_some_and(|data| data.beacon_block_root == head.root);
        if is_served || request.ended_at.is_none() {
            return false;
        }
        let due = self.window.due(duty);
        // The last response before the attestation is due gets one more chance to be replaced.
        if request.at < due && self.now >= due.min(request.at.plus_ms(LONG_RETRY_DELAY_MS)) {
            return true;
        }
        let has_updates = request.head != Some(head.root);
        request.tries < QUICK_TRIES && (has_updates || self.now >= request.at.plus_ms(RETRY_DELAY_MS))
    }

    /// Returns the next step in getting a block from several beacon nodes: send requests, wait, choose a block, or give up.
    ///
    /// The beacon nodes ranked as `preferred` are all asked at once. The `reserve` ones are asked only as a last resort.
    ///
    /// Once a usable block has arrived, this node waits for the remaining responses, in case one is better. The wait ends `GRACE_MS` after
    /// that block or `building_ms` into the slot, whichever is later. Beacon nodes that lag behind the chain head are not waited for.
    fn next_for_block(&self, duty: Duty, fan_out: &FanOut) -> Next {
        let now = self.now;
        let local = &self.beacon.local;
        let ranking = local.ranking();
        let unqueried = |ids: &[BeaconNodeId]| -> Vec<BeaconNodeId> {
            ids.iter().copied().filter(|id| fan_out.request(*id).is_none()).collect()
        };
        let ranked = || ranking.preferred.iter().chain(&ranking.reserve).copied();
        let valid = |id: BeaconNodeId| Some((id, self.block_candidate(duty, fan_out.response(id)?)?));
        let is_fit = |id: BeaconNodeId| {
            ranking.preferred.contains(&id) && local.is_believed(id) && local.is_current(id)
        };
        let (fit, unfit): (Vec<_>, Vec<_>) = ranked().filter_map(valid).partition(|(id, _)| is_fit(*id));
        let choose = |blocks: &[(BeaconNodeId, Candidate)]| {
            let candidates: Vec<Candidate> = blocks.iter().map(|(_, candidate)| *candidate).collect();
            let place = best_block(&candidates, self.schedule.head().map(|head| head.root))?;
            Some(Next::Choose(blocks[place].0))
        };
        let Some(since) = fan_out.since else { return choose(&fit).unwrap_or(Next::Fail) };
        if fit.is_empty() && !unqueried(&ranking.preferred).is_empty() {
            return Next::Request(unqueried(&ranking.preferred));
        }
        let first_response_at = fit.iter().filter_map(|(id, _)| fan_out.request(*id)?.ended_at).min();
        let budget_ends = self.window.due(duty).plus_ms(self.building_ms(duty.slot));
        let until = first_response_at
            .map_or(since.plus_ms(LAST_RESORT_MS), |at| at.plus_ms(GRACE_MS).max(budget_ends));
        let is_awaited = |id: BeaconNodeId| is_fit(id) || (fit.is_empty() && unfit.is_empty());
        if now < until && fan_out.running().any(|(id, _)| is_awaited(id)) {
            return Next::WaitUntil(until);
        }
        if let Some(chosen) = choose(&fit).or_else(|| choose(&unfit)) {
            return chosen;
        }
        // The reserve beacon nodes are queried one at a time, so that a worse beacon node does not win by being quick.
        let mut reserve = unqueried(&ranking.reserve);
        reserve.retain(|id| !ranking.contradicted.contains(id));
        let latest = fan_out.running().map(|(_, requested_at)| requested_at.plus_ms(LAST_RESORT_MS)).max();
        match (latest.filter(|until| now < *until), reserve.first()) {
            (Some(until), _) => Next::WaitUntil(until),
            (None, Some(next)) => Next::Request(vec![*next]),
            (None, None) if latest.is_some() => Next::WaitUntil(now.plus_ms(RETRY_DELAY_MS)),
            // Only unacceptable blocks are left. Choosing one gets it refused with a reason that the operator sees.
            (None, None) => {
                ranked().find(|id| fan_out.response(*id).is_some()).map_or(Next::Fail, Next::Choose)
            }
        }
    }

    /// Returns how many milliseconds into the slot to wait for the remaining beacon nodes, when several were asked to build a block and one
    /// has delivered. The wait is longer if the cluster accepts builder blocks, because collecting bids takes time.
    fn building_ms(&self, slot: Slot) -> i64 {
        let fork = self.config.spec.fork_at(self.config.spec.epoch_of(slot));
        if !self.config.takes_builders_in(fork) {
            return BUILDING_MS;
        }
        if fork < Fork::Gloas { BUILDING_WITH_BUILDERS_MS } else { BIDS_TIMEOUT_MS }
    }

    /// Summarises a beacon node's block as a `Candidate`, to compare it with the other beacon nodes' blocks. Returns `None` if the block
    /// fails the validation that a peer's proposal would get. An unknown parent does not count as a failure.
    fn block_candidate(&self, duty: Duty, (value, info): &(Value, FetchInfo)) -> Option<Candidate> {
        let Content::Proposer { proposal, .. } = &value.content else { return None };
        let bid_gwei = self.duties.agreement(&duty)?.bid_gwei(proposal);
        let own = validation::OwnBlock::of(proposal, bid_gwei, info);
        let candidate = Candidate {
            parent: proposal.parent_root(),
            keeps_parents_payload: own.keeps_parents_payload == Some(true),
            is_from_builder: proposal.bid_gwei().is_some()
                || (proposal.blinded() && !proposal.is_payload_held()),
            payload_gwei: own.pays_gwei,
            consensus_gwei: info.consensus_gwei,
        };
        match self.validate_value(duty, value) {
            // The beacon node that has built on the parent knows it, whatever others have said.
            Validity::Refuse(reason) if reason != Reason::ParentUnknown => None,
            _ => Some(candidate),
        }
    }
}
