//! What operators do, and what happens to their machines.

use change::life::KEPT_EPOCHS;
use change::parcel::Generation;
use change::{End, Id};
use eth::Epoch;

use super::world::{Lock, Machine, World, hash};

/// The most changes and backups of a world.
const MOST_LOCKS: usize = 8;
const MOST_BACKUPS: usize = 200;

impl World {
    pub(super) fn draw_events(&mut self) {
        for _ in 0..=self.random.below(3) {
            let at = self.random.below(self.machines.len());
            match self.random.below(20) {
                _ if self.backups.is_empty() => (0..self.machines.len()).for_each(|at| self.back_up(at)),
                0..=3 => self.change(),
                4 | 5 => self.end_faults(),
                6 | 7 => self.lose_machine(at, false),
                8 | 9 => self.lose_machine(at, true),
                10 => self.back_up(at),
                11 if self.random.one_in(2) => (0..self.machines.len()).for_each(|at| self.back_up(at)),
                12 if self.machines.iter().all(|machine| machine.next.is_none()) => {
                    self.epoch.0 += KEPT_EPOCHS
                }
                13..=15 => {
                    let (machine, side) = (&mut self.machines[at], self.random.one_in(3));
                    (machine.is_on, machine.side) = (side || !machine.is_on, side);
                    let Machine { operator, lock, is_on, .. } = *machine;
                    self.note(format!(
                        "the machine of operator {operator} with lock {lock} runs: {is_on}, apart: {side}"
                    ));
                }
                16 => self.machines.iter_mut().for_each(|machine| machine.is_on = true),
                _ => {}
            }
        }
    }

    /// All machines run and reach each other. An operator with two of them keeps the one that is further.
    pub(super) fn end_faults(&mut self) {
        self.machines.sort_by_key(|machine| (machine.operator, std::cmp::Reverse(machine.own_locks().max())));
        self.machines.dedup_by(|dropped, kept| {
            let is_second = dropped.operator == kept.operator;
            // The operator keeps what only that disk has.
            if is_second {
                kept.former.extend(dropped.former.iter().copied().chain(dropped.own_locks()));
                std::mem::take(&mut dropped.parcels)
                    .into_iter()
                    .for_each(|(name, parcel)| _ = kept.parcels.entry(name).or_insert(parcel));
            }
            is_second
        });
        self.machines.iter_mut().for_each(|machine| (machine.is_on, machine.side) = (true, false));
        self.note("all machines run and reach each other".to_owned());
    }

    fn back_up(&mut self, at: usize) {
        let (number, latest) = (self.backups.len(), self.latest());
        let machine = &mut self.machines[at];
        if number == MOST_BACKUPS || !machine.has_shares(latest) {
            return;
        }
        machine.recovery_keys.push(number as u8);
        let (operator, next) = (machine.operator, machine.next.map(|(next, _)| (next, true)));
        let (former, parcels, secret) = (Default::default(), Default::default(), Some(number as u8));
        self.backups.push(Some(Machine {
            next,
            former,
            parcels,
            secret,
            quiet_epochs: Some(0),
            is_on: true,
            ..machine.clone()
        }));
        if self.locks[latest].operators.iter().all(|operator| self.has_backup(*operator, latest)) {
            self.paid = self.locks[latest].generation.validators;
        }
        self.note(format!("operator {operator} makes backup {number} with lock {latest}"));
    }

    /// The operator restores one of its backups. The old machine may be only off, and come back.
    ///
    /// No disk takes the last copy of a share that signs with it. It may take that of a share which waits for its switch.
    fn lose_machine(&mut self, at: usize, comes_back: bool) {
        let operator = self.machines[at].operator;
        let backups: Vec<usize> = self.backups_of(operator).map(|(number, _)| number).collect();
        let has_one = self.machines.iter().filter(|machine| machine.operator == operator).count() == 1;
        if backups.is_empty() || !has_one || Some(operator) == self.liar {
            return;
        }
        let number = backups[self.random.below(backups.len())];
        let restored = Machine {
            side: self.random.one_in(2),
            ..self.backups[number].clone().expect("it is not destroyed")
        };
        let lost = std::mem::replace(&mut self.machines[at], restored);
        let signing = self
            .locks
            .iter()
            .rposition(|lock| lock.generation.last_old_epoch < Some(self.epoch))
            .unwrap_or(0);
        if comes_back {
            self.machines.push(Machine { is_on: false, ..lost });
        } else if !self.locks[signing].operators.iter().all(|operator| self.can_get(*operator, signing)) {
            self.machines[at] = lost;
            return;
        }
        self.counts.restores += 1;
        self.note(format!(
            "operator {operator} restores backup {number}; its old machine may come back: {comes_back}"
        ));
    }

