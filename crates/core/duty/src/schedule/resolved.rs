//! The duties of one epoch, as the beacon nodes have reported them.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{AttesterDuty, Root, Slot, ValidatorIndex};

use crate::{DutyKind, EpochDuties, PayloadMember, ProposerSlot, SyncMember};

#[derive(Debug)]
pub(super) struct Resolved {
    pub(super) attester_dependent_root: Root,
    pub(super) proposer_dependent_root: Root,
    /// Whether a head event has shown that these duties have changed.
    pub(super) is_outdated: bool,
    /// The dependent root that these attester duties had before a head event revealed a reorg. `None` if there was no such reorg.
    ///
    /// If a beacon node returns duties with this root again, it is serving the old duties from a stale cache.
    pub(super) superseded_root: Option<Root>,
    /// Whether some duty kinds were missing from the beacon node's response. The engine then repeats the request every slot.
    pub(super) is_partial: bool,
    /// The first slot in which this node may have acted on wrong duties, because they came from a beacon node that was missing blocks.
    /// `None` if there is no such doubt.
    ///
    /// For duties fetched in slot 10, this is slot 9. The node still starts the previous slot's duties, but no earlier ones.
    pub(super) lagging_since: Option<Slot>,
    /// The past slot ranges in which this node's duty assignments may have been wrong, because they came from a beacon node that was behind
    /// the chain. Maps each range's first slot to its last. Kept after the assignments are refetched, to explain duties that were missed in
    /// those slots.
    pub(super) lagged: BTreeMap<Slot, Slot>,
    /// The kinds of duty, such as attester or proposer, for which this node has not yet got the epoch's assignments from a beacon node.
    pub(super) unknown: BTreeSet<DutyKind>,
    /// The slot in which the beacon node returned these duties. Duties that were received before their epoch are requested again when the
    /// epoch begins.
    pub(super) resolved_in: Slot,
    pub(super) attesters: BTreeMap<Slot, BTreeMap<GroupKey, AttesterDuty>>,
    /// The attesters' public keys, by slot and validator index. An attestation identifies its attester by those two values, not by its key.
    pub(super) keys: BTreeMap<(Slot, ValidatorIndex), GroupKey>,
    pub(super) proposers: BTreeMap<Slot, ProposerSlot>,
    pub(super) sync_members: BTreeMap<GroupKey, SyncMember>,
    pub(super) payload_committee: PayloadCommittees,
}

pub(super) type PayloadCommittees = BTreeMap<Slot, BTreeMap<GroupKey, ValidatorIndex>>;

impl Resolved {
    /// Copies into `later`, a newer beacon node response for the same epoch, any duties that `self` has and `later` omits. Duties whose
    /// dependent root has changed are not copied. So only a reorg can remove a known duty, and an incomplete response cannot.
    pub(super) fn add_omitted(&self, later: &mut EpochDuties) {
        let root = self.proposer_dependent_root;
        if !root.is_zero() && root == later.proposer_dependent_root {
            add_missing(&mut later.proposers, self.proposers.values().cloned(), |proposer| proposer.slot);
        }

        let root = self.attester_dependent_root;
        if root.is_zero() || root != later.attester_dependent_root {
            return;
        }
        let attesters = self.attesters.values().flat_map(BTreeMap::values).cloned();
        add_missing(&mut later.attesters, attesters, |attester| attester.validator_index);
        add_missing(&mut later.sync_members, self.sync_members.values().cloned(), |member| member.validator);

        let members = self.payload_committee.iter().flat_map(|(&slot, members)| {
            members.iter().map(move |(&key, &validator)| PayloadMember { slot, key, validator })
        });
        add_missing(&mut later.payload_committee, members, |member| member.validator);
    }

    /// Fills the gaps in `self`, the epoch's newly fetched duties, from the `previous` ones. If the beacon node did not return one kind of
    /// duty, such as the proposer or attester duties, the previous duties of that kind are kept.
    pub(super) fn complete_with(&mut self, previous: Resolved) {
        let is_previous = |kind| self.unknown.contains(&kind) && !previous.unknown.contains(&kind);
        let attesters = is_previous(DutyKind::Attester);
        let proposers = is_previous(DutyKind::Proposer);
        let sync_members = is_previous(DutyKind::SyncMessage);
        let payload_committee = is_previous(DutyKind::PayloadAttestation);
        if attesters {
            self.attester_dependent_root = previous.attester_dependent_root;
            self.is_outdated = previous.is_outdated;
            self.superseded_root = previous.superseded_root;
            self.attesters = previous.attesters;
            self.keys = previous.keys;
        }
        if proposers {
            self.proposer_dependent_root = previous.proposer_dependent_root;
            self.proposers = previous.proposers;
        }
        if sync_members {
            self.sync_members = previous.sync_members;
        }
        if payload_committee {
            self.payload_committee = previous.payload_committee;
        }
        let root = self.attester_dependent_root;
        let has_same_attesters = attesters || (!root.is_zero() && root == previous.attester_dependent_root);
        self.lagged = previous.lagged;
        if !has_same_attesters {
            self.lagged.extend(previous.lagging_since.map(|since| (since, self.resolved_in)));
        }
        self.lagging_since = if has_same_attesters || proposers { previous.lagging_since } else { None };
        self.unknown.retain(|kind| previous.unknown.contains(kind));
    }

    /// Whether this node's duty assignments in `slot` may have been wrong, because they came from a beacon node that was behind the chain.
    /// For a past slot, this stays true even after the correct assignments have been fetched.
    pub(super) fn lags_in(&self, slot: Slot) -> bool {
        self.lagging_since.is_some_and(|since| since <= slot)
            || self.lagged.range(..=slot).any(|(_, until)| slot <= *until)
    }
}

fn add_missing<T, K: Ord>(later: &mut Vec<T>, known: impl Iterator<Item = T>, key_of: impl Fn(&T) -> K) {
    let listed: BTreeSet<K> = later.iter().map(&key_of).collect();
    later.extend(known.filter(|duty| !listed.contains(&key_of(duty))));
}
