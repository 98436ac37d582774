//! Drives the product's [`Lifecycle`](lifecycle::Lifecycle) on a machine, as the node's task does: it gathers the facts, and carries the
//! actions out on the disk.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Root, ValidatorIndex, VoluntaryExit};
use qbft::{PeerIndex, Time};
use reconfiguration::lifecycle::{self, Action, Facts, KeyAction, Next, Operator, PeerLock};
use reconfiguration::share_bundle::{Label, ShareBundle, recipients_hash};

use super::disk::hash;
use super::world::{Flaw, KEYS, Machine, Process, World};
use crate::world::fake;

/// The most steps in a row. An action whose write fails stays due.
const MOST_STEPS: usize = 4;

impl World {
    /// Takes steps until nothing is due. After the duties, time goes on to each moment of this epoch that the node waits for.
    pub(super) fn live(&mut self, at: usize, is_after_duties: bool) {
        let mut now = self.begin_of(self.epoch);
        for _ in 0..MOST_STEPS {
            let Some(step) = self.step(at, now) else { return };
            let wake =
                step.wake.filter(|wake| is_after_duties && *wake < self.begin_of(Epoch(self.epoch.0 + 1)));
            if step.actions.is_empty() && wake.is_none() {
                break;
            }
            now = wake.unwrap_or(now);
            for action in step.actions {
                if self.is_killed(at) {
                    return;
                }
                self.carry_out(at, action);
            }
        }
        let machine = &mut self.machines[at];
        let Some(process) = machine.process.as_mut().filter(|_| !machine.is_failing) else { return };
        machine.disk.past.braked.extend(process.guards.brake.record().open());
        if let Some(last) = process.expiry.take() {
            self.counts.replacements += u64::from(machine.disk.signer.promised().is_none());
            machine.disk.signer.expire(last);
            self.trace(at, "expire", &[last.0 as i64]);
        }
    }

    fn is_killed(&mut self, at: usize) -> bool {
        let is_killed = !self.is_quiet && self.random.one_in(25);
        if is_killed {
            self.machines[at].process = None;
            self.counts.kills += 1;
            self.note(format!("the node of operator {} is killed", self.machines[at].disk.operator));
        }
        is_killed
    }

    fn step(&mut self, at: usize, now: Time) -> Option<lifecycle::Step> {
        let (disk, operators) = (self.read(at)?, self.operators(at));
        let confirming = self.confirming_disks(at);
        let machine = &mut self.machines[at];
        let process = machine.process.as_mut()?;
        let Process { lifecycle, proofs, guards, .. } = process;
        let step = lifecycle.step(&Facts {
            now,
            unix_s: now.0.unsigned_abs() / 1_000_000_000,
            disk: &disk,
            proofs,
            operators: &operators,
            is_idle: false,
            proposals: &Default::default(),
            attestations: &Default::default(),
            brake: guards.brake.record(),
            leaves_after: machine.disk.leaves_after,
        });
        process.shares = step.findings.shares.clone();
        let are_all_here = step.findings.locks.values().all(|lock| *lock == PeerLock::Same);
        process.confirming = if are_all_here { confirming } else { Vec::new() };
        let state = std::mem::discriminant(&process.shares);
        if !self.states.contains(&state) {
            self.states.push(state);
        }
        Some(step)
    }

    /// Returns the disks of the honest peers that are visible to a waiting node, as pairs of operator and disk number.
    fn confirming_disks(&self, at: usize) -> Vec<(usize, usize)> {
        let own = &self.machines[at];
        if own.process.iter().all(|process| !process.waits_after_restore()) {
            return Vec::new();
        }
        let peers = self.locks[own.disk.lock].operators.iter().filter(|peer| **peer != own.disk.operator);
        let received = peers
            .filter(|peer| Some(**peer) != self.liar)
            .filter_map(|peer| self.visible_machine(own, *peer));
        received.map(|other| (other.disk.operator, other.disk.past.number)).collect()
    }

