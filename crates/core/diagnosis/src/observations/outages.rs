//! When too few nodes ran for a quorum. That is the one cause of all that was missed then, at whichever step.

use std::collections::{BTreeSet, VecDeque};

use duty::Time;
use eth::{Slot, Spec};

/// How many outages are kept. A duty that was missed in an earlier one is shown with the step at which it stopped.
const KEPT: usize = 16;

/// How many slots without enough working nodes are kept. That is more than the history of the duties has.
const KEPT_SLOTS: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// When the connections for a quorum were lost and were back, the newest first.
    spans: VecDeque<(Time, Option<Time>)>,
    /// The slots in which enough nodes were connected, but some of them were silent or still starting.
    slots: BTreeSet<Slot>,
}

impl Outages {
    pub(super) fn note(&mut self, has_quorum: bool, now: Time) {
        let is_in_outage = matches!(self.spans.front(), Some((_, None)));
        if is_in_outage && has_quorum {
            self.spans[0].1 = Some(now);
        }
        if !is_in_outage && !has_quorum {
            self.spans.push_front((now, None));
        }
        self.spans.truncate(KEPT);
    }

    /// An outage begins before a dead peer's connection closes, and lasts until the nodes that have come back sign again.
    pub(crate) fn include(&mut self, slot: Slot) {
        self.slots.insert(slot);
        if self.slots.len() > KEPT_SLOTS {
            self.slots.pop_first();
        }
    }

    /// When the latest outage ended; `None` while it lasts.
    pub(crate) fn last_end(&self) -> Option<Time> {
        self.spans.front()?.1
    }

    /// Whether a quorum was lacking for at least half of the slot. A shorter break explains no missed duty.
    pub(crate) fn covers(&self, slot: Slot, spec: &Spec) -> bool {
        let (start, length) = (spec.slot_start_ns(slot), spec.slot_duration_ns());
        let end = start.saturating_add(length);
        let overlap = |(from, until): &(Time, Option<Time>)| {
            until.map_or(end, |until| until.0.min(end)).saturating_sub(from.0.max(start)).max(0)
        };
        self.slots.contains(&slot) || self.spans.iter().map(overlap).sum::<i64>() >= length / 2
    }
}
