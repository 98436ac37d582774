//! Recognises answers that are older than the head which a beacon node has announced, as from a cache or behind a load balancer.
//!
//! Such an answer counts only once the duty cannot wait any more. The inquiry applies this rule to attestation data, and the schedule to
//! duties. Aggregates and contributions are requested by their root, so they cannot be of another head.

use eth::{PayloadAttestationData, Root, Slot};

use super::Engine;
use crate::chain;
use crate::{BeaconNodeId, Duty};

/// For how long after the start of the slot a block on an old parent is requested again. A beacon node that insists may know better.
const OLD_PARENT_TIMEOUT_MS: i64 = 600;

impl Engine {
    /// Whether a beacon node's block skips the timely head that this beacon node has announced. The chain would orphan the block.
    pub(super) fn is_parent_stale(&self, duty: Duty, source: BeaconNodeId, parent: Root) -> bool {
        let Some(head) = self.schedule.head() else { return false };
        let has_announced_it = self.beacon.local.head(source).is_some_and(|own| own.root == head.root);
        self.now < self.window.due(duty).plus_ms(OLD_PARENT_TIMEOUT_MS)
            && head.slot < duty.slot
            && has_announced_it
            && self.schedule.is_head_timely()
            && self.is_before_head(parent)
    }

    /// Whether the data of a payload attestation names an earlier block, although the slot's block is the head.
    pub(super) fn is_payload_vote_stale(&self, slot: Slot, data: &PayloadAttestationData) -> bool {
        self.now < chain::payload_attestation_due(slot, &self.window)
            && self.schedule.head().is_some_and(|head| head.slot == slot)
            && self.is_before_head(data.beacon_block_root)
    }

    /// The head for the slot's sync committee messages, if a beacon node has answered `reported`. A newer verified head from a recent event
    /// is as good as a second answer.
    pub(super) fn freshest_head(&self, slot: Slot, reported: Root) -> Root {
        let Some(head) = self.schedule.head() else { return reported };
        let is_recent = head.slot <= slot && slot.0 <= head.slot.0.saturating_add(1);
        if is_recent && !head.is_optimistic && self.is_before_head(reported) { head.root } else { reported }
    }

    /// Whether the block was announced for an earlier slot than the followed head's.
    fn is_before_head(&self, block: Root) -> bool {
        let Some(head) = self.schedule.head() else { return false };
        self.beacon.local.slot_of(block).is_some_and(|slot| slot < head.slot)
    }
}
