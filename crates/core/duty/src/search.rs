//! The *block search*, which looks in recent blocks for attestations of the cluster's validators. The gap check and the doppelganger check
//! both rely on it.
//!
//! The first request looks back to the start of the previous epoch. Each later request reads only the blocks that are new.

use std::collections::BTreeSet;

use eth::{AttestationData, Epoch, Root, Slot, Spec, ValidatorIndex};

/// How many slots with duties the gap check looks back at. On mainnet, each costs a few hundred kilobytes of committees.
const SAMPLED_DUTIES: usize = 8;

/// No rule waits for the blocks of the last so many slots, which may be late or missing.
const LAG_SLOTS: u64 = 2;

/// A request to search the beacon node's chain, from its head backwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockSearch {
    /// Only attestations for this slot and later ones are wanted.
    pub since: Slot,
    /// The head of the previous search. That block and its ancestors need not be read again.
    pub after: Option<Root>,
    /// If set, only so many of the slots in which the cluster's validators had to attest are wanted.
    pub sample: Option<usize>,
}

impl BlockSearch {
    /// Selects the wanted slots among those with duties. Also returns the slot from which on none is left out.
    ///
    /// A sample is spread evenly from the first slot to the last. A signer that stopped an epoch ago may return without a check, so its
    /// early attestations matter as much as recent ones.
    pub fn select(&self, duty_slots: BTreeSet<Slot>) -> (BTreeSet<Slot>, Slot) {
        let Some(count) = self.sample.filter(|count| *count < duty_slots.len()) else {
            return (duty_slots, self.since);
        };

        let latest_first: Vec<Slot> = duty_slots.into_iter().rev().collect();
        let (span, steps) = (latest_first.len() - 1, count.saturating_sub(1).max(1));
        ((0..count).map(|step| latest_first[step * span / steps]).collect(), latest_first[0])
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchResult {
    /// The slot from which on all attestations were searched for. A sample makes it later than requested.
    pub since: Slot,
    pub head: Root,
    pub head_slot: Slot,
    pub attestations: Vec<IncludedAttestation>,
    /// The slot of the earliest duty that the search has looked for.
    pub first_duty: Option<Slot>,
}

/// An aggregate attestation in a block, to which some of the cluster's validators have contributed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IncludedAttestation {
    pub included_in: Slot,
    pub data: AttestationData,
    /// The cluster's validators among its attesters, going by the beacon node's current committees.
    pub validators: Vec<ValidatorIndex>,
}

/// A message on chain that may be from one of the cluster's validators. Its signature has not been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sighting {
    Attestation(IncludedAttestation),
    Block { slot: Slot, root: Root },
}

/// How far the search has got. At most one request is in flight.
#[derive(Debug, Default)]
pub(crate) struct SearchProgress {
    considered_in: Option<Slot>,
    requested_in: Option<Slot>,
    searched: Option<Searched>,
    /// The parent of the latest block that the cluster has decided.
    agreed_head: Option<Root>,
}

#[derive(Clone, Copy, Debug)]
struct Searched {
    since: Slot,
    head: Root,
    head_slot: Slot,
    /// No block up to this slot is unread.
    until: Slot,
    /// The slot of the latest request that found the beacon node's head up to date.
    current_in: Option<Slot>,
    /// The slot of this request, if empty slots can explain an older head. The search has then still read an epoch's worth of duties.
    plausible_in: Option<Slot>,
}

impl SearchProgress {
    /// Whether to consider a request now. True once a slot, and again after [`hurry`](Self::hurry).
    pub(crate) fn take_due(&mut self, slot: Slot) -> bool {
        self.requested_in.is_none() && self.considered_in.replace(slot) != Some(slot)
    }

    /// Makes a request due, unless the search is up to date.
    pub(crate) fn hurry(&mut self, slot: Slot) {
        if !self.is_current(slot) {
            self.considered_in = None;
        }
    }

