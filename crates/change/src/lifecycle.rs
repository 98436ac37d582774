//! The lifecycle of a running node: the expiry of its key shares, the switch to its next lock, the checks after a restore, parcels, former
//! key shares and the brake's files (docs/protocol/changes.md, docs/protocol/recovery.md).
//!
//! ```text
//!   Facts: the disk, the peers' words, the time ──► Life::step ──► actions, and findings for the operator
//! ```
//!
//! Both the node and the simulator drive [`Lifecycle::step`]. A [`Lifecycle`] holds no state that has to survive a crash.

mod facts;
mod judgements;
mod shares;
mod step;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Slot, Spec};
use qbft::{PeerIndex, Time};

pub use self::facts::{Disk, Exit, Facts, Next, Operator, OwnLock, StoredBrake};
pub use self::judgements::{CONFIRMATION_S, KEPT_EPOCHS, Lack, PeerLock, RestoredShares, Retention};
use self::judgements::{Comparison, Holder};
pub use self::shares::{Remedy, SharesFacts, SharesState};
pub use self::step::{Action, Findings, KeyAction, Step, Waiting};
use crate::node_state::Phase;
use crate::parcel::recipients_hash;
use crate::switch::{self, PASSED_TURNS};

/// How long peers must have reported other key shares before the node tells its operator, in milliseconds.
const REPLACED_MS: i64 = 5_000;

/// For how many epochs an operator's attestation counts as evidence that its key shares work.
const ATTESTED_EPOCHS: u64 = 2;

/// The lifecycle state of one node process, which runs one cluster lock.
#[derive(Debug)]
pub struct Lifecycle {
    me: PeerIndex,
    present: OwnLock,
    spec: Spec,
    is_restored: bool,
    /// The last epochs that were passed to the ledger: the epoch that peers' reports prove, and the epoch from a recovered lock.
    expired: [Option<Epoch>; 2],
    /// The epoch in which the node found a next lock with more validators.
    found_in: Option<Epoch>,
    turn: Option<Turn>,
    restart: Option<Turn>,
    /// The slot since which each peer's lock has differed from this node's. A lost connection does not reset the slot.
    differing: BTreeMap<PeerIndex, Slot>,
    replaced_since: Option<Time>,
    passed_brake: StoredBrake,
    /// Whether the engine has been told that peers contradict the key shares.
    is_stopped: bool,
    /// The peers whose attestations the engine has been told not to count for the wait after a restore.
    doubted: BTreeSet<PeerIndex>,
}

/// A node's turn to restart. Nodes restart in different slots, so that the cluster keeps signing.
#[derive(Clone, Copy, Debug)]
struct Turn {
    slot: Slot,
    /// How many turns the node has let pass.
    passed: usize,
    has_asked: bool,
}

impl Lifecycle {
    /// `is_restored` tells whether the process starts from a restored backup.
    pub fn new(me: PeerIndex, present: OwnLock, spec: Spec, is_restored: bool) -> Lifecycle {
        Lifecycle {
            me,
            present,
            spec,
            is_restored,
            expired: [None; 2],
            found_in: None,
            turn: None,
            restart: None,
            differing: BTreeMap::new(),
            replaced_since: None,
            passed_brake: StoredBrake::default(),
            is_stopped: false,
            doubted: BTreeSet::new(),
        }
    }

    /// Returns the actions that are due, and the findings for the operator. Actions that restrict signing come first.
    pub fn step(&mut self, facts: &Facts<'_>) -> Step {
        let mut step = Step::default();
        self.expire_ended_shares(facts, &mut step);
        self.sync_brake(facts, &mut step);
        self.compare_locks(facts, &mut step);
        self.judge_shares(facts, &mut step);
        self.doubt_peers(facts, &mut step);
        self.judge_restored_shares(facts, &mut step);
        self.note_replacement(facts, &mut step);
        self.maintain_parcels(facts, &mut step);
        self.forget_secret(facts, &mut step);
        self.delete_former_shares_when_safe(facts, &mut step);
        match (&facts.disk.next, step.findings.shares.clone()) {
            (_, SharesState::Removed(last)) => self.leave_after(last, facts, &mut step),
            (Some(next), _) => self.follow_next_lock(next, facts, &mut step),
            (None, _) => self.restart_if_needed(facts, &mut step),
        }
        step
    }

