//! The blocks that one beacon node has seen so far.

use eth::Root;

use super::super::beacon_node::BeaconNode;
use super::super::tree::Block;
use super::ChainState;

impl ChainState {
    /// When a beacon node sees a block, nanoseconds since genesis; none if it does not lag behind the chain for that block.
    pub(crate) fn seen_ns(&self, node: &BeaconNode, block: &Root) -> Option<i64> {
        let slot = self.tree.block(block).filter(|_| !node.sees_at_once())?.header.slot;
        Some(self.spec.slot_start_ns(slot) + node.seen_ns(slot, self.messages.proposal(slot)?.imported_ns))
    }

    /// The head at a beacon node. It knows no block of a later slot.
    pub(crate) fn head_at(&self, node: &BeaconNode, now_ns: i64) -> &Block {
        let is_seen =
            |block: &&Block| self.seen_ns(node, &block.root).is_none_or(|seen_ns| seen_ns <= now_ns);
        let head = self.tree.head();
        std::iter::once(head).chain(self.tree.latest_first()).find(is_seen).unwrap_or(head)
    }
}
