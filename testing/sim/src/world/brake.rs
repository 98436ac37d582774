//! Slashings that beacon nodes report, and each node's brake on its disk.

use std::collections::BTreeSet;

use duty::{BrakeRecord, Input, PartialSet, To};
use eth::ValidatorIndex;

use super::World;
use super::chain::validator_index;
use crate::checker::Invariant;

#[derive(Debug, Default)]
pub struct BrakeState {
    pub stored: BrakeRecord,
    /// Whether the node's current engine has been notified of a slashing.
    is_notified: bool,
    /// Whether any of its engines was.
    was_notified: bool,
}

/// The only validator that beacon nodes of worlds report as slashed.
fn reported() -> BTreeSet<ValidatorIndex> {
    [validator_index(0)].into()
}

impl World {
    pub(super) fn read_brake(&mut self, node: usize) {
        self.nodes[node].brake.is_notified = false;
        let stored = self.nodes[node].brake.stored.clone();
        if stored != BrakeRecord::default() {
            self.step(node, Input::Brake(stored));
        }
    }

    /// Notifies the engine of the slashings that its beacon node reports, if they have changed. Paired worlds skip this, since the old
    /// rules have no brake.
    pub(super) fn report_slashings(&mut self, node: usize) {
        let it = &mut self.nodes[node];
        let is_slashed = it.beacon.reports_slashing && self.settings.paired.is_none();
        if it.engine.is_some() && std::mem::replace(&mut it.brake.is_notified, is_slashed) != is_slashed {
            it.brake.was_notified = true;
            self.step(node, Input::Slashed(if is_slashed { reported() } else { BTreeSet::new() }));
        }
    }

    pub(super) fn store_brake(&mut self, node: usize, record: BrakeRecord) {
        let is_founded =
            record.slashed.is_empty() || (record.slashed == reported() && self.knows_of_a_slashing());
        self.checks.ensure(is_founded, Invariant::BrakeHasACause, || {
            format!("node {node} brakes for {:?}", record.slashed)
        });

        let is_false = record.evidence.iter().any(|evidence| !self.on_chain.supports(*evidence));
        self.checks.ensure(!is_false || self.checks.has_too_many_liars(), Invariant::BrakeHasACause, || {
            format!("node {node} brakes for {:?}", record.evidence)
        });

        let stored = &mut self.nodes[node].brake.stored;
        (stored.slashed, stored.evidence) = (record.slashed, record.evidence);
    }

    /// Signatures that have left before may be sent again to a peer that connects.
    pub(super) fn check_brake(&mut self, node: usize, to: To, set: &PartialSet) {
        let is_engaged = self.nodes[node].brake.stored.is_engaged();
        let is_new_and_slashable = to == To::All && set.duty.kind.is_slashable();
        self.checks.ensure(!(is_engaged && is_new_and_slashable), Invariant::BrakeHolds, || {
            format!("node {node} signs {} with its brake engaged", set.duty)
        });
    }

    pub(crate) fn knows_of_a_slashing(&self) -> bool {
        self.nodes.iter().any(|node| node.brake.was_notified)
    }

    pub fn acknowledge_slashing(&mut self, node: usize) {
        self.nodes[node].brake.stored.acknowledged = reported();
        self.step(node, Input::Brake(self.nodes[node].brake.stored.clone()));
    }
}
