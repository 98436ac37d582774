//! Validator clients with full keys: an imported validator's previous client, which may run for too long, and the recipient of an export.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::Liveness;
use eth::{Epoch, Root};

use super::invariant::Invariant;
use super::world::{Machine, OtherClient, World};
use crate::world::fake;

/// A recipient has an outage of three epochs in every so many, once it has run for as long.
const OUTAGE_PERIOD: u64 = 12;

impl OtherClient {
    fn attests_in(self, epoch: Epoch) -> bool {
        match self {
            OtherClient::Previous { until } => epoch <= until,
            OtherClient::Recipient { from } => {
                epoch.0.checked_sub(from.0).is_some_and(|age| age % OUTAGE_PERIOD < OUTAGE_PERIOD - 3)
            }
        }
    }
}

pub(super) fn key(validator: usize) -> GroupKey {
    fake::key(validator as u8)
}

impl World {
    pub(super) fn has_handed_over(&self) -> bool {
        self.other_clients.values().any(|client| matches!(client, OtherClient::Recipient { .. }))
    }

    /// The validators that this machine's doppelganger check lets it sign for.
    pub(super) fn cleared(&self, machine: &Machine) -> BTreeSet<usize> {
        let is_held = |key| {
            machine.process.as_ref().is_some_and(|process| process.guards.check_holding(&key).is_some())
        };
        let validators = self.locks[machine.disk.lock].validators.iter().copied();
        validators.filter(|validator| !is_held(key(*validator))).collect()
    }

    /// Records which validators are live in this epoch, and checks that none has two signers. `attested` are the machines that have
    /// attested, and `is_cluster_live` says whether a threshold of them reach each other.
    ///
    /// `active` also has the machines that signed only sync committee messages, which a beacon node may count as activity.
    pub(super) fn note_live_validators(
        &mut self,
        attested: &[usize],
        active: &[usize],
        is_cluster_live: bool,
    ) {
        let elsewhere = self.other_clients.iter().filter(|(_, client)| client.attests_in(self.epoch));
        let mut live: BTreeSet<usize> = elsewhere.map(|(validator, _)| *validator).collect();
        let has_two_signers = self.signed_by_threshold(attested).iter().any(|(validator, shares)| {
            live.contains(validator) && !self.unprotected.contains(&(*validator, *shares))
        });

        let signed = self.signed_by_threshold(active).into_iter().map(|(validator, _)| validator);
        live.extend(signed.filter(|_| is_cluster_live));
        self.live.insert(self.epoch, live.into_iter().map(key).collect());
        if has_two_signers {
            self.broken.get_or_insert(Invariant::OneSigner);
        }
    }

    /// The validators, each with its shares, that a threshold of these machines has cleared.
    fn signed_by_threshold(&self, machines: &[usize]) -> Vec<(usize, Root)> {
        let mut signers: BTreeMap<_, Vec<&Machine>> = BTreeMap::new();
        for machine in machines.iter().map(|at| &self.machines[*at]) {
            for validator in self.cleared(machine) {
                signers.entry((validator, self.shares(machine.disk.lock))).or_default().push(machine);
            }
        }

        signers.retain(|_, machines| self.is_threshold(machines[0].disk.lock, machines));
        signers.into_keys().collect()
    }

    /// The shares of `lock` sign again for these validators, in a case that the manual names as a limit.
    pub(super) fn excuse_signing(&mut self, lock: usize, validators: BTreeSet<usize>) {
        let shares = self.shares(lock);
        self.unprotected.extend(validators.into_iter().map(|validator| (validator, shares)));
    }

    /// A node with ended shares cannot know of a recipient that was offline in the two epochs that its check has just assessed, unless it
    /// has barred that validator earlier.
    pub(super) fn excuse_quiet_validators(&mut self, at: usize, cleared_before: &BTreeSet<usize>) {
        let machine = &self.machines[at];
        let Some(process) =
            machine.process.as_ref().filter(|_| self.revived.contains(&self.shares(machine.disk.lock)))
        else {
            return;
        };

        let assessed = self.live.range(Epoch(self.epoch.0 - 2)..self.epoch);
        let is_quiet = |key| {
            assessed.clone().all(|(_, live)| !live.contains(&key)) && !process.was_barred.contains(&key)
        };
        let mut passed = &self.cleared(machine) - cleared_before;
        passed.retain(|validator| is_quiet(key(*validator)));
        self.excuse_signing(machine.disk.lock, passed);
    }

    /// What a beacon node reports about the validators of `lock` in `epoch`. Epochs that a world has skipped are unknown.
    pub(super) fn liveness(&self, lock: usize, epoch: Epoch) -> Option<Liveness> {
        let own: BTreeSet<GroupKey> = self.locks[lock].validators.iter().copied().map(key).collect();
        self.live.get(&epoch).map(|live| Liveness { live: live & &own, inactive: BTreeSet::new() })
    }
}
