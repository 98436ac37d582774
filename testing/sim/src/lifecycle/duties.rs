//! What stands for the engine in an epoch: the brake, attestations, signs of life, exits and the doppelganger check.

use std::collections::{BTreeMap, BTreeSet};

use duty::{DutyKind, Guarded, Guards, StartState};
use eth::{Epoch, Root};
use qbft::{PeerIndex, Time};
use reconfiguration::lifecycle::Operator;
use slashing::Kind;

use super::disk::hash;
use super::other_clients::key;
use super::world::{Deed, Flaw, Machine, World};
use crate::world::fake;

/// The operators that have signed in an epoch, by side and shares.
type Signers = BTreeMap<(bool, Root), BTreeSet<usize>>;

impl World {
    pub(super) fn do_duties(&mut self) {
        let running = self.running();
        running.iter().for_each(|at| self.learn_of_slashings(*at, &running));
        let (mut attesters, mut others, mut is_live) = (Signers::new(), Signers::new(), false);
        let (mut attested, mut active) = (Vec::new(), Vec::new());
        for &at in &running {
            let (attests, shows_life) = self.sign(at);
            let (disk, side) = (&self.machines[at].disk, self.machines[at].side);
            let (lock, shares) = (&self.locks[disk.lock], self.shares(disk.lock));
            let is_threshold = |signers: &mut Signers, signs: bool| {
                let signers = signers.entry((side, shares)).or_default();
                signers.extend(
                    signs
                        .then_some(disk.operator)
                        .into_iter()
                        .chain(self.liar.filter(|liar| lock.operators.contains(liar))),
                );
                signers.len() >= lock.threshold()
            };
            let (is_attested, is_shown) =
                (is_threshold(&mut attesters, attests), is_threshold(&mut others, shows_life));
            if attests {
                attested.push(at);
            }
            if attests || shows_life {
                active.push(at);
            }
            is_live |= is_attested || is_shown;
        }
        self.note_thresholds(&attested);
        self.note_live_validators(&attested, &active, is_live);

        let cleared = attested.iter().map(|at| (*at, self.cleared(&self.machines[*at]))).collect();
        for at in running {
            self.note_signing_peers(at, &cleared);
            self.watch(at, &attesters[&(self.machines[at].side, self.shares(self.machines[at].disk.lock))]);
            self.exit(at);
        }
    }

    fn learn_of_slashings(&mut self, at: usize, running: &[usize]) {
        if self.slashed.is_empty() {
            return;
        }
        let (own, now) = (&self.machines[at], self.begin_of(self.epoch));
        let peers = running.iter().map(|other| &self.machines[*other]).filter(|other| {
            self.are_linked(own, other)
                && other.disk.operator != own.disk.operator
                && self.shares(other.disk.lock) == self.shares(own.disk.lock)
        });
        let reports: Vec<_> = peers
            .filter_map(|peer| {
                Some((
                    self.locks[own.disk.lock].position(peer.disk.operator)?,
                    peer.process.as_ref()?.guards.brake.report(),
                ))
            })
            .collect();
        let shown =
            self.slashed.iter().filter(|(_, until)| **until >= self.epoch).map(|(index, _)| *index).collect();
        let Some(process) = &mut self.machines[at].process else { return };
        process.guards.brake.see(shown, now);
        reports
            .into_iter()
            .for_each(|(peer, report)| _ = process.guards.brake.record_report(peer, report, now));
    }

    /// Returns whether the node has attested, and whether it has signed a sync committee message.
    fn sign(&mut self, at: usize) -> (bool, bool) {
        let machine = &mut self.machines[at];
        let Some(process) = machine.process.as_ref().filter(|_| machine.signs_from <= self.epoch) else {
            return (false, false);
        };
        let is_stopped = process.guards.stops_all().is_some();
        if !is_stopped && !machine.is_failing {
            machine.disk.signer.sign(Epoch(self.epoch.0 - 1), self.epoch);
            // The rollback check is over once the node signs.
            machine.disk.is_after_charon = false;
            machine.disk.past.lacks_signatures = false;
        }
        let attests = machine.disk.signer.has_signed((Kind::Attestation, self.epoch));
        let proposes = machine.disk.signer.has_signed((Kind::Block, self.epoch));
        let mut keys = self.locks[machine.disk.lock].validators.iter().copied().map(key);
        let shows_life = keys.any(|key| process.guards.holds_back(DutyKind::SyncMessage, &key).is_none());
        self.deeds.extend(attests.then_some(Deed::Attested(at)));
        if attests || proposes {
            self.trace(at, "sign", &[attests.into(), proposes.into()]);
        }
        (attests, shows_life)
    }

    /// Tells a node's doppelganger check for which validators its peers have signed. `cleared` has those of each attesting machine.
    fn note_signing_peers(&mut self, at: usize, cleared: &BTreeMap<usize, BTreeSet<usize>>) {
        let own = &self.machines[at];
        let lock = &self.locks[own.disk.lock];
        let is_peer = |other: &Machine| {
            other.disk.operator != own.disk.operator
                && self.are_linked(own, other)
                && self.shares(other.disk.lock) == self.shares(own.disk.lock)
        };
        let peers = cleared.iter().filter(|(other, _)| is_peer(&self.machines[**other]));
        let signed: Vec<_> = peers
            .map(|(other, validators)| (self.machines[*other].disk.operator, validators))
            .chain(self.liar.filter(|liar| *liar != own.disk.operator).map(|liar| (liar, &lock.validators)))
            .filter_map(|(operator, validators)| Some((lock.position(operator)?, validators)))
            .collect();

        let Some(process) = &mut self.machines[at].process else { return };
        let Some(check) = &mut process.guards.doppelganger else { return };
        let faults = qbft::faults(lock.operators.len());
        for (peer, validators) in signed {
            validators.iter().for_each(|validator| {
                check.note_signing_peer(peer, &key(*validator), faults, lock.threshold())
            });
        }
    }

