//! Starts a node as the product's `reconfiguration::start` decides, and carries out the operations of its `reconfiguration::switch` on the disk.

use std::collections::{BTreeMap, BTreeSet};

use duty::{Guarded, Guards, StartState};
use eth::Epoch;
use reconfiguration::Replacement;
use reconfiguration::lifecycle::{Lifecycle, SharesState};
use reconfiguration::node_state::Watch;
use reconfiguration::start::{self, Circumstances, FirstAction, FirstUse, PendingLock, Precautions};
use reconfiguration::switch::{self, Operation, Plan};

use super::disk::hash;
use super::other_clients::key;
use super::world::{Flaw, Process, World};

/// The default of `--doppelganger-epochs`.
const QUIET_EPOCHS: u64 = 2;

const REMOTE_SIGNER_EPOCHS: u64 = 4;

impl World {
    pub(super) fn start(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        if !machine.is_on {
            machine.process = None;
            return;
        }
        if machine.is_failing || machine.process.is_some() {
            return;
        }
        let may_run = match self.first_action(at) {
            FirstAction::Refuse => false,
            FirstAction::Switch => self.switch(at),
            FirstAction::Run => true,
        };
        if may_run && let Some(precautions) = self.take_precautions(at) {
            self.check_start(at, precautions.trusts_ledger);
            self.machines[at].process = Some(self.process(at, precautions));
        }
    }

    /// A supervisor restarts a node within the slot of its start, in which unused shares are still trusted.
    pub(super) fn restart_one_at_once(&mut self) {
        if self.is_quiet || !self.random.one_in(8) {
            return;
        }
        let at = self.random.below(self.machines.len());
        self.machines[at].process = None;
        self.start(at);
    }

    fn first_action(&self, at: usize) -> FirstAction {
        let disk = &self.machines[at].disk;
        let node_state = disk.node_state();
        let pending = disk
            .next
            .as_ref()
            .map(|next| PendingLock { last_epoch: self.handover(disk), is_ceremony_over: !next.has_journal });
        start::first_action(node_state.has_left(hash(disk.lock)), node_state.phase, pending, Some(self.epoch))
    }

    /// `None` while the node waits for its shares to begin.
    fn take_precautions(&mut self, at: usize) -> Option<Precautions> {
        let now = self.begin_of(self.epoch);
        let disk = &mut self.machines[at].disk;
        let unused = disk.node_state().unused_shares(hash(disk.lock));
        let mut are_shares_unused = false;
        if let Some(shares) = unused {
            let FirstUse::Begin { trusted_since } = FirstUse::at(shares, now, &self.spec) else {
                return None;
            };
            are_shares_unused = trusted_since.is_some();
            if self.flaw != Some(Flaw::KeepsNoteOfUnusedShares) {
                disk.unused = None;
            }
        }
        let circumstances = Circumstances {
            operator_trusts_ledger: disk.operator == self.trusting,
            doppelganger_epochs: QUIET_EPOCHS,
            has_new_shares: unused.is_some(),
            are_shares_unused,
        };
        Some(Precautions::of(disk.node_state(), circumstances))
    }

    fn process(&self, at: usize, precautions: Precautions) -> Process {
        let disk = &self.machines[at].disk;
        let lock = &self.locks[disk.lock];
        let me = lock.position(disk.operator).expect("a node is in its lock");

        let start = StartState {
            trusts_ledger: precautions.trusts_ledger,
            doppelganger_epochs: if precautions.watch == Watch::GoesOn { QUIET_EPOCHS } else { 0 },
            unchecked: disk.unchecked.clone(),
            barred: disk.barred.clone(),
            is_restored: precautions.is_restored,
            are_shares_confirmed: self.flaw == Some(Flaw::TrustsQuietChain),
            ..StartState::default()
        };
        let validators = lock.validators.iter().copied().map(key).collect();
        let node = Guarded { me, peers: lock.operators.len(), validators, nonce: [0; 16] };
        let mut guards = Guards::new(&node, &start, &self.window, self.begin_of(self.epoch));
        guards.brake.remember(disk.brake.clone());

        Process {
            lifecycle: Lifecycle::new(me, lock.own.clone(), self.spec.clone(), precautions.is_restored),
            proofs: self.stored_proofs(disk),
            guards,
            was_barred: BTreeSet::new(),
            expiry: None,
            is_next_verified: false,
            has_bundle_at_peer: false,
            confirming: Vec::new(),
            shares: SharesState::Current,
            attested: BTreeMap::new(),
        }
    }

