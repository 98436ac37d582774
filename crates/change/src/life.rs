//! The life of a running node beside its duties: the end of its key shares, the switch to its next lock, the doubts after a restore,
//! parcels, former shares and the brake's files (docs/protocol/changes.md, docs/protocol/recovery.md).
//!
//! ```text
//!   Facts: the disk, the peers' words, the time ──► Life::step ──► actions, and findings for the operator
//! ```
//!
//! One task of the node drives [`Life::step`], and so do the simulator's lives. A [`Life`] remembers nothing that a kill must not lose.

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
use crate::parcel::recipients_hash;
use crate::standing::Phase;
use crate::switch::{self, PASSED_TURNS};

/// For how long peers must have reported other key shares until a node tells its operator.
const REPLACED_MS: i64 = 5_000;

/// For how many epochs an operator's attestation shows that its shares work.
const ATTESTED_EPOCHS: u64 = 2;

/// The life of one process with one lock.
#[derive(Debug)]
pub struct Life {
    me: PeerIndex,
    present: OwnLock,
    spec: Spec,
    is_restored: bool,
    /// The ends that the ledger has been given: the proven one, and that of a recovered lock.
    expired: [Option<Epoch>; 2],
    /// The epoch in which the node found a next lock with more validators.
    found_in: Option<Epoch>,
    turn: Option<Turn>,
    restart: Option<Turn>,
    /// The slot from which each peer's lock has differed. A lost connection does not begin that anew.
    differing: BTreeMap<PeerIndex, Slot>,
    replaced_since: Option<Time>,
    passed_brake: StoredBrake,
    /// Whether the engine has been told that peers contradict the key shares.
    is_stopped: bool,
    /// The peers that the engine has been told to doubt.
    doubted: BTreeSet<PeerIndex>,
}

/// The slot in which a node restarts, while the others run.
#[derive(Clone, Copy, Debug)]
struct Turn {
    slot: Slot,
    /// How many turns the node has let pass.
    passed: usize,
    has_asked: bool,
}

