//! Keepers and their stock through several generations. Each envelope of a handover passes a function that may change or drop it.

use std::collections::BTreeMap;

use super::fixture::Fixture;
use super::joint::leaves_of;
use super::keepers::{Keepers, sent, step};
use crate::{Envelope, Input, OperatorSet, Remask, SparseTree, StockCopy, StoredLeaf, Tree};

/// What becomes of an envelope on its way. `Some` is the network without faults.
pub(super) type Transmit<'a> = &'a mut dyn FnMut(Envelope) -> Option<Envelope>;

/// The stock that each operator of the next generation ends up with.
pub(super) fn carry_over(
    former: &Fixture,
    next: &Fixture,
    stock: &[StoredLeaf],
    transmit: Transmit,
) -> BTreeMap<usize, Vec<StoredLeaf>> {
    let hasher = &next.hasher;
    let newcomer = next.newcomer();
    let leaves = leaves_of(stock);
    let mut remasks = BTreeMap::new();
    let mut envelopes = Vec::new();
    for (party, keys) in next.handover_keys.iter().enumerate() {
        if party == newcomer || party == keys.leaver() {
            let generation = if party == newcomer { next } else { former };
            let halves = Remask::send_halves(&generation.secrets[newcomer], keys, hasher, &leaves);
            envelopes.extend(halves.expect("a valid request"));
            continue;
        }
        let started = Remask::start(&former.secrets[party], &next.secrets[party], keys, hasher, stock);
        let (remask, copies) = started.expect("a valid request");
        remasks.insert(party, remask);
        envelopes.extend(copies);
    }
    assert!(
        envelopes.iter().all(|envelope| remasks.contains_key(&envelope.recipient)),
        "only remaining operators get terms"
    );

    let mut results = BTreeMap::new();
    for envelope in envelopes {
        if let Some(envelope) = transmit(envelope)
            && let Some(remask) = remasks.get_mut(&envelope.recipient)
            && let Ok(Some(moved)) = remask.receive(&envelope)
        {
            results.entry(envelope.recipient).or_insert(moved);
        }
    }
    let mut copy = StockCopy::new(&next.secrets[newcomer], hasher, &leaves).expect("a valid request");
    for (operator, moved) in results.clone() {
        let envelope =
            StockCopy::send(&next.secrets[operator], hasher, newcomer, &moved).expect("a valid request");
        if let Some(envelope) = transmit(envelope)
            && let Ok(Some(copied)) = copy.receive(&envelope)
        {
            results.entry(newcomer).or_insert(copied);
        }
    }
    results
}

/// Retires all keepers, and returns those of the next generation after the reports have arrived.
pub(super) fn hand_over(former: &mut Keepers, next: &Fixture, transmit: Transmit) -> Keepers {
    let mut keepers = Keepers::new(next);
    for (operator, keeper) in former.keepers.iter_mut().enumerate() {
        for report in sent(step(keeper, next.retirement(operator))) {
            if let Some(report) = transmit(report) {
                keepers.give(report.recipient, Input::Receive(report));
            }
        }
    }
    keepers
}

/// The network on which a party dies after it has sent this many envelopes.
pub(super) fn death(party: usize, mut envelopes_left: usize) -> impl FnMut(Envelope) -> Option<Envelope> {
    move |envelope| {
        if envelope.sender != party {
            return Some(envelope);
        }
        if envelopes_left == 0 {
            return None;
        }
        envelopes_left -= 1;
        Some(envelope)
    }
}

/// The keepers of the present generation, and the leaves of tree 1.
pub(super) struct Cluster {
    pub(super) keepers: Keepers,
    pub(super) stock: Vec<StoredLeaf>,
    pub(super) tree: SparseTree,
    used_leaves: usize,
}

impl Cluster {
    pub(super) fn new(fixture: &Fixture, leaves: u32) -> Cluster {
        let stock = fixture.deal(Tree::Bottom(1), leaves);
        let tree = fixture.sparse_tree(Tree::Bottom(1), &stock);
        Cluster { keepers: Keepers::new(fixture), stock, tree, used_leaves: 0 }
    }

    /// Hands the key over, and asserts that all operators get the same stock.
    pub(super) fn replace(&mut self, next: &Fixture, transmit: Transmit) {
        let results = carry_over(&self.keepers.fixture, next, &self.stock, transmit);
        assert_eq!(results.len(), next.secrets.len());
        self.stock = results[&0].clone();
        assert!(results.values().all(|moved| *moved == self.stock));
        self.keepers = hand_over(&mut self.keepers, next, transmit);
    }

    /// Asserts that the very next leaf signs without one operator, and that no used leaf signs again.
    pub(super) fn assert_signs_without(&mut self, absent: usize) {
        let fixture = self.keepers.fixture.clone();
        self.keepers.dead = OperatorSet::default().with(absent);
        self.keepers.outputs.clear();
        for used in &self.stock[..self.used_leaves] {
            self.keepers.run(&Input::Sign { index: used.leaf().index, message: fixture.message(2) });
            assert!(self.keepers.opened(used.leaf()).is_empty());
        }
        let stored = &self.stock[self.used_leaves];
        self.used_leaves += 1;
        self.keepers.run(&Input::Sign { index: stored.leaf().index, message: fixture.message(1) });
        let opened = self.keepers.opened(stored.leaf());
        for operator in (0..fixture.secrets.len()).filter(|operator| *operator != absent) {
            assert!(opened[&operator].combine(&fixture.hasher, stored, &self.tree).is_ok());
        }
    }
}
