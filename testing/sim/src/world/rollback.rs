//! The rollback check between nodes, restored ledgers, and duplicates of nodes.

use cluster::GroupKey;
use duty::{
    Duty, Input, PartialSet, PeerMemory, WatermarkQuery, WatermarkQueryId, WatermarkReply, Watermarks,
};
use eth::Slot;
use qbft::PeerIndex;
use slashing::{Ledger, MemoryStore, Rejection, Watermark};

use super::network::Packet;
use super::{Disk, Node, World};
use crate::checker::Invariant;

/// Slots after which a node and its duplicate have learned what the other one signed.
const LEARNED_AFTER: usize = 3;

/// A node's part in the rollback check, without its engine.
#[derive(Debug)]
pub struct RollbackCheck {
    /// Whether it supports the protocol. Charon does not.
    pub is_supported: bool,
    pub trusts_ledger: bool,
    pub memory: PeerMemory,
}

impl Default for RollbackCheck {
    fn default() -> RollbackCheck {
        RollbackCheck { is_supported: true, trusts_ledger: false, memory: PeerMemory::default() }
    }
}

impl Node {
    /// A number that no other process has.
    pub(super) fn nonce(&self, node: usize) -> [u8; 16] {
        let mut nonce = [0; 16];
        nonce[0] = u8::try_from(node).expect("a few nodes");
        nonce[1..5].copy_from_slice(&self.restarts.to_be_bytes());
        nonce
    }
}

impl World {
    pub(super) fn query_watermarks(&mut self, node: usize, to: PeerIndex, query: WatermarkQuery) {
        if !self.nodes[node].rollback_check.is_supported {
            return;
        }
        for other in self.nodes_of(to) {
            if self.nodes[other].rollback_check.is_supported {
                self.queries += 1;
                let id = WatermarkQueryId(self.queries);
                self.deliver(node, other, Packet::WatermarkQuery { requester: node, id, query });
            } else if self.nodes[other].engine.is_some() {
                self.input_in(node, 100, Input::WatermarksUnsupported(to));
            }
        }
    }

    pub(super) fn reply_watermarks(&mut self, node: usize, id: WatermarkQueryId, reply: WatermarkReply) {
        if let Some(requester) = self.requesters.remove(&id) {
            self.deliver(node, requester, Packet::WatermarkReply(reply));
        }
    }

    pub(super) fn fast_forward(&mut self, node: usize, seen: &[(GroupKey, Watermark)]) {
        let closed = |_| Rejection::LedgerClosed;
        let behind = match self.open_ledger(node) {
            Some(ledger) => ledger.reconcile(seen).map_err(closed),
            None => Err(Rejection::LedgerClosed),
        };
        self.input_soon(node, Input::FastForwarded(behind));
    }

    /// The ledger of a node that may sign covers all targets and slots that the honest peers which replied have seen.
    pub(super) fn check_ledger_covers_responses(&mut self, node: usize, duty: Duty) {
        let Node { engine: Some(engine), ledger: Some(ledger), disk: Disk::Good, .. } = &self.nodes[node]
        else {
            return;
        };
        if engine.holds().withholds().is_some() {
            return;
        }
        let me = self.peer(node);
        // Signatures of a duplicate are learned slots later.
        let runs_twice = self.nodes_of(me).len() > 1;
        let seen_by = |other: usize| match runs_twice {
            true => self
                .earlier_watermarks
                .front()
                .filter(|_| self.earlier_watermarks.len() > LEARNED_AFTER)?
                .get(other)?
                .get(&me),
            false => self.nodes[other].engine.as_ref()?.peer_watermarks().get(&me),
        };
        // A liar signs without its ledger.
        if self.checks.liars.contains(&self.nodes[node].peer) || self.checks.has_too_many_liars() {
            return;
        }
        let nodes = engine.peers_that_responded().into_iter().flat_map(|peer| self.nodes_of(peer));
        let honest = nodes.filter(|other| !self.checks.liars.contains(&self.nodes[*other].peer));
        let held = |key: &GroupKey| ledger.watermark(key).unwrap_or_default();
        let lacks = |other: usize| {
            let seen = seen_by(other).into_iter().flatten();
            let lacking = seen.filter(|(key, seen)| !covers(held(key), **seen));
            lacking.map(move |(key, seen)| (other, *key, *seen, held(key)))
        };
        let all: Vec<_> = honest.flat_map(lacks).collect();
        // Of what another process signed after this one's start, the node believes only more peers than may lie.
        let doubted = if runs_twice { qbft::faults(self.settings.nodes) } else { 0 };
        let lacking = all.iter().find(|one| all.iter().filter(|other| other.1 == one.1).count() > doubted);
        self.checks.ensure(lacking.is_none(), Invariant::LedgerHasEverySignature, || {
            format!(
                "node {node} may sign {duty}, but its ledger lacks signatures that a peer saw: {lacking:?}"
            )
        });
    }

