//! Clusters whose keys were split, and the client that had the whole keys before.

use std::collections::BTreeSet;

use duty::{Duty, DutyKind, Input, Liveness, PartialSet};
use eth::Epoch;

use super::World;
use super::fake::keys;
use crate::checker::Invariant;

/// The kinds of published messages from which a beacon node may infer that a validator is live. The Beacon API allows all of them.
const SIGNS_OF_LIFE: [DutyKind; 6] = [
    DutyKind::Attester,
    DutyKind::Proposer,
    DutyKind::Aggregator,
    DutyKind::SyncMessage,
    DutyKind::SyncContribution,
    DutyKind::PayloadAttestation,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SplitKeys {
    pub quiet_epochs: u64,
    /// The last epoch in which the previous validator client attests with the whole keys. `None` if it was stopped in time.
    pub other_client_until: Option<Epoch>,
}

impl World {
    /// Reports which validators were seen in the epoch, through the cluster or through the previous validator client.
    pub(super) fn check_liveness(&mut self, node: usize, epoch: Epoch) {
        let is_seen =
            |duty: &Duty| self.spec.epoch_of(duty.slot) == epoch && SIGNS_OF_LIFE.contains(&duty.kind);
        let published = self.checks.all_published().filter(|(duty, _)| is_seen(duty));
        let mut live: BTreeSet<_> = published.map(|(_, assignment)| assignment.key).collect();
        if self.has_other_client(epoch) {
            live.extend(keys(self.settings.validators));
        }
        let liveness = self.nodes[node].has_beacon().then_some(Liveness { live, inactive: BTreeSet::new() });
        self.input_from_beacon(node, Input::Liveness { epoch, liveness });
    }

    /// Checks that an honest node signs nothing slashable for an epoch in which the previous validator client signs.
    pub(super) fn check_for_doppelganger(&mut self, node: usize, set: &PartialSet) {
        let is_beside_it =
            set.duty.kind.is_slashable() && self.has_other_client(self.spec.epoch_of(set.duty.slot));
        self.checks.ensure(
            !is_beside_it || self.checks.has_too_many_liars(),
            Invariant::NoDoppelganger,
            || format!("node {node} signed {}", set.duty),
        );
    }

    fn has_other_client(&self, epoch: Epoch) -> bool {
        self.settings.split_keys.is_some_and(|split| Some(epoch) <= split.other_client_until)
    }
}
