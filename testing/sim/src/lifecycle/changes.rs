//! The ceremonies of a world: those that make a lock, and those that the cluster gives up.

use eth::Epoch;
use qbft::PeerIndex;
use reconfiguration::share_bundle::Generation;
use reconfiguration::{
    Body, Content, Evidence, Id, Replacement, ReplacementProofs, SignedMessage, Suggestion,
};

use super::disk::{Disk, Journal, NextDirectory, hash};
use super::world::{GivenUp, KEYS, Lock, Machine, OtherClient, World};

const MOST_LOCKS: usize = 8;

const MOST_GIVEN_UP: usize = 3;

impl World {
    /// The machines of these operators, if each has one, and all are ready for a ceremony.
    fn ready(&self, operators: &[usize]) -> Option<Vec<usize>> {
        let own: Vec<usize> = (0..self.machines.len())
            .filter(|at| operators.contains(&self.machines[*at].disk.operator))
            .collect();
        let is_ready = |at: &usize| {
            let Machine { disk, side, is_failing, process, .. } = &self.machines[*at];
            let is_free =
                disk.lock == self.latest() && disk.next.is_none() && disk.signer.promised().is_none();
            is_free
                && !side
                && !is_failing
                && process.as_ref().is_some_and(|process| {
                    !process.waits_after_restore() && process.proofs.replacement().is_none()
                })
        };
        (own.len() == operators.len() && own.iter().all(is_ready)).then_some(own)
    }

    /// Makes a change, if all operators that stay are ready. Those that leave take no part. Returns the machines of the ceremony.
    pub(super) fn change(&mut self) -> Vec<usize> {
        let (present, next) = (self.latest(), self.locks.len());
        let (generation, before) = (self.generation(present), self.locks[present].operators.clone());
        let newcomer = self.machines.iter().map(|machine| machine.disk.operator + 1).max().unwrap_or(0);
        let (mut operators, place) = (before.clone(), self.random.below(before.len()));
        let mut last_epoch = Some(Epoch(self.epoch.0 + 2));
        let mut validators = self.locks[present].validators.clone();
        let mut imported = None;
        match self.random.below(7) {
            // One operator of two has too few shares for a ceremony.
            0 | 1 if operators.len() > 2 => operators[place] = newcomer,
            // Of three operators none may lie.
            2 | 3 if operators.len() > if self.liar.is_some() { 4 } else { 2 } => _ = operators.remove(place),
            4 if place > 0 => {
                let returning = self.other_clients.keys().find(|validator| !validators.contains(validator));
                imported = returning.copied().or(Some(self.locks[0].validators.len() + next));
                validators.extend(imported);
            }
            2..=4 => operators.push(newcomer),
            5 => {
                last_epoch = None;
                validators.insert(self.locks[0].validators.len() + next);
            }
            _ if validators.len() > 1 && place > 0 => _ = validators.pop_first(),
            _ => {}
        }
        let staying: Vec<usize> =
            operators.iter().copied().filter(|operator| *operator != newcomer).collect();
        let Some(machines) = self.ready(&staying).filter(|_| next <= MOST_LOCKS) else { return Vec::new() };
        // A joining operator has no list of unchecked validators.
        let is_checking = |at: &usize| {
            self.machines[*at].process.iter().any(|process| process.guards.doppelganger.is_some())
        };
        if operators.contains(&newcomer) && machines.iter().any(is_checking) {
            return Vec::new();
        }

        if let Some((validator, last)) = imported.zip(last_epoch) {
            self.counts.imports += 1;
            self.counts.returns += u64::from(self.exporters.remove(&validator).is_some());
            // Its owner has the full key, also if the validator was in the cluster before.
            self.paid.remove(&validator);
            let until = Epoch(last.0 + self.random.below(5) as u64);
            self.other_clients.insert(validator, OtherClient::Previous { until });
        }
        self.counts.removals += u64::from(validators.len() < generation.validators);
        let generation = Generation { validators: validators.len(), ..generation };
        let generation = match last_epoch {
            None => Generation { lock: hash(next), ..generation },
            last_old_epoch => {
                Generation { lock: hash(next), shares: hash(next), last_old_epoch, ..generation }
            }
        };
        self.note(format!(
            "lock {next} has the operators {operators:?} and the validators {validators:?}, and the old shares end with {last_epoch:?}"
        ));
        let is_leaver = |machine: &&mut Machine| {
            machine.disk.lock == present && !operators.contains(&machine.disk.operator)
        };
        let reads_pool = self.random.one_in(2);
        self.machines
            .iter_mut()
            .filter(is_leaver)
            .for_each(|leaver| leaver.disk.leaves_after = last_epoch.filter(|_| reads_pool));
        let removal = self.removal(present, &operators);
        let mut lock = Lock::new(generation, operators, validators);
        lock.imports = self.locks[present].imports + usize::from(imported.is_some());
        lock.id = removal.as_ref().map_or(lock.id, SignedMessage::id);
        if lock.operators.contains(&newcomer) {
            let mut disk = Disk::new(newcomer, next, lock.new_ledger());
            disk.unused = last_epoch.map(|last| (next, last));
            disk.store_proofs(&ReplacementProofs::open(
                self.locks[present].own.summary.clone(),
                KEYS[newcomer].0.clone(),
                &[],
            ));
            self.machines.push(Machine::new(disk));
        }
        let replacement = Replacement { last_epoch, id: lock.id };
        self.locks.push(lock);
        self.hold_ceremony(&machines, replacement, removal);
        if last_epoch.is_some() {
            self.trace_lock(next);
            machines.iter().for_each(|at| self.trace(*at, "endorse", &[next as i64]));
            self.trace_completion(&staying);
        }
        machines
    }

