//! What the chain has in a slot. A beacon node answers 404 for an empty slot, and also for a block that it lacks because it syncs, lags
//! or has pruned it. Only a later block proves a slot empty, by naming a parent from before it.

use eth::Slot;

use super::Client;
use crate::api::BlockSummary;
use crate::api::block::Block;
use crate::api::payment::BlockPayment;
use crate::error::Error;

/// How many slots are searched for the next block.
const SEARCHED_SLOTS: usize = 32;

/// The chain's content in a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum AtSlot<T> {
    /// The slot has this block.
    Block(T),
    /// A later block proves that the chain has none there.
    Empty,
    /// No beacon node shows either, for this reason. Nothing follows from it.
    Unknown(String),
}

impl Client {
    /// The header of the slot's block on the chain that the beacon nodes follow.
    pub async fn block_at(&self, slot: Slot) -> AtSlot<BlockSummary> {
        self.outcome(slot, self.block_if_shown(slot).await).await
    }

    /// What the slot's block includes.
    pub async fn contents_at(&self, slot: Slot) -> AtSlot<Block> {
        self.outcome(slot, self.contents_if_shown(slot).await).await
    }

    /// Whom the slot's block pays.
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

    /// Whether the next verified block builds on one from before the slot.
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
