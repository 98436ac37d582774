//! Operators export the key shares of removed validators at the first moment at which the product lets them.

use eth::Epoch;
use reconfiguration::removed::Departure;

use super::disk::Disk;
use super::invariant::Invariant;
use super::world::{Flaw, OtherClient, World};

impl World {
    pub(super) fn export_removed_shares(&mut self) {
        let exports: Vec<_> = self
            .honest()
            .flat_map(|machine| {
                self.exportable(&machine.disk)
                    .map(|export| (machine.disk.operator, machine.disk.lock, export))
            })
            .collect();

        for (operator, lock, (validator, last_epoch)) in exports {
            let last_lock = self.locks.iter().rposition(|lock| lock.validators.contains(&validator));
            let last_lock = last_lock.expect("a removed validator was in a lock");
            // An operator who has approved the validator's return does not export it from an outdated machine.
            let has_left_before = self.locks[lock..last_lock.max(lock)]
                .iter()
                .any(|lock| !lock.validators.contains(&validator));
            if has_left_before {
                continue;
            }

            if self.last_epoch(last_lock).is_none_or(|true_last| last_epoch < true_last) {
                self.broken.get_or_insert(Invariant::ExportIsSafe);
            }

            let exporters = self.exporters.entry(validator).or_default();
            if exporters.insert(operator) {
                if exporters.len() == self.locks[last_lock].threshold() {
                    self.counts.handed_over += 1;
                    self.other_clients.insert(validator, OtherClient::Recipient { from: self.epoch });
                }
                self.note(format!("operator {operator} exports its share of validator {validator}"));
            }
        }
    }

    /// The validators whose shares this disk gives away now, each with the last epoch that the export states.
    fn exportable<'a>(&'a self, disk: &'a Disk) -> impl Iterator<Item = (usize, Epoch)> + 'a {
        let present = &self.locks[disk.lock].validators;
        let allowed = disk.removed.iter().filter_map(|(validator, last)| {
            let is_since_removal = |lock: usize| self.generation(lock).last_old_epoch > Some(*last);
            let has_imported_since = (1..=disk.lock).any(|lock| {
                is_since_removal(lock) && self.locks[lock].imports > self.locks[lock - 1].imports
            });
            let departure = Departure {
                is_in_lock: present.contains(validator),
                last_epoch: Some(*last),
                possible_return_until: self
                    .generation(disk.lock)
                    .last_old_epoch
                    .filter(|_| has_imported_since),
                is_backed_up: disk.backed_up.contains(&disk.lock),
            };
            Some((*validator, departure.last_signed(self.epoch).ok()?))
        });

        let next = disk.next.as_ref().filter(|_| self.flaw == Some(Flaw::ExportsEarly));
        let early = next.zip(self.handover(disk)).into_iter().flat_map(move |(next, last)| {
            present.difference(&self.locks[next.lock].validators).map(move |validator| (*validator, last))
        });
        allowed.chain(early)
    }
}
