//! The epochs in which a validator's duties are the cluster's. What it earns before and after them belongs to another client's history.

use std::collections::BTreeMap;
use std::ops::Range;

use eth::{Epoch, ValidatorIndex};

/// A validator without an entry belongs to the cluster in every epoch.
#[derive(Clone, Debug, Default)]
pub struct Tenures(BTreeMap<ValidatorIndex, Range<Epoch>>);

impl Tenures {
    pub fn begin(&mut self, validator: ValidatorIndex, first: Option<Epoch>) {
        self.of(validator).start = first.unwrap_or(Epoch(u64::MAX));
    }

    pub fn end(&mut self, validator: ValidatorIndex, last: Epoch) {
        self.of(validator).end = Epoch(last.0.saturating_add(1));
    }

    fn of(&mut self, validator: ValidatorIndex) -> &mut Range<Epoch> {
        self.0.entry(validator).or_insert(Epoch(0)..Epoch(u64::MAX))
    }

    pub fn covers(&self, validator: ValidatorIndex, epoch: Epoch) -> bool {
        self.0.get(&validator).is_none_or(|epochs| epochs.contains(&epoch))
    }

    /// Whether the validator has passed its check during this epoch, and so possibly after its duties.
    pub(crate) fn begins_in(&self, validator: ValidatorIndex, epoch: Epoch) -> bool {
        epoch.0 > 0 && self.0.get(&validator).is_some_and(|epochs| epochs.start == epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenure_includes_its_first_and_its_last_epoch() {
        let (mut tenures, [moved, unchecked, other]) = (Tenures::default(), [1, 2, 3].map(ValidatorIndex));
        tenures.begin(moved, Some(Epoch(5)));
        tenures.end(moved, Epoch(7));
        tenures.begin(unchecked, None);

        assert_eq!([4, 5, 7, 8].map(|epoch| tenures.covers(moved, Epoch(epoch))), [false, true, true, false]);
        assert_eq!([unchecked, other].map(|validator| tenures.covers(validator, Epoch(6))), [false, true]);
    }
}
