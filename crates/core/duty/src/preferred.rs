//! Tracks the cluster's proposer preferences for upcoming proposals, and chooses the gas limit that this node puts in them (Gloas).
//!
//! The network accepts only the first proposer preferences for a proposal, and builders' bids for the slot must follow them. So once
//! published, they cannot be replaced, even if the fee recipient or gas limit is changed afterwards.

use std::collections::BTreeMap;

use cluster::GroupKey;
use eth::{ProposerPreferences, SignedProposerPreferences, Slot};
use qbft::PeerIndex;

/// The maximum number of proposer preferences kept per slot. Each reorg that changes the dependent root adds one entry.
const MAX_BRANCHES: usize = 8;

/// Stores proposer preferences (Gloas) at two stages: those that peers have partially signed, and those that the cluster has fully signed
/// and published.
///
/// This type does not limit its own size: the caller must pass only slots within a few epochs of the present, and must call
/// [`Preferred::forget_before`].
#[derive(Clone, Debug, Default)]
pub struct Preferred {
    /// The published proposer preferences for each proposal slot, each with the validator's public key. The most recently published entry
    /// comes last, and publishing an entry again moves it to the end.
    published: BTreeMap<Slot, Vec<(GroupKey, SignedProposerPreferences)>>,
    of_peers: BTreeMap<Slot, BTreeMap<PeerIndex, ProposerPreferences>>,
}

fn is_same_proposal(one: &ProposerPreferences, other: &ProposerPreferences) -> bool {
    (one.proposal_slot, one.validator_index, one.dependent_root)
        == (other.proposal_slot, other.validator_index, other.dependent_root)
}

impl Preferred {
    /// Records fully signed proposer preferences, and returns the preferences to publish. These are `complete`, unless preferences for the
    /// same slot, validator and dependent root were recorded earlier. In that case the earlier ones are returned, because the network
    /// accepts only the first.
    pub fn publish(
        &mut self,
        key: GroupKey,
        complete: SignedProposerPreferences,
    ) -> SignedProposerPreferences {
        let branches = self.published.entry(complete.message.proposal_slot).or_default();
        let earlier = branches.iter().position(|(_, one)| is_same_proposal(&one.message, &complete.message));
        let first = earlier.map_or((key, complete), |position| branches.remove(position));
        branches.push(first);
        if branches.len() > MAX_BRANCHES {
            branches.remove(0);
        }
        first.1
    }

    /// The published proposer preferences with the same slot, validator and dependent root as `proposal`.
    pub fn published_for(&self, proposal: &ProposerPreferences) -> Option<ProposerPreferences> {
        let branches = self.published.get(&proposal.proposal_slot)?.iter();
        branches.map(|(_, one)| one.message).find(|one| is_same_proposal(one, proposal))
    }

    /// The proposer preferences that were published last for the slot.
    pub fn latest(&self, slot: Slot) -> Option<SignedProposerPreferences> {
        self.published.get(&slot)?.last().map(|(_, one)| *one)
    }

    /// Returns all published proposer preferences, by slot and then oldest first. A slot can have several entries, because a reorg changes
    /// the dependent root.
    ///
    /// To rebuild this state in a new `Preferred`, pass the entries to `publish` in the returned order. The order determines which entry is
    /// the latest for its slot.
    pub fn all(&self) -> impl Iterator<Item = &(GroupKey, SignedProposerPreferences)> {
        self.published.values().flatten()
    }

    /// Records the preferences that a peer signed, replacing its earlier ones for the slot.
    pub fn note_peer(&mut self, peer: PeerIndex, signed: ProposerPreferences) {
        self.of_peers.entry(signed.proposal_slot).or_default().insert(peer, signed);
    }

    /// Whether this node should give up the gas limit in `wanted`, and sign its proposer preferences with the limit from the validator's
    /// builder registration.
    ///
    /// A threshold of nodes must sign the same limit. If the nodes want different limits, they fall back on the registration, which they
    /// all know.
    ///
    /// True if no preferences are published yet, and any peer has signed preferences that differ from `wanted` only in the gas limit. One
    /// such peer is enough, because the signatures of the peers that agree with `wanted` may turn out to be invalid.
    ///
    /// Call this only after the peers have had time to sign. An earlier call could give up a limit that a threshold of nodes were about to
    /// sign.
    pub fn gives_way(&self, wanted: &ProposerPreferences) -> bool {
        let has_other_limit = |signed: &ProposerPreferences| {
            signed != wanted
                && ProposerPreferences { target_gas_limit: wanted.target_gas_limit, ..*signed } == *wanted
        };
        let mut of_peers = self.of_peers.get(&wanted.proposal_slot).into_iter().flat_map(BTreeMap::values);
        self.published_for(wanted).is_none() && of_peers.any(has_other_limit)
    }