    pub(crate) fn request(&mut self, slot: Slot, may_sample: bool, spec: &Spec) -> BlockSearch {
        self.requested_in = Some(slot);

        // Beacon nodes serve no committees from before the previous epoch.
        let earliest = spec.first_slot(Epoch(spec.epoch_of(slot).0.saturating_sub(1)));
        match self.searched {
            Some(Searched { since, head, .. }) => {
                BlockSearch { since: since.max(earliest), after: Some(head), sample: None }
            }
            None => {
                BlockSearch { since: earliest, after: None, sample: may_sample.then_some(SAMPLED_DUTIES) }
            }
        }
    }

    /// Forgets the progress, so that the next search looks back again.
    pub(crate) fn stop(&mut self) {
        self.searched = None;
    }

    /// Records the response to the request in flight.
    ///
    /// A beacon node that has fallen behind shows no attestations, and may still call itself synced. So its head must be recent. Slots for
    /// which `is_own_slot` is true are expected to be empty, since this cluster is not proposing.
    pub(crate) fn finish(
        &mut self,
        result: Option<&SearchResult>,
        is_own_slot: impl Fn(Slot) -> bool,
        spec: &Spec,
    ) {
        let Some((requested_in, result)) = self.requested_in.take().zip(result) else { return };

        let after_head = result.head_slot.0.saturating_add(1);
        let last_epoch = after_head.max(requested_in.0.saturating_sub(spec.slots_per_epoch))..requested_in.0;
        let missing_blocks = last_epoch.filter(|slot| !is_own_slot(Slot(*slot))).count() as u64;

        let previous_slot = Slot(requested_in.0.saturating_sub(1));
        let was_current_in = self.searched.and_then(|searched| searched.current_in);
        let is_plausible = spec.epoch_of(result.head_slot) >= spec.epoch_of(requested_in)
            || was_current_in
                .is_some_and(|slot| requested_in.0 <= slot.0.saturating_add(spec.slots_per_epoch));
        self.searched = Some(Searched {
            plausible_in: is_plausible.then_some(requested_in),
            since: result.since,
            head: result.head,
            head_slot: result.head_slot,
            until: if missing_blocks == 0 { result.head_slot.max(previous_slot) } else { result.head_slot },
            current_in: if missing_blocks <= LAG_SLOTS { Some(requested_in) } else { was_current_in },
        });
    }

    pub(crate) fn note_agreed_head(&mut self, head: Root) {
        self.agreed_head = Some(head);
    }

    /// Whether all but the latest blocks have been searched. An older head counts if the cluster's own block builds on it. A block cannot
    /// wait for the next one, whereas no attestation is included before then anyway.
    pub(crate) fn is_current(&self, slot: Slot) -> bool {
        let Some(searched) = self.searched else { return false };
        let confirmed_in = searched.plausible_in.filter(|_| self.agreed_head == Some(searched.head));
        let current_in = searched.current_in.max(confirmed_in);
        current_in.is_some_and(|current_in| slot.0 <= current_in.0.saturating_add(LAG_SLOTS))
    }

    /// Whether every attestation duty of the epoch has been searched for, up to the first block of the next epoch.
    pub(crate) fn covers(&self, epoch: Epoch, spec: &Spec) -> bool {
        let (first, end) = (spec.first_slot(epoch), spec.first_slot(Epoch(epoch.0.saturating_add(1))));
        // If that block's slot is the cluster's own and empty, the epoch's last attestations are in the next block. Two empty slots of its
        // own show that no other client proposes.
        self.searched.is_some_and(|searched| {
            searched.since <= first && (searched.head_slot >= end || searched.until > end)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_spans_all_duties_and_covers_no_earlier_epoch() {
        let slots = |slots: &[u64]| slots.iter().copied().map(Slot).collect::<BTreeSet<_>>();
        let select = |sample, duties: &[u64]| {
            BlockSearch { since: Slot(32), after: None, sample }.select(slots(duties))
        };
        let every_slot = Vec::from_iter(32..96);

        assert_eq!(select(Some(8), &every_slot), (slots(&[32, 41, 50, 59, 68, 77, 86, 95]), Slot(95)));
        assert_eq!(select(Some(8), &[40, 70]), (slots(&[40, 70]), Slot(32)));
        assert_eq!(select(None, &every_slot), (slots(&every_slot), Slot(32)));
    }
}