    /// The operator's machine that this one goes by. Of two, that with the same lock counts.
    fn visible_machine(&self, own: &Machine, operator: usize) -> Option<&Machine> {
        let is_received = |other: &&Machine| {
            other.disk.operator == operator
                && other.process.is_some()
                && (std::ptr::eq(own, *other) || self.are_linked(own, other))
        };
        self.machines.iter().filter(is_received).min_by_key(|other| other.disk.lock != own.disk.lock)
    }

    fn read(&self, at: usize) -> Option<lifecycle::Disk> {
        let (disk, process) = (&self.machines[at].disk, self.machines[at].process.as_ref()?);
        let is_uncarried = |epoch: &&Epoch| {
            self.handover(disk).is_some() && disk.next.iter().all(|next| !next.exits.contains_key(epoch))
        };
        let exit = |epoch: &Epoch| {
            (fake::key(0), VoluntaryExit { epoch: *epoch, validator_index: ValidatorIndex(0) })
        };
        Some(lifecycle::Disk {
            node_state: disk.node_state(),
            next: disk.next.as_ref().map(|next| Next {
                lock: self.locks[next.lock].own.clone(),
                last_epoch: self.handover(disk),
                is_verified: process.is_next_verified,
            }),
            promised: disk.signer.promised(),
            is_ceremony_over: disk.next.iter().all(|next| !next.has_journal),
            confirmed_at: disk.confirmed.filter(|(lock, _)| *lock == disk.lock).map(|(_, time)| time),
            has_backup: disk.backed_up.contains(&disk.lock),
            old_shares: disk.old_shares.values().copied().map(Some).collect(),
            recovery_keys: disk.recovery_keys.clone(),
            has_secret: disk.secret.is_some(),
            // The lives stop and start their nodes at any moment anyway.
            needs_restart: false,
            share_bundles: disk.share_bundles.values().map(ShareBundle::label).collect(),
            has_bundle_at_peer: process.has_bundle_at_peer,
            uncarried_exits: disk.exits.keys().filter(is_uncarried).map(exit).collect(),
            brake: Some(disk.brake.clone()),
        })
    }

    pub(super) fn operators(&self, at: usize) -> BTreeMap<PeerIndex, Operator> {
        let own = &self.machines[at];
        let reported = |operator: usize| {
            let attested_in =
                own.process.as_ref().and_then(|process| process.attested.get(&operator).copied());
            match self.visible_machine(own, operator) {
                _ if Some(operator) == self.liar && self.liar_contradicts => {
                    Operator { other_shares: Some([0xee; 8]), attested_in, ..Operator::default() }
                }
                _ if Some(operator) == self.liar => Operator {
                    is_connected: true,
                    lock: Some(hash(own.disk.lock)),
                    has_backup: true,
                    attested_in,
                    ..Operator::default()
                },
                None => Operator { attested_in, ..Operator::default() },
                Some(other) if self.shares(other.disk.lock) != self.shares(own.disk.lock) => Operator {
                    other_shares: Some([self.shares(other.disk.lock).0[0]; 8]),
                    ..Operator::default()
                },
                Some(other) => Operator {
                    is_connected: true,
                    other_shares: None,
                    second_shares: None,
                    has_promised: other.disk.signer.promised().is_some(),
                    lock: Some(hash(other.disk.lock)),
                    next_lock: Some(other.disk.next.as_ref().map_or(Root::ZERO, |next| hash(next.lock))),
                    has_backup: other.disk.backed_up.contains(&other.disk.lock),
                    is_unable: other.is_failing || other.signs_from > self.epoch,
                    attested_in,
                },
            }
        };
        self.locks[own.disk.lock].positions().map(|(peer, operator)| (peer, reported(operator))).collect()
    }

