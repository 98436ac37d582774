//! The cluster's blocks: who has built them, and which of them the chain takes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use duty::chain::block_to_propose;
use duty::{
    Assignment, BeaconNodeId, Content, Duty, DutyKind, Fetch, Input, PartialSet, PeerMessage, Publication,
    Signed, Value,
};
use eth::{Address, Fork, Proposal, Root, Slot};

use super::beacon::value;
use super::chain::BUILDER;
use super::{Event, World, proposing};
use crate::checker::Invariant;

/// When in its slot nodes look for a block on the chain.
const SEARCH_MS: i64 = 8_000;

/// How long after its publication the other nodes' beacon nodes show a block.
const GOSSIP_MS: i64 = 400;

#[derive(Debug, Default)]
pub(super) struct Blocks {
    builders: BTreeMap<Root, usize>,
    /// The blocks that honest nodes have decided without their payloads.
    held: BTreeMap<Slot, Root>,
    envelopes: BTreeMap<Root, Address>,
    on_chain: BTreeSet<Duty>,
    failures: BTreeSet<(usize, Slot)>,
}

impl Blocks {
    pub(super) fn note_envelopes(&mut self, input: &Input) {
        let mut note = |block: &Proposal| {
            if let Some(root) = block.own_payload_root().filter(|_| !block.is_payload_held()) {
                self.envelopes.insert(root, block.fee_recipient());
            }
        };
        let values = match input {
            Input::Consensus { message, .. } => &message.values[..],
            Input::Message { message: PeerMessage::Payload(block), .. } => return note(block),
            Input::Message { message: PeerMessage::Value { value, .. }, .. } => std::slice::from_ref(value),
            Input::Fetched { value, info, .. } => {
                info.whole_block.iter().for_each(|block| note(block));
                std::slice::from_ref(value)
            }
            _ => return,
        };
        for value in values {
            if let Content::Proposer { proposal, .. } = &value.content {
                note(proposal);
            }
        }
    }
}

impl World {
    /// The value that a node makes of its beacon node's, and the whole block if it blinds one. Each node that blinds has built another
    /// block, so that no other node has its payload by chance. So has each beacon node of one node.
    pub(super) fn blind_if_requested(
        &mut self,
        (node, source): (usize, BeaconNodeId),
        duty: Duty,
        what: &Fetch,
        built: Value,
    ) -> (Value, Option<Arc<Proposal>>) {
        let Fetch::Block { blind, .. } = *what else { return (built, None) };
        let mut chain = self.chain.clone();
        chain.graffiti[..2].copy_from_slice(&[if blind { 1 + node as u8 } else { 0 }, source.0]);
        let beacon = self.nodes[node].beacon_at(source.0.into());
        let own = (blind || source.0 > 0).then(|| chain.value(duty, what, beacon)).flatten().unwrap_or(built);
        if !blind {
            return (own, None);
        }
        let Content::Proposer { key, proposal } = own.content else { return (own, None) };
        let (proposal, whole) = block_to_propose(Arc::unwrap_or_clone(proposal), true);
        self.blocks.builders.insert(proposal.block_root(), node);
        (value(Content::Proposer { key, proposal }), whole)
    }

    pub(super) fn note_decided_block(&mut self, block: &Proposal) {
        if block.is_payload_held() {
            self.blocks.held.insert(block.slot(), block.block_root());
        }
    }

    pub(super) fn note_failure(&mut self, node: usize) {
        self.blocks.failures.insert((node, self.slot()));
    }

    /// Whether the cluster has decided the slot's block without its payload.
    pub(crate) fn is_payload_held(&self, slot: Slot) -> bool {
        self.blocks.held.contains_key(&slot)
    }

    /// The process that holds the payload of the slot's decided block, unless a liar has made the block up.
    pub fn builder_of(&self, slot: Slot) -> Option<usize> {
        self.blocks.builders.get(self.blocks.held.get(&slot)?).copied()
    }

    pub(crate) fn has_crashed_in(&self, node: usize, slot: Slot) -> bool {
        self.blocks.failures.contains(&(node, slot))
    }

    pub(crate) fn can_publish(&self, node: usize) -> bool {
        let it = &self.nodes[node];
        let honest = self.reachable_from(node).into_iter().filter(|peer| self.is_honest(*peer));
        let runs = it.engine.is_some() && it.suspended_until <= self.now && !it.workers_are_lost;
        runs && it.has_beacon() && 1 + honest.count() >= self.settings.threshold()
    }

    pub fn is_on_chain(&self, duty: Duty) -> bool {
        self.blocks.on_chain.contains(&duty)
    }

    /// Gives the chain a publication. False if the chain cannot use it: a blinded block that no builder has, or an envelope without its
    /// blobs, unless another node has published those.
    pub(super) fn chain_takes(&mut self, node: usize, duty: Duty, what: &Publication) -> bool {
        let is_whole = match what {
            Publication::Block(block) => {
                !block.blinded() || block.fork() >= Fork::Gloas || block.proposal().fee_recipient() == BUILDER
            }
            Publication::Payload(signed) => signed.payload().has_blobs() || self.is_on_chain(duty),
            _ => return true,
        };
        let is_passed_on = is_whole && !self.nodes[node].beacon.keeps_blocks;
        if is_passed_on
            && self.blocks.on_chain.insert(duty)
            && self.is_payload_held(duty.slot)
            && !self.chain.is_gloas(duty.slot)
        {
            self.schedule(self.now.plus_ms(GOSSIP_MS), Event::SearchBlock(duty.slot));
        }
        is_whole
    }

    pub(super) fn plan_to_search_block(&mut self, slot: Slot) {
        if self.chain.proposer(slot).is_some() {
            self.schedule(self.now.plus_ms(SEARCH_MS), Event::SearchBlock(slot));
        }
    }

    /// Nodes of the fast protocol that have not published the slot's block find it on the chain.
    pub(super) fn search_block(&mut self, slot: Slot) {
        let duty = proposing(slot.0);
        for node in 0..self.nodes.len() {
            let it = &self.nodes[node];
            let finds = self.speaks_fast(node) && it.has_beacon() && self.is_on_chain(duty);
            let Some(engine) = it.engine.as_ref().filter(|_| finds) else { continue };
            if let Some(open) = engine.open_duties().into_iter().find(|open| open.duty == duty) {
                let assignments = open.keys.into_iter().map(Assignment::from).collect();
                self.input_from_beacon(node, Input::Published { duty, assignments, accepted: true });
            }
        }
    }

    /// The blocks and envelopes that an honest node signs pay the cluster.
    pub(super) fn check_fees(&mut self, node: usize, set: &PartialSet) {
        if !matches!(set.duty.kind, DutyKind::Proposer | DutyKind::Payload) {
            return;
        }
        let slot = set.duty.slot;
        for signed in set.partials.values().map(|partial| &partial.signed) {
            let pays_us = |address: Address| self.is_recipient(node, address, slot);
            let is_ours = match signed {
                Signed::Block(block) => {
                    // A block of Gloas says where a builder pays.
                    let is_of_builder = block.blinded()
                        && block.fork() < Fork::Gloas
                        && self.blocks.held.get(&slot) != Some(&block.block_root());
                    if is_of_builder { self.settings.takes_builders } else { pays_us(block.fee_recipient()) }
                }
                Signed::Payload { root, .. } => self.blocks.envelopes.get(root).copied().is_some_and(pays_us),
                _ => false,
            };
            self.checks
                .ensure(is_ours, Invariant::FeesGoToTheCluster, || format!("node {node} signed {signed:?}"));
        }
    }
}
