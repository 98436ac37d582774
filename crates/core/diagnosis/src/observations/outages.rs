//! Tracks outages: periods in which too few nodes were running for a quorum. An outage is the sole cause reported for any duty missed
//! during it, whichever step failed.

use std::collections::{BTreeSet, VecDeque};

use duty::Time;
use eth::{Slot, Spec};

/// How many of the latest outages are remembered. An outage is a period without a quorum of connected nodes.
///
/// The node's status names an outage as the cause of any duty that was missed during it. Once the outage is forgotten, the status names the
/// step at which the duty stopped instead, such as consensus or signing.
const KEPT: usize = 16;

/// How many of the latest outage slots are remembered, meaning slots in which too few nodes were able to sign. They serve only to explain
/// recent missed duties, so it is enough to cover more slots than the node's duty history does.
const KEPT_SLOTS: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// When a quorum of connections was lost and when it was restored, newest first.
    spans: VecDeque<(Time, Option<Time>)>,
    /// The slots that count as an outage even though a quorum of nodes was connected. Some of those nodes were unresponsive or still
    /// starting, so too few could sign.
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

    /// Marks `slot` as part of a cluster outage, because too few nodes could sign in it.
    ///
    /// Counting connections alone would miss such slots. A dead peer can still appear connected, and a restarted peer connects before it
    /// can sign.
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

    /// Returns true if the cluster spent half of the slot or more without a quorum. A shorter outage does not explain a missed duty.
    pub(crate) fn covers(&self, slot: Slot, spec: &Spec) -> bool {
        let (start, length) = (spec.slot_start_ns(slot), spec.slot_duration_ns());
        let end = start.saturating_add(length);
        let overlap = |(from, until): &(Time, Option<Time>)| {
            until.map_or(end, |until| until.0.min(end)).saturating_sub(from.0.max(start)).max(0)
        };
        self.slots.contains(&slot) || self.spans.iter().map(overlap).sum::<i64>() >= length / 2
    }
}