    fn epoch(&self, facts: &Facts<'_>) -> Epoch {
        self.spec.epoch_of(self.spec.slot_at_ns(facts.now.0))
    }

    /// Tells the ledger to refuse every epoch after the end of the key shares. Otherwise old and new shares could both sign in one epoch.
    fn expire_ended_shares(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let proved_end = facts.ends.last_epoch();
        // A ledger from a backup that predates the ceremony has no last epoch. So the last epoch of a recovered lock is passed on too.
        let mut recovered_end = None;
        if let Some(next) = &facts.disk.next
            && facts.disk.node_state.phase == Phase::RecoveredLock
        {
            recovered_end = next.last_epoch;
        }
        let ends = [proved_end, recovered_end];
        for (end, passed_before) in ends.into_iter().zip(self.expired) {
            if let Some(last_epoch) = end
                && end != passed_before
            {
                step.actions.push(Action::Keys(KeyAction::Expire(last_epoch)));
            }
        }
        self.expired = ends;
    }

    /// Stores the validators that the engine has seen slashed, so that a restart does not release the brake.
    fn sync_brake(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let stored = facts.disk.brake.as_ref();
        let are_all_stored = stored.is_some_and(|stored| facts.slashed.is_subset(&stored.slashed));
        if !facts.slashed.is_empty() && !are_all_stored {
            step.actions.push(Action::StoreBrake(facts.slashed.clone()));
        }
        // Every change of the brake's files goes to the engine, even if the engine caused it. A recording of the engine's inputs that began
        // after the slashing would otherwise lack the brake.
        if let Some(stored) = stored
            && *stored != self.passed_brake
        {
            self.passed_brake = stored.clone();
            step.actions.push(Action::PassBrake(stored.clone()));
        }
    }

    /// Classifies the lock that a peer runs, relative to this node's lock.
    fn classify_peer_lock(&self, operator: &Operator, facts: &Facts<'_>) -> PeerLock {
        // After `phalanx edit`, an operator may run its old node beside its new node. If the old node has promised a last epoch that this
        // node lacks, the shares of the operator's new node count as that operator's shares.
        let lacks_promise = operator.has_promised && facts.disk.promised.is_none();
        let second_shares = if lacks_promise { operator.second_shares } else { None };
        if let Some(announced) = operator.other_shares.or(second_shares) {
            if facts.ends.are_former_shares(announced) {
                return PeerLock::FormerShares;
            }
            return PeerLock::OtherShares;
        }
        if !operator.is_connected {
            return PeerLock::Unknown;
        }
        match operator.lock {
            Some(hash) if hash == self.present.summary.hash => PeerLock::Same,
            Some(_) => PeerLock::Other,
            None => PeerLock::Unknown,
        }
    }

    /// Finds out which lock each peer runs, and reports a peer whose lock has differed for longer than a switch takes.
    fn compare_locks(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let now = self.spec.slot_at_ns(facts.now.0);
        let me = self.me;
        for (&peer, operator) in facts.operators.iter().filter(|(peer, _)| **peer != me) {
            let lock = self.classify_peer_lock(operator, facts);
            match lock {
                PeerLock::Unknown => {}
                PeerLock::Same => _ = self.differing.remove(&peer),
                PeerLock::Other | PeerLock::FormerShares | PeerLock::OtherShares => {
                    self.differing.entry(peer).or_insert(now);
                }
            }
            let next_hash = facts.disk.next.as_ref().map(|next| next.lock.summary.hash);
            let comparison = Comparison {
                lock,
                slots: self.differing.get(&peer).map_or(0, |since| now.0.saturating_sub(since.0)),
                follows_peer: next_hash.is_some() && operator.lock == next_hash,
                peer_follows: operator.next_lock.map(|hash| hash == self.present.summary.hash),
            };
            let is_trouble = comparison.is_trouble(facts.operators.len(), self.spec.slots_per_epoch);
            if is_trouble {
                step.findings.other_locks.extend([peer]);
            }
            step.findings.locks.insert(peer, lock);
        }
    }

