//! Blocks: when beacon nodes see them, who has built the cluster's own, and which of these the chain takes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use duty::chain::block_to_propose;
use duty::{
    Content, Duty, DutyKind, Fetch, Input, PartialSet, PeerMessage, Publication, Seat, Signed, Value,
};
use eth::{Address, Fork, Proposal, Root, Slot};

use super::beacon::value;
use super::chain::BUILDER;
use super::{Event, World, head_event, proposing};
use crate::checker::Invariant;

/// When in its slot nodes look for a block on the chain.
const SEARCH_MS: i64 = 8_000;

/// What became of the cluster's blocks.
#[derive(Debug, Default)]
pub(super) struct Blocks {
    /// The process that holds the payload of each blinded block.
    builders: BTreeMap<Root, usize>,
    /// The blocks that honest nodes have decided without their payloads.
    held: BTreeMap<Slot, Root>,
    /// Whom each payload envelope pays.
    envelopes: BTreeMap<Root, Address>,
    /// The blocks and payloads that the chain has, also from liars.
    on_chain: BTreeSet<Duty>,
    /// The slots in which each process has crashed.
    failures: BTreeSet<(usize, Slot)>,
}

impl Blocks {
    /// Keeps the fee recipients of the envelopes in an engine's input.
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
    /// Plans when the node's beacon node gets the block of the slot, and announces it.
    pub(super) fn plan_block(&mut self, node: usize, slot: Slot) {
        let beacon = &mut self.nodes[node].beacon;
        beacon.lacks_block = beacon.block_ms.map(|_| slot);
        if let Some(block_ms) = beacon.block_ms {
            return self.schedule(self.now.plus_ms(block_ms), Event::BlockArrives(node, slot));
        }
        let Some(head_ms) = self.settings.head_ms.filter(|_| beacon.is_up) else { return };
        self.plan_alike((node, slot, 0), |world| {
            let after_ms = head_ms + world.random.between(0, 200);
            world.announce_head(node, slot, after_ms);
        });
    }

    pub(super) fn block_arrives(&mut self, node: usize, slot: Slot) {
        let beacon = &mut self.nodes[node].beacon;
        beacon.lacks_block.take_if(|lacked| *lacked == slot);
        if beacon.is_up && self.settings.head_ms.is_some() {
            self.announce_head(node, slot, 0);
        }
    }

    fn announce_head(&mut self, node: usize, slot: Slot, after_ms: i64) {
        let head = self.chain_of(node).head(slot, &self.nodes[node].beacon);
        self.input_in(node, after_ms, head_event(head));
    }

    /// The value that a node makes of its beacon node's, and the whole block if it blinds one. Each node that blinds has built another
    /// block, so that no other node has its payload by chance.
    pub(super) fn blind_if_asked(
        &mut self,
        node: usize,
        duty: Duty,
        what: &Fetch,
        built: Value,
    ) -> (Value, Option<Arc<Proposal>>) {
        let Fetch::Block { blind: true, .. } = what else { return (built, None) };
        let mut chain = self.chain.clone();
        chain.graffiti[0] = 1 + node as u8;
        let own = chain.value(duty, what, &self.nodes[node].beacon).unwrap_or(built);
        let Content::Proposer { key, proposal } = own.content else { return (own, None) };
        let (proposal, whole) = block_to_propose(Arc::unwrap_or_clone(proposal), true);
        self.blocks.builders.insert(proposal.block_root(), node);
        (value(Content::Proposer { key, proposal }), whole)
    }

    /// Notes the block that a node's validator client is given.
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

    /// Whether the process has crashed in the slot.
    pub(crate) fn has_crashed_in(&self, node: usize, slot: Slot) -> bool {
        self.blocks.failures.contains(&(node, slot))
    }

    /// Whether the node can get a threshold of partial signatures, combine them and publish.
    pub(crate) fn can_publish(&self, node: usize) -> bool {
        let it = &self.nodes[node];
        let honest = self.reachable_from(node).into_iter().filter(|peer| self.is_honest(*peer));
        let runs = it.engine.is_some() && it.suspended_until <= self.now && !it.workers_are_lost;
        runs && it.beacon.is_up && 1 + honest.count() >= qbft::quorum(self.settings.nodes)
    }

    /// Whether the chain has the block or payload, whoever has published it.
    pub fn is_on_chain(&self, duty: Duty) -> bool {
        self.blocks.on_chain.contains(&duty)
    }

    /// Gives the chain a publication. False if the chain cannot use it: a blinded block that no builder has, or an envelope without its
    /// blobs, unless another node has published those.
    pub(super) fn chain_takes(&mut self, duty: Duty, what: &Publication) -> bool {
        let is_whole = match what {
            Publication::Block(block) => {
                !block.blinded() || block.fork() >= Fork::Gloas || block.proposal().fee_recipient() == BUILDER
            }
            Publication::Payload(signed) => signed.payload().has_blobs() || self.is_on_chain(duty),
            _ => return true,
        };
        self.blocks.on_chain.extend(is_whole.then_some(duty));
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
            let finds = self.speaks_fast(node) && it.beacon.is_up && self.is_on_chain(duty);
            let Some(engine) = it.engine.as_ref().filter(|_| finds) else { continue };
            if let Some(open) = engine.open_duties().into_iter().find(|open| open.duty == duty) {
                let seats = open.keys.into_iter().map(Seat::from).collect();
                self.input_from_beacon(node, Input::Published { duty, seats, accepted: true });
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
