//! Decides when a node restarts to follow a new fork schedule.

use std::collections::BTreeSet;

use eth::{Epoch, Slot, Spec};
use qbft::PeerIndex;

use super::{MAX_TURNS_LEFT_TO_BLOCKS, own_slot, restart_meets_proposal};

/// How many epochs before a change to the fork schedule takes effect a node must restart to load it.
///
/// One epoch would be too late, because the node already needs the new schedule then, to sign proposer preferences for the following epoch.
const LEAD_EPOCHS: u64 = 2;

/// A restart that the node needs in order to load a new fork schedule, which its beacon nodes have begun to report.
///
/// Operators often upgrade their beacon nodes at about the same time, so several cluster nodes may see the new schedule at once. If they
/// all restarted together, the cluster would stop signing. So the nodes take turns.
pub struct ForkRestart<'a> {
    me: PeerIndex,
    nodes: usize,
    followed: &'a Spec,
    reported: &'a Spec,
    left_to_blocks: usize,
}

impl<'a> ForkRestart<'a> {
    /// Plans the restart that a node needs in order to load a changed fork schedule. `followed` is the schedule that it runs with now, and
    /// `reported` is the new one from its beacon nodes.
    pub fn new(me: PeerIndex, nodes: usize, followed: &'a Spec, reported: &'a Spec) -> ForkRestart<'a> {
        ForkRestart { me, nodes, followed, reported, left_to_blocks: 0 }
    }

    /// Whether the node must restart immediately to adopt its beacon nodes' fork schedule. Normally the cluster's nodes restart one at a
    /// time.
    ///
    /// True if that schedule and the node's own already disagree, or will within `LEAD_EPOCHS` epochs of `now`.
    pub fn is_urgent(&self, now: Slot) -> bool {
        let soon = Epoch(self.followed.epoch_of(now).0 + LEAD_EPOCHS);
        self.followed.require_same(self.reported, soon).is_err()
    }

    /// Whether the node should restart at the end of slot `now`, to adopt the new fork schedule that its beacon nodes report. Call this
    /// once per slot.
    pub fn is_due(&mut self, now: Slot, proposals: &BTreeSet<Slot>) -> bool {
        if self.is_urgent(now) {
            return true;
        }
        if own_slot(self.me, self.nodes, Slot(now.0.saturating_sub(1))) != now {
            return false;
        }
        if restart_meets_proposal(now, proposals) && self.left_to_blocks < MAX_TURNS_LEFT_TO_BLOCKS {
            self.left_to_blocks += 1;
            return false;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Version};

    use super::*;

    /// The slot at whose end a node of four restarts that learns of the fork in slot 8. An epoch has eight slots.
    fn restart_slot(me: u8, fork_epoch: u64, proposals: impl IntoIterator<Item = u64>) -> Option<u64> {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let followed = Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu);
        let mut reported = followed.clone();
        reported.forks.iter_mut().find(|scheduled| scheduled.fork == Fork::Gloas)?.epoch = Epoch(fork_epoch);

        let proposals = proposals.into_iter().map(Slot).collect();
        let mut restart = ForkRestart::new(PeerIndex(me), 4, &followed, &reported);
        (8..99).find(|slot| restart.is_due(Slot(*slot), &proposals))
    }

    #[test]
    fn operators_take_turns_and_keep_away_from_a_proposal() {
        assert_eq!([0, 1, 2, 3].map(|me| restart_slot(me, 1_000, [])), [8, 10, 12, 14].map(Some));
        assert_eq!([0, 1, 2, 3].map(|me| restart_slot(me, 1_000, [12])), [8, 18, 12, 14].map(Some));
    }

    #[test]
    fn neither_turns_nor_proposals_make_a_node_miss_the_fork() {
        assert_eq!(restart_slot(3, 1_000, 0..99), Some(30));
        assert_eq!(restart_slot(3, 4, 0..99), Some(16));
        assert_eq!(restart_slot(3, 3, []), Some(8));
    }
}
