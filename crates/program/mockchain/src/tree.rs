//! The tree of blocks, with their attestations and checkpoints.

use std::collections::{BTreeMap, BTreeSet};

use eth::{
    BeaconBlockHeader, Checkpoint, Container, Epoch, Hash32, KzgCommitment, Root, SignatureBytes, Slot,
    ValidatorIndex,
};

use super::constants::BLOCKS_KEPT;
use super::contents::PayloadPlan;
use super::finality::{Finality, Support};

/// A block that the chain accepted, or a block on a simulated invalid fork.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub(crate) root: Root,
    pub(crate) header: BeaconBlockHeader,
    pub(crate) signature: SignatureBytes,
    pub(crate) execution_parent: ExecutionBlock,
    pub(crate) execution: ExecutionBlock,
    /// The payload that this block commits to, if it is published separately (since Gloas).
    pub(crate) promised: Option<Promised>,
    pub(crate) randao_mix: Hash32,
    pub(crate) target_votes: BTreeMap<Epoch, BTreeSet<ValidatorIndex>>,
    /// The validators whose attestations this block included, with the attestation's slot.
    pub(crate) included: Vec<(Slot, ValidatorIndex)>,
    /// The validators that earn the head reward through this block. The block includes their attestations, which are for the slot just
    /// before it and have the correct target and head.
    pub(crate) head_votes: Vec<ValidatorIndex>,
    pub(crate) sync_positions: Vec<usize>,
    /// The positions in the payload timeliness committee of the members whose attestations this block includes. They attest to the parent
    /// block's payload.
    pub(crate) payload_positions: Vec<usize>,
    pub(crate) finality: Finality,
    /// Set if this block is on a simulated invalid fork, to the slot in which that fork starts. Such a block is never the head.
    pub(crate) other_fork: Option<Slot>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExecutionBlock {
    pub(crate) hash: Hash32,
    pub(crate) number: u64,
}

/// A payload that a block commits to, and that is published after the block (Gloas).
#[derive(Clone, Debug)]
pub(crate) struct Promised {
    pub(crate) payload: PayloadPlan,
    pub(crate) commitments: Vec<KzgCommitment>,
    /// When the payload arrived, in nanoseconds since genesis.
    pub(crate) arrived_ns: Option<i64>,
}

impl Block {
    /// Whether the block's payload has arrived. Always true before Gloas.
    pub(crate) fn has_payload(&self) -> bool {
        self.promised.as_ref().is_none_or(|promised| promised.arrived_ns.is_some())
    }
}

/// All blocks since genesis, up to a retention limit. The head is the block with the highest slot. A block that arrives after its successor
/// is not canonical, as with a real chain's fork choice.
#[derive(Debug)]
pub(crate) struct Tree {
    slots_per_epoch: u64,
    validators: u64,
    /// The net change in the number of active validators at the start of each epoch: activations minus exits.
    changes: BTreeMap<Epoch, i64>,
    /// The last epoch that the chain may justify. Setting this simulates a loss of finality, because votes for later epochs are ignored.
    /// `None` sets no limit.
    last_justified: Option<Epoch>,
    genesis: Root,
    head: Root,
    blocks: BTreeMap<Root, Block>,
    by_slot: BTreeMap<(Slot, Root), ()>,
}

impl Tree {
    pub(crate) fn new(
        genesis: BeaconBlockHeader,
        slots_per_epoch: u64,
        validators: u64,
        last_justified: Option<Epoch>,
    ) -> Tree {
        let root = genesis.root();
        let block = Block {
            root,
            header: genesis,
            signature: SignatureBytes::ZERO,
            execution_parent: ExecutionBlock { hash: Hash32::ZERO, number: 0 },
            execution: ExecutionBlock { hash: Hash32(root.0), number: 0 },
            promised: None,
            randao_mix: Hash32(root.0),
            target_votes: BTreeMap::new(),
            included: Vec::new(),
            head_votes: Vec::new(),
            sync_positions: Vec::new(),
            payload_positions: Vec::new(),
            finality: Finality::default(),
            other_fork: None,
        };
        let mut tree = Tree {
            slots_per_epoch,
            validators,
            changes: BTreeMap::new(),
            last_justified,
            genesis: root,
            head: root,
            blocks: BTreeMap::new(),
            by_slot: BTreeMap::new(),
        };
        tree.insert(block);
        tree
    }

