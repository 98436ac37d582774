//! Monitors the beacon nodes: handles their events, polls their checkpoints every slot, and exchanges beacon node reports with peers.

use std::sync::Arc;

use eth::{AttestationData, Slot};
use qbft::{PeerIndex, Time};

use super::Engine;
use super::timers::EngineTimer;
use crate::agreement::{Agreement, ValueStatus};
use crate::beacon_nodes::{
    BeaconReport, Checkpoints, ClientRisk, ClusterBeaconNodes, Exposure, LocalBeaconNodes, OtherTarget,
    Overview, Ranking, SyncStatus,
};
use crate::config::Config;
use crate::permit::PermitStatus;
use crate::state::DutyState;
use crate::window::Window;
use crate::{BeaconNodeId, Duty, DutyKind, EngineEvent, Head, Output, PeerMessage, Reason, To, Value};

/// The duty engine's view of the local and the peers' beacon nodes. Also tracks when to next poll the local ones and reassess their health,
/// both of which happen once per slot.
#[derive(Debug)]
pub(super) struct BeaconWatch {
    pub(super) local: LocalBeaconNodes,
    pub(super) cluster: ClusterBeaconNodes,
    next_poll: Slot,
    next_review: Slot,
    ranking: Ranking,
    /// Whether the majority of this node's beacon nodes report a different source checkpoint from the attestation data that the cluster
    /// decided on. Left unchanged while there is no majority.
    pub(super) disputes_source: bool,
    reported_risks: (Vec<ClientRisk>, bool),
}

impl BeaconWatch {
    pub(super) fn new(config: &Config, window: &Window) -> BeaconWatch {
        BeaconWatch {
            local: LocalBeaconNodes::new(&config.beacon_nodes, window),
            cluster: ClusterBeaconNodes::new(config.peers),
            next_poll: Slot(0),
            next_review: Slot(0),
            ranking: Ranking::default(),
            disputes_source: false,
            reported_risks: (Vec::new(), false),
        }
    }

    /// Returns when to next poll this node's beacon nodes for their source and target checkpoints. The poll runs once per slot when
    /// attestations are due, since the slot's block has normally arrived by then.
    pub(super) fn poll_at(&self, now: Time, window: &Window) -> Option<Time> {
        if self.local.len() == 0 {
            return None;
        }
        let slot = self.next_poll.max(window.slot_at(now));
        Some(window.due(Duty::new(slot, DutyKind::Attester)))
    }

    /// Returns when to next reassess the beacon nodes' health: three quarters into the slot. By then the local beacon nodes have returned
    /// the slot's attestation data, and the peers have reported on their own beacon nodes.
    pub(super) fn review_at(&self, now: Time, window: &Window) -> Option<Time> {
        if self.local.len() == 0 {
            return None;
        }
        let start = window.slot_start(self.next_review.max(window.slot_at(now)));
        Some(Time(start.0.saturating_add(window.slot_ns() / 4 * 3)))
    }
}

impl Engine {
    pub(super) fn handle_head_event(&mut self, source: BeaconNodeId, head: Head, out: &mut Vec<Output>) {
        let is_followed = self.beacon.local.note_head(source, head, self.now);
        if self.beacon.local.is_believed(source) {
            self.heads.set(source, head);
        }
        self.rank_beacon_nodes(out);
        if is_followed {
            if self.beacon.local.len() > 0 {
                out.push(Output::FollowHead { source, head });
            }
            self.follow_head(head, out);
        } else if self.is_first_ranked(source) {
            // A head that is too far ahead to be followed may show that this node's clock is wrong.
            self.clocks.set_head(head.slot);
        }
        self.recheck_open_attestations(out);
    }

    pub(super) fn handle_sync_status(&mut self, source: BeaconNodeId, status: Option<SyncStatus>) {
        self.beacon.local.note_status(source, status, self.now);
        if let Some(status) = status
            && self.is_first_ranked(source)
        {
            self.clocks.set_head(status.head_slot);
        }
    }

