//! Operators export the key shares of removed validators at the first moment at which the product lets them.

use eth::Epoch;
use reconfiguration::removed::Departure;

use super::disk::Disk;
use super::invariant::Invariant;
use super::world::{Flaw, World};

impl World {
    pub(super) fn export_removed_shares(&mut self) {
        let exports: Vec<_> = self
            .honest()
            .flat_map(|machine| self.exportable(&machine.disk).map(|export| (machine.disk.operator, export)))
            .collect();

        for (operator, (validator, last_epoch)) in exports {
            let last_lock = self.locks.iter().rposition(|lock| lock.validators.contains(&validator));
            let last_lock = last_lock.expect("a removed validator was in a lock");
            if self.last_epoch(last_lock).is_none_or(|true_last| last_epoch < true_last) {
                self.broken.get_or_insert(Invariant::ExportIsSafe);
            }

            let exporters = self.exporters.entry(validator).or_default();
            if exporters.insert(operator) {
                self.counts.handed_over += u64::from(exporters.len() == self.locks[last_lock].threshold());
                self.note(format!("operator {operator} exports its share of validator {validator}"));
            }
        }
    }

    /// The validators whose shares this disk gives away now, each with the last epoch that the export states.
    fn exportable<'a>(&'a self, disk: &'a Disk) -> impl Iterator<Item = (usize, Epoch)> + 'a {
        let present = &self.locks[disk.lock].validators;
        let allowed = disk.removed.iter().filter_map(|(validator, last)| {
            let departure = Departure { is_in_lock: present.contains(validator), last_epoch: Some(*last) };
            Some((*validator, departure.last_signed(self.epoch).ok()?))
        });

        let next = disk.next.as_ref().filter(|_| self.flaw == Some(Flaw::ExportsEarly));
        let early = next.zip(self.handover(disk)).into_iter().flat_map(move |(next, last)| {
            present.difference(&self.locks[next.lock].validators).map(move |validator| (*validator, last))
        });
        allowed.chain(early)
    }
}