    pub(crate) fn genesis(&self) -> Root {
        self.genesis
    }

    pub(crate) fn head(&self) -> &Block {
        self.any_block(&self.head).expect("the head is never forgotten")
    }

    pub(crate) fn block(&self, root: &Root) -> Option<&Block> {
        self.any_block(root).filter(|block| block.other_fork.is_none())
    }

    /// Looks up a block by its root. Unlike `block`, this also finds the blocks of the simulated minority forks that faulty beacon nodes
    /// follow.
    pub(crate) fn any_block(&self, root: &Root) -> Option<&Block> {
        self.blocks.get(root)
    }

    /// All blocks, from the highest slot down.
    pub(crate) fn latest_first(&self) -> impl Iterator<Item = &Block> {
        self.by_slot.keys().rev().filter_map(|(_, root)| self.any_block(root))
    }

    /// Adds a block whose parent is known. Returns whether it is the new head.
    pub(crate) fn insert(&mut self, block: Block) -> bool {
        let root = block.root;
        let leads = block.other_fork.is_none()
            && self.blocks.get(&self.head).is_none_or(|head| block.header.slot > head.header.slot);
        self.by_slot.insert((block.header.slot, root), ());
        self.blocks.insert(root, block);
        if leads {
            self.head = root;
        }
        self.forget_oldest();
        leads
    }

    pub(crate) fn reveal(&mut self, root: &Root, arrived_ns: i64) {
        if let Some(promised) = self.blocks.get_mut(root).and_then(|block| block.promised.as_mut()) {
            promised.arrived_ns.get_or_insert(arrived_ns);
        }
    }

    /// Records that there is one active validator fewer from `epoch` on.
    pub(crate) fn leave(&mut self, epoch: Epoch) {
        *self.changes.entry(epoch).or_default() -= 1;
    }

    /// Records that there is one more active validator from `epoch` on.
    pub(crate) fn enter(&mut self, epoch: Epoch) {
        *self.changes.entry(epoch).or_default() += 1;
    }

    /// The last block at or before a slot on the branch of `tip`, or the oldest kept block of the branch.
    pub(crate) fn ancestor(&self, tip: &Root, slot: Slot) -> Option<&Block> {
        let mut block = self.any_block(tip)?;
        while block.header.slot > slot {
            match self.any_block(&block.header.parent_root) {
                Some(parent) => block = parent,
                None => break,
            }
        }
        Some(block)
    }

    /// The block of exactly that slot on the branch of the head.
    pub(crate) fn canonical(&self, slot: Slot) -> Option<&Block> {
        self.ancestor(&self.head, slot).filter(|block| block.header.slot == slot)
    }

    pub(crate) fn checkpoint(&self, tip: &Root, epoch: Epoch) -> Option<Checkpoint> {
        let root = self.ancestor(tip, self.first_slot(epoch))?.root;
        Some(Checkpoint { epoch, root })
    }

    /// Returns the justified and finalized checkpoints on the branch of `tip`, as of `epoch`. The epoch must not be earlier than that of
    /// `tip`.
    pub(crate) fn finality(&self, tip: &Root, epoch: Epoch) -> Option<Finality> {
        let block = self.any_block(tip)?;
        let mut finality = block.finality;
        let support = |epoch| {
            let support = self.support(tip, epoch)?;
            let is_too_late = self.last_justified.is_some_and(|last| epoch > last);
            Some(if is_too_late { Support { votes: 0, ..support } } else { support })
        };
        for ended in self.epoch_of(block.header.slot).0..epoch.0 {
            let (previous, current) = (support(Epoch(ended.saturating_sub(1)))?, support(Epoch(ended))?);
            finality = finality.end_epoch(previous, current, self.active(Epoch(ended)));
        }
        Some(finality)
    }