    /// The suggestion of a change that leaves only these operators, if it removes any.
    fn removal(&self, lock: usize, operators: &[usize]) -> Option<SignedMessage> {
        let (leaving, _) =
            self.locks[lock].positions().find(|(_, operator)| !operators.contains(operator))?;
        let content =
            Content::RemoveOperators { leaving: vec![leaving.0], helping: Vec::new(), threshold: None };
        let body = Body::Suggestion(Suggestion { created: self.epoch.0, expires: self.epoch.0 + 1, content });
        Some(SignedMessage::sign(hash(lock), PeerIndex(0), body, &KEYS[self.locks[lock].operators[0]].0))
    }

    fn hold_ceremony(
        &mut self,
        machines: &[usize],
        replacement: Replacement,
        removal: Option<SignedMessage>,
    ) {
        let (next, mut reports) = (self.latest(), Vec::new());
        // One node may miss the last signatures.
        let is_rough = replacement.last_epoch.is_some() && self.random.one_in(6);
        let lacking = machines[self.random.below(machines.len())];
        let ended: Vec<usize> = (0..next)
            .filter(|lock| {
                replacement.last_epoch.is_some() && self.last_epoch(*lock) == replacement.last_epoch
            })
            .collect();
        for at in machines {
            let Machine { disk, process: Some(process), .. } = &mut self.machines[*at] else { continue };
            if let Some(last) = replacement.last_epoch {
                assert!(matches!(disk.signer.promise_handover(last), Ok(Ok(()))), "nobody signs ahead");
            }
            if is_rough && *at == lacking {
                disk.journal = Some(Journal { lock: Some(next) });
                continue;
            }
            disk.next = Some(NextDirectory {
                lock: next,
                previous: disk.lock,
                has_journal: true,
                ..NextDirectory::default()
            });
            if Some(disk.operator) != self.liar {
                let unsettled = process.proofs.unsettled();
                process.proofs.report(replacement);
                disk.store_proofs(&process.proofs);
                reports.extend(process.proofs.reports(&unsettled));
                disk.past.witnessed.extend(ended.iter().filter(|lock| unsettled.contains(&hash(**lock))));
            }
        }
        let evidence = Evidence { reports, removals: removal.into_iter().collect() };
        machines.iter().for_each(|at| self.learn(*at, &evidence));
        // Nodes that were restored past a lock do not know it, and the others may be too few to prove its end.
        for lock in ended {
            let witnesses =
                machines.iter().filter(|at| self.machines[**at].disk.past.witnessed.contains(&lock)).count();
            if witnesses <= ((self.locks[lock].operators.len() - 1) / 3).max(1) {
                machines.iter().for_each(|at| _ = self.machines[*at].disk.past.witnessed.remove(&lock));
            }
        }
        self.counts.changes += 1;
    }