    fn is_first_ranked(&self, source: BeaconNodeId) -> bool {
        self.beacon.ranking.preferred.first().is_none_or(|first| *first == source)
    }

    pub(super) fn handle_checkpoints_response(
        &mut self,
        source: BeaconNodeId,
        slot: Slot,
        data: Option<AttestationData>,
        out: &mut Vec<Output>,
    ) {
        let data = data.filter(|data| !self.beacon.local.may_lack_verdict_on(source, data.beacon_block_root));
        self.beacon.local.note_vote(source, slot, data, self.now);
        self.handle_checkpoints_change(out);
    }

    /// Acts on a possible change in the source and target checkpoints that this node's beacon nodes report. Call this whenever a beacon
    /// node has returned attestation data or failed to.
    ///
    /// New checkpoints are sent to the peers. Attestations that are still in consensus are validated again. Decided attestations that were
    /// held back by doubts about their checkpoints get another try at being signed.
    pub(super) fn handle_checkpoints_change(&mut self, out: &mut Vec<Output>) {
        if self.beacon.local.len() == 0 {
            return;
        }
        let report = self.beacon.local.report(self.now);
        let has_new_checkpoints = self.beacon.cluster.note_report(self.config.me, report.clone());
        if has_new_checkpoints {
            self.send_beacon_report(To::All, report, out);
        }
        self.recheck_open_attestations(out);
        let is_in_doubt = |state: &DutyState| {
            matches!(
                state.permit(),
                Some(PermitStatus::Withheld(Reason::CheckpointsUnconfirmed | Reason::SourceContradicted))
            )
        };
        for duty in self.duties.waiting(is_in_doubt) {
            self.request_permit(duty, out);
        }
    }

    pub(super) fn handle_beacon_report(
        &mut self,
        from: PeerIndex,
        report: BeaconReport,
        out: &mut Vec<Output>,
    ) {
        let has_new_checkpoints = self.beacon.cluster.note_report(from, report);
        if has_new_checkpoints && self.config.beacon_nodes.two_clients {
            self.recheck_open_attestations(out);
        }
    }

    pub(super) fn send_latest_beacon_report(&self, peer: PeerIndex, out: &mut Vec<Output>) {
        if let Some(Some(report)) = self.beacon.cluster.reports().get(usize::from(self.config.me.0)) {
            self.send_beacon_report(To::Peer(peer), report.clone(), out);
        }
    }

    fn send_beacon_report(&self, to: To, report: BeaconReport, out: &mut Vec<Output>) {
        if self.speaks_fast() && !self.connected.is_empty() {
            out.push(Output::SendMessage { to, message: PeerMessage::BeaconNodes(report) });
        }
    }

    fn recheck_open_attestations(&mut self, out: &mut Vec<Output>) {
        for duty in self.duties.waiting(DutyState::is_agreeing) {
            if duty.kind != DutyKind::Attester || !self.uses_fan_out(duty) {
                continue;
            }
            let confirmed = self.beacon.local.confirmed(self.window.spec().epoch_of(duty.slot), self.now);
            self.withdraw_unconfirmed_values(duty, confirmed, out);
            self.advance_fan_out(duty, out);
            // A head that is not followed, or a peer's report, may complete the evidence for another target.
            self.validate_open_values(duty, out);
        }
    }

