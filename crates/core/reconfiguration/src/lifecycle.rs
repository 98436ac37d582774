//! Decides what a running node does about its cluster lock and key shares (docs/protocol/changes.md, docs/protocol/recovery.md):
//!
//! - After a cluster change, it expires the replaced key shares and switches to the new cluster lock.
//! - After a restore from backup, it checks whether the restored key shares are still valid.
//! - It updates the encrypted copies of its key shares that its peers store.
//! - It deletes old key shares.
//! - It persists whether signing is halted because a validator was slashed.
//!
//! The node and the simulator both call [`Lifecycle::step`] with the state of the data directory, the peers' reports and the current time.
//! Each call returns actions to execute, and a status to show the operator. A [`Lifecycle`] holds no state that has to survive a crash.

mod assessment;
mod copies;
mod facts;
mod shares;
mod step;
mod turn;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Slot, Spec};
use qbft::{PeerIndex, Time};
use slashing::BrakeRecord;

use self::assessment::Comparison;
pub use self::assessment::{CONFIRMATION_S, KEPT_EPOCHS, Lack, PeerLock, RestoredShares, Retention};
pub use self::facts::{Disk, Exit, Facts, Next, Operator, OwnLock};
use self::facts::{differing_shares, handover_epoch, is_next_lock_unreadable};
pub use self::shares::{Fix, SharesFacts, SharesState};
pub use self::step::{Action, Findings, KeyAction, Step, Waiting};
use self::turn::{Turn, poll_deadline};
use crate::node_state::Phase;
use crate::switch;

/// How long peers must keep reporting a set of key shares other than the one in this node's cluster lock, in milliseconds, before the node
/// warns its operator that its shares were replaced. The delay allows for nodes that switch to new shares at slightly different moments.
const REPLACEMENT_REPORT_DELAY_MS: i64 = 5_000;

/// The state machine that decides when a running node switches to a new cluster lock, and when it expires, backs up or deletes key shares.
/// An instance lasts for one process, which runs one cluster lock.
#[derive(Debug)]
pub struct Lifecycle {
    me: PeerIndex,
    present: OwnLock,
    spec: Spec,
    is_restored: bool,
    /// The last epoch in which this node's key shares may sign, as already sent to the slashing DB. Remembered so that the same epoch is
    /// not sent twice.
    ///
    /// The epoch comes from the proof of a resharing: matching signed reports from at least f + 1 operators. `None` if there is no such
    /// proof.
    sent_proven_expiry: Option<Epoch>,
    /// The last epoch in which this node's old key shares may sign, according to a newer cluster lock that the node has recovered from a
    /// backup or a peer. `None` if there is no such lock.
    ///
    /// The epoch has already been sent to the slashing DB, and is kept here so that it is not sent twice.
    sent_recovered_expiry: Option<Epoch>,
    /// The epoch in which this node first had a new cluster lock that adds validators.
    ///
    /// The node must restart to load the new lock. But slower peers may still need this node to finish their part of the key ceremony, so
    /// the restart waits for them. The wait times out a fixed number of epochs after this one.
    next_lock_found_in: Option<Epoch>,
    /// The slot of this node's scheduled restart after validators were added, and how often it has been postponed. The restart loads the
    /// new cluster lock, the file that lists the validators. `None` if no such restart is scheduled.
    turn: Option<Turn>,
    /// The slot of the scheduled restart that turns this node's sandbox off or back on, and how often it has been postponed. `None` if no
    /// such restart is scheduled.
    ///
    /// The sandbox keeps the networking code from reading the key shares. It must be off for a key ceremony, or to recover newer shares
    /// after a restore from backup.
    restart: Option<Turn>,
    /// For each peer whose cluster lock differs from this node's, the slot in which the difference was first seen. Used to warn the
    /// operator if the mismatch lasts too long. A lost connection does not reset the slot.
    differing: BTreeMap<PeerIndex, Slot>,
    replaced_since: Option<Time>,
    /// The state of the brake, as last sent to the engine.
    brake_sent_to_engine: BrakeRecord,
    /// Whether the duty engine has been told, with `Action::SetEngineStopped`, to stop signing attestations and blocks because the cluster
    /// may have replaced this node's key shares.
    is_engine_stopped: bool,
    /// The peers last sent to the duty engine with [`Action::PassDoubtedPeers`]. Remembered so that the set is sent only when it changes.
    ///
    /// A node restored from a backup starts signing once it sees enough peers sign with the same set of key shares. These peers do not
    /// count towards that, because they may be about to switch to new shares.
    doubted: BTreeSet<PeerIndex>,
    /// The value last sent with [`Action::PassSharesConfirmed`].
    are_shares_confirmed: bool,
}

