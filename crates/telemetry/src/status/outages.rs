//! When too few peers were connected for a quorum. That is the one cause of all that was missed then, at whichever step.

use std::collections::VecDeque;

use duty::Time;
use eth::{Slot, Spec};
use parking_lot::Mutex;

/// The cause, for those who read of a missed duty.
pub(crate) const TOO_FEW_NODES: &str = "Too few nodes were connected.";

/// The duties of a forgotten outage keep the engine's own reasons.
const KEPT: usize = 16;

/// The beginnings and ends of the latest outages, the newest first.
#[derive(Debug, Default)]
pub(crate) struct Outages(Mutex<VecDeque<(Time, Option<Time>)>>);

impl Outages {
    pub(super) fn note(&self, has_quorum: bool, now: Time) {
        let mut outages = self.0.lock();
        match outages.front_mut() {
            Some((_, end @ None)) => *end = has_quorum.then_some(now),
            _ if has_quorum => {}
            _ => outages.push_front((now, None)),
        }
        outages.truncate(KEPT);
    }

    /// When the latest outage ended; `None` while it lasts.
    pub(crate) fn last_end(&self) -> Option<Time> {
        self.0.lock().front()?.1
    }

    /// Whether a quorum was lacking for at least half of the slot. A shorter break explains no missed duty.
    pub(crate) fn covers(&self, slot: Slot, spec: &Spec) -> bool {
        let (start, length) = (spec.slot_start_ns(slot), spec.slot_duration_ns());
        let end = start.saturating_add(length);
        let overlap = |(from, until): &(Time, Option<Time>)| {
            until.map_or(end, |until| until.0.min(end)).saturating_sub(from.0.max(start)).max(0)
        };
        self.0.lock().iter().map(overlap).sum::<i64>() >= length / 2
    }
}
