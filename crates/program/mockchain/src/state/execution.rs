//! The chain as a mock execution client sees it. The only transactions that move ETH are builders' payments to proposers.

use eth::{Address, Epoch, Hash32};

use super::super::contents::Transfer;
use super::super::tree::Block;
use super::ChainState;

impl ChainState {
    pub(crate) fn latest_payload(&self) -> Hash32 {
        let head = self.tree.head();
        if head.has_payload() { head.execution.hash } else { head.execution_parent.hash }
    }

    /// Returns an account's balance after the payload with this hash, computed from the blocks still in memory. `None` for an unknown
    /// payload.
    pub(crate) fn balance_wei(&self, account: Address, payload: Hash32) -> Option<u128> {
        let blocks = self.executed_until(payload)?;
        let transfers = blocks.into_iter().filter_map(transfer_in);
        Some(transfers.filter(|transfer| transfer.to == account).map(Transfer::wei).sum())
    }

    /// Finds the canonical payload that contains the transaction with the hash `transaction`, and returns the payload's block hash. Only
    /// builders' payments to proposers are searched.
    pub(crate) fn payload_with(&self, transaction: Hash32) -> Option<Hash32> {
        let has_it =
            |block: &&Block| transfer_in(block).is_some_and(|transfer| transfer.hash() == transaction);
        let block = self.executed_until(self.latest_payload())?.into_iter().find(has_it)?;
        Some(block.execution.hash)
    }

    /// Walks the execution chain backwards from the execution block with the hash `payload`. Returns the beacon block that each execution
    /// block belongs to, latest first, as far back as blocks are still in memory.
    ///
    /// Returns `None` if no execution block has that hash.
    fn executed_until(&self, payload: Hash32) -> Option<Vec<&Block>> {
        let tip =
            self.tree.latest_first().find(|block| block.execution.hash == payload && block.has_payload())?;
        let mut executed = Vec::new();
        let mut wanted = payload;
        for block in self.tree.branch(&tip.root, Epoch(0)) {
            // From Gloas on, a block stays on the branch even if the chain has dropped its payload.
            if block.execution.hash == wanted {
                executed.push(block);
                wanted = block.execution_parent.hash;
            }
        }
        Some(executed)
    }
}

fn transfer_in(block: &Block) -> Option<Transfer> {
    block.promised.as_ref()?.payload.transfer()
}
