//! What operators do, and what happens to their machines.

use eth::{Epoch, ValidatorIndex};
use reconfiguration::exits::{Dropped, notes_against};
use reconfiguration::lifecycle::KEPT_EPOCHS;
use reconfiguration::share_bundle::RecoveryKey;

use super::disk::{Disk, hash};
use super::world::{Machine, World};
use crate::world::fake;

const MOST_BACKUPS: usize = 200;

impl World {
    pub(super) fn draw_events(&mut self) {
        for _ in 0..=self.random.below(3) {
            let (at, all) = (self.random.below(self.machines.len()), 0..self.machines.len());
            match self.random.below(33) {
                _ if self.backups.is_empty() => all.for_each(|at| self.back_up(at)),
                0..=5 => {
                    // Careful operators take a snapshot before a change.
                    if self.random.one_in(4) {
                        all.for_each(|at| self.take_snapshot(at));
                    }
                    // The new shares are not in any share bundle yet.
                    let losses = if self.random.one_in(8) { 2 } else { 0 };
                    self.change().into_iter().take(losses).for_each(|at| self.lose_machine(at, false));
                }
                6..=9 => self.end_faults(),
                10 | 11 => self.lose_machine(at, false),
                12 | 13 => self.lose_machine(at, true),
                14 => self.back_up(at),
                15 if self.random.one_in(2) => all.for_each(|at| self.back_up(at)),
                16 if self.machines.iter().all(|machine| machine.disk.next.is_none()) => {
                    self.epoch.0 += KEPT_EPOCHS
                }
                17..=19 => self.move_machine(at),
                20 => self.machines.iter_mut().for_each(|machine| machine.is_on = true),
                21 => {
                    self.machines[at].is_failing = true;
                    self.note(format!("the disk of operator {} fails", self.machines[at].disk.operator));
                }
                22 => self.sign_exit(at),
                23 if self.random.one_in(2) => self.drop_exits(at),
                24 if self.random.one_in(4) => self.slash(),
                25 => self.release_brake(at),
                26 if self.random.one_in(2) => all.for_each(|at| self.release_brake(at)),
                27 if self.random.one_in(2) => self.give_up_change(),
                27 if self.random.one_in(2) => self.stall_ceremony(),
                28 => all.for_each(|at| self.settle_ceremony(at)),
                29 | 30 => self.take_snapshot(at),
                31 => self.boot_snapshots(),
                32 if self.random.one_in(2) => self.homes.is_relay_down ^= true,
                15 | 23 | 24 | 32 if self.has_handed_over() => self.lose_all_machines(),
                _ => {}
            }
        }
        for next in self.machines.iter_mut().filter_map(|machine| machine.disk.next.as_mut()) {
            next.has_journal &= self.random.one_in(2);
        }
    }

    fn move_machine(&mut self, at: usize) {
        let (machine, side) = (&mut self.machines[at], self.random.one_in(3));
        (machine.is_on, machine.side) = (side || !machine.is_on, side);
        machine.process.take_if(|_| !machine.is_on);
        let (operator, lock, is_on) = (machine.disk.operator, machine.disk.lock, machine.is_on);
        self.note(format!(
            "the machine of operator {operator} with lock {lock} runs: {is_on}, apart: {side}"
        ));
    }

    /// All machines run and reach each other, and all disks work. An operator with two machines keeps the one that is further.
    pub(super) fn end_faults(&mut self) {
        self.machines.sort_by_key(|machine| {
            (machine.disk.operator, std::cmp::Reverse(machine.disk.held_locks().max()))
        });
        let now = self.epoch;
        self.machines.dedup_by(|Machine { disk: dropped, .. }, Machine { disk: kept, .. }| {
            let is_second = dropped.operator == kept.operator;
            // The operator keeps what only that disk has.
            if is_second {
                let shares = dropped.old_shares.keys().copied().chain(dropped.held_locks());
                kept.old_shares.extend(shares.filter(|lock| *lock < kept.lock).map(|lock| (lock, now)));
                std::mem::take(&mut dropped.share_bundles)
                    .into_iter()
                    .for_each(|(name, bundle)| _ = kept.share_bundles.entry(name).or_insert(bundle));
            }
            is_second
        });
        for machine in &mut self.machines {
            if let Some(process) = machine.process.as_ref().filter(|_| machine.is_failing) {
                machine.disk.store_proofs(&process.proofs);
            }
            (machine.is_on, machine.side, machine.is_failing) = (true, false, false);
        }
        self.note("all machines run and reach each other".to_owned());
    }