    /// Stops voting in consensus for attestation data whose source or target differs from `confirmed`, the checkpoints that this node's
    /// beacon nodes now agree on. This node's own data is discarded, and data accepted from peers must be validated again.
    ///
    /// A node may accept wrong data while its main beacon node is briefly down. If nodes never took that back, several could be misled one
    /// after another, until a quorum voted for the wrong data.
    fn withdraw_unconfirmed_values(
        &mut self,
        duty: Duty,
        confirmed: Option<Checkpoints>,
        out: &mut Vec<Output>,
    ) {
        let now = self.now;
        let agreement = self.agreement(duty);
        let is_outdated = |data: &AttestationData| Some(Checkpoints::from(data)) != confirmed;
        if agreement.own.attestation.as_ref().is_some_and(is_outdated) {
            agreement.own.attestation = None;
            agreement.own.value = None;
            agreement.schedule_retry(now);
        }
        let Some(values) = self.duties.agreement(&duty).map(|agreement| &agreement.values) else { return };
        let is_withdrawn = |value: &&Value| {
            matches!(values.status(&value.hash), Some(ValueStatus::Accepted | ValueStatus::Consulting))
                && value.content.attestation_data().is_some_and(is_outdated)
                && !self.tolerates_target(duty, value)
        };
        for hash in values.iter().filter(is_withdrawn).map(|value| value.hash).collect::<Vec<_>>() {
            self.agreement(duty).values.set_status(&hash, ValueStatus::Waiting);
            self.step_consensus(duty, qbft::Input::Dismiss(hash), out);
        }
    }

    /// Whether this node may vote for the attestation data in `value`, although its target checkpoint differs from the one that this node
    /// fetched.
    ///
    /// Targets differ when an epoch's first block is late, and only some nodes have seen it. `value` can be tolerated only in two cases:
    ///
    /// - Its target is the late block, and this node's beacon nodes have since verified that block.
    /// - Its target is the block before, and a quorum of nodes has proposed or voted for `value`. Such data earns only the source reward.
    ///   But QBFT makes later leaders repeat a value that a quorum has prepared, so rejecting it could stall consensus.
    ///
    /// In both cases, the source checkpoint must match this node's, and `--two-client-rule` still applies.
    pub(super) fn tolerates_target(&self, duty: Duty, value: &Value) -> bool {
        let Some(agreement) = self.duties.agreement(&duty) else { return false };
        let Some(data) = value.content.attestation_data() else { return false };
        let checkpoints = Checkpoints::from(data);
        if duty.kind != DutyKind::Attester
            || agreement.own.attestation.as_ref().map(Checkpoints::from) == Some(checkpoints)
        {
            return false;
        }
        let is_on_own_chain = match self.beacon.local.other_target(checkpoints, self.now) {
            Some(OtherTarget::Present) => true,
            Some(OtherTarget::Previous) => agreement.values.is_backed_by_quorum(&value.hash),
            None => false,
        };
        is_on_own_chain
            && (!self.config.beacon_nodes.two_clients || self.beacon.cluster.is_diverse(checkpoints))
    }

    /// Whether the peers' heads show that all local beacon nodes are missing the latest blocks, as when one has lost gossip but still
    /// reports that it is synced. This node then leads no round: its block would start a fork, and its attestation data would point to an
    /// old head.
    pub(super) fn is_behind(&self) -> bool {
        let of_peers = self.beacon.cluster.unavoidable_head_slot(self.config.me, self.slot_at(self.now));
        self.beacon.local.are_behind(of_peers, self.now)
    }

    /// Whether this node has no block or other duty data fit to propose, for example because its beacon node failed or is behind. It then
    /// wants the consensus rounds that it leads to be skipped.
    pub(super) fn cannot_lead(&self, agreement: &Agreement) -> bool {
        agreement.own.has_failed()
            || agreement.own.awaits_postponed_block()
            || self.is_behind()
            || self.has_outdated_target(agreement)
    }

    /// Whether this node should not propose its attestation data, because the target is outdated. That happens when the epoch's first block
    /// arrives after the data was fetched.
    ///
    /// Peers that have seen the block would reject the data, so the round would run until it times out. QBFT doubles a round's timeout once
    /// the leader has proposed, so it is quicker to propose nothing.
    ///
    /// Always false from half a slot after the attestation is due. By then, a wrong target is better than no attestation.
    pub(super) fn has_outdated_target(&self, agreement: &Agreement) -> bool {
        agreement.own.attestation.is_some_and(|own| {
            let due = self.window.due(Duty::new(own.slot, DutyKind::Attester));
            own.beacon_block_root == own.target.root
                && self.now.0 < due.0.saturating_add(self.window.slot_ns() / 2)
                && self.beacon.local.is_outdated(own.target, self.now)
        })
    }

