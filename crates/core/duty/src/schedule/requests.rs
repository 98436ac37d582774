//! Decides when to request an epoch's duties from the beacon node.

use eth::{Epoch, Slot};
use qbft::Time;

use super::resolved::Resolved;
use super::{Schedule, is_since_gloas};
use crate::window::Window;
use crate::{Duty, DutyKind};

/// If the next epoch's duties are missing or outdated, they are requested this many slots before that epoch begins.
///
/// From Gloas on, the node already tries nearly an epoch ahead, because builders need the proposer preferences early.
const AHEAD_SLOTS: u64 = 2;

/// While no head events arrive, fetched duties count as outdated after this many slots. A reorg can change the duties, and the engine
/// learns of reorgs from head events.
///
/// The current epoch's duties are then requested again at once. The next epoch's wait until they would normally be requested.
const SILENT_SLOTS: u64 = 2;

/// Slots between requests for the duties of a cluster whose validators are not on the chain yet.
const ABSENT_SLOTS: u64 = 8;

impl Schedule {
    /// Returns the epochs whose duties should be requested from the beacon node now, and marks them as requested.
    pub(crate) fn wanted(&mut self, window: &Window, now: Time) -> Vec<Epoch> {
        let slot = window.slot_at(now);
        let epoch = window.spec().epoch_of(slot);
        let mut wanted = Vec::new();
        if window.spec().check_known(epoch).is_err() {
            return wanted;
        }

        if self.is_stale(window, epoch, slot) {
            wanted.push(epoch);
        }
        let is_before_genesis = now < window.slot_start(Slot(0));
        if self.next_epochs_request(window, slot).is_some_and(|due| due <= now || is_before_genesis) {
            wanted.push(Epoch(epoch.0 + 1));
        }

        let this_slot = window.began(now);
        wanted.retain(|epoch| self.requested.get(epoch).is_none_or(|requested| *requested < this_slot));
        wanted.extend(self.retries.due(epoch, now));
        wanted.sort_unstable();
        wanted.dedup();
        for epoch in &wanted {
            self.requested.insert(*epoch, now);
            self.retries.note_request(*epoch);
        }
        wanted
    }

    /// Records that a validator client expects to propose in `slot`. The sign of this is that the client has signed a `BuilderRequestAuth`
    /// for the slot.
    ///
    /// Computing an epoch's duties can stall a beacon node, so this node normally picks a quiet moment to request them. But the client
    /// could only learn of its proposal if the beacon node has already computed the duties. So if this node still lacks that epoch's
    /// proposer duties, it requests them without delay.
    pub(crate) fn note_clients_proposal(&mut self, window: &Window, slot: Slot) {
        if !self.knows(window, Duty::new(slot, DutyKind::Proposer)) {
            self.demanded = Some(window.spec().epoch_of(slot));
            self.quiet_until = None;
        }
    }

    /// Returns the time in `slot` at which to request the next epoch's duties. `None` if they are already up to date, or if the request
    /// should wait for a later slot.
    ///
    /// Computing the duties can keep a beacon node from building a block for seconds. So the request is timed to avoid the cluster's
    /// proposals. In the epoch's last slot, the duties are needed at once, so the request goes out regardless.
    pub(super) fn next_epochs_request(&self, window: &Window, slot: Slot) -> Option<Time> {
        let next = Epoch(window.spec().epoch_of(slot).0 + 1);
        let is_missing = self
            .epochs
            .get(&next)
            .is_none_or(|resolved| self.needs_resolving(resolved, slot) || self.is_unwatched(resolved, slot));
        // Izar draws its first epoch's duties at the fork, so an earlier response would be wrong.
        if !is_missing || window.spec().fork_epoch(eth::Fork::Izar) == Some(next) {
            return None;
        }

        if self.demanded == Some(next) {
            return Some(window.slot_start(slot));
        }

        let first_slot = window.spec().first_slot(next);
        let slots_left = first_slot.0.saturating_sub(slot.0);
        let proposes_now = self.proposer(window, slot).is_some();
        if slots_left <= AHEAD_SLOTS {
            // The last slot cannot wait, because the next epoch's sync committee signs in it.
            if proposes_now && slots_left > 1 {
                return Some(window.due(Duty::new(slot, DutyKind::Attester)));
            }
            return Some(window.slot_start(slot));
        }
        if !is_since_gloas(window, first_slot) {
            return None;
        }

        // On a test network all blocks may be the cluster's, and no better slot comes.
        let precedes_proposal = |slot: u64| self.proposer(window, Slot(slot + 1)).is_some();
        if precedes_proposal(slot.0) && !(slot.0..first_slot.0 - AHEAD_SLOTS).all(precedes_proposal) {
            return None;
        }
        Some(Time(window.spec().quiet_moment_ns(slot)))
    }

    /// Whether an epoch's duties must be requested again: they are incomplete, a reorg changed them, or they have no dependent root to
    /// detect a reorg with.
    ///
    /// A cluster with no validators on chain never gets a dependent root. For such a cluster, a missing root causes a new request only once
    /// every `ABSENT_SLOTS` slots.
    fn needs_resolving(&self, resolved: &Resolved, slot: Slot) -> bool {
        let is_time =
            self.knows_validators() || slot.0 >= resolved.resolved_in.0.saturating_add(ABSENT_SLOTS);
        resolved.is_outdated || resolved.is_partial || resolved.attester_dependent_root.is_zero() && is_time
    }

    /// Whether the slot's duties are being requested again, because the known ones may be outdated.
    pub(crate) fn is_refetching(&self, window: &Window, slot: Slot, now: Time) -> bool {
        self.is_stale(window, window.spec().epoch_of(slot), window.slot_at(now))
    }

    /// Whether the duties of `epoch` should be requested again. `slot` is the current slot. True in these cases:
    ///
    /// - The duties are missing, incomplete, or outdated by a reorg.
    /// - They were fetched before the epoch started, so they may have changed since.
    /// - A reorg could have gone unnoticed. Reorgs are detected from head events, and there has been no head event or refetch for
    ///   `SILENT_SLOTS`.
    fn is_stale(&self, window: &Window, epoch: Epoch, slot: Slot) -> bool {
        self.epochs.get(&epoch).is_none_or(|resolved| {
            self.needs_resolving(resolved, slot)
                || resolved.resolved_in < window.spec().first_slot(epoch)
                || self.is_unwatched(resolved, slot)
        })
    }

    /// Whether this node could have missed a reorg that changed the duties in `resolved`. The node learns of reorgs from head events, so it
    /// is blind to reorgs while no head events arrive.
    ///
    /// True if the current slot, `slot`, is at least `SILENT_SLOTS` past both the head block's slot and the slot in which the duties were
    /// fetched.
    fn is_unwatched(&self, resolved: &Resolved, slot: Slot) -> bool {
        let latest_head = self.head.map_or(0, |head| head.slot.0);
        slot.0 >= latest_head.max(resolved.resolved_in.0).saturating_add(SILENT_SLOTS)
    }
}
