//! The attestation committees of an epoch.

use eth::{CommitteeIndex, Preset, Slot, ValidatorIndex};

#[derive(Debug)]
pub(crate) struct Committees {
    first_slot: u64,
    per_slot: u64,
    /// The validators in shuffled order. Each committee is a range of this list.
    pub(super) order: Vec<ValidatorIndex>,
    /// For each validator, its committee's number within the epoch and its position in that committee. `None` if it is not active, as after
    /// an exit.
    places: Vec<Option<(u64, u64)>>,
    committees: u64,
}

/// A validator's attestation assignment: its slot, its committee, and its position in the committee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) slot: Slot,
    pub(crate) committee: CommitteeIndex,
    pub(crate) position: u64,
    pub(crate) committee_length: u64,
}

impl Committees {
    /// Splits `order`, the shuffled validators, into committees for `slots` slots starting at `first_slot`. `registry` is the total number
    /// of validators, including inactive ones.
    pub(super) fn new(
        preset: Preset,
        first_slot: u64,
        slots: u64,
        order: Vec<ValidatorIndex>,
        registry: u64,
    ) -> Committees {
        let per_slot = committees_per_slot(preset, slots, order.len() as u64);
        let committees = slots * per_slot;
        let places = vec![None; registry as usize];
        let mut made = Committees { first_slot, per_slot, order, places, committees };
        for committee in 0..committees {
            for (position, validator) in made.stretch(committee).to_vec().into_iter().enumerate() {
                made.places[validator.0 as usize] = Some((committee, position as u64));
            }
        }
        made
    }

    pub(crate) fn per_slot(&self) -> u64 {
        self.per_slot
    }

    /// Returns the committee indices, which are the same in every slot.
    pub(crate) fn indices(&self) -> impl Iterator<Item = CommitteeIndex> + use<> {
        (0..self.per_slot).map(CommitteeIndex)
    }

    /// A committee's members; empty for an unknown committee.
    pub(crate) fn members(&self, slot: Slot, committee: CommitteeIndex) -> &[ValidatorIndex] {
        let slot_in_epoch = slot.0.checked_sub(self.first_slot);
        let number = slot_in_epoch
            .filter(|_| committee.0 < self.per_slot)
            .map(|slot| slot * self.per_slot + committee.0);
        number.filter(|number| *number < self.committees).map_or(&[], |number| self.stretch(number))
    }

    /// The slot and committee in which a validator attests, unless it is unknown or has exited.
    pub(crate) fn place(&self, validator: ValidatorIndex) -> Option<Place> {
        let (committee, position) = (*self.places.get(usize::try_from(validator.0).ok()?)?)?;
        Some(Place {
            slot: Slot(self.first_slot + committee / self.per_slot),
            committee: CommitteeIndex(committee % self.per_slot),
            position,
            committee_length: self.stretch(committee).len() as u64,
        })
    }

    /// Returns a committee's range of the shuffled validators, like `compute_committee` in the consensus specification. Committee sizes
    /// differ by at most one.
    fn stretch(&self, committee: u64) -> &[ValidatorIndex] {
        let bound = |committee: u64| (self.order.len() as u64 * committee / self.committees) as usize;
        &self.order[bound(committee)..bound(committee + 1)]
    }
}

/// `get_committee_count_per_slot` of the consensus specification.
fn committees_per_slot(preset: Preset, slots_per_epoch: u64, active: u64) -> u64 {
    let target_committee_size = match preset {
        Preset::Mainnet => 128,
        Preset::Minimal => 4,
    };
    (active / slots_per_epoch / target_committee_size).clamp(1, preset.committees_per_slot())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committees_grow_in_number_with_the_validators() {
        assert_eq!(committees_per_slot(Preset::Minimal, 8, 32), 1);
        assert_eq!(committees_per_slot(Preset::Minimal, 8, 64), 2);
        assert_eq!(committees_per_slot(Preset::Minimal, 8, 100_000), 4);
        assert_eq!(committees_per_slot(Preset::Mainnet, 32, 10), 1);
    }
}