    /// Determines the state of the key shares, and stops the engine from signing while more than f peers announce unknown shares.
    fn judge_shares(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let handover = match (&facts.disk.next, facts.disk.node_state.phase) {
            (Some(next), _) => next.last_epoch,
            (None, Phase::Settled | Phase::InCeremony) => None,
            // The markers show that the node has new key shares, but their lock cannot be read. The last epoch has to come from elsewhere.
            (None, _) => facts.ends.last_epoch().or(facts.disk.promised),
        };
        step.findings.shares = SharesState::judge(&SharesFacts {
            phase: facts.disk.node_state.phase,
            promised: facts.disk.promised,
            handover,
            leaves_after: facts.leaves_after,
            ends: facts.ends,
            peers: &step.findings.locks,
        });
        // A proof of the shares' end can arrive before the ledger has stored the last epoch. The engine stays stopped until the ledger has
        // it, so that expired shares cannot sign in between.
        let awaits_ledger = facts.ends.last_epoch().is_some() && facts.disk.promised.is_none();
        let must_stop = step.findings.shares.stops_signing() || (self.is_stopped && awaits_ledger);
        if must_stop != self.is_stopped {
            self.is_stopped = must_stop;
            step.actions.push(Action::PassContradiction(must_stop));
        }
    }

    /// Tells the engine of a restored node which peers' attestations must not end its wait.
    ///
    /// A ledger from before a ceremony lacks the promise to stop signing. Peers that have made the promise still attest until the last
    /// epoch, so their attestations do not show that the shares stay valid. Peers that have not reported yet are excluded too.
    fn doubt_peers(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let mut doubted = BTreeSet::new();
        if self.is_restored && facts.disk.promised.is_none() {
            let peers = facts.operators.iter().filter(|(peer, _)| **peer != self.me);
            let may_know_end = peers.filter(|(_, operator)| operator.has_promised || operator.lock.is_none());
            doubted.extend(may_know_end.map(|(peer, _)| *peer));
        }
        if doubted != self.doubted {
            self.doubted = doubted.clone();
            step.actions.push(Action::PassDoubtedPeers(doubted));
        }
    }

    /// After a restore, determines whether the restored key shares are still the cluster's.
    fn judge_restored_shares(&self, facts: &Facts<'_>, step: &mut Step) {
        if !self.is_restored {
            return;
        }
        let promising = facts.operators.iter().filter(|(_, operator)| operator.has_promised);
        let promising = promising.map(|(peer, _)| *peer).collect();
        let shares =
            RestoredShares::judge(&step.findings.locks, &promising, facts.disk.confirmed_at, facts.unix_s);
        step.doubts_shares = shares != RestoredShares::Confirmed;
        step.findings.restored = Some(shares);
    }

    /// Reports the key shares as replaced once peers have contradicted them for `REPLACED_MS`.
    fn note_replacement(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let is_replaced = step.findings.shares.stops_signing()
            || matches!(step.findings.restored, Some(RestoredShares::Replaced(_)));
        if !is_replaced {
            self.replaced_since = None;
            return;
        }
        let since = self.replaced_since.get_or_insert(facts.now);
        step.findings.are_shares_replaced = facts.now >= since.plus_ms(REPLACED_MS);
    }

    /// Deletes outdated parcels, and requests a new parcel for each lock whose parcel is missing or has outdated recovery keys.
    fn maintain_parcels(&self, facts: &Facts<'_>, step: &mut Step) {
        let Disk { node_state, next, parcels, recovery_keys, has_parcel_at_peer, .. } = facts.disk;
        let next = next.as_ref().map(|next| &next.lock);
        // The node has a next lock but cannot read it. The peers' parcels for that lock would look outdated, so nothing is deleted.
        if next.is_none() && !matches!(node_state.phase, Phase::Settled | Phase::InCeremony) {
            return;
        }
        let next_summary = next.map(|next| &next.summary);
        let are_all_kept =
            parcels.iter().all(|label| label.is_kept(parcels, &self.present.summary, next_summary));
        if !are_all_kept {
            step.actions.push(Action::SweepParcels);
        }
        // A recovered lock may lack keystores until the switch, so there is nothing to seal yet.
        if node_state.phase == Phase::RecoveredLock {
            return;
        }
        let locks_to_seal = next.into_iter().chain([&self.present]);
        let node = self.present.summary.nodes.get(usize::from(self.me.0));
        for hash in locks_to_seal.map(|own| own.summary.hash) {
            let sealed =
                parcels.iter().find(|label| Some(&label.node) == node && label.generation.lock == hash);
            let recipients = recovery_keys.recipients(hash, sealed.is_some() || *has_parcel_at_peer);
            if recipients.is_empty() {
                continue;
            }
            let is_up_to_date = sealed.is_some_and(|label| label.recipients == recipients_hash(&recipients));
            if !is_up_to_date {
                step.actions.push(Action::Keys(KeyAction::Seal(
                    hash,
                    recipients.into_iter().map(str::to_owned).collect(),
                )));
            }
        }
    }