    /// Keeps the watermarks that nodes know, while a duplicate runs.
    pub(super) fn keep_watermarks(&mut self) {
        if self.nodes.len() == self.settings.nodes {
            return;
        }
        let seen = |other: &Node| other.engine.as_ref().map(|engine| engine.peer_watermarks().clone());
        self.earlier_watermarks
            .push_back(self.nodes.iter().map(|other| seen(other).unwrap_or_default()).collect());
        while self.earlier_watermarks.len() > LEARNED_AFTER + 1 {
            self.earlier_watermarks.pop_front();
        }
    }

    pub fn backup(&self, node: usize) -> MemoryStore {
        self.nodes[node].ledger.as_ref().expect("a node has a ledger").store().clone()
    }

    pub fn restore(&mut self, node: usize, store: MemoryStore) {
        let ledger = Ledger::open(store).expect("a copy can be read");
        self.nodes[node].ledger = Some(ledger);
    }

    /// Restores the disk of a stopped node from its backup, or replaces it with an empty one.
    pub(crate) fn restore_backup(&mut self, node: usize) {
        let copy = self.nodes[node].copy.clone();
        let (store, memory) = copy.unwrap_or_else(|| (self.empty_disk(), PeerMemory::default()));
        self.nodes[node].rollback_check.memory = memory;
        self.checks.rolled_back.insert(self.nodes[node].peer);
        self.restore(node, store);
        self.trace_disk(node, "restore");
    }

    pub fn empty_disk(&self) -> MemoryStore {
        super::disk::empty(&self.spec, self.settings.validators).into_store()
    }

    /// Adds a duplicate of the operator's node with that disk. It does not run yet.
    pub fn add_duplicate(&mut self, peer: usize, store: MemoryStore) -> usize {
        let mut duplicate = Node::new(peer, &self.spec, &self.settings);
        duplicate.rules = self.nodes[peer].rules;
        duplicate.ledger = Some(Ledger::open(store).expect("a copy can be read"));
        self.nodes.push(duplicate);
        self.nodes.len() - 1
    }

    pub fn sent_watermarks(&self, peer: usize) -> Watermarks {
        let nodes = self.nodes.iter().filter(|other| other.peer == peer);
        let mut highest = Watermarks::new();
        for (key, watermark) in
            nodes.flat_map(|other| &other.sent_partials).flat_map(|(_, set)| watermarks(set))
        {
            let known: &mut Watermark = highest.entry(key).or_default();
            *known = known.raised_to(watermark);
        }
        highest
    }

    pub fn signed_since(&self, node: usize, packets: usize) -> Vec<Slot> {
        let sets = self.nodes[node].sent_partials[packets..].iter();
        let slashable = sets.filter(|(_, set)| set.duty.kind.is_slashable());
        slashable.map(|(_, set)| set.duty.slot).collect()
    }

    pub(super) fn nodes_of(&self, peer: PeerIndex) -> Vec<usize> {
        (0..self.nodes.len()).filter(|other| self.peer(*other) == peer).collect()
    }
}

/// Whether the ledger's watermark covers the target and slot of the other one. A single peer's claim raises no source.
fn covers(held: Watermark, seen: Watermark) -> bool {
    held.vote.map(|vote| vote.target) >= seen.vote.map(|vote| vote.target) && held.block >= seen.block
}

pub fn watermarks(set: &PartialSet) -> Watermarks {
    let watermark = |(key, partial): (&GroupKey, &duty::Partial)| {
        crate::checker::slashable(&partial.signed).map(|what| (*key, Watermark::of(what)))
    };
    set.partials.iter().filter_map(watermark).collect()
}
