//! Writes down what the ledgers of honest operators do, as a [trace](crate::trace). The proof's locks are sets of key shares, so a lock
//! with more validators has the number of the one before.

use super::world::World;

const SLOTS_PER_EPOCH: i64 = 32;

impl World {
    fn traced_lock(&self, lock: usize) -> i64 {
        self.shares(lock).0[0].into()
    }

    /// The liar is -1.
    pub(super) fn traced_operators<'a>(&self, operators: impl IntoIterator<Item = &'a usize>) -> Vec<i64> {
        let number = |operator: &usize| if Some(*operator) == self.liar { -1 } else { *operator as i64 };
        operators.into_iter().map(number).collect()
    }

    pub(super) fn trace_cluster(&mut self, event: &str, numbers: &[&[i64]]) {
        self.trace.note(self.epoch.0 as i64 * SLOTS_PER_EPOCH, event, numbers);
    }

    pub(super) fn trace_lock(&mut self, lock: usize) {
        let begins_after = self.generation(lock).last_old_epoch.map_or(-1, |last| last.0 as i64);
        let facts = [self.traced_lock(lock), begins_after, self.locks[lock].threshold() as i64];
        self.trace_cluster("lock", &[&facts, &self.traced_operators(&self.locks[lock].operators)]);
    }

    pub(super) fn trace_completion(&mut self, dealers: &[usize]) {
        let locks = [self.latest(), self.latest() - 1].map(|lock| self.traced_lock(lock));
        self.trace_cluster("complete", &[&locks, &self.traced_operators(dealers)]);
    }

    /// An event of the machine at this place. Its line names the key shares, the operator and the disk.
    pub(super) fn trace(&mut self, at: usize, event: &str, numbers: &[i64]) {
        let disk = &self.machines[at].disk;
        if Some(disk.operator) != self.liar {
            let node = [self.traced_lock(disk.lock), disk.operator as i64, disk.past.number as i64];
            self.trace_cluster(event, &[&node, numbers]);
        }
    }

    pub(super) fn trace_snapshot(&mut self, at: usize, snapshot: usize) {
        self.copies += 1;
        let disk = &mut self.machines[at].disk;
        disk.past.number = self.copies;
        let is_marked = disk.is_restored;
        self.trace(at, "snapshot", &[snapshot as i64, is_marked.into()]);
    }

    pub(super) fn trace_restore(&mut self, at: usize, backup: usize) {
        self.copies += 1;
        self.machines[at].disk.past.number = self.copies;
        self.trace(at, "restore", &[backup as i64]);
    }
}
