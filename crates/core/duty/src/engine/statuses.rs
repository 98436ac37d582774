//! Exchanges heartbeats (`PeerStatus`) with the peers. Also routes every other `PeerMessage`, such as a request for a block, to its
//! handler. These messages belong to the fast protocol, Phalanx's extension of Charon's consensus protocol.

use eth::Slot;
use qbft::{PeerIndex, Time};

use super::timers::EngineTimer;
use super::{Engine, rollback};
use crate::state::DutyState;
use crate::{ClusterProtocol, Duty, DutyKind, EngineEvent, Output, PeerMessage, PeerStatus, Protocol, To};

/// What this node last announced, kept to detect changes:
///
/// - `failed`: the duties for which it told its peers that it has nothing to propose.
/// - `protocol`: what it told the operator about nodes that speak only Charon's protocol or need full blocks.
#[derive(Debug, Default)]
pub(super) struct Announced {
    failed: Vec<Duty>,
    protocol: Option<ClusterProtocol>,
}

impl Engine {
    pub(super) fn speaks_fast(&self) -> bool {
        self.config.rules.protocol == Protocol::Fast
    }

    /// Whether this node may use the consensus shortcuts of Phalanx's own peer protocol (the fast protocol), such as skipping a round
    /// early. This requires that a quorum speaks that protocol, and that no connected peer lacks support for it.
    pub(super) fn is_fast(&self) -> bool {
        self.speaks_fast() && self.presence.allows_fast(self.now)
    }

    pub(super) fn handle_peer_message(
        &mut self,
        from: PeerIndex,
        message: PeerMessage,
        out: &mut Vec<Output>,
    ) {
        let is_in_time = message.duty().is_none_or(|duty| self.window.admits(duty, self.now));
        if !self.speaks_fast() || !self.is_other_peer(from) || !is_in_time {
            return;
        }
        match message {
            PeerMessage::Status(status) => {
                let has_changed = self.presence.note_status(from, status, self.now);
                if has_changed {
                    self.handle_presence_change(out);
                }
            }
            PeerMessage::BeaconNodes(report) => self.handle_beacon_report(from, report, out),
            PeerMessage::Slashed(slashed) => self.handle_reported_slashings(from, slashed, out),
            PeerMessage::Evidence(report) => self.handle_reported_evidence(from, report, out),
            PeerMessage::Skip { duty, round } if duty.kind.has_consensus() => {
                self.join_agreement(duty, out);
                self.step_consensus(duty, qbft::Input::Skip { from, round }, out);
            }
            PeerMessage::Skip { .. } | PeerMessage::Keeper { .. } => {}
            PeerMessage::ValueRequest { duty, hash } => self.handle_value_request(from, duty, hash, out),
            PeerMessage::Value { duty, value } => self.handle_peer_value(duty, value, out),
            PeerMessage::Payload(block) => self.handle_peer_payload(from, block, out),
            PeerMessage::BlockRequest { slot, root } => self.handle_block_request(from, slot, root, out),
            PeerMessage::WholeBlock(block) => self.handle_whole_block(from, block, out),
            PeerMessage::SyncHead { slot, head } => self.handle_peer_sync_head(from, slot, head, out),
        }
    }

    /// Rechecks each running consensus instance after a change in peer availability. The change may trigger one of Phalanx's extensions to
    /// QBFT, in which this node:
    ///
    /// - Votes for its own value in round 1, without waiting for a leader.
    /// - Switches between the normal and the high-latency round timer.
    /// - Asks to skip a round whose leader is unavailable.
    pub(super) fn handle_presence_change(&mut self, out: &mut Vec<Output>) {
        for duty in self.duties.waiting(DutyState::is_agreeing) {
            self.apply_fast_rules(duty, out);
        }
    }

    pub(super) fn greet_peer(&mut self, peer: PeerIndex, out: &mut Vec<Output>) {
        if self.speaks_fast() {
            self.presence.connect(peer, self.now);
            self.start_statuses();
            out.push(self.status_for(peer));
            self.send_latest_beacon_report(peer, out);
            self.send_brake_reports(To::Peer(peer), out);
        }
    }

