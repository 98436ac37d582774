//! Simulates what the operators do after the faults. Each applies the fix that their own node recommends.

use reconfiguration::lifecycle::{Fix, SharesState};

use super::disk::Journal;
use super::world::World;

impl World {
    pub(super) fn apply_fixes(&mut self) -> bool {
        let mut has_helped = false;
        for at in self.running() {
            let machine = &self.machines[at];
            let Some(process) = &machine.process else { continue };
            match process.shares.fix(self.epoch) {
                Some(fix) => self.follow(at, fix),
                // The status then says that the node's lock differs from its peers', and recommends the same fix.
                None if process.shares == SharesState::Current && machine.disk.lock != self.latest() => {
                    self.restore_or_stop(at);
                }
                None if process.shares == SharesState::Current => continue,
                None => {}
            }
            has_helped = true;
        }
        has_helped
    }

    /// Applies a fix to the machine at index `at`. If the fix needs information from the other operators, they give it truthfully.
    fn follow(&mut self, at: usize, fix: Fix) {
        let disk = &self.machines[at].disk;
        let has_changed = self.shares(disk.lock) != self.shares(self.latest());
        let can_take_lock = matches!(disk.journal, Some(Journal { lock: Some(_) }));
        self.note(format!("operator {} follows the remedy {fix:?}", disk.operator));
        if !self.fixes.contains(&fix) {
            self.fixes.push(fix);
        }
        match fix {
            Fix::SettleCeremony => self.settle_ceremony(at),
            Fix::CopyLock if can_take_lock => self.settle_ceremony(at),
            Fix::CopyLock | Fix::RunNewNode | Fix::Restore | Fix::ContactOperators if has_changed => {
                self.restore_or_stop(at);
            }
            Fix::CopyLock | Fix::RunNewNode | Fix::Restore => self.void_replacements(at),
            Fix::ContactOperators => self.machines[at].process = None,
        }
    }

    /// Restores the right backup, together with the operator's share bundle. If there is no such backup or the operator was removed, stops
    /// the node permanently.
    fn restore_or_stop(&mut self, at: usize) {
        let latest = self.latest();
        let (operator, lock) = (self.machines[at].disk.operator, self.machines[at].disk.lock);
        let is_operator = self.locks[latest].operators.contains(&operator);
        self.machines[at].process = None;
        let Some(backup) = self.way_back(operator, latest).filter(|_| is_operator) else {
            self.machines[at].is_on = false;
            return;
        };
        let restored = self.backups[backup].clone().expect("the backup is not destroyed");
        let disk = &mut self.machines[at].disk;
        let moved_away = std::mem::replace(disk, restored);
        disk.share_bundles = moved_away.share_bundles;
        disk.old_shares = moved_away.old_shares;
        disk.old_shares.insert(lock, self.epoch);
        self.trace_restore(at, backup);
        self.start(at);
        let bundles: Vec<_> = self
            .honest()
            .filter_map(|holder| holder.disk.share_bundles.get(&(operator, latest)).cloned())
            .collect();
        bundles.iter().for_each(|bundle| self.adopt(at, bundle));
    }

    /// All operators confirm the latest lock, and only a threshold of them releases the brake.
    pub(super) fn confirm_and_release(&mut self) {
        let latest = self.latest();
        let now = self.begin_of(self.epoch).0.unsigned_abs() / 1_000_000_000;
        let mut members = self.running();
        members.retain(|at| self.machines[*at].disk.lock == latest);
        for at in &members {
            self.machines[*at].disk.confirmed = Some((latest, now));
        }
        for at in members.into_iter().take(self.locks[latest].threshold()) {
            self.release_brake(at);
        }
    }
}
