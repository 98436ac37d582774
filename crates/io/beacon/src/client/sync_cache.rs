//! Caches the sync committee and each block's participation bits. While one of the cluster's validators is in the sync committee, every
//! block would otherwise be fetched twice: to check that its messages were included, and to compute its earnings.

use std::collections::BTreeMap;

use eth::{Epoch, Root, Slot, ValidatorIndex};

use crate::api::block::Block;

/// The number of blocks to cache. Each block is read twice: first to check that the validators' sync committee messages were included, and
/// about two epochs later to compute earnings. The cache must last until the second read.
const BLOCKS: usize = 128;

/// The longest bitfield that is cached. This exceeds the sync committee size of every preset.
const MAX_POSITIONS: usize = 4096;

#[derive(Default)]
pub(super) struct SyncCache {
    /// The sync committee bits of the latest blocks that were read, by slot and state root.
    bits: BTreeMap<(Slot, Root), Vec<bool>>,
    /// The sync committee's members. A committee lasts a whole period, but is cached for only one epoch, so that a wrong response does not
    /// persist.
    pub(super) committee: Option<(Epoch, Vec<ValidatorIndex>)>,
}

impl SyncCache {
    pub(super) fn add_block(&mut self, block: &Block) {
        let bits = block.sync_bits();
        if let Some(state_root) = block.state_root().filter(|_| bits.len() <= MAX_POSITIONS) {
            self.bits.insert((block.slot(), state_root), bits);
        }
        if self.bits.len() > BLOCKS {
            self.bits.pop_first();
        }
    }

    pub(super) fn has_blocks(&self) -> bool {
        !self.bits.is_empty()
    }

    pub(super) fn bits(&self, slot: Slot, state_root: Root) -> Option<Vec<bool>> {
        self.bits.get(&(slot, state_root)).cloned()
    }
}
