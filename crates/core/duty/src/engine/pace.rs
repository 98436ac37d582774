//! Decides when the node sends its next status. While all is well, it sends two a slot, each of which announces the pause that follows.
//! Whenever an absent peer could cost a duty, it returns to the *quick pace* of one a second.

use eth::Slot;
use qbft::Time;

use super::Engine;
use crate::peer_message::STATUS_INTERVAL_MS;
use crate::state::DutyState;
use crate::window::after;
use crate::{Duty, DutyKind};

/// The quick pace starts this many slots before a block, so that a dead connection is replaced before the RANDAO reveals are sent.
const SLOTS_BEFORE_BLOCK: u64 = 2;

/// The quick pace starts this long before a slot whose proposer is not known yet. That is enough to notice a dead peer.
const BEFORE_UNKNOWN_BLOCK_MS: i64 = 4_000;

#[derive(Debug, Default)]
pub(super) struct Pace {
    latest: Option<Sent>,
    /// Since when some consensus instance has been running. An early start counts from the time at which its duty is due.
    agreeing_since: Option<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    at: Time,
    next_at: Time,
    votes_from: Option<Slot>,
}

impl Engine {
    /// Returns when the next status is due, or `None` while no peer is connected.
    pub(super) fn status_due_at(&self) -> Option<Time> {
        let sent = self.pace.latest?;
        let soonest = sent.at.plus_ms(STATUS_INTERVAL_MS);
        if sent.next_at <= soonest {
            return Some(sent.next_at);
        }

        let is_outdated = sent.votes_from != self.votes_from();
        let calm_until = self.calm_until().filter(|_| !is_outdated).unwrap_or(soonest);
        Some(calm_until.min(self.quick_pace_for_block_at()).clamp(soonest, sent.next_at))
    }

    /// Records a broadcast of the status, and chooses the pause that it announces.
    pub(super) fn plan_next_status(&mut self) {
        let (now, quick) = (self.now, self.now.plus_ms(STATUS_INTERVAL_MS));
        let next_at = match self.calm_until().is_some_and(|until| now < until) {
            true => self
                .window
                .next_beat(now)
                .min(self.quick_pace_for_block_at())
                .min(now.plus_ms(u16::MAX.into())),
            false => quick,
        };

        let sent = Sent { at: now, next_at: next_at.max(quick), votes_from: self.votes_from() };
        self.pace.latest = (!self.connected.is_empty()).then_some(sent);
    }

    pub(super) fn start_statuses(&mut self) {
        let now = self.now;
        self.pace.latest.get_or_insert(Sent {
            at: now,
            next_at: now.plus_ms(STATUS_INTERVAL_MS),
            votes_from: None,
        });
    }

    /// Returns the rest of the planned pause. The next status may still come earlier.
    pub(super) fn next_status_in_ms(&self) -> u16 {
        let left_ns = self.pace.latest.map_or(0, |sent| sent.next_at.0.saturating_sub(self.now.0));
        u16::try_from(left_ns / 1_000_000).unwrap_or(0)
    }

    pub(super) fn note_open_agreements(&mut self) {
        let open = self.duties.waiting(DutyState::is_agreeing);
        let first_due = open.into_iter().map(|duty| self.window.due(duty)).min();
        self.pace.agreeing_since = first_due.map(|due| self.pace.agreeing_since.unwrap_or(self.now).max(due));
    }

    /// Returns when a peer or a consensus round will be overdue unless a message arrives. `None` if the quick pace is needed anyway.
    fn calm_until(&self) -> Option<Time> {
        let (slot, nodes) = (self.slot_at(self.now), self.config.peers);
        let can_lose_a_node = nodes > qbft::quorum(nodes).max(self.config.threshold);
        let is_voting = self.votes_from().is_some_and(|first| first <= slot);
        let has_brake_reports =
            !self.guards.brake.report().is_empty() || !self.guards.brake.evidence_report().is_empty();
        if !can_lose_a_node || !is_voting || has_brake_reports || self.presence.has_slow_lines(self.now) {
            return None;
        }

        let peer_overdue = self.presence.are_all_settled_until(nodes - 1, slot)?;
        let round_overdue =
            self.pace.agreeing_since.map(|since| after(since, self.presence.round_timeout_ns(self.now)));
        Some(round_overdue.map_or(peer_overdue, |at| at.min(peer_overdue)))
    }

    /// Returns when the quick pace starts for the cluster's next block, or for a slot that may turn out to have one.
    fn quick_pace_for_block_at(&self) -> Time {
        let current = self.slot_at(self.now).0;
        let starts_at = |slot: Slot| {
            if self.schedule.proposer(&self.window, slot).is_some() {
                return Some(self.window.slot_start(Slot(slot.0.saturating_sub(SLOTS_BEFORE_BLOCK))));
            }
            let is_known = self.schedule.knows(&self.window, Duty::new(slot, DutyKind::Proposer));
            (!is_known).then(|| self.window.slot_start(slot).plus_ms(-BEFORE_UNKNOWN_BLOCK_MS))
        };
        let slots = current..=current.saturating_add(SLOTS_BEFORE_BLOCK + 1);
        slots.map(Slot).filter_map(starts_at).fold(Time(i64::MAX), Time::min)
    }
}
