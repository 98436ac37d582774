//! Uses block headers to check a block that a consensus proposal refers to. The check finds out whether the beacon node knows the block,
//! and also:
//!
//! - For the head block of a proposed attestation, which target checkpoint goes with that head.
//! - For the parent of a proposed block, how many blocks the proposal would orphan.

use std::ops::ControlFlow::{self, Break, Continue};

use eth::{Root, Slot, Spec};

use crate::{BlockPosition, BlockStatus, Duty, DutyKind};

/// The parts of a beacon node's block header response that are needed to locate the block in its chain, and to tell whether it is fully
/// verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockHeader {
    pub root: Root,
    pub slot: Slot,
    pub parent_root: Root,
    /// Whether the execution client has not verified its payload yet.
    pub is_optimistic: bool,
}

/// Selects which block header to request from the beacon nodes: by root, by slot, or the current head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeaderQuery {
    /// The block with this root, on any branch. When several beacon nodes are queried, [`prefers_header`](super::prefers_header) decides
    /// whether to use a response at once or wait for the others.
    Root(Root),
    /// The block of this slot on the chain that the beacon node follows.
    Slot(Slot),
    /// The latest block of the chain that the beacon node follows.
    Head,
}

/// Executes an [`Output::CheckBlock`](crate::Output::CheckBlock), one header request at a time.
///
/// Request the header given by [`query`](BlockCheck::query) and pass it to [`on_header`](BlockCheck::on_header), until that returns the
/// result. Whatever the beacon node returns, the check ends after at most 2 × `SLOTS_PER_EPOCH` requests.
#[derive(Clone, Copy, Debug)]
pub struct BlockCheck {
    duty: Duty,
    first_slot: Slot,
    /// The slot of the block, once the beacon node has reported it.
    slot: Slot,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The first stage of checking a block that a consensus proposal refers to, such as an attestation's head. Holds the block's root. The
    /// stage requests the block's header, to learn whether the beacon node knows the block and has verified it.
    Block(Root),
    /// Tests whether the block with this header is on the beacon node's canonical chain. The check of a proposed attestation runs this test
    /// on the attestation's head. If the head is not canonical, the check tests its parent, and so on back to the target checkpoint.
    ///
    /// The test requests the canonical header at the block's slot, and compares the roots. Requesting the header by root and reading its
    /// `canonical` flag would not do, because some beacon nodes always set that flag.
    Canonical(BlockHeader),
    /// The stage that requests this header's parent, to walk back from the block being checked towards its target checkpoint.
    Parent(BlockHeader),
    /// The step in checking a proposed block's parent that requests the beacon node's head. If that head is newer than the parent but older
    /// than the proposed block, the proposal would orphan it.
    Head,
    /// The stage that finds out whether the proposed block would orphan just the beacon node's head, or the head's parent too. Holds the
    /// root of the head's parent.
    ///
    /// The check looks no further back, because validation only distinguishes between zero, one, and two or more orphaned blocks.
    BeforeHead(Root),
}

type Progress = ControlFlow<(BlockStatus, BlockPosition), BlockCheck>;

impl BlockCheck {
    /// Starts a check of `block`, a block that a consensus proposal for `duty` refers to. The check finds out whether the beacon node knows
    /// `block`, and one more fact:
    ///
    /// - If a new block was proposed, `block` is the parent. The check counts the blocks that the proposal would orphan.
    /// - If attestation data was proposed, `block` is the head that the data votes for. The check finds that head's target checkpoint.
    pub fn new(duty: Duty, block: Root, spec: &Spec) -> BlockCheck {
        let first_slot = spec.first_slot(spec.epoch_of(duty.slot));
        BlockCheck { duty, first_slot, slot: duty.slot, stage: Stage::Block(block) }
    }

    /// Returns which block header the caller must fetch from the beacon node next, and pass to `on_header`.
    pub fn query(&self) -> HeaderQuery {
        match self.stage {
            Stage::Block(root) | Stage::BeforeHead(root) => HeaderQuery::Root(root),
            Stage::Canonical(block) => HeaderQuery::Slot(block.slot),
            Stage::Parent(block) => HeaderQuery::Root(block.parent_root),
            Stage::Head => HeaderQuery::Head,
        }
    }

    /// Takes the header that `BlockCheck::query` asked for, and advances the check of a block that a consensus proposal refers to. Pass
    /// `None` if there is no such header or the request failed. If the first request gets `None`, the block counts as unknown.
    ///
    /// Returns `Continue` if another header is needed. Otherwise returns `Break` with the result: whether the beacon node knows the block,
    /// and where the block lies in the beacon node's chain.
    pub fn on_header(self, header: Option<BlockHeader>) -> Progress {
        match self.stage {
            Stage::Block(_) => match header.filter(|block| block.slot <= self.duty.slot) {
                None => Break((BlockStatus::Unknown, BlockPosition::default())),
                Some(block) if block.is_optimistic => {
                    Break((BlockStatus::Optimistic, BlockPosition::default()))
                }
                Some(block) => BlockCheck { slot: block.slot, ..self }.locate(block),
            },
            Stage::Canonical(block) if header.is_some_and(|canonical| canonical.root == block.root) => {
                self.known(BlockPosition::default())
            }
            Stage::Canonical(block) => self.continue_with(Stage::Parent(block)),
            // Slots must fall, so that the way back is at most an epoch long.
            Stage::Parent(child) => match header.filter(|parent| parent.slot < child.slot) {
                Some(parent) => self.seek_checkpoint(parent),
                None => self.known(BlockPosition::default()),
            },
            Stage::Head => match header.filter(|head| self.is_later(head)) {
                Some(head) => self.continue_with(Stage::BeforeHead(head.parent_root)),
                None => self.later_blocks(0),
            },
            Stage::BeforeHead(_) if header.is_some_and(|block| self.is_later(&block)) => {
                self.later_blocks(BlockPosition::MOST_LATER_BLOCKS)
            }
            Stage::BeforeHead(_) => self.later_blocks(1),
        }
    }

