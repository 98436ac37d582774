//! Decides what a running node does about its cluster locks and key shares (docs/protocol/changes.md, docs/protocol/recovery.md):
//!
//! - It expires replaced key shares, and switches to the next lock.
//! - It checks whether restored key shares are still valid.
//! - It updates the *share bundles*: encrypted copies of key shares, stored by the peers.
//! - It deletes old key shares.
//! - It stores the state of the *brake*, which halts signing after a slashing.
//!
//! Each step takes `Facts`: the state of the data directory, the peers' reports and the current time. It returns the actions for the node
//! to execute, and *findings*: the status to show the operator.
//!
//! Both the node and the simulator drive [`Lifecycle::step`]. A [`Lifecycle`] holds no state that has to survive a crash.

mod assessment;
mod copies;
mod facts;
mod shares;
mod step;

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Slot, Spec};
use qbft::{PeerIndex, Time};

use self::assessment::Comparison;
pub use self::assessment::{CONFIRMATION_S, KEPT_EPOCHS, Lack, PeerLock, RestoredShares, Retention};
pub use self::facts::{Disk, Exit, Facts, Next, Operator, OwnLock, StoredBrake};
pub use self::shares::{Fix, SharesFacts, SharesState};
pub use self::step::{Action, Findings, KeyAction, Step, Waiting};
use crate::node_state::Phase;
use crate::replacement::SharesTag;
use crate::switch::{self, MAX_POSTPONEMENTS};

/// The delay before the node warns its operator that peers have different key shares, in milliseconds. The peers must keep reporting those
/// shares for the whole delay.
const REPLACEMENT_REPORT_DELAY_MS: i64 = 5_000;

/// The state machine that decides when a running node switches to a new cluster lock, and when it expires, backs up or deletes key shares.
/// An instance lasts for one process, which runs one cluster lock.
#[derive(Debug)]
pub struct Lifecycle {
    me: PeerIndex,
    present: OwnLock,
    spec: Spec,
    is_restored: bool,
    /// The key shares' expiry epoch, as proven by the operators' signed reports that the shares were replaced. Remembered so that the same
    /// epoch is not sent to the slashing ledger twice.
    sent_proven_expiry: Option<Epoch>,
    /// The key shares' expiry epoch, as learned from a newer cluster lock that was recovered from a backup or a peer. Remembered so that
    /// the same epoch is not sent to the slashing ledger twice.
    sent_recovered_expiry: Option<Epoch>,
    /// The epoch in which the node first saw a pending cluster lock that adds validators. The node waits only a limited time from this
    /// epoch for the key ceremony to end.
    next_lock_found_in: Option<Epoch>,
    /// When this node will restart to load a new cluster lock that adds validators, if that restart is scheduled.
    turn: Option<Turn>,
    /// When this node will restart to leave or re-enter its sandbox, if that restart is scheduled. A ceremony or a recovery needs the key
    /// shares, which the node cannot read inside the sandbox.
    restart: Option<Turn>,
    /// For each peer with a different cluster lock, the slot in which the difference began. A lost connection does not reset the slot.
    differing: BTreeMap<PeerIndex, Slot>,
    replaced_since: Option<Time>,
    /// The state of the brake, which halts signing after a slashing, as last sent to the engine.
    brake_sent_to_engine: StoredBrake,
    /// Whether the engine has been told, with `Action::SetEngineStopped`, to stop signing attestations and blocks.
    is_engine_stopped: bool,
    /// The peers last sent to the engine with [`Action::PassDoubtedPeers`].
    ///
    /// A node restored from a backup runs a doppelganger check, because its key shares may have been replaced since the backup. Peers'
    /// attestations normally end that check, by showing that the cluster still uses those shares. The attestations of these peers do not
    /// count. Each has either stored an expiry for its shares, which suggests that newer shares exist, or has not reported its lock.
    doubted: BTreeSet<PeerIndex>,
}