    /// Deletes a restored node's recovery secret once the restore is complete and a threshold of nodes run this node's lock.
    fn forget_secret(&self, facts: &Facts<'_>, step: &mut Step) {
        let peers_with_same_lock =
            step.findings.locks.values().filter(|lock| **lock == PeerLock::Same).count() as u64;
        let Disk { node_state, has_secret, .. } = facts.disk;
        let is_settled =
            node_state.phase == Phase::Settled && !node_state.is_restored() && facts.ends.end().is_none();
        if *has_secret && is_settled && peers_with_same_lock + 1 >= self.present.threshold {
            step.actions.push(Action::Keys(KeyAction::ForgetSecret));
        }
    }

    /// Deletes the former key shares once the cluster no longer needs them as a fallback. As long as they exist, they can be stolen.
    fn delete_former_shares_when_safe(&self, facts: &Facts<'_>, step: &mut Step) {
        // Former shares of unknown age are never deleted.
        let last_epochs: Option<BTreeSet<Epoch>> = facts.disk.former.iter().copied().collect();
        let Some(last_epochs) = last_epochs else { return };
        let Some(&last) = last_epochs.last() else { return };
        let now = self.epoch(facts);
        let holder = |(&peer, operator): (&PeerIndex, &Operator)| {
            let has_attested =
                operator.attested_in.is_some_and(|epoch| epoch.0.saturating_add(ATTESTED_EPOCHS) >= now.0);
            let is_me = peer == self.me;
            let lock = if is_me { PeerLock::Same } else { self.classify_peer_lock(operator, facts) };
            let has_backup = if is_me { facts.disk.has_backup } else { operator.has_backup };
            // A cluster without active validators has no attestations that could show the new shares at work.
            let has_attested = if facts.is_idle { None } else { Some(has_attested) };
            (peer, Holder { lock, has_backup, is_unable: operator.is_unable, has_attested })
        };
        let retention = Retention::judge(&facts.operators.iter().map(holder).collect(), last, now);
        if retention == Retention::Delete {
            step.actions.push(Action::Keys(KeyAction::DeleteFormer));
        }
        step.findings.retention = Some(retention);
    }

    /// Switches to the next lock once the lock is verified and the time for the switch has come.
    fn follow_next_lock(&mut self, next: &Next, facts: &Facts<'_>, step: &mut Step) {
        if !next.is_verified {
            step.actions.push(Action::VerifyNext);
        }
        let is_due = match next.last_epoch {
            Some(last) => self.prepare_handover(next, last, facts, step),
            // A recovered lock that only adds validators needs no turn to restart, because the peers switched to it long ago.
            None if facts.disk.node_state.phase == Phase::RecoveredLock && facts.disk.is_ceremony_over => {
                true
            }
            None => self.schedule_added_validators(next, facts, step),
        };
        if is_due && next.is_verified {
            step.actions.push(Action::Keys(KeyAction::Switch));
        }
    }

    /// Prepares the handover to new key shares, which sign the pending exits again. Returns whether the duties of the old shares' last slot
    /// are done, so that the node can switch.
    fn prepare_handover(&self, next: &Next, last: Epoch, facts: &Facts<'_>, step: &mut Step) -> bool {
        step.findings.waiting = Some(Waiting::Handover(last));
        let exits = &facts.disk.uncarried_exits;
        if !switch::carries_exits(self.present.threshold, next.lock.threshold) {
            step.findings.loses_exits = !exits.is_empty();
        } else if next.is_verified && !exits.is_empty() && self.epoch(facts) <= last {
            step.actions.push(Action::Keys(KeyAction::CarryExits(exits.clone())));
        }
        let last_slot = Slot(self.first_slot_after(last).0.saturating_sub(1));
        has_come_or_schedule(self.spec.quiet_moment_ns(last_slot), facts, step)
    }