    fn locate(self, block: BlockHeader) -> Progress {
        match self.duty.kind {
            DutyKind::Attester => self.seek_checkpoint(block),
            _ if block.slot.0.saturating_add(1) >= self.duty.slot.0 => self.later_blocks(0),
            _ => self.continue_with(Stage::Head),
        }
    }

    /// Takes one step in the search for a proposed attestation's target checkpoint. The search walks back from the attestation's head
    /// through its parents, and has reached `ancestor`.
    ///
    /// If `ancestor` is at or before the epoch's first slot, it is the checkpoint, and the result is `Break`. Otherwise the result is
    /// `Continue`, to ask the beacon node whether `ancestor` is canonical. A canonical ancestor ends the search, because it has the same
    /// target as the beacon node's own chain. Any other ancestor leads on to its parent.
    fn seek_checkpoint(self, ancestor: BlockHeader) -> Progress {
        if ancestor.slot > self.first_slot {
            self.continue_with(Stage::Canonical(ancestor))
        } else {
            self.known(BlockPosition { checkpoint: Some(ancestor.root), ..BlockPosition::default() })
        }
    }

    /// Whether the block proposed for this duty would orphan `block`. That is the case if the slot of `block` lies strictly between those
    /// of the proposed block and its parent. An optimistic `block` does not count, because its payload may turn out to be invalid.
    fn is_later(&self, block: &BlockHeader) -> bool {
        self.slot < block.slot && block.slot < self.duty.slot && !block.is_optimistic
    }

    fn continue_with(self, stage: Stage) -> Progress {
        Continue(BlockCheck { stage, ..self })
    }

    fn later_blocks(self, later_blocks: u8) -> Progress {
        self.known(BlockPosition { later_blocks, ..BlockPosition::default() })
    }

    fn known(self, position: BlockPosition) -> Progress {
        Break((BlockStatus::Known { is_of_slot: self.slot == self.duty.slot }, position))
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Version};

    use super::*;

    /// Blocks are numbered, and the last two digits are the slot. The beacon node's chain is 6, 8, 9, 12, and slot 8 begins an
    /// epoch. 109 and 110 branch off after 8; 208 and 209 after 6, and so does 210 alone. 211 is its own parent.
    fn check(kind: DutyKind, block: u8, optimistic: &[u8]) -> (BlockStatus, BlockPosition) {
        let parents = [
            (6, 5),
            (8, 6),
            (9, 8),
            (12, 9),
            (14, 12),
            (15, 14),
            (109, 8),
            (110, 109),
            (208, 6),
            (209, 208),
            (210, 6),
            (211, 211),
        ];
        let header = |number: u8| {
            let (_, parent) = parents.into_iter().find(|(known, _)| *known == number)?;
            let (slot, is_optimistic) = (Slot((number % 100).into()), optimistic.contains(&number));
            Some(BlockHeader {
                root: Root([number; 32]),
                slot,
                parent_root: Root([parent; 32]),
                is_optimistic,
            })
        };
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let spec = Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu);
        let mut check = BlockCheck::new(Duty::new(Slot(14), kind), Root([block; 32]), &spec);
        loop {
            let number = match check.query() {
                HeaderQuery::Root(root) => root.0[0],
                HeaderQuery::Slot(slot) => slot.0 as u8,
                HeaderQuery::Head => 12,
            };
            match check.on_header(header(number)) {
                Continue(next) => check = next,
                Break(result) => return result,
            }
        }
    }

    #[test]
    fn a_block_is_known_if_it_is_verified_and_not_later_than_the_duty() {
        let status = |block, optimistic: &[u8]| check(DutyKind::Attester, block, optimistic).0;
        assert_eq!(status(14, &[]), BlockStatus::Known { is_of_slot: true });
        assert_eq!(status(12, &[]), BlockStatus::Known { is_of_slot: false });
        assert_eq!(status(12, &[12]), BlockStatus::Optimistic);
        assert_eq!([status(15, &[]), status(7, &[])], [BlockStatus::Unknown; 2]);
    }

    #[test]
    fn a_head_off_the_own_chain_is_followed_back_to_its_checkpoint() {
        for (head, checkpoint) in [
            (9, None),
            (8, Some(8)),
            (6, Some(6)),
            (110, Some(8)),
            (209, Some(208)),
            (210, Some(6)),
            (211, None),
        ] {
            let expected = checkpoint.map(|number| Root([number; 32]));
            assert_eq!(check(DutyKind::Attester, head, &[]).1.checkpoint, expected, "{head}");
        }
    }

    #[test]
    fn only_verified_blocks_count_as_later_than_a_parent() {
        let later = |parent, optimistic: &[u8]| check(DutyKind::Proposer, parent, optimistic).1.later_blocks;
        assert_eq!([12, 9, 110, 8, 6].map(|parent| later(parent, &[])), [0, 1, 1, 2, 2]);
        assert_eq!([later(8, &[9]), later(8, &[12])], [1, 0]);
    }
}
