//! Sets the last epoch in which the slashing DB lets the current key shares sign. After that epoch, new shares take over, which is called
//! the *handover*.
//!
//! A node *promises* the handover by storing that epoch. Its slashing DB then refuses all later blocks and attestations.

use eth::Epoch;

use crate::history::{History, check_in_range};
use crate::{Batch, Error, Handover, HandoverChange, Ledger, Store, Watermark};

impl<S: Store> Ledger<S> {
    /// Returns the last epoch in which the slashing DB lets the current key shares sign, before new shares take over. Returns `None` if no
    /// such limit is set.
    pub fn handover(&self) -> Option<Handover> {
        self.handover
    }

    /// Returns the latest epoch among all validators' recorded blocks and attestation targets. Returns epoch 0 if nothing is recorded.
    pub fn signed_up_to(&self, slots_per_epoch: u64) -> Epoch {
        let marks = self.histories.values().map(History::watermark);
        marks.fold(Watermark::default(), Watermark::raised_to).epoch(slots_per_epoch)
    }

    /// Makes the slashing DB refuse all blocks and attestations after `handover.last_epoch`, so that new key shares can safely take over.
    /// The limit is stored durably.
    ///
    /// The inner result is `Ok` if that limit is in force. If a message in a later epoch has already been permitted, `Err` holds that
    /// epoch, and nothing is stored.
    ///
    /// This call never moves a stored limit to a later epoch, because new shares may already be set to sign right after it. Only
    /// [`withdraw_handover`](Ledger::withdraw_handover) removes the limit.
    ///
    /// # Errors
    ///
    /// The epoch is out of range, or the store fails or has failed before.
    pub fn promise_handover(&mut self, handover: Handover) -> Result<Result<(), Epoch>, Error> {
        self.require_open()?;
        check_in_range(handover.last_epoch.0)?;
        let is_already_in_force =
            self.handover.is_some_and(|stored| stored.last_epoch <= handover.last_epoch);
        if !is_already_in_force {
            let latest_signed = self.signed_up_to(handover.slots_per_epoch);
            if latest_signed > handover.last_epoch {
                return Ok(Err(latest_signed));
            }
            self.store_handover(handover)?;
        }
        Ok(Ok(()))
    }

    /// Makes the slashing DB refuse all blocks and attestations after `handover.last_epoch`. Call this once it is certain that new key
    /// shares take over in the next epoch. If a limit with a lower epoch is already stored, that limit stays in force.
    ///
    /// This succeeds even if messages have already been permitted for later epochs. [`promise_handover`](Ledger::promise_handover) sets the
    /// same limit, but declines in that case.
    ///
    /// # Errors
    ///
    /// The epoch is out of range, or the store fails or has failed before.
    pub fn expire(&mut self, handover: Handover) -> Result<(), Error> {
        self.require_open()?;
        check_in_range(handover.last_epoch.0)?;
        if self.handover.is_none_or(|promised| promised.last_epoch > handover.last_epoch) {
            self.store_handover(handover)?;
        }
        Ok(())
    }

    /// Durably stores the last epoch in which this node's key shares may sign before new shares take over. Overwrites any stored epoch, so
    /// the caller must check that this does not move the limit to a later epoch.
    fn store_handover(&mut self, handover: Handover) -> Result<(), Error> {
        self.write(&Batch { handover: Some(HandoverChange::Promised(handover)), ..Batch::default() })?;
        self.handover = Some(handover);
        Ok(())
    }

    /// Removes the limit that `promise_handover` or `expire` has stored, if any, so that the current key shares may sign in later epochs
    /// again. Call this only if no new key shares will take over.
    ///
    /// # Errors
    ///
    /// The store fails, or has failed before.
    pub fn withdraw_handover(&mut self) -> Result<(), Error> {
        self.require_open()?;
        if self.handover.is_some() {
            self.write(&Batch { handover: Some(HandoverChange::Withdrawn), ..Batch::default() })?;
            self.handover = None;
        }
        Ok(())
    }
}
