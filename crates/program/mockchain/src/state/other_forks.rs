//! Simulates minority forks for faulty beacon nodes to follow. Their blocks count as invalid, and never become the canonical head. The mock
//! chain generates these blocks itself, as if the rest of a large network followed the fork.

use std::collections::BTreeMap;

use eth::{BeaconBlockHeader, Container, Graffiti, Root, SignatureBytes, Slot, ValidatorIndex};

use super::super::beacon_node::BeaconNode;
use super::super::constants::BODIES_KEPT;
use super::super::contents::{self, Filling, Plan};
use super::super::fault::{Behaviour, View};
use super::super::tree::Block;
use super::{BlockRequest, ChainState};

impl ChainState {
    /// Extends the simulated minority fork that starts in slot `from` with blocks up to slot `until`. Returns the fork's block at `until`,
    /// or `None` if a block cannot be built.
    pub(crate) fn grow_other_fork(&mut self, from: Slot, until: Slot) -> Option<&Block> {
        let behaviour = Behaviour { view: View::Forked(from), ..Behaviour::default() };
        let node = BeaconNode { behaviour, ..BeaconNode::default() };
        let tip = self.head_at(&node, i64::MAX);
        let next = if tip.other_fork.is_some() { tip.header.slot.0 + 1 } else { from.0 };
        // A fork that nobody has looked at for long gets a gap.
        for slot in next.max(until.0.saturating_sub(BODIES_KEPT as u64))..=until.0 {
            let block = if slot == 0 { self.other_genesis() } else { self.other_block(node, Slot(slot)) }?;
            self.tree.insert(Block { other_fork: Some(from), ..block });
        }
        self.tree.ancestor(&self.head_at(&node, i64::MAX).root, until)
    }

    /// Creates a different genesis block for a chain split that starts in slot 0. This simulates a split that began before the test run, so
    /// the two chains already differ in their first target checkpoint.
    fn other_genesis(&self) -> Option<Block> {
        let genesis = self.tree.block(&self.tree.genesis())?;
        let header = BeaconBlockHeader { state_root: genesis.root, ..genesis.header };
        Some(Block { root: header.root(), header, ..genesis.clone() })
    }

    fn other_block(&mut self, node: BeaconNode, slot: Slot) -> Option<Block> {
        let (randao_reveal, graffiti) =
            (super::RandaoReveal::Signature(SignatureBytes::INFINITY), Graffiti([0xF0; 32]));
        let request = BlockRequest {
            node,
            slot,
            randao_reveal,
            graffiti,
            builder_boost_factor: 0,
            winner: Default::default(),
        };
        let plan = self.plan(self.spec.slot_start_ns(slot), &request).ok()?;
        let plan = Plan { aggregates: Vec::new(), filling: Filling { node: 0, kib: 0 }, blobs: 0, ..plan };
        let signed = contents::assemble(self.spec.preset, &plan).sign(SignatureBytes::INFINITY);
        let (parent, epoch) = (self.tree.any_block(&plan.parent_root)?, self.spec.epoch_of(slot));
        let mut target_votes = BTreeMap::new();
        if parent.other_fork.is_none() || self.spec.epoch_of(parent.header.slot) < epoch {
            target_votes.insert(epoch, (0..self.validator_count()).map(ValidatorIndex).collect());
        }
        let block = Block {
            root: signed.block_root(),
            header: *signed.proposal().header(),
            signature: signed.signature(),
            execution_parent: parent.execution,
            execution: parent.execution,
            promised: None,
            randao_mix: parent.randao_mix,
            target_votes,
            included: Vec::new(),
            head_votes: Vec::new(),
            sync_positions: Vec::new(),
            payload_positions: Vec::new(),
            finality: self.finality_after(parent, slot).ok()?,
            other_fork: None,
        };
        self.keep_body(contents::without_blobs(&signed).ok()?);
        Some(block)
    }

    /// Whether the block is on one of the simulated minority forks, which exist only for faulty beacon nodes to follow. Such a block never
    /// becomes canonical.
    pub(super) fn is_of_other_fork(&self, root: &Root) -> bool {
        self.tree.any_block(root).is_some_and(|block| block.other_fork.is_some())
    }
}