    fn back_up(&mut self, at: usize) {
        let (number, latest) = (self.backups.len(), self.latest());
        let Machine { disk, is_failing, .. } = &mut self.machines[at];
        if number == MOST_BACKUPS
            || *is_failing
            || disk.is_switching()
            || disk.own_locks().all(|own| own != latest)
        {
            return;
        }
        disk.recovery_keys.add(RecoveryKey { recipient: number.to_string(), lock: hash(disk.lock) });
        disk.backed_up = disk.own_locks().collect();
        let operator = disk.operator;
        self.backups.push(Some(disk.copy(number as u8)));
        self.trace(at, "backup", &[number as i64]);
        let has_backup =
            |operator: &usize| self.backups_of(*operator).any(|(_, backup)| self.has_shares(backup, latest));
        if self.locks[latest].operators.iter().all(has_backup) {
            self.paid = self.locks[latest].validators.clone();
        }
        self.note(format!("operator {operator} makes backup {number} with lock {latest}"));
    }

    /// The operator restores one of its backups. The old machine may be only off, and come back.
    fn lose_machine(&mut self, at: usize, comes_back: bool) {
        let operator = self.machines[at].disk.operator;
        let backups: Vec<usize> = self.backups_of(operator).map(|(number, _)| number).collect();
        if backups.is_empty() || !self.may_get_other_disk(operator) {
            return;
        }
        let number = backups[self.random.below(backups.len())];
        let restored = Machine { side: self.random.one_in(2), ..self.restore(number) };
        if comes_back {
            let lost = std::mem::replace(&mut self.machines[at], restored);
            self.machines.push(Machine { is_on: false, process: None, ..lost });
        } else if !self.replace_machine(at, restored) {
            return;
        }
        self.counts.restores += 1;
        self.trace_restore(at, number);
        self.note(format!(
            "operator {operator} restores backup {number}; its old machine may come back: {comes_back}"
        ));
    }

    /// Every operator restores its oldest backup at once, so that nobody remembers the changes since.
    fn lose_all_machines(&mut self) {
        self.end_faults();

        for at in 0..self.machines.len() {
            let operator = self.machines[at].disk.operator;
            let oldest = self.backups_of(operator).next().map(|(number, _)| number);
            if let Some(number) = oldest
                && self.may_get_other_disk(operator)
                && self.replace_machine(at, self.restore(number))
            {
                self.counts.restores += 1;
                self.trace_restore(at, number);
                self.note(format!("operator {operator} restores its oldest backup, {number}"));
            }
        }
    }

    fn may_get_other_disk(&self, operator: usize) -> bool {
        let machines = self.machines.iter().filter(|machine| machine.disk.operator == operator);
        machines.count() == 1 && Some(operator) != self.liar
    }

    /// Returns whether the machine is replaced. No disk takes the last copy of a share that signs with it. It may take that of a share
    /// which waits for its switch.
    fn replace_machine(&mut self, at: usize, other: Machine) -> bool {
        let lost = std::mem::replace(&mut self.machines[at], other);
        let signing = (0..self.locks.len())
            .rfind(|lock| self.generation(*lock).last_old_epoch < Some(self.epoch))
            .unwrap_or(0);
        let are_shares_left =
            self.locks[signing].operators.iter().all(|operator| self.can_get(*operator, signing));
        if !are_shares_left {
            self.machines[at] = lost;
        }
        are_shares_left
    }

