//! Ranks validators by how soon they need their key shares, so that a slow start decrypts the most urgent keystores first.

use std::collections::BTreeSet;

use cluster::GroupKey;
use custody::UrgentValidators;
use duty::EpochDuties;
use eth::Slot;

#[derive(Default)]
pub(super) struct ComingDuties {
    proposals: BTreeSet<(Slot, GroupKey)>,
    sync_members: BTreeSet<GroupKey>,
    attestations: BTreeSet<(Slot, GroupKey)>,
}

impl ComingDuties {
    pub(super) fn add(&mut self, duties: &EpochDuties) {
        self.proposals.extend(duties.proposers.iter().map(|proposer| (proposer.slot, proposer.key)));
        self.sync_members.extend(duties.sync_members.iter().map(|member| member.key));
        self.attestations
            .extend(duties.attesters.iter().map(|attester| (attester.slot, GroupKey(attester.pubkey))));
    }

    pub(super) fn forget_before(&mut self, now: Slot) {
        self.proposals.retain(|(slot, _)| *slot >= now);
        self.attestations.retain(|(slot, _)| *slot >= now);
    }

    /// Returns the most urgent validators whose key shares are not ready. Proposers come first, because a block is worth most. The members
    /// of the sync committee follow, because they sign in every slot.
    pub(super) fn most_urgent(&self, ready: &BTreeSet<GroupKey>) -> Vec<GroupKey> {
        let proposers = self.proposals.iter().map(|(_, key)| key);
        let attesters = self.attestations.iter().map(|(_, key)| key);
        let all = proposers.chain(&self.sync_members).chain(attesters);
        all.filter(|key| !ready.contains(key)).take(UrgentValidators::MOST).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposers_come_before_the_sync_committee_and_the_next_attesters() {
        let key = |byte| GroupKey(eth::PublicKeyBytes([byte; 48]));
        let mut duties = ComingDuties {
            proposals: [(Slot(9), key(8)), (Slot(30), key(7))].into(),
            sync_members: [key(6), key(5)].into(),
            attestations: [(Slot(9), key(1)), (Slot(12), key(2)), (Slot(10), key(3))].into(),
        };
        duties.forget_before(Slot(10));
        assert_eq!(duties.most_urgent(&[key(5)].into()), [7, 6, 3, 2].map(key));
    }
}
