//! Chooses the head that this node's sync committee members sign when the nodes' heads differ (docs/protocol/fast-protocol.md).
//!
//! A validator client signs once per slot, so the choice has to be made before it signs. Nothing here is slashable. At worst, too few nodes
//! sign the same head, and one slot's messages are lost. The same can happen if each node just signs its own head.

use std::collections::BTreeMap;

use eth::{Root, Slot};
use qbft::{PeerIndex, Time};

use crate::SyncHead;

/// The head that each node would sign in its sync committee messages for one slot.
#[derive(Debug, Default)]
pub(crate) struct SyncHeads {
    /// The latest head that each node has announced, including this node.
    pub(crate) claims: BTreeMap<PeerIndex, SyncHead>,
    /// The deadline until which this node waits for peers that have not yet said which head they would sign. Set when the validator client
    /// first requests the head block root for this slot's sync committee messages.
    pub(crate) wait_until: Option<Time>,
    /// The head block root that this node gave its validator client to sign in the slot's sync committee messages. `None` until one is
    /// chosen.
    pub(crate) chosen: Option<Root>,
    /// Whether this node has sent its validator client a head event for the slot's block, based only on the peers' reports of that block.
    /// It does so when enough peers have the block and the local beacon node does not.
    pub(crate) is_passed_on: bool,
}

/// The inputs for choosing the head that the sync committee messages sign.
pub(crate) struct Choice<'a> {
    pub(crate) slot: Slot,
    /// This node's own candidate: the local beacon node's head when the validator client asked which block root to sign.
    pub(crate) own: SyncHead,
    /// How many online peers this node is still waiting for, to hear which head they would sign. Zero once the wait has timed out.
    pub(crate) pending: usize,
    pub(crate) threshold: usize,
    pub(crate) faults: usize,
    /// Given a block root, returns `Some(true)` if a local beacon node has fully verified the block, and `Some(false)` if it was imported
    /// only optimistically. Returns `None` if no local beacon node has announced the block.
    pub(crate) is_verified: &'a dyn Fn(Root) -> Option<bool>,
    /// Whether waiting any longer would make the sync committee messages too late.
    pub(crate) is_last_moment: bool,
}

impl SyncHeads {
    /// Returns the head block root to sign in the sync committee messages, or `None` if it is better to wait.
    ///
    /// Partial signatures combine only if the nodes sign the same head. A node that has this slot's block signs it at once and cannot
    /// change its choice. So when heads differ, it is the nodes with an older head that have to switch.
    ///
    /// Whether this node may switch to a peer's head depends on what the local beacon nodes know about that head:
    ///
    /// - If one has fully verified it, the node may switch.
    /// - If they have imported it only optimistically, the node may not.
    /// - If none has announced it, the node may switch once f + 1 nodes report it as their verified head. The cluster tolerates f faulty
    ///   nodes.
    pub(crate) fn choose(&self, choice: &Choice<'_>) -> Option<Root> {
        let own = choice.own.root;
        if choice.own.slot == Some(choice.slot) || self.support(own) >= choice.threshold {
            return Some(own);
        }
        if self.support(own) + choice.pending >= choice.threshold && !choice.is_last_moment {
            return None;
        }
        let may_sign = |root: &Root| {
            *root == own || (choice.is_verified)(*root).unwrap_or(self.support(*root) > choice.faults)
        };
        let rank = |root: &Root| (self.slot_of(*root, choice), self.support(*root), *root);
        let roots = || self.claims.values().map(|claim| claim.root);
        let best = roots().filter(may_sign).max_by_key(rank).unwrap_or(own);
        let is_settled = choice.pending == 0 && roots().max_by_key(rank) == Some(best);
        if self.slot_of(best, choice) == choice.slot || is_settled || choice.is_last_moment {
            Some(best)
        } else {
            None
        }
    }