    /// Makes a change, if all operators that stay are ready for its ceremony. Those that leave take no part.
    fn change(&mut self) {
        let (present, next) = (self.latest(), self.locks.len());
        let Lock { generation, operators: before, .. } = &self.locks[present];
        let newcomer = self.machines.iter().map(|machine| machine.operator + 1).max().unwrap_or(0);
        let (mut operators, place) = (before.clone(), self.random.below(before.len()));
        let mut last_epoch = Some(Epoch(self.epoch.0 + 2));
        match self.random.below(6) {
            0 | 1 => operators[place] = newcomer,
            2 if operators.len() > 4 => _ = operators.remove(place),
            2 => operators.push(newcomer),
            3 => last_epoch = None,
            _ => {}
        }
        let generation = match last_epoch {
            None => Generation { lock: hash(next), validators: generation.validators + 1, ..*generation },
            last_old_epoch => {
                Generation { lock: hash(next), shares: hash(next), last_old_epoch, ..*generation }
            }
        };
        let staying: Vec<usize> =
            (0..self.machines.len()).filter(|at| operators.contains(&self.machines[*at].operator)).collect();
        let is_ready = |machine: &Machine| {
            machine.is_on && !machine.side && machine.lock == present && machine.quiet_epochs.is_none()
        };
        let has_twins = staying.len() > operators.iter().filter(|operator| **operator != newcomer).count();
        if next > MOST_LOCKS || has_twins || !staying.iter().all(|at| is_ready(&self.machines[*at])) {
            return;
        }
        self.note(format!(
            "lock {next} has the operators {operators:?}, and the old shares end with {last_epoch:?}"
        ));
        let lock = Lock::new(generation, operators);
        self.machines.extend(lock.operators.contains(&newcomer).then(|| Machine::new(newcomer, next, &lock)));
        self.locks.push(lock);
        self.hold_ceremony(&staying, End { last_epoch, id: Id(hash(next)) });
        // The new shares are in no parcel yet.
        if self.random.one_in(8) {
            staying.iter().take(2).for_each(|at| self.lose_machine(*at, false));
        }
    }

    fn hold_ceremony(&mut self, machines: &[usize], end: End) {
        let (next, mut reports) = (self.latest(), Vec::new());
        let ended: Vec<usize> = (0..next)
            .filter(|lock| end.last_epoch.is_some() && self.last_epoch(*lock) == end.last_epoch)
            .collect();
        for at in machines {
            let machine = &mut self.machines[*at];
            machine.next = Some((next, false));
            if let Some(last) = end.last_epoch {
                assert!(matches!(machine.signer.promise_handover(last), Ok(Ok(()))), "nobody signs ahead");
            }
            if Some(machine.operator) != self.liar {
                let unsettled = machine.ends.unsettled();
                machine.ends.report(end);
                reports.extend(machine.ends.reports(&unsettled));
                machine.witnessed.extend(ended.iter().filter(|lock| unsettled.contains(&hash(**lock))));
            }
        }
        machines.iter().for_each(|at| self.learn(*at, &reports));
        // Nodes that were restored past a lock do not know it, and the others may be too few to prove its end.
        for lock in ended {
            let witnesses =
                machines.iter().filter(|at| self.machines[**at].witnessed.contains(&lock)).count();
            if witnesses <= qbft::faults(self.locks[lock].operators.len()) {
                machines.iter().for_each(|at| _ = self.machines[*at].witnessed.remove(&lock));
            }
        }
        self.counts.changes += 1;
    }

    /// Operators whose nodes are still behind restore the right backup with their parcel, or stop the node. All confirm the latest lock.
    pub(super) fn help_by_hand(&mut self) {
        let latest = self.latest();
        for at in 0..self.machines.len() {
            let Machine { operator, lock, .. } = self.machines[at];
            self.machines[at].is_on = lock == latest;
            let Some(backup) = self.way_back(operator, latest).filter(|_| lock != latest) else { continue };
            let parcels: Vec<_> =
                self.honest().filter_map(|holder| holder.parcels.get(&(operator, latest)).cloned()).collect();
            let former = self.machines[at].former.iter().copied().chain([lock]).collect();
            let kept = std::mem::take(&mut self.machines[at].parcels);
            self.machines[at] = Machine {
                side: false,
                former,
                parcels: kept,
                ..self.backups[backup].clone().expect("it is not destroyed")
            };
            self.switch_if_due(at);
            parcels.iter().for_each(|parcel| self.adopt(at, parcel));
        }
        self.is_confirmed = true;
    }
}
