//! Slashes validators on request, to simulate another signer misusing a validator's key. These slashings have no signatures, and are not
//! included in blocks.

use eth::{Slot, ValidatorIndex};

use super::super::event::Event;
use super::super::rejection::Rejection;
use super::ChainState;

/// A slashed validator immediately loses its effective balance divided by this number (`MIN_SLASHING_PENALTY_QUOTIENT_ELECTRA` in the
/// spec).
const PENALTY_QUOTIENT: u64 = 4_096;

impl ChainState {
    /// Queues the validator to be slashed when the next block is added.
    pub(crate) fn slash(&mut self, validator: ValidatorIndex, now_ns: i64) -> Result<Event, Rejection> {
        self.key(validator)?;
        let now = self.epoch_at(now_ns);
        if !self.schedule.is_active(validator, now) {
            return Err(Rejection::TooYoung(validator));
        }
        let leaving = self.schedule.leavers().filter(|leaver| self.schedule.is_active(*leaver, now)).count();
        if (leaving + self.exits.len() + self.waiting_slashings.len()) as u64 + 1 >= self.tree.active(now) {
            return Err(Rejection::LastValidator(validator));
        }
        self.waiting_slashings.insert(validator);
        Ok(Event::Slashing(validator))
    }

    pub(super) fn apply_slashings(&mut self, slot: Slot) {
        for validator in std::mem::take(&mut self.waiting_slashings) {
            let Some(stake) = self.stakes.get_mut(validator.0 as usize) else { continue };
            stake.slashed_in.get_or_insert(slot);
            stake.balance = stake.balance.saturating_sub(stake.effective / PENALTY_QUOTIENT);
            if self.schedule.exit_epoch(validator).is_none() {
                self.initiate_exit(validator, self.spec.epoch_of(slot));
            }
        }
    }
}