    /// Schedules the switch to a lock that only adds validators. Returns whether this node's turn to switch has come.
    fn schedule_added_validators(&mut self, next: &Next, facts: &Facts<'_>, step: &mut Step) -> bool {
        let epoch = self.epoch(facts);
        let own = self.spec.first_slot(switch::own_turn(self.me, facts.operators.len(), epoch));
        let found_in = *self.found_in.get_or_insert(epoch);
        let has_stayed = switch::has_stayed_enough(found_in, epoch);
        if !facts.disk.is_ceremony_over && !has_stayed && self.turn.is_none() {
            return false;
        }
        let mut turn = self.turn.unwrap_or(Turn { slot: own, passed: 0, has_asked: false });
        let is_due = next.is_verified && self.advance_turn(&mut turn, own, facts, step);
        self.turn = Some(turn);
        step.findings.waiting = Some(Waiting::Turn(turn.slot));
        is_due
    }

    /// Restarts the node in its turn, if a restart would change whether the process is confined.
    fn restart_if_needed(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let nodes = facts.operators.len();
        let now = self.spec.slot_at_ns(facts.now.0);
        let own = switch::own_slot(self.me, nodes, now);
        // If the threshold needs every node, waiting for a moment when the cluster can spare this node is pointless.
        let passed = if nodes as u64 > self.present.threshold { 0 } else { PASSED_TURNS };
        if !facts.disk.needs_restart {
            self.restart = None;
            return;
        }
        let mut turn = self.restart.unwrap_or(Turn { slot: own, passed, has_asked: false });
        if self.advance_turn(&mut turn, own, facts, step) {
            step.actions.push(Action::Restart);
        }
        step.findings.waiting = Some(Waiting::Restart(turn.slot));
        self.restart = Some(turn);
    }

    /// Returns whether the node may restart now, at the quiet moment of its turn's slot. If too few other nodes can sign, the turn moves to
    /// the slot `later`, at most `PASSED_TURNS` times.
    fn advance_turn(&self, turn: &mut Turn, later: Slot, facts: &Facts<'_>, step: &mut Step) -> bool {
        if !has_come_or_schedule(self.spec.slot_start_ns(turn.slot), facts, step) {
            return false;
        }
        // The peers are asked again whether they can sign, because their last reports may be too old to decide on a restart.
        if !turn.has_asked {
            turn.has_asked = true;
            step.actions.push(Action::AskPeers);
        }
        let is_able = |(peer, operator): &(&PeerIndex, &Operator)| {
            **peer != self.me && operator.is_connected && !operator.is_unable
        };
        let is_needed = (facts.operators.iter().filter(is_able).count() as u64) < self.present.threshold;
        let is_due = has_come_or_schedule(self.spec.quiet_moment_ns(turn.slot), facts, step);
        if is_due && is_needed && turn.passed < PASSED_TURNS {
            *turn = Turn { slot: later, passed: turn.passed + 1, has_asked: false };
            return false;
        }
        is_due
    }

    /// Makes a removed operator's node leave the cluster once the epoch `last` is over.
    fn leave_after(&self, last: Epoch, facts: &Facts<'_>, step: &mut Step) {
        step.findings.waiting = Some(Waiting::Leaving(last));
        if has_come_or_schedule(self.spec.slot_start_ns(self.first_slot_after(last)), facts, step) {
            step.actions.push(Action::Keys(KeyAction::Leave));
        }
    }

    fn first_slot_after(&self, last: Epoch) -> Slot {
        self.spec.first_slot(Epoch(last.0.saturating_add(1)))
    }
}

/// Whether the moment has come. If it has not, schedules the next step for that moment.
fn has_come_or_schedule(moment_ns: i64, facts: &Facts<'_>, step: &mut Step) -> bool {
    let moment = Time(moment_ns);
    if moment > facts.now {
        step.wake = Some(moment);
        return false;
    }
    step.wake = None;
    true
}

#[cfg(test)]
mod tests;
