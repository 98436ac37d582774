//! When too few peers were connected for a quorum. That is the one cause of all that was missed then, at whichever step.

use std::collections::VecDeque;

use duty::Time;
use eth::{Slot, Spec};

/// How many outages are kept. A duty that was missed in an earlier one is shown with the step at which it stopped.
const KEPT: usize = 16;

/// The beginnings and ends of the latest outages, the newest first.
#[derive(Debug, Default)]
pub(crate) struct Outages(VecDeque<(Time, Option<Time>)>);

impl Outages {
    pub(super) fn note(&mut self, has_quorum: bool, now: Time) {
        let is_in_outage = matches!(self.0.front(), Some((_, None)));
        if is_in_outage && has_quorum {
            self.0[0].1 = Some(now);
        }
        if !is_in_outage && !has_quorum {
            self.0.push_front((now, None));
        }
        self.0.truncate(KEPT);
    }

    /// When the latest outage ended; `None` while it lasts.
    pub(crate) fn last_end(&self) -> Option<Time> {
        self.0.front()?.1
    }

    /// Whether a quorum was lacking for at least half of the slot. A shorter break explains no missed duty.
    pub(crate) fn covers(&self, slot: Slot, spec: &Spec) -> bool {
        let (start, length) = (spec.slot_start_ns(slot), spec.slot_duration_ns());
        let end = start.saturating_add(length);
        let overlap = |(from, until): &(Time, Option<Time>)| {
            until.map_or(end, |until| until.0.min(end)).saturating_sub(from.0.max(start)).max(0)
        };
        self.0.iter().map(overlap).sum::<i64>() >= length / 2
    }
}
