//! Works out which blocks each mock beacon node has seen, given its delays and faults.

use eth::{Root, Slot};

use super::super::beacon_node::BeaconNode;
use super::super::fault::View;
use super::super::tree::Block;
use super::ChainState;

impl ChainState {
    /// Returns when a beacon node sees a block after its simulated delay, in nanoseconds since genesis. `None` means that there is nothing
    /// to wait for: the node has no delay, or the chain has no record of the block's arrival.
    pub(crate) fn seen_ns(&self, node: &BeaconNode, block: &Root) -> Option<i64> {
        let block = self.tree.any_block(block).filter(|_| !node.sees_at_once())?;
        let slot = block.header.slot;
        let imported_ns = match block.other_fork {
            Some(_) if slot > Slot(0) => 0,
            _ => self.messages.proposal(slot)?.imported_ns,
        };
        Some(self.spec.slot_start_ns(slot) + node.seen_ns(slot, imported_ns))
    }

    /// Whether this block is part of the beacon node's simulated view of the chain, which may be frozen or on a different fork. Only a
    /// known block can be ruled out, so this returns true if the mock chain does not know the block.
    pub(crate) fn follows(&self, node: &BeaconNode, block: &Root) -> bool {
        let Some(block) = self.tree.any_block(block) else { return true };
        match (node.behaviour.view, block.other_fork) {
            (View::Current, None) => true,
            (View::Frozen(from) | View::Forked(from), None) => block.header.slot < from,
            (view, Some(from)) => view == View::Forked(from),
        }
    }

    /// Returns the head as this beacon node sees it at `now_ns`. It may differ from the chain's head if the node sees blocks late, is
    /// frozen or is on a different fork.
    pub(crate) fn head_at(&self, node: &BeaconNode, now_ns: i64) -> &Block {
        let is_seen = |block: &&Block| {
            self.follows(node, &block.root)
                && self.seen_ns(node, &block.root).is_none_or(|seen_ns| seen_ns <= now_ns)
        };
        let head = self.tree.head();
        let preferred = (node.behaviour.view == View::Current).then_some(head);
        preferred.into_iter().chain(self.tree.latest_first()).find(is_seen).unwrap_or(head)
    }
}