impl Lifecycle {
    /// Creates the state machine for cluster changes when a node starts. `present` describes the cluster lock that the node runs with.
    /// `is_restored` is true if the node starts from a restored backup.
    pub fn new(me: PeerIndex, present: OwnLock, spec: Spec, is_restored: bool) -> Lifecycle {
        Lifecycle {
            me,
            present,
            spec,
            is_restored,
            sent_proven_expiry: None,
            sent_recovered_expiry: None,
            next_lock_found_in: None,
            turn: None,
            restart: None,
            differing: BTreeMap::new(),
            replaced_since: None,
            brake_sent_to_engine: BrakeRecord::default(),
            is_engine_stopped: false,
            doubted: BTreeSet::new(),
            are_shares_confirmed: false,
        }
    }

    /// Checks the state of the node's cluster lock and key shares. Returns the status to show the operator, and the actions that the caller
    /// must now execute, such as restarting with a new cluster lock. Actions that restrict signing come first.
    pub fn step(&mut self, facts: &Facts<'_>) -> Step {
        let mut step = Step::default();
        self.expire_replaced_shares(facts, &mut step);
        self.sync_brake(facts, &mut step);
        self.compare_locks(facts, &mut step);
        assess_shares(facts, &mut step);
        self.stop_or_resume_engine(facts, &mut step);
        self.doubt_peers(facts, &mut step);
        self.assess_restored_shares(facts, &mut step);
        self.note_replacement(facts, &mut step);
        self.maintain_bundles(facts, &mut step);
        self.forget_secret_when_restored(facts, &mut step);
        self.delete_old_shares_when_safe(facts, &mut step);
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

    /// Tells the slashing DB to refuse blocks and attestations once new key shares have taken over from this node's. Otherwise old and new
    /// shares could both sign in one epoch.
    ///
    /// The node can learn the old shares' last valid epoch in two ways:
    ///
    /// - From the operators' signed reports of a resharing.
    /// - With a newer cluster lock that it has recovered from a backup or a peer.
    ///
    /// The epoch is sent to the slashing DB when it is first learned, and again only if it changes.
    fn expire_replaced_shares(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let proven_expiry = facts.proofs.last_epoch();
        if let Some(last_epoch) = proven_expiry
            && proven_expiry != self.sent_proven_expiry
        {
            step.actions.push(Action::Keys(KeyAction::Expire(last_epoch)));
        }
        self.sent_proven_expiry = proven_expiry;

        // A restored ledger may be older than the ceremony that replaced the key shares. It then does not know their last epoch. Take that
        // epoch from the recovered next lock.
        let mut recovered_expiry = None;
        if let Some(next) = &facts.disk.next
            && facts.disk.node_state.phase == Phase::RecoveredLock
        {
            recovered_expiry = next.last_epoch;
        }
        if let Some(last_epoch) = recovered_expiry
            && recovered_expiry != self.sent_recovered_expiry
        {
            step.actions.push(Action::Keys(KeyAction::Expire(last_epoch)));
        }
        self.sent_recovered_expiry = recovered_expiry;
    }

    /// Keeps the brake in sync between the duty engine and the disk.
    ///
    /// A restart must not resume signing, so whatever engages the engine's brake is written to disk. Whenever the state on disk
    /// changes, it is sent to the duty engine.
    fn sync_brake(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let stored = facts.disk.brake.as_ref();
        if stored.unwrap_or(&BrakeRecord::default()).lacks_causes_of(facts.brake) {
            step.actions.push(Action::StoreBrake(facts.brake.clone()));
        }
        // Send the stored brake even if the engine has already halted. A recording of the engine's inputs may have started after the halt,
        // and so lack its cause. Sending the brake puts it into the recording, so that a replay halts too.
        if let Some(stored) = stored
            && *stored != self.brake_sent_to_engine
        {
            self.brake_sent_to_engine = stored.clone();
            step.actions.push(Action::PassBrake(stored.clone()));
        }
    }

    /// Compares the cluster lock that a peer reports with this node's. The result says whether the locks match and, if not, whether the key
    /// shares differ too.
    fn classify_peer_lock(&self, operator: &Operator, facts: &Facts<'_>) -> PeerLock {
        if let Some(peer_shares) = differing_shares(operator, facts.disk) {
            // `facts.proofs` lists this node's earlier locks. A match with the key shares of one of those locks is enough. No proof of a
            // replacement is needed.
            if facts.proofs.are_old_shares(peer_shares) {
                return PeerLock::OldShares;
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

    /// Compares each peer's cluster lock with this node's. A brief mismatch is normal while the nodes restart with a new cluster lock. If
    /// the mismatch lasts, the peer is listed in `step.findings.other_locks`.
    fn compare_locks(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let current_slot = self.spec.slot_at_ns(facts.now.0);
        let me = self.me;
        for (&peer, operator) in facts.operators.iter().filter(|(peer, _)| **peer != me) {
            let peer_lock = self.classify_peer_lock(operator, facts);
            // `self.differing` holds, for each peer with a different lock, the slot in which the mismatch began.
            match peer_lock {
                PeerLock::Unknown => {}
                PeerLock::Same => {
                    self.differing.remove(&peer);
                }
                PeerLock::Other | PeerLock::OldShares | PeerLock::OtherShares => {
                    self.differing.entry(peer).or_insert(current_slot);
                }
            }
            let next_hash = facts.disk.next.as_ref().map(|next| next.lock.summary.hash);
            let comparison = Comparison {
                lock: peer_lock,
                differing_slots: self
                    .differing
                    .get(&peer)
                    .map_or(0, |since| current_slot.0.saturating_sub(since.0)),
                is_our_next_lock: next_hash.is_some() && operator.lock == next_hash,
                peer_will_switch_to_ours: operator.next_lock.map(|hash| hash == self.present.summary.hash),
            };
            let is_overdue = comparison.is_overdue(facts.operators.len(), self.spec.slots_per_epoch);
            if is_overdue {
                step.findings.other_locks.extend([peer]);
            }
            step.findings.locks.insert(peer, peer_lock);
        }
    }

    /// Stops the signing of blocks and attestations while more than f peers announce a set of key shares that this node has never had. Only
    /// f peers can be faulty, so an honest peer is among them. The cluster may therefore have replaced this node's shares.
    ///
    /// Signing normally resumes once the count falls to f or fewer. But the operators' signed reports of a resharing may have arrived
    /// meanwhile, giving the last epoch in which this node's shares may sign. Signing then stays stopped until the slashing DB enforces
    /// that epoch, so that expired shares cannot sign.
    fn stop_or_resume_engine(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let do_peers_announce_unknown_shares = step.findings.shares.stops_signing();
        let is_expiry_proven = facts.proofs.last_epoch().is_some();
        // The ledger stores the expiry as a promise: the key shares sign no block or attestation after their last epoch.
        let is_expiry_stored = facts.disk.promised.is_some();
        let must_stay_stopped = self.is_engine_stopped && is_expiry_proven && !is_expiry_stored;
        let must_stop = do_peers_announce_unknown_shares || must_stay_stopped;
        if must_stop != self.is_engine_stopped {
            self.is_engine_stopped = must_stop;
            step.actions.push(Action::SetEngineStopped(must_stop));
        }
    }

    /// Tells the duty engine which peers not to count when it decides whether this node may start signing after a restore from backup.
    ///
    /// A restored node normally starts once it sees a threshold of peers sign attestations with the same set of key shares. But a resharing
    /// may have set an expiry epoch for those shares, which the restored slashing DB does not know. The peers would stop at that epoch, and
    /// this node would carry on.
    ///
    /// So a peer is not counted if it reports an expiry, or has sent no report yet. If this node's slashing DB already enforces an expiry,
    /// all peers count.
    fn doubt_peers(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let mut doubted = BTreeSet::new();
        let have_we_stored_expiry = facts.disk.promised.is_some();
        if self.is_restored && !have_we_stored_expiry {
            for (&peer, operator) in facts.operators.iter().filter(|(peer, _)| **peer != self.me) {
                let has_stored_expiry = operator.has_promised;
                // A peer that has not reported its lock might also have stored an expiry, so doubt that peer too.
                let is_report_missing = operator.lock.is_none();
                if has_stored_expiry || is_report_missing {
                    doubted.insert(peer);
                }
            }
        }
        if doubted != self.doubted {
            self.doubted = doubted.clone();
            step.actions.push(Action::PassDoubtedPeers(doubted));
        }
    }

    /// If this node was restored from a backup, determines whether the cluster still uses the restored key shares.
    fn assess_restored_shares(&mut self, facts: &Facts<'_>, step: &mut Step) {
        if !self.is_restored {
            return;
        }
        // `has_promised` means that the peer's key shares stop signing after some last epoch. A ceremony sets that epoch when it replaces
        // the shares. So such a peer is a sign that our restored shares might have been replaced too.
        let peers_with_last_epoch = facts
            .operators
            .iter()
            .filter(|(_, operator)| operator.has_promised)
            .map(|(peer, _)| *peer)
            .collect();
        let verdict = RestoredShares::assess(
            &step.findings.locks,
            &peers_with_last_epoch,
            facts.disk.confirmed_at,
            facts.unix_s,
        );

        let are_confirmed = verdict == RestoredShares::Confirmed;
        if std::mem::replace(&mut self.are_shares_confirmed, are_confirmed) != are_confirmed {
            step.actions.push(Action::PassSharesConfirmed(are_confirmed));
        }
        step.findings.restored = Some(verdict);
    }

    /// Detects that the cluster has replaced this node's key shares. The sign is that more peers than could be faulty announce a set of key
    /// shares that this node has never had. Once that has lasted for `REPLACEMENT_REPORT_DELAY_MS`, sets `are_shares_replaced` to warn the
    /// operator.
    fn note_replacement(&mut self, facts: &Facts<'_>, step: &mut Step) {
        // `Contradicted` and `Replaced` both mean that more than f peers announce different key shares.
        let is_contradicted = matches!(step.findings.shares, SharesState::Contradicted(_));
        let is_restore_outdated = matches!(step.findings.restored, Some(RestoredShares::Replaced(_)));
        let do_peers_announce_other_shares = is_contradicted || is_restore_outdated;
        if !do_peers_announce_other_shares {
            self.replaced_since = None;
            return;
        }
        let since = self.replaced_since.get_or_insert(facts.now);
        step.findings.are_shares_replaced = facts.now >= since.plus_ms(REPLACEMENT_REPORT_DELAY_MS);
    }

    /// Restarts the node with `next`, the new cluster lock from a cluster change, once that lock is verified and the time has come.
    ///
    /// If `next` has new key shares, the node restarts at the end of the last epoch in which the old shares may sign. If it only adds
    /// validators, the nodes normally restart one at a time, so that the cluster keeps signing.
    fn follow_next_lock(&mut self, next: &Next, facts: &Facts<'_>, step: &mut Step) {
        if !next.is_verified {
            step.actions.push(Action::VerifyNext);
        }
        let is_recovered = facts.disk.node_state.phase == Phase::RecoveredLock;
        let is_due = if let Some(last_epoch) = next.last_epoch {
            // The next lock has new key shares, which take over after `last_epoch`.
            self.prepare_handover(next, last_epoch, facts, step);
            self.poll_last_duties(last_epoch, facts, step)
        } else if is_recovered && facts.disk.is_ceremony_over {
            // The next lock only adds validators, and nodes normally take turns to switch to such a lock. But this node has recovered the
            // lock after its peers switched, so it need not wait.
            true
        } else {
            self.schedule_added_validators(next, facts, step)
        };
        if is_due && next.is_verified {
            step.actions.push(Action::Keys(KeyAction::Switch));
        }
    }

    /// Records that the node is waiting for new key shares to take over after `last_epoch`, and carries its pending voluntary exits over to
    /// those shares.
    ///
    /// A pending exit is one that this node has signed, but that still awaits other operators' partial signatures. To carry the exit over,
    /// the node signs it again with the new shares.
    ///
    /// There is one exception. If the new cluster lock has a lower threshold, fewer operators could complete the exit than this operator
    /// agreed to. The pending exits are then dropped at the switch.
    fn prepare_handover(&self, next: &Next, last_epoch: Epoch, facts: &Facts<'_>, step: &mut Step) {
        step.findings.waiting = Some(Waiting::Handover(last_epoch));
        let exits_to_sign = &facts.disk.uncarried_exits;
        if exits_to_sign.is_empty() {
            return;
        }
        if !switch::carries_exits(self.present.threshold, next.lock.threshold) {
            step.findings.loses_exits = true;
            return;
        }
        let is_before_switch = self.epoch(facts) <= last_epoch;
        if next.is_verified && is_before_switch {
            step.actions.push(Action::Keys(KeyAction::CarryExits(exits_to_sign.clone())));
        }
    }

    /// Returns whether the old key shares have finished their last duties. `last_epoch` is the last epoch in which those shares may sign,
    /// so the last duties are in its final slot.
    ///
    /// If the duties are not over yet, sets `step.wake` so that `Lifecycle::step` runs again when they end.
    fn poll_last_duties(&self, last_epoch: Epoch, facts: &Facts<'_>, step: &mut Step) -> bool {
        let last_slot = Slot(self.first_slot_after(last_epoch).0.saturating_sub(1));
        let duties_done_ns = self.spec.quiet_moment_ns(last_slot);
        poll_deadline(duties_done_ns, facts, step)
    }

    /// Schedules this node's restart with `next`, a new cluster lock that adds validators and keeps the existing key shares. Each node
    /// restarts in a different epoch, so that the others keep signing. Returns whether this node may restart now.
    fn schedule_added_validators(&mut self, next: &Next, facts: &Facts<'_>, step: &mut Step) -> bool {
        let epoch = self.epoch(facts);
        let next_own_slot = self.spec.first_slot(switch::own_turn(self.me, facts.operators.len(), epoch));
        let lock_found_epoch = *self.next_lock_found_in.get_or_insert(epoch);
        let is_already_scheduled = self.turn.is_some();
        // Peers may still need this node to finish the ceremony. Schedule the restart once the ceremony is over or the wait has timed out.
        let may_schedule = facts.disk.is_ceremony_over
            || switch::has_waited_for_ceremony(lock_found_epoch, epoch)
            || is_already_scheduled;
        if !may_schedule {
            return false;
        }
        let mut turn = self.turn.unwrap_or(Turn::new(next_own_slot));
        // The whole epoch is this node's turn.
        let after = |slot: Slot| Slot(slot.0 + 1);
        let next_try = after(self.spec.slot_at_ns(facts.now.0));
        let is_due = next.is_verified
            && self.poll_turn(&mut turn, next_own_slot, next_try, facts, step)
            && !self.move_to_quieter_turn(&mut turn, after, facts);
        self.turn = Some(turn);
        step.findings.waiting = Some(Waiting::Turn(turn.slot));
        is_due
    }

    /// Makes the node leave the cluster once the epoch `last` is over. This applies when the node's operator has been removed.
    fn leave_after(&self, last: Epoch, facts: &Facts<'_>, step: &mut Step) {
        step.findings.waiting = Some(Waiting::Leaving(last));
        if poll_deadline(self.spec.slot_start_ns(self.first_slot_after(last)), facts, step) {
            step.actions.push(Action::Keys(KeyAction::Leave));
        }
    }

    fn first_slot_after(&self, last: Epoch) -> Slot {
        self.spec.first_slot(Epoch(last.0.saturating_add(1)))
    }
}

/// Determines whether this node's key shares are valid, about to expire or already replaced, and stores the result in
/// `step.findings.shares`.
fn assess_shares(facts: &Facts<'_>, step: &mut Step) {
    step.findings.shares = SharesState::assess(&SharesFacts {
        phase: facts.disk.node_state.phase,
        promised: facts.disk.promised,
        handover: handover_epoch(facts),
        leaves_after: facts.leaves_after,
        proofs: facts.proofs,
        peers: &step.findings.locks,
    });
}

#[cfg(test)]
mod tests;