/// A node's turn to restart. Nodes restart in different slots, so that the cluster keeps signing.
#[derive(Clone, Copy, Debug)]
struct Turn {
    slot: Slot,
    /// How many times the node has postponed its scheduled restart because the cluster could not sign without it.
    postponements: usize,
    /// How many times this node's scheduled restart has been moved to avoid a block proposal.
    left_to_blocks: usize,
    /// Whether the node has already asked its peers if they can sign while it restarts. Reset whenever `slot` changes.
    has_requested: bool,
}

impl Lifecycle {
    /// Creates the state of a process that has just started with the lock `present`. `is_restored` is true if the process starts from a
    /// restored backup.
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
            brake_sent_to_engine: StoredBrake::default(),
            is_engine_stopped: false,
            doubted: BTreeSet::new(),
        }
    }

    /// Checks the state of the node's cluster lock and key shares. Returns the actions that are due, such as switching to a new lock, and
    /// the status to show the operator. Actions that restrict signing come first.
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

    /// Makes the ledger refuse blocks and attestations after the last epoch of the key shares. Otherwise old and new shares could both sign
    /// in one epoch.
    ///
    /// The node can learn that epoch in two ways. The operators' signed reports may prove that the shares were replaced. Or the node may
    /// have recovered the next cluster lock from a backup or a peer, together with the old shares' last epoch. The ledger is updated only
    /// when either gives a new value.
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

    /// Synchronises the brake's state between the engine and the disk. The *brake* halts signing after a slashing.
    ///
    /// A restart must not release the brake, so the disk stores each slashed validator that the engine finds. Whenever the state on disk
    /// changes, the engine receives the new state.
    fn sync_brake(&mut self, facts: &Facts<'_>, step: &mut Step) {
        let stored = facts.disk.brake.as_ref();
        let are_all_stored = stored.is_some_and(|stored| facts.slashed.is_subset(&stored.slashed));
        if !facts.slashed.is_empty() && !are_all_stored {
            step.actions.push(Action::StoreBrake(facts.slashed.clone()));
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

    /// Classifies the lock that a peer runs, relative to this node's lock.
    fn classify_peer_lock(&self, operator: &Operator, facts: &Facts<'_>) -> PeerLock {
        if let Some(peer_shares) = differing_shares(operator, facts.disk) {
            // `facts.ends` lists this node's earlier locks. A match with the key shares of one of those locks is enough. No proof of a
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

    /// Compares each peer's lock with this node's lock. A brief mismatch is normal while the nodes restart with a new lock. If the mismatch
    /// lasts, the peer is listed in `findings.other_locks`.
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

    /// Stops the engine from signing while more than f peers announce key shares from a cluster lock that this node has never had. The
    /// cluster may have replaced this node's shares.
    ///
    /// The engine normally resumes as soon as that is no longer the case. But the node may meanwhile have received proof that its shares
    /// expire, and expired shares must never sign. The engine then stays stopped until the ledger has stored that expiry.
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

    /// After a restore from backup, tells the engine which peers to *doubt*. Peers that attest with the shares of this node's lock normally
    /// show that the restored shares are still in use. The engine ignores the attestations of doubted peers.
    ///
    /// A peer is doubted if its key shares have an expiry epoch, because it might already attest with newer shares. A peer that has not
    /// reported its lock is doubted too.
    ///
    /// No peer is doubted if this node's own ledger has an expiry epoch for the restored shares. The ledger then stops them from signing in
    /// time.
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

    /// After a restore, determines whether the cluster still uses the restored key shares.
    fn assess_restored_shares(&self, facts: &Facts<'_>, step: &mut Step) {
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
        step.doubts_shares = verdict != RestoredShares::Confirmed;
        step.findings.restored = Some(verdict);
    }

    /// Checks whether more than f peers announce a different set of key shares than the set in this node's cluster lock. Peers identify the
    /// set by its hash. Sets `are_shares_replaced` once that has lasted for `REPLACEMENT_REPORT_DELAY_MS`.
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

    /// Restarts the node with the next lock. This restart is called the *switch*. The node restarts only once the next lock is verified and
    /// the switch is due.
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

    /// Prepares the switch to new key shares, which take over after `last_epoch`.
    ///
    /// A *pending exit* is one that this node has signed, but that still lacks enough partial signatures. The node signs these exits again
    /// with the new shares. If the new lock lowers the threshold, they are dropped at the switch instead. Re-signing would let fewer
    /// operators complete an exit than were needed when it was signed.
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

    /// Returns whether the last duties of `last_epoch` are over. If not, sets `step.wake` to the time when those duties end.
    fn poll_last_duties(&self, last_epoch: Epoch, facts: &Facts<'_>, step: &mut Step) -> bool {
        let last_slot = Slot(self.first_slot_after(last_epoch).0.saturating_sub(1));
        let duties_done_ns = self.spec.quiet_moment_ns(last_slot);
        poll_deadline(duties_done_ns, facts, step)
    }

    /// Schedules the switch to a lock that only adds validators. Each node has to restart for the switch, so the nodes take turns. Returns
    /// whether this node's turn has come.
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
        let mut turn = self.turn.unwrap_or(Turn {
            slot: next_own_slot,
            postponements: 0,
            left_to_blocks: 0,
            has_requested: false,
        });
        // The whole epoch is this node's turn.
        let next_try = Slot(self.spec.slot_at_ns(facts.now.0).0 + 1);
        let is_due = next.is_verified && self.poll_turn(&mut turn, next_own_slot, next_try, facts, step);
        self.turn = Some(turn);
        step.findings.waiting = Some(Waiting::Turn(turn.slot));
        is_due
    }

    /// Restarts the node if it has to enter or leave its sandbox. Inside the sandbox, the networking code cannot read the key shares. A
    /// ceremony or a recovery needs them, so the node has to leave the sandbox for those.
    ///
    /// The nodes restart in different slots, so that the others keep signing. A node postpones its restart while too few peers can sign.
    fn restart_if_needed(&mut self, facts: &Facts<'_>, step: &mut Step) {
        if !facts.disk.needs_restart {
            self.restart = None;
            return;
        }
        let nodes = facts.operators.len();
        let now = self.spec.slot_at_ns(facts.now.0);
        let next_own_slot = switch::own_slot(self.me, nodes, now);
        let mut first_turn =
            Turn { slot: next_own_slot, postponements: 0, left_to_blocks: 0, has_requested: false };
        let needs_every_node = nodes as u64 <= self.present.threshold;
        if needs_every_node {
            // The cluster cannot reach the threshold without this node, even if all peers are up. Postponing cannot help, so mark all
            // postponements as used up.
            first_turn.postponements = MAX_POSTPONEMENTS;
        }
        // Keep the turn that an earlier call has planned, if there is one.
        let mut turn = self.restart.unwrap_or(first_turn);
        let is_due = self.poll_turn(&mut turn, next_own_slot, next_own_slot, facts, step);
        if is_due {
            step.actions.push(Action::Restart);
        }
        step.findings.waiting = Some(Waiting::Restart(turn.slot));
        self.restart = Some(turn);
    }

    /// Returns true if the node may restart now. The node first waits until the duties of `turn.slot`, the slot scheduled for the restart,
    /// are done. Until then, this method stores the time of the next check in `step.wake`.
    ///
    /// The restart moves to another slot in two cases:
    ///
    /// - If the cluster cannot sign without this node, it moves to `later_slot`, the node's next turn in the restart rotation. This happens
    ///   at most `MAX_POSTPONEMENTS` times.
    /// - If it would collide with a block proposal, it moves to `next_try`, the next slot in which this node may restart. This happens at
    ///   most `MAX_TURNS_LEFT_TO_BLOCKS` times.
    ///
    /// Once a limit is reached, that case no longer delays the restart.
    fn poll_turn(
        &self,
        turn: &mut Turn,
        later_slot: Slot,
        next_try: Slot,
        facts: &Facts<'_>,
        step: &mut Step,
    ) -> bool {
        let has_slot_begun = poll_deadline(self.spec.slot_start_ns(turn.slot), facts, step);
        if !has_slot_begun {
            return false;
        }
        // Whether to postpone the restart depends on which peers can sign right now. So query the peers, once per turn.
        if !turn.has_requested {
            turn.has_requested = true;
            step.actions.push(Action::QueryPeers);
        }
        let are_duties_done = poll_deadline(self.spec.quiet_moment_ns(turn.slot), facts, step);
        if !are_duties_done {
            return false;
        }
        if self.is_needed_for_threshold(facts) && turn.postponements < MAX_POSTPONEMENTS {
            *turn = Turn {
                slot: later_slot,
                postponements: turn.postponements + 1,
                has_requested: false,
                ..*turn
            };
            return false;
        }
        if switch::restart_meets_proposal(self.spec.slot_at_ns(facts.now.0), facts.proposals)
            && turn.left_to_blocks < switch::MAX_TURNS_LEFT_TO_BLOCKS
        {
            *turn = Turn {
                slot: next_try,
                left_to_blocks: turn.left_to_blocks + 1,
                has_requested: false,
                ..*turn
            };
            return false;
        }
        true
    }

    /// Whether the cluster needs this node to reach the threshold, because too few other nodes can sign.
    fn is_needed_for_threshold(&self, facts: &Facts<'_>) -> bool {
        let peers = facts.operators.iter().filter(|(peer, _)| **peer != self.me);
        let signing_peers =
            peers.filter(|(_, operator)| operator.is_connected && !operator.is_unable).count();
        (signing_peers as u64) < self.present.threshold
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

/// Determines the state of the key shares, and adds it to the step's findings.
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

/// Returns the hash that identifies the peer's set of key shares, if that set differs from the one in this node's cluster lock.
///
/// After `phalanx edit` has made new shares, a peer may run a second node with them, and announce their hash as `peer.second_shares`. That
/// hash is returned only if this node missed the change. If this node took part, it has already stored when its shares expire, and the
/// second node is expected.
fn differing_shares(peer: &Operator, disk: &Disk) -> Option<SharesTag> {
    if peer.other_shares.is_some() {
        return peer.other_shares;
    }
    // Every participant in a change stores an expiry for its old shares. If the peer has one and we do not, we missed the change.
    let has_peer_stored_expiry = peer.has_promised;
    let have_we_stored_expiry = disk.promised.is_some();
    let have_we_missed_change = has_peer_stored_expiry && !have_we_stored_expiry;
    if have_we_missed_change { peer.second_shares } else { None }
}

/// Whether the cluster lock that the node is due to switch to cannot be read. True if the marker files in the data directory say that such
/// a lock exists, but it was not loaded.
fn is_next_lock_unreadable(disk: &Disk) -> bool {
    let expects_next_lock =
        matches!(disk.node_state.phase, Phase::NextLock | Phase::RecoveredLock | Phase::Switching);
    expects_next_lock && disk.next.is_none()
}

/// Returns the epoch after which the next key shares take over. Returns `None` if the node has no next key shares.
fn handover_epoch(facts: &Facts<'_>) -> Option<Epoch> {
    if is_next_lock_unreadable(facts.disk) {
        // The next lock cannot be read, so take the old shares' last epoch from the operators' reports (`proofs`). If the reports give no
        // epoch, use the last epoch that the ledger has stored (`promised`).
        return facts.proofs.last_epoch().or(facts.disk.promised);
    }
    facts.disk.next.as_ref()?.last_epoch
}

/// Returns whether the deadline has been reached.
///
/// Sets `step.wake` to the deadline if that is still ahead, and to `None` otherwise.
fn poll_deadline(deadline_ns: i64, facts: &Facts<'_>, step: &mut Step) -> bool {
    let deadline = Time(deadline_ns);
    if deadline > facts.now {
        step.wake = Some(deadline);
        return false;
    }
    step.wake = None;
    true
}

#[cfg(test)]
mod tests;
