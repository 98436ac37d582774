//! What the nodes do in an epoch, in the order of a real node: talk, switch, sign, and look after their waits and former shares.

use std::collections::{BTreeMap, BTreeSet};

use change::life::{Holder, PeerLock, RestoredShares, Retention};
use change::parcel::{Label, Parcel};
use change::switch::Pending;
use change::{Body, Id, Statement};
use eth::{Epoch, Root};
use qbft::PeerIndex;
use slashing::Kind;

use super::world::{Flaw, KEYS, Machine, World, hash};

/// The default of `--doppelganger-epochs`.
const QUIET_EPOCHS: u64 = 2;

/// The operators that have signed in an epoch, by side and shares.
type Signers = BTreeMap<(bool, Root), BTreeSet<usize>>;

impl World {
    pub(super) fn pass_epoch(&mut self) {
        self.epoch.0 += 1;
        let running: Vec<usize> = (0..self.machines.len()).filter(|at| self.machines[*at].is_on).collect();
        running.iter().for_each(|at| self.seal(*at));
        for &asking in &running {
            let first = self.random.below(running.len());
            running[first..].iter().chain(&running[..first]).for_each(|asked| self.talk(asking, *asked));
        }
        running.iter().for_each(|at| self.switch_if_due(*at));
        let signers = self.sign(&running);
        for at in running {
            self.wait(at, &signers);
            self.delete_former(at, &signers);
        }
    }

    fn seal(&mut self, at: usize) {
        let (machine, locks) = (&mut self.machines[at], &self.locks);
        let (key, node) = &KEYS[machine.operator];
        for lock in machine.own_locks().filter(|lock| *lock > 0 && !machine.recovery_keys.is_empty()) {
            if machine
                .parcels
                .get(&(machine.operator, lock))
                .is_none_or(|sealed| sealed.content() != machine.recovery_keys)
            {
                let label = Label {
                    generation: locks[lock].generation,
                    node: *node,
                    lock_bytes: 0,
                    recipients: Root::ZERO,
                };
                machine.parcels.insert(
                    (machine.operator, lock),
                    Parcel::sign(label, machine.recovery_keys.clone(), key),
                );
            }
        }
        if Some(machine.operator) != self.liar {
            let all: Vec<Label> = machine.parcels.values().map(Parcel::label).collect();
            let (present, next) =
                (&locks[machine.lock].summary, machine.next.map(|(next, _)| &locks[next].summary));
            machine.parcels.retain(|_, parcel| parcel.label().is_kept(&all, present, next));
        }
    }

    fn talk(&mut self, asking: usize, asked: usize) {
        let (own, other) = (&self.machines[asking], &self.machines[asked]);
        let is_reached = own.side == other.side
            && own.operator != other.operator
            && self.locks[own.lock].operators.contains(&other.operator);
        let is_admitted = || {
            self.shares(own.lock) == self.shares(other.lock)
                || (self.flaw != Some(Flaw::NeverVisits)
                    && other.ends.nodes().contains(&KEYS[own.operator].1))
        };
        if !is_reached || !is_admitted() {
            return;
        }
        let (operator, reports) = (own.operator, other.ends.reports(&own.ends.unsettled()));
        let kept = other.parcels.range((operator, 0)..(operator + 1, 0)).filter(|_| own.secret.is_some());
        let mut offered: Vec<Parcel> = kept.map(|(_, parcel)| parcel.clone()).collect();
        let wanted = own.own_locks().filter(|lock| other.own_locks().any(|taken| taken == *lock));
        let given: Vec<_> = wanted
            .filter_map(|lock| Some(((operator, lock), own.parcels.get(&(operator, lock))?.clone())))
            .collect();
        let reports = match Some(other.operator) == self.liar {
            true => self.lie(other.operator, own.lock, &mut offered),
            false => reports,
        };
        self.machines[asked].parcels.extend(given);
        self.learn(asking, &reports);
        offered.retain(|_| self.machines[asking].ends.end().is_some());
        offered.iter().rev().for_each(|parcel| self.adopt(asking, parcel));
    }

    /// The liar withholds the newest parcels and damages others. Now and then it reports an early end, also in the names of others.
    fn lie(&mut self, liar: usize, lock: usize, offered: &mut Vec<Parcel>) -> Vec<Statement> {
        offered.truncate(if self.is_quiet { 0 } else { self.random.below(offered.len() + 1) });
        if let Some(last) = offered.pop_if(|_| self.random.one_in(8)) {
            let damaged =
                String::from_utf8_lossy(&last.to_json()).replace("\"validators\":", "\"validators\":1");
            offered.extend(Parcel::parse(damaged.as_bytes()));
        }
        let (lies, forges) = (self.random.one_in(100), self.random.one_in(2));
        let named = (0..)
            .zip(&self.locks[lock].operators)
            .filter(|(_, operator)| lies && (forges || **operator == liar));
        let body = Body::Changed { id: Id(hash(lock + 1)), last_epoch: Some(Epoch(1)) };
        named
            .map(|(position, _)| {
                Statement::sign(hash(lock), PeerIndex(position), body.clone(), &KEYS[liar].0)
            })
            .collect()
    }

    pub(super) fn learn(&mut self, at: usize, reports: &[Statement]) {
        let machine = &mut self.machines[at];
        if machine.ends.take(reports) == Ok(true)
            && let Some(last) =
                machine.ends.last_epoch().filter(|_| self.flaw != Some(Flaw::TrustsQuietChain))
        {
            self.counts.ends += u64::from(machine.signer.promised().is_none());
            machine.signer.expire(last);
        }
    }