    /// Puts the next lock in the place of the present one, while the node does not run. Returns false after a kill.
    pub(super) fn switch(&mut self, at: usize) -> bool {
        let disk = &self.machines[at].disk;
        let Some(next) = &disk.next else { return true };
        let plan = Plan {
            has_begun: next.is_switching,
            is_recovered: next.is_recovered,
            last_epoch: self.handover(disk),
            have_shares_ended: self.stored_proofs(disk).last_epoch().is_some(),
            carries_exits: switch::carries_exits(
                self.locks[next.previous].own.threshold,
                self.locks[next.lock].own.threshold,
            ),
        };
        let mut operations = plan.operations();
        if self.flaw == Some(Flaw::DeclaresNoHistory) {
            operations.retain(|operation| *operation != Operation::DeclareHistory);
        }
        // One switch in eight is killed, after any of its operations.
        let is_killed = !self.is_quiet && self.random.one_in(8);
        if is_killed {
            operations.truncate(self.random.below(operations.len()));
        }
        let last = operations.last().copied();
        for operation in operations {
            self.operate(at, operation);
        }
        if is_killed {
            self.counts.kills += 1;
            self.note(format!(
                "the switch of operator {} is killed after {last:?}",
                self.machines[at].disk.operator
            ));
        }
        !is_killed
    }

    fn operate(&mut self, at: usize, operation: Operation) {
        let last_epoch = self.handover(&self.machines[at].disk);
        if let Operation::StoreReplacementProofs { add_own_report } = operation {
            return self.store_proofs_at_switch(at, add_own_report);
        }
        let disk = &mut self.machines[at].disk;
        let next = disk.next.as_mut().expect("only the last operation removes the directory");
        match operation {
            Operation::ArchiveNextLock => disk.archived_next = disk.next.take(),
            Operation::SelectExits { are_carried } => {
                next.exits.retain(|epoch, _| are_carried && disk.exits.contains_key(epoch));
            }
            Operation::MarkSwitching => next.is_switching = true,
            Operation::MarkRestored => {
                disk.is_restored = true;
                disk.are_keys_watched = true;
                disk.unchecked = None;
                disk.barred.clear();
            }
            Operation::UpdateUnchecked => {
                let (previous, next) = (&self.locks[next.previous], &self.locks[next.lock]);
                let has_imported = next.imports > previous.imports && self.flaw != Some(Flaw::TrustsImports);
                if has_imported && !std::mem::replace(&mut disk.are_keys_watched, true) {
                    disk.unchecked = Some(BTreeSet::new());
                }

                let added = next.validators.difference(&previous.validators).filter(|_| has_imported);
                disk.unchecked.iter_mut().for_each(|listed| listed.extend(added.clone().copied().map(key)));
                for removed in previous.validators.difference(&next.validators) {
                    disk.barred.remove(&key(*removed));
                }
            }
            Operation::BringKeystores => disk.keystores_of = next.lock,
            Operation::KeepRemovedShares(_) if self.flaw == Some(Flaw::DropsRemovedShares) => {}
            Operation::KeepRemovedShares(last) => {
                let removed =
                    self.locks[next.previous].validators.difference(&self.locks[next.lock].validators);
                disk.removed.extend(removed.map(|validator| (*validator, last)));
            }
            Operation::ArchiveKeystores => {
                disk.old_shares.extend(last_epoch.map(|last| (next.previous, last)))
            }
            Operation::ArchiveLedger => disk.ledger_of = None,
            Operation::ReplaceSignatures if !next.are_exits_moved => {
                next.are_exits_moved = true;
                disk.exits = std::mem::take(&mut next.exits);
            }
            Operation::NoteUnused(last) => disk.unused = Some((next.lock, last)),
            Operation::DeclareHistory if disk.ledger_of.is_none() => {
                disk.ledger_of = Some(next.lock);
                disk.signer = self.locks[next.lock].new_ledger();
            }
            Operation::ReplaceLock => disk.lock = next.lock,
            Operation::RemoveNext => self.end_switch(at),
            // A world already knows the previous locks and their generations, and has no watermarks.
            Operation::ArchiveLock | Operation::NoteBegin(_) | Operation::CarryOverFiles => {}
            // An earlier attempt has done these.
            Operation::ReplaceSignatures
            | Operation::DeclareHistory
            | Operation::StoreReplacementProofs { .. } => {}
        }
    }

    fn store_proofs_at_switch(&mut self, at: usize, reports: bool) {
        let disk = &self.machines[at].disk;
        let mut proofs = self.stored_proofs(disk);
        if reports && let Some(next) = &disk.next {
            proofs.report(Replacement { last_epoch: self.handover(disk), id: self.locks[next.lock].id });
        }
        self.machines[at].disk.store_proofs(&proofs);
    }

    fn end_switch(&mut self, at: usize) {
        let has_new_shares = self.handover(&self.machines[at].disk).is_some();
        let machine = &mut self.machines[at];
        let next = machine.disk.next.take().expect("the switch has begun");
        let operator = machine.disk.operator;
        machine.disk.past.lacks_signatures |= next.is_recovered;
        if has_new_shares {
            let delay = if operator == self.remote { REMOTE_SIGNER_EPOCHS } else { 0 };
            machine.signs_from = Epoch(self.epoch.0 + delay);
        }
        self.note(format!("operator {operator} switches to lock {}", next.lock));
        if next.is_recovered {
            self.trace(at, "recover", &[]);
        }
        if self.flaw == Some(Flaw::DeletesEarly) {
            self.destroy_old_shares(at);
        }
    }
}
