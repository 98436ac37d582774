//! The *handover* is the last epoch in which a ledger's key shares may sign. After that epoch, new shares take over. To *promise* the
//! handover, the ledger stores the epoch and refuses all later blocks and attestations.

use eth::Epoch;

use crate::history::{History, check_in_range};
use crate::{Batch, Error, Handover, HandoverChange, Ledger, Store, Watermark};

impl<S: Store> Ledger<S> {
    /// Returns the last epoch in which this ledger permits signing, if one is set. New key shares take over after it.
    pub fn handover(&self) -> Option<Handover> {
        self.handover
    }

    /// Returns the latest epoch among all validators' recorded blocks and attestation targets. Returns epoch 0 if nothing is recorded.
    pub fn signed_up_to(&self, slots_per_epoch: u64) -> Epoch {
        let marks = self.histories.values().map(History::watermark);
        marks.fold(Watermark::default(), Watermark::raised_to).epoch(slots_per_epoch)
    }

    /// Durably stores a limit: the ledger must refuse all blocks and attestations after the handover's last epoch.
    ///
    /// The inner result is `Ok` if that limit is in force. If the ledger has already permitted a message in a later epoch, `Err` holds that
    /// epoch, and nothing is stored.
    ///
    /// New key shares may rely on a limit that is already stored. So this call never moves the limit to a later epoch. Only
    /// [`withdraw_handover`](Ledger::withdraw_handover) removes the limit.
    ///
    /// # Errors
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

    /// Makes the ledger refuse all blocks and attestations after the handover's last epoch. Call this once it is certain that new key
    /// shares take over in the next epoch. Unlike [`promise_handover`](Ledger::promise_handover), this succeeds even if the ledger has
    /// later records. If a lower last epoch is already stored, the lower epoch stays in force.
    ///
    /// # Errors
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

    /// Cancels the expiry of the key shares, if one is stored, so that the ledger permits later epochs again. Call this only if no new key
    /// shares will take over.
    ///
    /// # Errors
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