    pub(super) fn adopt(&mut self, at: usize, parcel: &Parcel) {
        let (machine, offered) = (&mut self.machines[at], parcel.label().generation);
        let opens =
            machine.next.is_none() && machine.secret.is_some_and(|secret| parcel.content().contains(&secret));
        if opens && offered.replaces(&self.locks[machine.lock].generation, machine.ends.last_epoch()) {
            let (operator, lock) = (machine.operator, offered.lock.0[0].into());
            machine.next = Some((lock, true));
            self.counts.parcels += 1;
            self.note(format!("operator {operator} takes its parcel of lock {lock}"));
        }
    }

    pub(super) fn switch_if_due(&mut self, at: usize) {
        let Machine { lock, next: Some((next, is_recovered)), .. } = self.machines[at] else {
            return;
        };
        let last =
            self.locks[next].generation.last_old_epoch.filter(|_| self.shares(next) != self.shares(lock));
        if last.is_some_and(|last_epoch| !Pending::NewShares { last_epoch, now: Some(self.epoch) }.is_due()) {
            return;
        }
        let machine = &mut self.machines[at];
        machine.former.insert(lock);
        if last.is_some() {
            machine.signer = self.locks[next].new_ledger();
        }
        machine.ends.begin(self.locks[next].summary.clone());
        (machine.lock, machine.next, machine.quiet_epochs) = (next, None, is_recovered.then_some(0));
        if self.flaw == Some(Flaw::DeletesEarly) {
            self.destroy_former(at);
        }
    }

    fn sign(&mut self, running: &[usize]) -> Signers {
        let mut signers = Signers::new();
        self.attesting.clear();
        for at in running {
            let machine = &mut self.machines[*at];
            let lock = &self.locks[machine.lock];
            if machine.quiet_epochs.is_none() {
                machine.signer.sign(Epoch(self.epoch.0 - 1), self.epoch);
            }
            let signed = signers.entry((machine.side, lock.generation.shares)).or_default();
            signed.extend(
                machine.signer.has_signed((Kind::Attestation, self.epoch)).then_some(machine.operator),
            );
            signed.extend(self.liar.filter(|liar| lock.operators.contains(liar)));
            self.attesting.extend((signed.len() >= lock.threshold()).then_some(lock.generation.shares));
        }
        signers
    }

    /// The lock that each operator reports to this machine, with the operator.
    fn reported(&self, at: usize) -> impl Iterator<Item = (PeerIndex, usize, PeerLock)> {
        let own = &self.machines[at];
        (0..).map(PeerIndex).zip(&self.locks[own.lock].operators).map(move |(peer, &operator)| {
            let reached = self
                .machines
                .iter()
                .filter(|other| other.operator == operator && other.is_on && other.side == own.side);
            let lock = match reached.min_by_key(|other| other.lock != own.lock) {
                _ if Some(operator) == self.liar => PeerLock::Same,
                None => PeerLock::Unknown,
                Some(other) if other.lock == own.lock => PeerLock::Same,
                Some(other) if self.shares(other.lock) == self.shares(own.lock) => PeerLock::Other,
                Some(_) => PeerLock::OtherShares,
            };
            (peer, operator, lock)
        })
    }

    /// The wait of a restored node, after which it deletes its secret.
    fn wait(&mut self, at: usize, signers: &Signers) {
        let Machine { operator, lock, side, quiet_epochs, .. } = self.machines[at];
        let peers =
            self.reported(at).filter(|(_, other, _)| *other != operator).map(|(peer, _, lock)| (peer, lock));
        let (peers, threshold) = (BTreeMap::from_iter(peers), self.locks[lock].threshold());
        let alike = peers.values().filter(|lock| **lock == PeerLock::Same).count();
        let Some(quiet) = quiet_epochs else {
            let machine = &mut self.machines[at];
            machine.secret.take_if(|_| {
                machine.next.is_none() && machine.ends.end().is_none() && alike + 1 >= threshold
            });
            return;
        };
        let confirmed_at = (self.is_confirmed && lock == self.latest()).then_some(0);
        let counts = RestoredShares::judge(&peers, confirmed_at, 0) == RestoredShares::Confirmed
            || self.flaw == Some(Flaw::TrustsQuietChain);
        let quiet = if counts && self.attesting.is_empty() { quiet + 1 } else { 0 };
        let signing =
            signers[&(side, self.shares(lock))].iter().filter(|signer| **signer != operator).count();
        if quiet >= QUIET_EPOCHS
            && alike == peers.len()
            && self.last_epoch(lock) != self.machines[at].ends.last_epoch()
        {
            self.revived.insert(self.shares(lock));
        }
        self.machines[at].quiet_epochs = (quiet < QUIET_EPOCHS && signing < threshold).then_some(quiet);
    }

    fn delete_former(&mut self, at: usize, signers: &Signers) {
        let own = &self.machines[at];
        let Some(last) = self.locks[own.lock].generation.last_old_epoch.filter(|_| !own.former.is_empty())
        else {
            return;
        };
        let holders = self.reported(at).map(|(peer, operator, lock)| {
            let has_backup = Some(operator) == self.liar || self.has_backup(operator, own.lock);
            let has_attested = Some(signers[&(own.side, self.shares(own.lock))].contains(&operator));
            (peer, Holder { lock, has_backup, is_unable: false, has_attested })
        });
        if Retention::judge(&holders.collect(), last, self.epoch) == Retention::Delete {
            self.destroy_former(at);
        }
    }

    /// The operator follows its node's advice, and destroys its earlier backups too.
    fn destroy_former(&mut self, at: usize) {
        let Machine { operator, lock, .. } = self.machines[at];
        self.machines[at].former.clear();
        for backup in &mut self.backups {
            backup.take_if(|backup| backup.operator == operator && backup.own_locks().all(|own| own < lock));
        }
        self.counts.deletions += 1;
        self.note(format!("operator {operator} destroys its shares from before lock {lock}"));
    }
}
