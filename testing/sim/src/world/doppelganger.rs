//! The doppelganger check in a world: split keys with their previous client, restored nodes, and the marker files of both.

use std::collections::BTreeSet;

use cluster::GroupKey;
use duty::{BrakeRecord, Duty, DutyKind, Input, Liveness, PartialSet, StartState};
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

/// The default of `--doppelganger-epochs`.
const QUIET_EPOCHS: u64 = 2;

/// What a node's disk says about its doppelganger check.
#[derive(Clone, Debug, Default)]
pub struct Markers {
    pub unchecked: BTreeSet<GroupKey>,
    pub barred: BTreeSet<GroupKey>,
    pub is_restored: bool,
    /// Whether the node has ever barred a validator. Only the checks of a world read it.
    pub has_barred: bool,
}

impl Markers {
    pub(super) fn new(validators: u8, are_keys_split: bool) -> Markers {
        let unchecked = keys(validators).filter(|_| are_keys_split).collect();
        Markers { unchecked, ..Markers::default() }
    }

    pub(super) fn start_state(&self, split_keys: Option<SplitKeys>) -> StartState {
        let is_pending = self.is_restored || !self.unchecked.is_empty();
        let epochs = split_keys.map_or(QUIET_EPOCHS, |split| split.quiet_epochs);

        StartState {
            doppelganger_epochs: if is_pending { epochs } else { 0 },
            unchecked: Some(self.unchecked.clone()),
            barred: self.barred.clone(),
            is_restored: self.is_restored,
            has_ceremony_keys: split_keys.is_none(),
            ..StartState::default()
        }
    }
}

impl World {
    pub(super) fn store_unchecked(&mut self, node: usize, unchecked: BTreeSet<GroupKey>) {
        let it = &mut self.nodes[node];
        let barred =
            it.engine.as_ref().map(|engine| (*engine.holds().unchecked.barred).clone()).unwrap_or_default();

        let has_barred = it.markers.has_barred || !barred.is_empty();
        it.markers = Markers { unchecked, barred, is_restored: false, has_barred };
    }

    /// Runs `phalanx restore` for a stopped node. Unlike a disk that was rolled back, it knows that it has come from a backup.
    pub(crate) fn restore_with_command(&mut self, node: usize) {
        if self.nodes[node].engine.is_none() {
            self.restore_backup(node);
            self.nodes[node].markers.is_restored = true;
        }
    }

    /// A restored node takes its key shares as current while it is connected to all peers, since no world replaces its lock.
    pub(super) fn confirm_restored_shares(&mut self) {
        for node in 0..self.nodes.len() {
            let it = &self.nodes[node];
            let Some(engine) = it.engine.as_ref().filter(|_| it.markers.is_restored) else { continue };

            let are_all_here =
                self.peers_of(node).into_iter().all(|peer| engine.is_connected(self.peer(peer)));
            self.step(node, Input::SharesConfirmed(are_all_here));
        }
    }

    /// Runs `phalanx slashing resume --second-signer`.
    pub(crate) fn release_bars(&mut self, node: usize) {
        self.nodes[node].markers.barred.clear();
        self.step(
            node,
            Input::Brake(BrakeRecord { bars_released_in: Some(self.slot()), ..BrakeRecord::default() }),
        );
    }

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