impl Life {
    /// `is_restored` tells whether the process starts from a restored backup.
    pub fn new(me: PeerIndex, present: OwnLock, spec: Spec, is_restored: bool) -> Life {
        Life {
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

    /// Decides what is due. The actions that only restrict come first.
    pub fn step(&mut self, facts: &Facts<'_>) -> Step {
        let mut step = Step::default();
        self.expire_ended_shares(facts, &mut step);
        self.keep_brake(facts, &mut step);
        self.compare_locks(facts, &mut step);
        self.judge_shares(facts, &mut step);
        self.doubt_peers(facts, &mut step);
        self.judge_restored_shares(facts, &mut step);
        self.note_replacement(facts, &mut step);
        self.keep_parcels(facts, &mut step);
        self.forget_secret(facts, &mut step);
        self.retain_former_shares(facts, &mut step);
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

    /// Has the ledger refuse every epoch after the end of the key shares. Otherwise old and new shares could both sign one epoch.
    fn expire_ended_shares(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let proved_end = facts.ends.last_epoch();
        // A backup from before the ceremony has promised nothing, so the lock that a parcel has brought tells the end too.
        let mut recovered_end = None;
        if let Some(next) = &facts.disk.next
            && facts.disk.standing.phase == Phase::RecoveredLock
        {
            recovered_end = next.last_epoch;
        }
        let ends = [proved_end, recovered_end];
        for (end, told_before) in ends.into_iter().zip(self.expired) {
            if let Some(last_epoch) = end
                && end != told_before
            {
                step.actions.push(Action::Keys(KeyAction::Expire(last_epoch)));
            }
        }
        self.expired = ends;
    }

    /// Stores the validators that the engine has seen slashed, so that a restart does not release the brake.
    fn keep_brake(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let stored = facts.disk.brake.as_ref();
        if !facts.slashed.is_empty() && stored.is_none_or(|stored| !facts.slashed.is_subset(&stored.slashed))
        {
            step.actions.push(Action::StoreBrake(facts.slashed.clone()));
        }
        // The engine knows its own part already, but a recording that begins later does not.
        if let Some(stored) = stored.filter(|stored| **stored != self.passed_brake) {
            self.passed_brake = stored.clone();
            step.actions.push(Action::PassBrake(stored.clone()));
        }
    }

    fn lock_of(&self, operator: &Operator, facts: &Facts<'_>) -> PeerLock {
        // After `phalanx edit` an operator may keep its old node running. If that node has promised an end which this one lacks, the
        // operator's second node shows what has replaced the shares.
        let lacks_promise = operator.has_promised && facts.disk.promised.is_none();
        let second_shares = if lacks_promise { operator.second_shares } else { None };
        match (operator.other_shares.or(second_shares), operator.lock) {
            (Some(announced), _) if facts.ends.are_former_shares(announced) => PeerLock::FormerShares,
            (Some(_), _) => PeerLock::OtherShares,
            _ if !operator.is_connected => PeerLock::Unknown,
            (None, Some(hash)) if hash == self.present.summary.hash => PeerLock::Same,
            (None, Some(_)) => PeerLock::Other,
            (None, None) => PeerLock::Unknown,
        }
    }

    /// Finds out which lock each peer runs, and reports a peer whose lock has differed for longer than a switch takes.
    fn compare_locks(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let now = self.spec.slot_at_ns(facts.now.0);
        let me = self.me;
        for (&peer, operator) in facts.operators.iter().filter(|(peer, _)| **peer != me) {
            let lock = self.lock_of(operator, facts);
            match lock {
                PeerLock::Unknown => {}
                PeerLock::Same => _ = self.differing.remove(&peer),
                PeerLock::Other | PeerLock::FormerShares | PeerLock::OtherShares => {
                    self.differing.entry(peer).or_insert(now);
                }
            }
            let comparison = Comparison {
                lock,
                slots: self.differing.get(&peer).map_or(0, |since| now.0.saturating_sub(since.0)),
                follows_peer: facts
                    .disk
                    .next
                    .as_ref()
                    .is_some_and(|next| operator.lock == Some(next.lock.summary.hash)),
                peer_follows: operator.next_lock.map(|hash| hash == self.present.summary.hash),
            };
            let is_trouble = comparison.is_trouble(facts.operators.len(), self.spec.slots_per_epoch);
            if is_trouble {
                step.findings.other_locks.extend([peer]);
            }
            step.findings.locks.insert(peer, lock);
        }
    }

    /// Names the state of the key shares, and stops the engine while more peers contradict them than may lie.
    fn judge_shares(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let handover = match (&facts.disk.next, facts.disk.standing.phase) {
            (Some(next), _) => next.last_epoch,
            (None, Phase::Settled | Phase::InCeremony) => None,
            // The directory has the new shares, although their lock cannot be read.
            (None, _) => facts.ends.last_epoch().or(facts.disk.promised),
        };
        step.findings.shares = SharesState::judge(&SharesFacts {
            phase: facts.disk.standing.phase,
            promised: facts.disk.promised,
            handover,
            leaves_after: facts.leaves_after,
            ends: facts.ends,
            peers: &step.findings.locks,
        });
        // A proof can end the contradiction before the ledger has its epoch. The stop lasts until then, so that nothing slips through.
        let awaits_ledger = facts.ends.last_epoch().is_some() && facts.disk.promised.is_none();
        let must_stop = step.findings.shares.stops_signing() || (self.is_stopped && awaits_ledger);
        if must_stop != self.is_stopped {
            self.is_stopped = must_stop;
            step.actions.push(Action::PassContradiction(must_stop));
        }
    }

    /// A backup from before a ceremony lacks the promise to stop. The peers of that ceremony attest until the promised epoch, which must
    /// not end the restored node's wait. Neither may a peer that has not said yet whether it has promised.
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

    /// Deletes outdated parcels, and has this node's key shares sealed for every recovery key that lacks them.
    fn keep_parcels(&self, facts: &Facts<'_>, step: &mut Step) {
        let Disk { standing, next, parcels, recovery_keys, has_parcel_at_peer, .. } = facts.disk;
        let next = next.as_ref().map(|next| &next.lock);
        // Without the next lock, the peers' parcels of that lock would look outdated.
        if next.is_none() && !matches!(standing.phase, Phase::Settled | Phase::InCeremony) {
            return;
        }
        if !parcels
            .iter()
            .all(|label| label.is_kept(parcels, &self.present.summary, next.map(|next| &next.summary)))
        {
            step.actions.push(Action::SweepParcels);
        }
        // A recovered lock may lack keystores until the switch, so there is nothing to seal yet.
        if standing.phase == Phase::RecoveredLock {
            return;
        }
        let own_locks = next.into_iter().chain([&self.present]);
        let node = self.present.summary.nodes.get(usize::from(self.me.0));
        for hash in own_locks.map(|own| own.summary.hash) {
            let sealed =
                parcels.iter().find(|label| Some(&label.node) == node && label.generation.lock == hash);
            let recipients = recovery_keys.recipients(hash, sealed.is_some() || *has_parcel_at_peer);
            if !recipients.is_empty()
                && sealed.is_none_or(|label| label.recipients != recipients_hash(&recipients))
            {
                step.actions.push(Action::Keys(KeyAction::Seal(
                    hash,
                    recipients.into_iter().map(str::to_owned).collect(),
                )));
            }
        }
    }

    /// The secret goes once the node signs with the lock of a threshold.
    fn forget_secret(&self, facts: &Facts<'_>, step: &mut Step) {
        let alike = step.findings.locks.values().filter(|lock| **lock == PeerLock::Same).count() as u64;
        let Disk { standing, has_secret, .. } = facts.disk;
        let is_settled =
            standing.phase == Phase::Settled && !standing.is_restored() && facts.ends.end().is_none();
        if *has_secret && is_settled && alike + 1 >= self.present.threshold {
            step.actions.push(Action::Keys(KeyAction::ForgetSecret));
        }
    }

    /// Deletes the former key shares once the cluster no longer needs them as a way back. While they exist, a thief could collect them.
    fn retain_former_shares(&self, facts: &Facts<'_>, step: &mut Step) {
        let ages: Option<BTreeSet<Epoch>> = facts.disk.former.iter().copied().collect();
        let Some(last) = ages.and_then(|ages| ages.last().copied()) else { return };
        let now = self.epoch(facts);
        let holder = |(&peer, operator): (&PeerIndex, &Operator)| {
            let has_attested =
                operator.attested_in.is_some_and(|epoch| epoch.0.saturating_add(ATTESTED_EPOCHS) >= now.0);
            let is_me = peer == self.me;
            let lock = if is_me { PeerLock::Same } else { self.lock_of(operator, facts) };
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

    /// Switches to the next lock when that is verified and its time has come.
    fn follow_next_lock(&mut self, next: &Next, facts: &Facts<'_>, step: &mut Step) {
        if !next.is_verified {
            step.actions.push(Action::VerifyNext);
        }
        let is_due = match next.last_epoch {
            Some(last) => self.hand_over(next, last, facts, step),
            // The peers have had these validators for long.
            None if facts.disk.standing.phase == Phase::RecoveredLock && facts.disk.is_ceremony_over => true,
            None => self.take_turn(next, facts, step),
        };
        if is_due && next.is_verified {
            step.actions.push(Action::Keys(KeyAction::Switch));
        }
    }

    /// Returns whether the duties of the old shares' last slot are done.
    fn hand_over(&self, next: &Next, last: Epoch, facts: &Facts<'_>, step: &mut Step) -> bool {
        step.findings.waiting = Some(Waiting::Handover(last));
        let exits = &facts.disk.uncarried_exits;
        if !switch::carries_exits(self.present.threshold, next.lock.threshold) {
            step.findings.loses_exits = !exits.is_empty();
        } else if next.is_verified && !exits.is_empty() && self.epoch(facts) <= last {
            step.actions.push(Action::Keys(KeyAction::CarryExits(exits.clone())));
        }
        let last_slot = Slot(self.first_slot_after(last).0.saturating_sub(1));
        has_come(self.spec.quiet_moment_ns(last_slot), facts, step)
    }

    /// Returns whether the node takes more validators now.
    fn take_turn(&mut self, next: &Next, facts: &Facts<'_>, step: &mut Step) -> bool {
        let epoch = self.epoch(facts);
        let own = self.spec.first_slot(switch::own_turn(self.me, facts.operators.len(), epoch));
        let has_stayed = switch::has_stayed_enough(*self.found_in.get_or_insert(epoch), epoch);
        if !facts.disk.is_ceremony_over && !has_stayed && self.turn.is_none() {
            return false;
        }
        let mut turn = self.turn.unwrap_or(Turn { slot: own, passed: 0, has_asked: false });
        let is_due = next.is_verified && self.is_turn(&mut turn, own, facts, step);
        self.turn = Some(turn);
        step.findings.waiting = Some(Waiting::Turn(turn.slot));
        is_due
    }

    fn restart_if_needed(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let nodes = facts.operators.len();
        let now = self.spec.slot_at_ns(facts.now.0);
        let own = switch::own_slot(self.me, nodes, now);
        // A cluster that needs all its nodes never gets a better moment.
        let passed = if nodes as u64 > self.present.threshold { 0 } else { PASSED_TURNS };
        if !facts.disk.needs_restart {
            self.restart = None;
            return;
        }
        let mut turn = self.restart.unwrap_or(Turn { slot: own, passed, has_asked: false });
        if self.is_turn(&mut turn, own, facts, step) {
            step.actions.push(Action::Restart);
        }
        step.findings.waiting = Some(Waiting::Restart(turn.slot));
        self.restart = Some(turn);
    }

    /// Returns whether the quiet moment of the turn has come. The node lets a turn pass for the slot `later` while the cluster needs it, as
    /// when another node still decrypts its keystores.
    fn is_turn(&self, turn: &mut Turn, later: Slot, facts: &Facts<'_>, step: &mut Step) -> bool {
        if !has_come(self.spec.slot_start_ns(turn.slot), facts, step) {
            return false;
        }
        // The peers' last reports may be old, and the node must know now whether the cluster can spare it.
        if !turn.has_asked {
            turn.has_asked = true;
            step.actions.push(Action::AskPeers);
        }
        let is_able = |(peer, operator): &(&PeerIndex, &Operator)| {
            **peer != self.me && operator.is_connected && !operator.is_unable
        };
        let is_needed = (facts.operators.iter().filter(is_able).count() as u64) < self.present.threshold;
        let is_due = has_come(self.spec.quiet_moment_ns(turn.slot), facts, step);
        if is_due && is_needed && turn.passed < PASSED_TURNS {
            *turn = Turn { slot: later, passed: turn.passed + 1, has_asked: false };
            return false;
        }
        is_due
    }

    fn leave_after(&self, last: Epoch, facts: &Facts<'_>, step: &mut Step) {
        step.findings.waiting = Some(Waiting::Leaving(last));
        if has_come(self.spec.slot_start_ns(self.first_slot_after(last)), facts, step) {
            step.actions.push(Action::Keys(KeyAction::Leave));
        }
    }

    fn first_slot_after(&self, last: Epoch) -> Slot {
        self.spec.first_slot(Epoch(last.0.saturating_add(1)))
    }
}

/// Whether a moment has come. Otherwise the next step is due then.
fn has_come(moment_ns: i64, facts: &Facts<'_>, step: &mut Step) -> bool {
    step.wake = Some(Time(moment_ns)).filter(|moment| *moment > facts.now);
    step.wake.is_none()
}

#[cfg(test)]
mod tests;
