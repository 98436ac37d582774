//! Gives each position of a key a *date*: the epoch from which it may sign.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The positions before this one sign the proof of possession, and have no date.
pub(crate) const FIRST_POSITION: u32 = 256;

/// How many positions a calendar dates in how many epochs. Neither is zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    pub positions: u64,
    pub epochs: u64,
}

impl Rate {
    pub fn positions_in(self, epochs: u64) -> u64 {
        epochs.saturating_mul(self.positions).div_ceil(self.epochs)
    }
}

/// The positions after the dated ones are the *reserve*, and never sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Calendar {
    pub first_epoch: u64,
    pub positions: u32,
    pub rate: Rate,
}

impl Calendar {
    pub fn date(&self, position: u32) -> Option<u64> {
        let number = position.checked_sub(FIRST_POSITION).filter(|number| *number < self.positions)?;
        self.first_epoch.checked_add(u64::from(number) * self.rate.epochs / self.rate.positions)
    }

    /// The first epoch that brings no position, nor does any later one.
    pub fn end(&self) -> u64 {
        self.first_epoch
            .saturating_add((u64::from(self.positions) * self.rate.epochs).div_ceil(self.rate.positions))
    }

    /// The positions whose dates are in the range.
    pub(crate) fn dated(&self, epochs: Range<u64>) -> Range<u32> {
        let first_from = |epoch: u64| {
            let before = self.rate.positions_in(epoch.saturating_sub(self.first_epoch));
            FIRST_POSITION + before.min(self.positions.into()) as u32
        };
        first_from(epochs.start)..first_from(epochs.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_position_is_listed_at_its_date_and_no_other() {
        for (positions, epochs) in [(1, 16), (9, 8), (3, 2), (32, 1)] {
            let calendar = Calendar { first_epoch: 10, positions: 100, rate: Rate { positions, epochs } };
            for epoch in 0..2_000 {
                let expected = (0..400).filter(|position| calendar.date(*position) == Some(epoch));
                assert!(calendar.dated(epoch..epoch + 1).eq(expected), "{positions}/{epochs} at {epoch}");
            }
            assert_eq!(calendar.dated(0..u64::MAX), 256..356);
            assert!(calendar.dated(calendar.end()..u64::MAX).is_empty());
        }
    }
}