    fn carry_out(&mut self, at: usize, action: Action) {
        let machine = &mut self.machines[at];
        let (disk, Some(process)) = (&mut machine.disk, machine.process.as_mut()) else { return };
        match action {
            Action::QueryPeers | Action::Restart => {}
            Action::SetEngineStopped(is_contradicted) => {
                let is_obeyed = !matches!(
                    self.flaw,
                    Some(Flaw::OnlyFetches | Flaw::IgnoresOtherShares | Flaw::TrustsQuietChain)
                );
                process.guards.are_shares_contradicted = is_contradicted && is_obeyed;
            }
            Action::PassDoubtedPeers(peers) => {
                if let Some(check) = &mut process.guards.doppelganger {
                    check.doubt_peers(peers);
                }
            }
            Action::PassSharesConfirmed(are_confirmed) => {
                if let Some(check) = &mut process.guards.doppelganger {
                    check.confirm_shares(are_confirmed || self.flaw == Some(Flaw::TrustsQuietChain));
                }
            }
            Action::VerifyNext => process.is_next_verified = true,
            Action::PassBrake(stored) => _ = process.guards.brake.remember(stored),
            Action::Keys(KeyAction::Expire(_)) if self.flaw == Some(Flaw::TrustsQuietChain) => {}
            Action::Keys(KeyAction::Expire(last)) => {
                process.expiry = Some(process.expiry.map_or(last, |known| known.min(last)))
            }
            Action::Keys(KeyAction::Leave) => {
                (disk.has_left, machine.is_on, machine.process) = (!machine.is_failing, false, None)
            }
            Action::Keys(KeyAction::Switch) => {
                machine.process = None;
                let _ = machine.is_failing || self.switch(at);
            }
            _ if machine.is_failing => {}
            Action::StoreBrake(record) => disk.brake.slashed.extend(record.slashed),
            Action::SweepBundles => {
                let all: Vec<Label> = disk.share_bundles.values().map(ShareBundle::label).collect();
                let (present, next) = (
                    &self.locks[disk.lock].own.summary,
                    disk.next.as_ref().map(|next| &self.locks[next.lock].own.summary),
                );
                disk.share_bundles.retain(|_, bundle| bundle.label().is_kept(&all, present, next));
            }
            Action::Keys(KeyAction::ForgetSecret) => disk.secret = None,
            Action::Keys(KeyAction::DeleteOldShares) => self.destroy_old_shares(at),
            Action::Keys(KeyAction::CarryExits(exits)) => {
                let epochs: BTreeSet<Epoch> = exits.iter().map(|(_, exit)| exit.epoch).collect();
                let next = disk.next.as_mut().expect("exits are carried to a next lock");
                next.exits.extend(disk.exits.iter().filter(|(epoch, _)| epochs.contains(epoch)));
            }
            Action::Keys(KeyAction::Seal(lock, recipients)) => {
                let ((key, node), lock) = (&KEYS[disk.operator], usize::from(lock.0[0]));
                let recipients: Vec<&str> = recipients.iter().map(String::as_str).collect();
                let label = Label {
                    generation: self.locks[lock].own.generation,
                    node: *node,
                    lock_bytes: 0,
                    recipients: recipients_hash(&recipients),
                };
                disk.share_bundles.insert(
                    (disk.operator, lock),
                    ShareBundle::sign(
                        label,
                        recipients.iter().flat_map(|number| number.parse()).collect(),
                        key,
                    ),
                );
            }
        }
    }

    /// The operator follows its node's advice, and destroys its earlier backups too.
    pub(super) fn destroy_old_shares(&mut self, at: usize) {
        let disk = &mut self.machines[at].disk;
        let (operator, lock) = (disk.operator, disk.lock);
        disk.old_shares.clear();
        for backup in &mut self.backups {
            backup.take_if(|backup| backup.operator == operator && backup.own_locks().all(|own| own < lock));
        }
        self.counts.deletions += 1;
        self.note(format!("operator {operator} destroys its shares from before lock {lock}"));
    }
}
