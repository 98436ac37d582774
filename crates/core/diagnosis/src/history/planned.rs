//! The duties that the beacon node has scheduled for the validators.

use std::collections::{BTreeMap, BTreeSet};

use duty::{DutyKind, EpochDuties};
use eth::{Slot, Spec, ValidatorIndex};

use super::{EPOCHS, History};

/// The validators' scheduled duties for one epoch, as reported by the beacon node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Planned {
    pub(crate) proposals: Vec<(Slot, ValidatorIndex)>,
    pub(crate) attesting: Vec<Slot>,
    pub(crate) payload_votes: BTreeSet<Slot>,
    pub(crate) sync_members: usize,
    /// The kinds of duties for which the beacon node has not yet returned this epoch's schedule.
    pub(crate) unknown: BTreeSet<DutyKind>,
}

impl History {
    /// Returns how many validators attest in each slot of the epochs whose attester duties are known.
    pub fn attestations_by_slot(&self, spec: &Spec) -> BTreeMap<Slot, usize> {
        let mut counts = BTreeMap::new();
        for (epoch, planned) in &self.planned {
            if planned.unknown.contains(&DutyKind::Attester) {
                continue;
            }

            let first = spec.first_slot(*epoch).0;
            counts.extend((first..first + spec.slots_per_epoch).map(|slot| (Slot(slot), 0)));
            for slot in &planned.attesting {
                counts.entry(*slot).and_modify(|count| *count += 1);
            }
        }
        counts
    }

    pub(super) fn plan(&mut self, duties: &EpochDuties) {
        let first = || Planned { unknown: duties.unknown.clone(), ..Planned::default() };
        let planned = self.planned.entry(duties.epoch).or_insert_with(first);
        // As in the engine, known duties are kept if a response omits their kind.
        let is_reported = |kind| !duties.unknown.contains(&kind);
        planned.unknown.retain(|kind| !is_reported(*kind));
        if is_reported(DutyKind::Proposer) {
            planned.proposals = duties.proposers.iter().map(|duty| (duty.slot, duty.validator)).collect();
        }
        if is_reported(DutyKind::Attester) {
            planned.attesting = duties.attesters.iter().map(|duty| duty.slot).collect();
        }
        if is_reported(DutyKind::PayloadAttestation) {
            planned.payload_votes = duties.payload_committee.iter().map(|duty| duty.slot).collect();
        }
        if is_reported(DutyKind::SyncMessage) {
            planned.sync_members = duties.sync_members.len();
        }
        while self.planned.len() > EPOCHS as usize {
            self.planned.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::{Epoch, Fork, Genesis, Preset, Root, Version};

    use super::*;

    #[test]
    fn attestations_are_counted_only_in_epochs_whose_duties_are_known() {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let spec = Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu);
        let attesters = [33, 35, 33].map(|slot| eth::AttesterDuty { slot: Slot(slot), ..Default::default() });

        let mut history = History::default();
        history.plan(&EpochDuties { epoch: Epoch(1), attesters: attesters.into(), ..EpochDuties::default() });
        history.plan(&EpochDuties {
            epoch: Epoch(2),
            unknown: [DutyKind::Attester].into(),
            ..EpochDuties::default()
        });

        let counts = history.attestations_by_slot(&spec);
        let at = |slot| counts.get(&Slot(slot)).copied();
        assert_eq!([31, 33, 35, 63, 64].map(at), [None, Some(2), Some(1), Some(0), None]);
    }
}
