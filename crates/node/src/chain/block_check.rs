//! Asks the beacon node about a block that a leader's value attests to or builds on. The engine judges the answer.

use beacon::api::BlockSummary;
use duty::{BlockPosition, BlockStatus, Duty, DutyKind, Input};
use eth::{Root, Slot};

use super::ChainClient;

impl ChainClient {
    /// What the beacon node knows of a block that a value for this duty attests to or builds on.
    pub(crate) async fn check_block(self, duty: Duty, block: Root) -> Input {
        let found = self.header(block).await.filter(|found| found.slot <= duty.slot);
        let (status, position) = match found {
            None => (BlockStatus::Unknown, BlockPosition::default()),
            Some(found) if found.execution_optimistic => (BlockStatus::Optimistic, BlockPosition::default()),
            Some(found) => {
                (BlockStatus::Known { is_of_slot: found.slot == duty.slot }, self.position(duty, found).await)
            }
        };
        Input::BlockChecked { duty, block, status, position }
    }

    async fn header(&self, block: Root) -> Option<BlockSummary> {
        self.config.client.block_header(block).await.ok().flatten()
    }

    async fn position(&self, duty: Duty, block: BlockSummary) -> BlockPosition {
        let mut position = BlockPosition::default();
        match duty.kind {
            DutyKind::Attester => position.checkpoint = self.checkpoint_of(block, duty.slot).await,
            _ => position.later_blocks = self.blocks_between(block.slot, duty.slot).await,
        }
        position
    }

    /// Follows the block's ancestors back to the start of the slot's epoch, or until they join the beacon node's own chain.
    /// Their slots must fall, so that the way is an epoch long at most.
    async fn checkpoint_of(&self, mut block: BlockSummary, slot: Slot) -> Option<Root> {
        let first = self.config.spec.first_slot(self.config.spec.epoch_of(slot));
        while block.slot > first {
            // Some beacon nodes call every block canonical that is asked for by its root, so the slot's block is asked for.
            let canonical = self.config.client.block_at(block.slot).await.ok().flatten();
            if canonical.is_some_and(|canonical| canonical.root == block.root) {
                return None;
            }
            block = self.header(block.parent_root).await.filter(|parent| parent.slot < block.slot)?;
        }
        Some(block.root)
    }

    /// Counts the verified blocks of the beacon node's chain between two slots, as far as the engine needs it.
    async fn blocks_between(&self, after: Slot, before: Slot) -> u8 {
        if after.0.saturating_add(1) >= before.0 {
            return 0;
        }
        let is_between =
            |block: &BlockSummary| after < block.slot && block.slot < before && !block.execution_optimistic;
        let Some(head) = self.config.client.head().await.ok().filter(is_between) else { return 0 };
        match self.header(head.parent_root).await.filter(is_between) {
            Some(_) => BlockPosition::MOST_LATER_BLOCKS,
            None => 1,
        }
    }
}