    /// Returns the source and target checkpoints that this node may propose and vote for in the slot's epoch: those that most of its beacon
    /// nodes report. Returns `None` while there is no majority, or if fewer beacon nodes agree than the configured quorum.
    ///
    /// The setting `beacon_nodes.two_clients` guards against a bug in a single client. With it, two different consensus clients and two
    /// different execution clients in the cluster must also have reported the checkpoints.
    pub(super) fn confirmed_checkpoints(&mut self, slot: Slot) -> Option<Checkpoints> {
        let confirmed = self.beacon.local.confirmed(self.window.spec().epoch_of(slot), self.now)?;
        if self.config.beacon_nodes.two_clients {
            // A bug in a single client must not make the cluster vote for the checkpoints of an invalid chain.
            let is_diverse = self.beacon.cluster.remember_if_diverse(confirmed);
            if !is_diverse {
                return None;
            }
        }
        Some(confirmed)
    }

    pub(super) fn request_checkpoints(&mut self, slot: Slot, out: &mut Vec<Output>) {
        for source in self.beacon.local.unqueried(slot, self.now) {
            self.beacon.local.note_request(source, slot, self.now);
            out.push(Output::PollCheckpoints { source, slot });
        }
    }

    pub(super) fn request_checkpoints_if_due(&mut self, out: &mut Vec<Output>) {
        if self.has_fired(EngineTimer::PollCheckpoints) {
            let slot = self.slot_at(self.now);
            self.beacon.next_poll = Slot(slot.0.saturating_add(1));
            self.request_checkpoints(slot, out);
        }
    }

    pub(super) fn review_beacon_nodes_if_due(&mut self, out: &mut Vec<Output>) {
        if self.has_fired(EngineTimer::Review) {
            let slot = self.slot_at(self.now);
            self.beacon.next_review = Slot(slot.0.saturating_add(1));
            self.review_beacon_nodes(slot, out);
        }
    }

    fn review_beacon_nodes(&mut self, slot: Slot, out: &mut Vec<Output>) {
        let BeaconWatch { local, cluster, reported_risks, .. } = &mut self.beacon;
        let of_peers = cluster.peers_head_slot(self.config.me);
        let changes = local.review(of_peers, self.now);
        let report = local.report(self.now);
        cluster.note_report(self.config.me, report.clone());
        let is_new_split = cluster.review(self.window.spec().epoch_of(slot));
        let exposure = Exposure::of(cluster.reports(), self.config.threshold);
        let risks = (exposure.risks.clone(), exposure.lacks_second_client);
        let is_new_exposure = risks != *reported_risks;
        *reported_risks = risks;
        let overview = Arc::new(Overview {
            local: local.details(of_peers, self.now),
            reports: cluster.reports().to_vec(),
            split: cluster.split().to_vec(),
            exposure,
        });
        out.push(Output::Event(EngineEvent::BeaconNodes(Arc::clone(&overview))));
        for (source, condition) in changes {
            out.push(Output::Event(EngineEvent::BeaconNode { source, condition }));
        }
        if is_new_split {
            out.push(Output::Event(EngineEvent::Split(overview.split.clone())));
        }
        if is_new_exposure {
            out.push(Output::Event(EngineEvent::Exposure(overview.exposure.clone())));
        }
        self.send_beacon_report(To::All, report, out);
        self.rank_beacon_nodes(out);
        // The checkpoints of a silent beacon node stop counting. No input reports silence, so the review has to act on it.
        self.handle_checkpoints_change(out);
    }

    fn rank_beacon_nodes(&mut self, out: &mut Vec<Output>) {
        if self.beacon.local.len() > 1 {
            let ranking = self.beacon.local.ranking();
            if ranking != self.beacon.ranking {
                self.beacon.ranking = ranking.clone();
                out.push(Output::RankBeaconNodes(ranking));
            }
        }
    }
}