    /// All operators have promised a last epoch, and the ceremony never makes a lock.
    pub(super) fn stall_ceremony(&mut self) {
        let lock = self.latest();
        let Some(machines) = self.ready(&self.locks[lock].operators) else { return };
        if self.given_up.len() >= MOST_GIVEN_UP {
            return;
        }
        let (last_epoch, number) = (Epoch(self.epoch.0 + 2), 200 + self.given_up.len());
        self.given_up.push(GivenUp { id: Id(hash(number)), lock, last_epoch, reports: Vec::new() });
        self.note(format!("a ceremony of lock {lock} stalls after the promise of epoch {last_epoch}"));
        self.trace_cluster("lock", &[&[number as i64, last_epoch.0 as i64, 1]]);
        for at in machines {
            let disk = &mut self.machines[at].disk;
            assert!(matches!(disk.signer.promise_handover(last_epoch), Ok(Ok(()))), "nobody signs ahead");
            disk.journal = Some(Journal { lock: None });
            self.trace(at, "endorse", &[number as i64]);
        }
        self.trace_cluster("give_up", &[&[number as i64]]);
    }

    /// The operator brings the ceremony in its journal to an end: with another operator's lock, or by giving it up.
    pub(super) fn settle_ceremony(&mut self, at: usize) {
        let disk = &mut self.machines[at].disk;
        match disk.journal {
            Some(Journal { lock: Some(lock) }) => {
                disk.journal = None;
                disk.next = Some(NextDirectory { lock, previous: disk.lock, ..NextDirectory::default() });
                let operator = disk.operator;
                self.note(format!("operator {operator} copies lock {lock}"));
            }
            Some(Journal { lock: None }) => self.void_replacements(at),
            None => {}
        }
    }

    /// A ceremony makes no lock that anybody runs, but enough operators have reported its end. All operators then declare it void.
    pub(super) fn give_up_change(&mut self) {
        let (lock, last_epoch, id) =
            (self.latest(), Epoch(self.epoch.0 + 2), Id(hash(200 + self.given_up.len())));
        let Some(machines) =
            self.ready(&self.locks[lock].operators).filter(|_| self.given_up.len() < MOST_GIVEN_UP)
        else {
            return;
        };
        let report = |(position, operator): (_, usize)| {
            SignedMessage::sign(
                hash(lock),
                position,
                Body::Changed { id, last_epoch: Some(last_epoch) },
                &KEYS[operator].0,
            )
        };
        let reports: Vec<SignedMessage> = self.locks[lock]
            .positions()
            .take(self.locks[lock].operators.len().div_ceil(3).max(2))
            .map(report)
            .collect();
        self.given_up.push(GivenUp { id, lock, last_epoch, reports: reports.clone() });
        self.counts.voided += 1;
        self.note(format!(
            "the cluster gives up a change of lock {lock}, whose shares were to end with epoch {last_epoch}"
        ));
        for at in machines {
            self.learn(at, &Evidence { reports: reports.clone(), removals: Vec::new() });
            self.void_replacements(at);
        }
    }

    /// `phalanx slashing resume --no-new-shares`, for every change that was given up.
    pub(super) fn void_replacements(&mut self, at: usize) {
        let mut proofs = self.stored_proofs(&self.machines[at].disk);
        let Machine { disk, process, .. } = &mut self.machines[at];
        let promised = disk.signer.promised();
        disk.journal.take_if(|journal| journal.lock.is_none());
        for given_up in &self.given_up {
            proofs.mark_abandoned(given_up.id);
            disk.past.voided.insert(given_up.id);
            if disk.signer.promised() == Some(given_up.last_epoch) && disk.next.is_none() {
                disk.signer.withdraw_handover().expect("the disk works");
            }
        }
        if disk.next.is_none() && disk.journal.is_none() {
            disk.next = disk.archived_next.take_if(|archived| archived.previous == disk.lock);
        }
        disk.store_proofs(&proofs);
        *process = None;
        if disk.signer.promised() != promised {
            self.trace(at, "withdraw", &[]);
        }
    }
}
