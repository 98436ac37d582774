//! What the cluster has recently signed or withheld. A message on chain that contradicts this is evidence of a second signer.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{AttestationData, Root, Slot};
use slashing::EvidenceKind;

use crate::{Duty, DutyKind};

#[derive(Debug, Default)]
pub(crate) struct OwnMessages {
    /// The attestations whose complete signature this node has verified, each with its validators in ascending order. A partial signature
    /// would prove nothing: after a reorg, the cluster can complete another attestation than the one that this node signed.
    combined: BTreeMap<AttestationData, Vec<GroupKey>>,
    decided_blocks: BTreeMap<Slot, (GroupKey, Root)>,
    /// The decided duties that the gap check has kept this node from signing.
    withheld: BTreeSet<Duty>,
}

impl OwnMessages {
    pub(crate) fn note_combined(&mut self, key: GroupKey, data: AttestationData) {
        let keys = self.combined.entry(data).or_default();
        if let Err(position) = keys.binary_search(&key) {
            keys.insert(position, key);
        }
    }

    pub(crate) fn note_decided_block(&mut self, slot: Slot, proposer: GroupKey, root: Root) {
        self.decided_blocks.insert(slot, (proposer, root));
    }

    /// Returns true if the duty was not withheld before.
    pub(crate) fn note_withheld(&mut self, duty: Duty) -> bool {
        self.withheld.insert(duty)
    }

    pub(crate) fn note_released(&mut self, duty: Duty) {
        self.withheld.remove(&duty);
    }

    pub(crate) fn has_withheld_before(&self, slot: Slot) -> bool {
        self.withheld.iter().any(|duty| duty.slot < slot)
    }

    pub(crate) fn has_withheld_attestations(&self, slot: Slot) -> bool {
        self.withheld.contains(&Duty::new(slot, DutyKind::Attester))
    }

    /// Returns why the cluster cannot have signed this attestation. `None` if it has, or if this node does not know.
    pub(crate) fn contradicts(&self, key: &GroupKey, data: &AttestationData) -> Option<EvidenceKind> {
        let has_key = |keys: &Vec<GroupKey>| keys.binary_search(key).is_ok();
        if self.combined.get(data).is_some_and(has_key) {
            return None;
        }

        if self.combined.iter().any(|(own, keys)| own.target.epoch == data.target.epoch && has_key(keys)) {
            return Some(EvidenceKind::DoubleVote);
        }
        self.has_withheld_attestations(data.slot).then_some(EvidenceKind::ForeignAttestation)
    }

    /// Returns the slot's proposer, if the cluster has decided on another block than `root`.
    pub(crate) fn proposer_of_other_block(&self, slot: Slot, root: Root) -> Option<GroupKey> {
        self.decided_blocks.get(&slot).filter(|(_, decided)| *decided != root).map(|(proposer, _)| *proposer)
    }

    pub(crate) fn forget_before(&mut self, slot: Slot) {
        self.combined.retain(|data, _| data.slot >= slot);
        self.decided_blocks.retain(|decided, _| *decided >= slot);
        self.withheld.retain(|duty| duty.slot >= slot);
    }
}