    fn take_snapshot(&mut self, at: usize) {
        let disk = &self.machines[at].disk;
        if disk.is_switching() || Some(disk.operator) == self.liar {
            return;
        }
        let number = MOST_BACKUPS + self.snapshots.len();
        self.snapshots.push((number, disk.clone()));
        self.note(format!("operator {} takes snapshot {number}", self.machines[at].disk.operator));
        self.trace(at, "backup", &[number as i64]);
    }

    fn boot_snapshots(&mut self) {
        if self.snapshots.is_empty() {
            return;
        }
        let (number, disk) = self.snapshots[self.random.below(self.snapshots.len())].clone();
        let is_hedge =
            |(_, other): &&(usize, Disk)| other.lock == disk.lock && other.operator != disk.operator;
        let hedge = self.snapshots.iter().rfind(is_hedge).cloned();
        self.boot_snapshot(number, disk);
        if let Some((number, disk)) = hedge
            && self.random.one_in(2)
        {
            self.boot_snapshot(number, disk);
        }
    }

    /// A snapshot is rolled back, or boots as a second machine. The machines that were off may return at the same time.
    fn boot_snapshot(&mut self, number: usize, mut disk: Disk) {
        let operator = disk.operator;
        if !self.may_get_other_disk(operator) {
            return;
        }
        disk.past.is_snapshot = true;
        let is_second_machine = self.random.one_in(4);
        let mut at = self.machines.len();
        if is_second_machine {
            self.machines.push(Machine::new(disk));
        } else {
            at = self
                .machines
                .iter()
                .position(|machine| machine.disk.operator == operator)
                .expect("it has one");
            if !self.replace_machine(at, Machine::new(disk)) {
                return;
            }
        }
        if self.random.one_in(2) {
            self.machines.iter_mut().for_each(|machine| machine.is_on = true);
        }
        self.counts.snapshots += 1;
        self.trace_snapshot(at, number);
        self.note(format!(
            "operator {operator} boots snapshot {number}; as a second machine: {is_second_machine}"
        ));
    }

    fn restore(&self, backup: usize) -> Machine {
        Machine::new(self.backups[backup].clone().expect("the backup is not destroyed"))
    }

    fn sign_exit(&mut self, at: usize) {
        let (epoch, Machine { disk, is_failing: false, .. }) =
            (Epoch(self.random.below(2) as u64), &mut self.machines[at])
        else {
            return;
        };
        // Lock and keystores may not belong together during a switch.
        if disk.is_switching() {
            return;
        }
        notes_against(fake::key(0), epoch).iter().for_each(|note| _ = disk.dropped.remove(note));
        disk.exits.insert(epoch, self.locks[disk.lock].threshold());
        disk.past.stays = false;
        let operator = disk.operator;
        self.note(format!("operator {operator} signs exit {epoch}"));
    }

    fn drop_exits(&mut self, at: usize) {
        let Machine { disk, is_failing: false, .. } = &mut self.machines[at] else { return };
        disk.dropped.insert(Dropped(fake::key(0), None));
        disk.next.iter_mut().for_each(|next| next.exits.clear());
        disk.exits.clear();
        disk.past.stays = true;
        let operator = disk.operator;
        self.note(format!("operator {operator} drops all exits"));
    }

    fn slash(&mut self) {
        self.slashed.insert(ValidatorIndex(self.slashed.len() as u64), Epoch(self.epoch.0 + 3));
        self.counts.slashings += 1;
        self.note("a validator is slashed".to_owned());
    }

    pub(super) fn release_brake(&mut self, at: usize) {
        let Machine { disk, is_failing: false, .. } = &mut self.machines[at] else { return };
        if disk.brake.acknowledged.len() < self.slashed.len() {
            disk.brake.acknowledged.extend(self.slashed.keys());
            let operator = disk.operator;
            self.note(format!("operator {operator} releases its brake"));
        }
    }
}
