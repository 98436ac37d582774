//! Detects stale beacon node responses: those that are older than the head that the same beacon node has announced. A cache or a load
//! balancer can cause this.
//!
//! A stale response is used only as a last resort, when time is running out. `fan_out` applies this rule to attestation data, and
//! `Schedule` applies it to the lists of upcoming duties. Aggregates and contributions are requested by root, so they cannot belong to
//! another head.

use eth::{PayloadAttestationData, Root, Slot};

use super::Engine;
use crate::chain;
use crate::{BeaconNodeId, Duty};

/// The time limit for requesting a block again if it was built on a stale parent, in milliseconds into the slot. The parent is stale if the
/// same beacon node has already announced a newer head.
///
/// A cache or a load balancer can cause a stale parent, and a second request may fix that. But a beacon node that keeps choosing the older
/// parent may be doing so for good reason, so after this limit its block is accepted.
const OLD_PARENT_TIMEOUT_MS: i64 = 600;

impl Engine {
    /// Whether to discard a block from beacon node `source`, because its `parent` is older than the head that `source` itself has
    /// announced. The chain would keep that head, and orphan the new block.
    ///
    /// Returns false if that head arrived too late to be attested to. Also returns false from `OLD_PARENT_TIMEOUT_MS` into the slot, when a
    /// doubtful block is better than further delay.
    pub(super) fn is_parent_stale(&self, duty: Duty, source: BeaconNodeId, parent: Root) -> bool {
        let Some(head) = self.schedule.head() else { return false };
        let has_announced_it = self.beacon.local.head(source).is_some_and(|own| own.root == head.root);
        self.now < self.window.due(duty).plus_ms(OLD_PARENT_TIMEOUT_MS)
            && head.slot < duty.slot
            && has_announced_it
            && self.schedule.is_head_timely()
            && self.is_before_head(parent)
    }

    /// Whether `data` refers to a block from before `slot`, although this node's head is already the block of `slot`. Stale data is
    /// requested again. Always false once the payload attestation is due, so that the data is then used as a last resort.
    pub(super) fn is_payload_vote_stale(&self, slot: Slot, data: &PayloadAttestationData) -> bool {
        self.now < chain::payload_attestation_due(slot, &self.window)
            && self.schedule.head().is_some_and(|head| head.slot == slot)
            && self.is_before_head(data.beacon_block_root)
    }

    /// Returns the head for the slot's sync committee messages. That is `reported`, the head that a beacon node returned, unless a recent
    /// head event has a newer block that is not optimistic. Using the event's block saves asking the beacon node again.
    pub(super) fn freshest_head(&self, slot: Slot, reported: Root) -> Root {
        let Some(head) = self.schedule.head() else { return reported };
        let is_recent = head.slot <= slot && slot.0 <= head.slot.0.saturating_add(1);
        if is_recent && !head.is_optimistic && self.is_before_head(reported) { head.root } else { reported }
    }

    /// Whether `block` is from an earlier slot than this node's current head. False if none of this node's beacon nodes has announced
    /// `block`, because its slot is then unknown.
    fn is_before_head(&self, block: Root) -> bool {
        let Some(head) = self.schedule.head() else { return false };
        self.beacon.local.slot_of(block).is_some_and(|slot| slot < head.slot)
    }
}