    /// Broadcasts this node's heartbeat (`PeerStatus`) if it is due. Also emits `EngineEvent::Protocol`, which reports these two lists to
    /// the operator, if either has changed:
    ///
    /// - The peers that support only Charon's consensus protocol.
    /// - The nodes that run with `--full-blocks`, because their validator clients do not sign blinded blocks.
    pub(super) fn broadcast_status_if_due(&mut self, out: &mut Vec<Output>) {
        let now = self.now;
        self.note_open_agreements();
        if !self.has_fired(EngineTimer::Status) {
            return;
        }
        self.announced.failed = self.failed_duties();
        self.broadcast_status(out);
        self.send_brake_reports(To::All, out);
        // Peers become absent by their silence, which no input reports.
        self.handle_presence_change(out);
        let mut full_block_nodes: Vec<PeerIndex> = self.presence.needing_full_blocks(now).collect();
        if self.config.rules.needs_full_blocks {
            full_block_nodes.push(self.config.me);
        }
        full_block_nodes.sort_unstable();
        let protocol =
            ClusterProtocol { old_peers: self.presence.surely_old(now).collect(), full_block_nodes };
        let is_known =
            !self.connected.is_empty() && self.presence.old(now).count() == protocol.old_peers.len();
        if is_known && self.announced.protocol.as_ref() != Some(&protocol) {
            self.announced.protocol = Some(protocol.clone());
            out.push(Output::Event(EngineEvent::Protocol(protocol)));
        }
    }

    /// Notifies the peers immediately if this node has failed to fetch a duty's data from its beacon node, or has succeeded after a
    /// failure.
    pub(super) fn announce_failures(&mut self, out: &mut Vec<Output>) {
        let failed = self.failed_duties();
        if self.speaks_fast() && failed != self.announced.failed {
            self.announced.failed = failed;
            self.broadcast_status(out);
        }
    }

    pub(super) fn broadcast_status(&mut self, out: &mut Vec<Output>) {
        self.plan_next_status();
        out.extend(self.connected.iter().map(|peer| self.status_for(*peer)));
    }

    fn failed_duties(&self) -> Vec<Duty> {
        let has_failed = |state: &DutyState| {
            state.is_agreeing()
                && state.agreement.as_ref().is_some_and(|agreement| self.cannot_lead(agreement))
        };
        self.duties.waiting(has_failed).into_iter().rev().take(PeerStatus::MOST_FAILED).collect()
    }

    fn status_for(&self, peer: PeerIndex) -> Output {
        let status = PeerStatus {
            votes_from: self.votes_from(),
            failed: self.announced.failed.clone(),
            needs_full_blocks: self.config.rules.needs_full_blocks,
            has_slow_lines: self.presence.has_slow_lines(self.now),
            is_leaving: self.leaves_since.is_some(),
            sent_at: self.now,
            echo: self.presence.echo(peer, self.now),
            next_in_ms: self.next_status_in_ms(),
        };
        Output::SendMessage { to: To::Peer(peer), message: PeerMessage::Status(status) }
    }

    /// Returns the first slot in whose consensus instances this node votes. `None` if it is not voting, for example because it does not
    /// know its duties yet and so cannot start any instance.
    pub(super) fn votes_from(&self) -> Option<Slot> {
        let knows_duties =
            self.schedule.knows(&self.window, Duty::new(self.slot_at(self.now), DutyKind::Attester));
        if !knows_duties
            || self.leaves_since.is_some()
            || self.guards.rollback.own_duplicates.forbids_signing()
        {
            return None;
        }
        match rollback::observes_until(self.config.peers, self.began, self.first_connected, &self.window) {
            Time(i64::MAX) => None,
            Time(..0) => Some(Slot(0)),
            until => Some(Slot(self.slot_at(until).0.saturating_add(1))),
        }
    }
}