    /// Notes who has attested, and runs the doppelganger check.
    fn watch(&mut self, at: usize, attesters: &BTreeSet<usize>) {
        let (now, epoch, operators) =
            (self.begin_of(Epoch(self.epoch.0 + 1)), self.epoch, self.operators(at));
        let cleared_before = self.cleared(&self.machines[at]);
        let Some(mut process) = self.machines[at].process.take() else { return };
        process.attested.extend(attesters.iter().map(|operator| (*operator, epoch)));
        let was_waiting = process.waits_after_restore();

        let disk = &self.machines[at].disk;
        let lock = &self.locks[disk.lock];
        let mut do_peers_sign = false;
        if let Some(check) = &mut process.guards.doppelganger {
            let peers = attesters
                .iter()
                .filter(|operator| **operator != disk.operator)
                .filter_map(|operator| lock.position(*operator))
                .filter(|peer| operators[peer].is_connected);
            peers.for_each(|peer| check.note_verified_peer(peer, epoch, lock.threshold()));
            do_peers_sign = !check.is_restored();

            while !check.is_over()
                && let Some(requested) = check.due(now, &self.window)
            {
                let liveness = self.liveness(disk.lock, requested);
                check.note_request(true);
                check.assess(liveness.as_ref(), lock.validators.iter().copied().map(key));
            }
        }

        let is_waiting = process.waits_after_restore();
        self.machines[at].process = Some(process);
        if !is_waiting {
            self.store_check(at);
        }
        if was_waiting && !is_waiting {
            self.end_restore_wait(at, do_peers_sign, attesters, &operators);
        }
        self.excuse_quiet_validators(at, &cleared_before);
    }

    /// Writes the progress of a node's doppelganger check to its disk, and ends a check that is over.
    fn store_check(&mut self, at: usize) {
        let Machine { disk, process: Some(process), is_failing, .. } = &mut self.machines[at] else { return };
        let Some(check) = &mut process.guards.doppelganger else { return };
        let unchecked: BTreeSet<_> = check.unchecked().collect();

        process.was_barred.extend(check.barred());
        if self.flaw == Some(Flaw::ForgetsHandover) && check.barred().next().is_some() {
            let now = Time(self.spec.slot_start_ns(self.spec.first_slot(self.epoch)));
            let start = StartState { doppelganger_epochs: 2, ..StartState::default() };
            let node = Guarded { me: PeerIndex(0), peers: 1, validators: unchecked.clone(), nonce: [0; 16] };
            *check = Guards::new(&node, &start, &self.window, now).doppelganger.expect("not zero epochs");
        }
        if !*is_failing {
            disk.is_restored = false;
            disk.are_keys_watched = !check.is_over();
            disk.unchecked = disk.are_keys_watched.then_some(unchecked);
            disk.barred = check.barred().collect();
        }
        process.guards.doppelganger.take_if(|check| check.is_over());
    }

    fn end_restore_wait(
        &mut self,
        at: usize,
        do_peers_sign: bool,
        attesters: &BTreeSet<usize>,
        operators: &BTreeMap<PeerIndex, Operator>,
    ) {
        let is_ended = self.last_epoch(self.machines[at].disk.lock).is_some();
        let Machine { disk, process: Some(process), .. } = &mut self.machines[at] else { return };
        let appears = |operator: &Operator| operator.lock == Some(hash(disk.lock));
        let is_revived = !do_peers_sign
            && is_ended
            && operators.values().all(appears)
            && process.proofs.last_epoch().is_none();

        self.counts.barred += u64::from(!disk.barred.is_empty());
        disk.past.lacks_signatures &= disk.is_after_charon;
        let (lock, is_confirmed) = (disk.lock, disk.confirmed.is_some_and(|(lock, _)| lock == disk.lock));
        let confirming: Vec<i64> =
            process.confirming.iter().flat_map(|(operator, disk)| [*operator as i64, *disk as i64]).collect();
        if is_revived {
            self.excuse(lock);
        }
        if do_peers_sign {
            self.trace(at, "see_peers", &self.traced_operators(attesters));
        } else if is_confirmed {
            self.trace(at, "confirm", &[]);
        } else {
            self.trace(at, "see_silence", &confirming);
        }
    }

    /// The node sends its partial exits, and publishes those that are complete. The chain refuses them for now.
    fn exit(&mut self, at: usize) {
        let disk = &self.machines[at].disk;
        let (lock, shares) = (&self.locks[disk.lock], self.shares(disk.lock));
        for (epoch, known) in &disk.exits {
            let signers = self.partial_exits.entry((shares, *epoch)).or_default();
            signers.insert(disk.operator, *known);
            signers.extend(self.liar.filter(|liar| lock.operators.contains(liar)).map(|liar| (liar, 0)));
        }
        for ((_, epoch), signers) in self.partial_exits.range((shares, Epoch(0))..=(shares, Epoch(u64::MAX)))
        {
            if signers.len() >= lock.threshold()
                && !reconfiguration::exits::is_dropped(fake::key(0), *epoch, |note| {
                    disk.dropped.contains(note)
                })
            {
                self.deeds.push(Deed::Exited(at, *epoch));
            }
        }
    }
}
