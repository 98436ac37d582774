//! Gives a node of a world its everyday problem.

use std::ops::Range;

use eth::Epoch;

use super::RoutineFault;
use crate::checker::Violation;
use crate::faults::Fault;
use crate::world::World;

const RESTART_MS: i64 = 600;

/// How long a lost connection stays lost.
const AWAY_MS: i64 = 300;

impl World {
    pub(crate) fn tolerates(&self, routine_fault: RoutineFault, dead: &[usize]) -> bool {
        let is_free =
            self.checks.excluded.is_empty() && !self.checks.has_too_many_liars() && !self.has_liar();
        is_free && (dead.is_empty() || routine_fault == RoutineFault::SlowBeacon)
    }

    /// Runs these slots with the problem of the node, up to the last event that the problem needs.
    pub(crate) fn run_routine_fault(
        &mut self,
        routine_fault: RoutineFault,
        node: usize,
        slots: Range<u64>,
    ) -> Result<(), Violation> {
        self.try_run_until(self.at(slots.start, 0))?;
        self.routine_fault = Some((routine_fault, node));
        self.log.remark(self.now, &format!("trouble of node {node}: {routine_fault:?}"));
        let first_of_epoch = (slots.start + 1).next_multiple_of(self.spec.slots_per_epoch);
        match routine_fault {
            RoutineFault::SlowBeacon => self.nodes[node].beacon.delay_ms = 2_500,
            RoutineFault::SlowNetwork => (self.settings.delay_ms, self.settings.duplicated) = ((1, 500), 300),
            RoutineFault::Restart { at_ms } => {
                self.try_run_until(self.at(slots.start + 1, at_ms))?;
                self.crash(node);
                self.try_run_until(self.now.plus_ms(RESTART_MS))?;
                self.start(node);
            }
            RoutineFault::Flapping { at_ms } => self.flap(node, at_ms, slots)?,
            RoutineFault::Reorganisation { at_ms, delay_ms } => {
                self.nodes.iter_mut().for_each(|node| node.beacon.delay_ms = delay_ms);
                self.try_run_until(self.at(first_of_epoch - 1, at_ms))?;
                // An epoch's proposers depend on the same block as the attesters of the next epoch.
                let epoch = Epoch(first_of_epoch / self.spec.slots_per_epoch + 1);
                self.chain.reorganise(epoch, self.chain.shuffling() + 1);
            }
            RoutineFault::Rollback { at_ms, ahead_ms } => {
                self.inject_fault(Fault::Backup, node);
                self.try_run_until(self.at(first_of_epoch, at_ms))?;
                self.crash(node);
                self.restore_backup(node);
                self.try_run_until(self.now.plus_ms(RESTART_MS))?;
                self.inject_fault(Fault::ClockJump(ahead_ms), node);
                self.start(node);
            }
            RoutineFault::Duplicate { at_ms, is_older_cut_off } => {
                self.try_run_until(self.at(slots.start, at_ms))?;
                let newer = self.start_duplicate(node);
                let cut_off = if is_older_cut_off { node } else { newer };
                self.try_run_until(self.at(slots.start + 1, 0))?;
                self.inject_fault(Fault::ReceivesNothing, cut_off);
                self.try_run_until(self.at(slots.start + 2, 0))?;
                self.heal();
            }
        }
        Ok(())
    }

    fn flap(&mut self, node: usize, at_ms: i64, slots: Range<u64>) -> Result<(), Violation> {
        let nodes = self.settings.nodes;
        let without = |one: usize| (0..nodes).filter(|other| *other != one).collect::<Vec<_>>();
        let (one, other) = (without(node), without((node + 1) % nodes));
        for slot in slots {
            self.try_run_until(self.at(slot, at_ms))?;
            self.partition(&[&one, &other]);
            self.try_run_until(self.now.plus_ms(AWAY_MS))?;
            self.heal();
        }
        Ok(())
    }

    /// Starts the node a second time, with a copy of its disk. Returns the second process.
    fn start_duplicate(&mut self, node: usize) -> usize {
        let newer = self.add_duplicate(self.nodes[node].peer, self.backup(node));
        self.nodes[newer].rollback_check.memory = self.nodes[node].rollback_check.memory.clone();
        // The ledger of one lacks what the other signs.
        self.checks.rolled_back.insert(self.nodes[node].peer);
        self.start(newer);
        newer
    }
}
