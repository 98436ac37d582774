//! Finds out whether a slot has a block or is empty. A beacon node returns 404 for an empty slot, but also for a block that it is missing
//! because it is syncing, is lagging or has pruned it. Only a later block whose parent precedes the slot proves that the slot is empty.

use eth::Slot;

use super::Client;
use crate::api::BlockSummary;
use crate::api::block::Block;
use crate::api::payment::BlockPayment;
use crate::error::Error;

/// How many slots after an apparently empty slot are searched for a block whose parent proves that the slot was skipped.
const SEARCHED_SLOTS: usize = 32;

/// The result of looking up a slot's block. It distinguishes a slot that is proven empty from one whose block is just unavailable.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum AtSlot<T> {
    Block(T),
    /// A later block proves that the slot is empty.
    Empty,
    /// The beacon nodes returned neither a block nor proof that the slot is empty. Contains the reason.
    Unknown(String),
}

impl Client {
    /// The header of the slot's block on the chain that the beacon nodes follow.
    pub async fn block_at(&self, slot: Slot) -> AtSlot<BlockSummary> {
        self.outcome(slot, self.block_if_shown(slot).await).await
    }

    pub async fn contents_at(&self, slot: Slot) -> AtSlot<Block> {
        self.outcome(slot, self.contents_if_shown(slot).await).await
    }

    /// Fetches the proposer of the slot's block, and the fields that show where the block's fees go. These come from the execution payload
    /// or, from Gloas on, from the bid.
    pub async fn payment_at(&self, slot: Slot) -> AtSlot<BlockPayment> {
        self.outcome(slot, self.payment_if_shown(slot).await).await
    }

    async fn outcome<T>(&self, slot: Slot, response: Result<Option<T>, Error>) -> AtSlot<T> {
        let is_skipped = match response {
            Ok(Some(block)) => return AtSlot::Block(block),
            Ok(None) => self.is_skipped(slot).await,
            Err(error) => Err(error),
        };
        match is_skipped {
            Ok(true) => AtSlot::Empty,
            Ok(false) => AtSlot::Unknown(
                "the beacon node does not have the block and cannot confirm that the slot was empty"
                    .to_owned(),
            ),
            Err(error) => AtSlot::Unknown(error.to_string()),
        }
    }

    /// Whether the chain proves that `slot` has no block. The proof is the first block after `slot`, whose parent must be from before
    /// `slot`. That first block must not be optimistic.
    async fn is_skipped(&self, slot: Slot) -> Result<bool, Error> {
        let head = self.head().await?;
        for later in (slot.0.saturating_add(1)..=head.slot.0).take(SEARCHED_SLOTS).map(Slot) {
            let next = if later == head.slot { Some(head) } else { self.block_if_shown(later).await? };
            if let Some(next) = next.filter(|next| next.slot > slot) {
                let parent = self.block_header(next.parent_root, |_| true).await?;
                return Ok(!next.execution_optimistic && parent.is_some_and(|parent| parent.slot < slot));
            }
        }
        Ok(false)
    }
}