    /// Returns the root of the last block before `epoch` on the head's branch, for use as a duty's dependent root. Returns the genesis root
    /// if `epoch` is `None` or no such block is found.
    pub(crate) fn dependent_root(&self, epoch: Option<Epoch>) -> Root {
        self.dependent_root_on(&self.head, epoch)
    }

    /// Returns a duty's dependent root: the root of the last block before `epoch` on the branch of `tip`. Returns the genesis root if
    /// `epoch` is `None` or no such block is found.
    pub(crate) fn dependent_root_on(&self, tip: &Root, epoch: Option<Epoch>) -> Root {
        let last_slot = epoch.and_then(|epoch| self.first_slot(epoch).0.checked_sub(1));
        let block = last_slot.and_then(|slot| self.ancestor(tip, Slot(slot)));
        block.map_or(self.genesis, |block| block.root)
    }

    pub(crate) fn last_in_common(&self, one: &Root, other: &Root) -> Slot {
        let shared = self.branch(one, Epoch(0)).find(|block| self.is_on_branch(&block.root, other));
        shared.map_or(Slot(0), |block| block.header.slot)
    }

    /// Iterates over the block `tip` and its ancestors, newest first. Stops before the first block that is older than epoch `from`.
    pub(crate) fn branch(&self, tip: &Root, from: Epoch) -> impl Iterator<Item = &Block> {
        let first_slot = self.first_slot(from);
        let parent = |block: &&Block| self.any_block(&block.header.parent_root);
        std::iter::successors(self.any_block(tip), parent)
            .take_while(move |block| block.header.slot >= first_slot)
    }

    /// The slot of the first block on the head's branch that includes a validator's attestation of a slot.
    pub(crate) fn inclusion(&self, slot: Slot, validator: ValidatorIndex) -> Option<Slot> {
        let blocks = self.branch(&self.head, self.epoch_of(slot));
        let including = blocks.filter(|block| block.included.contains(&(slot, validator)));
        including.map(|block| block.header.slot).min()
    }

    /// Whether `root` is `tip` or one of its ancestors. A `root` that is not in memory is assumed to be an old ancestor, so the result is
    /// true even for a pruned orphan.
    pub(crate) fn is_on_branch(&self, root: &Root, tip: &Root) -> bool {
        let Some(block) = self.any_block(root) else { return true };
        self.ancestor(tip, block.header.slot).is_some_and(|there| there.root == *root)
    }

    pub(crate) fn active(&self, epoch: Epoch) -> u64 {
        self.validators.saturating_add_signed(self.changes.range(..=epoch).map(|(_, change)| change).sum())
    }

    fn support(&self, tip: &Root, epoch: Epoch) -> Option<Support> {
        let votes = self.branch(tip, epoch).filter_map(|block| block.target_votes.get(&epoch));
        let voters: BTreeSet<ValidatorIndex> = votes.flatten().copied().collect();
        Some(Support { checkpoint: self.checkpoint(tip, epoch)?, votes: voters.len() as u64 })
    }

    fn epoch_of(&self, slot: Slot) -> Epoch {
        Epoch(slot.0 / self.slots_per_epoch)
    }

    fn first_slot(&self, epoch: Epoch) -> Slot {
        Slot(epoch.0.saturating_mul(self.slots_per_epoch))
    }

    fn forget_oldest(&mut self) {
        while self.blocks.len() > BLOCKS_KEPT {
            let Some(((_, root), ())) = self.by_slot.pop_first() else { return };
            // Another fork goes on growing while the chain stands still.
            if root != self.head {
                self.blocks.remove(&root);
            }
        }
    }
}
