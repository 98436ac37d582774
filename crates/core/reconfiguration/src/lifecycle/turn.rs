//! Chooses the slot in which a node restarts, so that the cluster keeps signing.

use std::iter::successors;

use eth::Slot;
use qbft::Time;

use super::{Action, Facts, Lifecycle, Step, Waiting};
use crate::switch::{self, MAX_POSTPONEMENTS};

/// A node's turn to restart, either to load a new cluster lock or to turn its sandbox off or on. Nodes restart in different slots, so that
/// the cluster keeps signing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turn {
    pub(super) slot: Slot,
    /// How many times the node has postponed its planned restart, because too few peers were able to keep the cluster signing without it.
    postponements: usize,
    /// How many times the node has postponed its planned restart, so as not to be down during one of the cluster's block proposals.
    left_to_blocks: usize,
    /// Whether this node has already asked its peers, for the restart planned in `slot`, if they can keep signing without it. Postponing
    /// the restart to a later slot resets this flag, so that the node asks again.
    has_requested: bool,
    /// Whether the node has compared this turn with later ones. It does so only once, so that changing duties cannot delay it for ever.
    is_quietest: bool,
}

impl Turn {
    pub(super) fn new(slot: Slot) -> Turn {
        Turn { slot, postponements: 0, left_to_blocks: 0, has_requested: false, is_quietest: false }
    }
}

impl Lifecycle {
    /// Restarts the node if it has to turn its sandbox off or back on.
    ///
    /// The sandbox keeps the networking code from reading the key shares. It must be off during a key ceremony. It must also be off while a
    /// node restored from an outdated backup fetches its current shares from peers.
    ///
    /// So that the cluster keeps signing, this node waits for a slot in which no peer is due to restart. It postpones the restart if too
    /// few peers can sign.
    pub(super) fn restart_if_needed(&mut self, facts: &Facts<'_>, step: &mut Step) {
        if !facts.disk.needs_restart {
            self.restart = None;
            return;
        }
        let nodes = facts.operators.len();
        let now = self.spec.slot_at_ns(facts.now.0);
        let next_own_slot = switch::own_slot(self.me, nodes, now);
        let mut first_turn = Turn::new(next_own_slot);
        let needs_every_node = nodes as u64 <= self.present.threshold;
        if needs_every_node {
            // The cluster cannot reach the threshold without this node, even if all peers are up. Postponing cannot help, so mark all
            // postponements as used up.
            first_turn.postponements = MAX_POSTPONEMENTS;
        }
        // Keep the turn that an earlier call has planned, if there is one.
        let mut turn = self.restart.unwrap_or(first_turn);
        let is_due = self.poll_turn(&mut turn, next_own_slot, next_own_slot, facts, step);
        let own_slot_after = |slot| switch::own_slot(self.me, nodes, slot);
        if is_due && !self.move_to_quieter_turn(&mut turn, own_slot_after, facts) {
            step.actions.push(Action::Restart);
        }
        step.findings.waiting = Some(Waiting::Restart(turn.slot));
        self.restart = Some(turn);
    }

    /// If the cluster cannot sign during this node's restart, moves `turn` to the node's turn with the fewest duties, at most an epoch
    /// from now. `next` gives the turn after a slot. Returns whether it moved.
    pub(super) fn move_to_quieter_turn(
        &self,
        turn: &mut Turn,
        next: impl Fn(Slot) -> Slot,
        facts: &Facts<'_>,
    ) -> bool {
        if turn.is_quietest || !self.is_needed_for_threshold(facts) {
            return false;
        }
        turn.is_quietest = true;

        let now = self.spec.slot_at_ns(facts.now.0);
        let turns = successors(Some(now), |slot| Some(next(*slot)))
            .take_while(|slot| slot.0 <= now.0 + self.spec.slots_per_epoch);
        match switch::quietest_turn(turns, facts.proposals, facts.attestations) {
            Some(slot) if slot != now => {
                *turn = Turn { slot, has_requested: false, ..*turn };
                true
            }
            _ => false,
        }
    }

    /// Returns true if this node may now do its planned restart. Nodes take turns to restart, so that the cluster keeps signing, and
    /// `turn.slot` is this node's turn. Until that slot's duties are done, returns false and sets `step.wake` to the time of the next
    /// check.
    ///
    /// Two things can postpone the turn:
    ///
    /// - The cluster cannot sign without this node. The turn moves to `later_slot`, after every other node has had a turn. This happens at
    ///   most `MAX_POSTPONEMENTS` times.
    /// - The restart would collide with a block proposal. The turn moves to `next_try`, which can be as soon as the next slot. This happens
    ///   at most `MAX_TURNS_LEFT_TO_BLOCKS` times.
    ///
    /// Once a limit is reached, the node restarts despite that problem.
    pub(super) fn poll_turn(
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
}

/// Returns whether the deadline has been reached.
///
/// If it has not, asks the caller to run `Lifecycle::step` again at the deadline, by setting `step.wake`. Otherwise clears `step.wake`.
pub(super) fn poll_deadline(deadline_ns: i64, facts: &Facts<'_>, step: &mut Step) -> bool {
    let deadline = Time(deadline_ns);
    if deadline > facts.now {
        step.wake = Some(deadline);
        return false;
    }
    step.wake = None;
    true
}