    /// Returns the root of a block in `slot` that more than `nodes` nodes have announced as their head, if any.
    pub(crate) fn block_named_by_more_than(&self, slot: Slot, nodes: usize) -> Option<Root> {
        let roots = || self.claims.values().filter(|claim| claim.slot == Some(slot)).map(|claim| claim.root);
        roots().find(|root| roots().filter(|other| other == root).count() > nodes)
    }

    fn support(&self, root: Root) -> usize {
        self.claims.values().filter(|claim| claim.root == root).count()
    }

    /// Returns the slot of the block `root`, according to the cluster nodes that named it as their head.
    ///
    /// Up to f nodes (`choice.faults`) may claim too high a slot, to pass off an old block as new. So this ignores the f highest claims and
    /// takes the next one. With f or fewer claims, it takes the lowest.
    fn slot_of(&self, root: Root, choice: &Choice<'_>) -> Slot {
        let claims = self.claims.values().filter(|claim| claim.root == root);
        let mut slots: Vec<Slot> = claims.filter_map(|claim| claim.slot).collect();
        slots.sort_unstable();
        let slot = slots.get(slots.len().saturating_sub(choice.faults + 1));
        slot.map_or(Slot(0), |slot| choice.slot.min(*slot))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: SyncHead = SyncHead { root: Root([9; 32]), slot: Some(Slot(7)) };
    const NEW: SyncHead = SyncHead { root: Root([1; 32]), slot: Some(Slot(8)) };

    /// The choice of a node of four in slot 8. Its own claim is the first, and its beacon node knows no other block.
    fn choice(claims: &[SyncHead], change: impl FnOnce(&mut Choice<'_>)) -> Option<Root> {
        let heads = SyncHeads {
            claims: (0..).map(PeerIndex).zip(claims.iter().copied()).collect(),
            ..SyncHeads::default()
        };
        let mut choice = Choice {
            slot: Slot(8),
            own: claims[0],
            pending: 4 - claims.len(),
            threshold: 3,
            faults: 1,
            is_verified: &|_| None,
            is_last_moment: false,
        };
        change(&mut choice);
        heads.choose(&choice)
    }

    #[test]
    fn the_block_of_the_slot_is_signed_at_once() {
        assert_eq!(choice(&[NEW], |_| ()), Some(NEW.root));
    }

    #[test]
    fn an_older_head_is_signed_once_a_threshold_has_it() {
        assert_eq!(choice(&[OLD, OLD, NEW], |_| ()), None);
        assert_eq!(choice(&[OLD, OLD, NEW, OLD], |_| ()), Some(OLD.root));
    }

    #[test]
    fn a_node_moves_to_a_block_that_f_plus_one_peers_have() {
        assert_eq!(choice(&[OLD, NEW, NEW], |_| ()), Some(NEW.root));
    }

    #[test]
    fn a_block_of_one_peer_is_signed_only_once_it_is_verified_here() {
        let claims = [OLD, OLD, NEW];
        assert_eq!(choice(&claims, |choice| choice.pending = 0), None);
        assert_eq!(choice(&claims, |choice| choice.is_last_moment = true), Some(OLD.root));
        let verified = |choice: &mut Choice<'_>| (choice.pending, choice.is_verified) = (0, &|_| Some(true));
        assert_eq!(choice(&claims, verified), Some(NEW.root));
    }

    #[test]
    fn a_block_that_is_optimistic_here_is_never_signed() {
        let optimistic =
            |choice: &mut Choice<'_>| (choice.is_last_moment, choice.is_verified) = (true, &|_| Some(false));
        assert_eq!(choice(&[OLD, NEW, NEW, NEW], optimistic), Some(OLD.root));
    }

    #[test]
    fn one_false_claim_does_not_make_an_old_block_new() {
        let false_claim = SyncHead { slot: Some(Slot(u64::MAX)), ..OLD };
        assert_eq!(choice(&[OLD, false_claim, NEW, NEW], |_| ()), Some(NEW.root));
    }
}