    /// Drops the proposer preferences for slots before `slot`, both the published ones and those that peers have signed.
    pub fn forget_before(&mut self, slot: Slot) {
        self.published = self.published.split_off(&slot);
        self.of_peers = self.of_peers.split_off(&slot);
    }
}

#[cfg(test)]
mod tests {
    use eth::{Address, PublicKeyBytes, Root};

    use super::*;

    const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));
    const SLOT: Slot = Slot(9);

    fn paying(recipient: u8, branch: u8) -> SignedProposerPreferences {
        let message = ProposerPreferences {
            dependent_root: Root([branch; 32]),
            proposal_slot: SLOT,
            fee_recipient: Address([recipient; 20]),
            ..Default::default()
        };
        SignedProposerPreferences { message, ..Default::default() }
    }

    #[test]
    fn the_first_preferences_of_a_proposal_hold_also_when_the_chain_returns_to_their_branch() {
        let mut preferred = Preferred::default();
        assert_eq!(preferred.publish(KEY, paying(1, 1)), paying(1, 1));
        assert_eq!(preferred.publish(KEY, paying(2, 2)), paying(2, 2));
        assert_eq!(preferred.published_for(&paying(2, 1).message), Some(paying(1, 1).message));
        assert_eq!(preferred.publish(KEY, paying(2, 1)), paying(1, 1));
        assert_eq!(preferred.latest(SLOT), Some(paying(1, 1)));
        (3..30).for_each(|branch| _ = preferred.publish(KEY, paying(2, branch)));
        preferred.forget_before(SLOT);
        assert_eq!(preferred.all().count(), MAX_BRANCHES);
        preferred.forget_before(Slot(10));
        assert_eq!(preferred.all().count(), 0);
    }

    /// What a node signs in the end, if it signed `own` first and its peers these limits. The registered limit is 60.
    fn last_limit(own: u64, of_peers: &[u64]) -> u64 {
        let with = |target_gas_limit| ProposerPreferences { target_gas_limit, ..paying(1, 1).message };
        let mut preferred = Preferred::default();
        (0..).zip(of_peers).for_each(|(peer, limit)| preferred.note_peer(PeerIndex(peer), with(*limit)));
        if preferred.gives_way(&with(own)) { 60 } else { own }
    }

    /// Every cluster of nodes with one of two schedules or none, whose other nodes are down or send wrong signatures.
    #[test]
    fn a_threshold_arrives_at_one_gas_limit() {
        for nodes in [4, 7, 10] {
            let threshold = qbft::minimum_threshold(nodes);
            for working in threshold..=nodes {
                for (high, low) in
                    (0..=working).flat_map(|high| (0..=working - high).map(move |low| (high, low)))
                {
                    let first = [vec![200; high], vec![100; low], vec![60; working - high - low]].concat();
                    let agreed = if first.iter().all(|limit| *limit == first[0]) { first[0] } else { 60 };
                    for wrong in [Vec::new(), vec![first[0]; nodes - working]] {
                        let last = |me: usize| {
                            last_limit(first[me], &[&first[..me], &first[me + 1..], &wrong[..]].concat())
                        };
                        assert!((0..working).all(|me| last(me) == agreed), "{first:?} and {wrong:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_node_does_not_give_way_to_silence_or_to_another_branch_or_after_publication() {
        let wanted = ProposerPreferences { target_gas_limit: 200, ..paying(1, 1).message };
        let mut preferred = Preferred::default();
        assert!(!preferred.gives_way(&wanted));
        preferred.note_peer(PeerIndex(1), paying(1, 2).message);
        assert!(!preferred.gives_way(&wanted));
        preferred.note_peer(PeerIndex(1), paying(1, 1).message);
        assert!(preferred.gives_way(&wanted));
        preferred.publish(KEY, SignedProposerPreferences { message: wanted, ..Default::default() });
        assert!(!preferred.gives_way(&wanted));
    }
}
