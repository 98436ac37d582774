//! Tracks whether new blocks reach this node before the attestation deadline.
//!
//! Blocks are timed in every slot, whether or not the cluster attests in that slot. So even a cluster with one validator, which attests
//! once an epoch, gets enough measurements.

use duty::Time;
use eth::{Slot, Spec};

/// How many of the latest 32 blocks must have arrived after the attestation deadline for the node to report late blocks. The bar is high,
/// because a few blocks are always late for the whole network.
///
/// The report clears once the count falls below half of this constant, that is, below 8.
const OFTEN_LATE: u32 = 16;

/// Tracks which of the latest blocks arrived late. A block's arrival time is when the first of this node's beacon nodes had it.
#[derive(Debug, Default)]
pub(crate) struct Heads {
    latest: Slot,
    /// One bit for each of the latest 32 blocks, set if the block was late. The lowest bit is the newest block.
    late: u32,
    are_late: bool,
}

impl Heads {
    pub(super) fn note(&mut self, slot: Slot, now: Time, spec: &Spec) {
        // A beacon node that catches up announces old blocks, and has a finding of its own.
        let present = spec.slot_at_ns(now.0);
        if slot <= self.latest || slot > present || slot.0 + 1 < present.0 {
            return;
        }

        let is_late = now.0 - spec.slot_start_ns(slot) > spec.attestation_due_ns(slot);
        self.latest = slot;
        self.late = self.late << 1 | u32::from(is_late);
        let limit = if self.are_late { OFTEN_LATE / 2 } else { OFTEN_LATE };
        self.are_late = self.late.count_ones() >= limit;
    }

    pub(crate) fn are_late(&self) -> bool {
        self.are_late
    }
}
