//! The ledger's promise that its key shares expire at a handover.

use eth::Epoch;

use crate::history::{History, reachable};
use crate::{Batch, Error, Handover, HandoverChange, Ledger, Store, Watermark};

impl<S: Store> Ledger<S> {
    /// Returns the promised handover, if there is one.
    pub fn handover(&self) -> Option<Handover> {
        self.handover
    }

    /// Returns the latest epoch in which any validator has a recorded attestation target or block, or epoch 0 if there is none.
    pub fn signed_up_to(&self, slots_per_epoch: u64) -> Epoch {
        let marks = self.histories.values().map(History::watermark);
        marks.fold(Watermark::default(), Watermark::raised_to).epoch(slots_per_epoch)
    }

    /// Durably promises to permit nothing after the handover's last epoch. If the ledger already has a record of a later epoch, it promises
    /// nothing and returns that epoch as the inner error.
    ///
    /// An existing promise of an earlier epoch stays in force, because new shares may rely on it. Only
    /// [`withdraw_handover`](Ledger::withdraw_handover) lifts a promise.
    ///
    /// # Errors
    /// The epoch is out of range, or the store fails or has failed before.
    pub fn promise_handover(&mut self, handover: Handover) -> Result<Result<(), Epoch>, Error> {
        self.require_open()?;
        reachable(handover.last_epoch.0)?;
        if self.handover.is_some_and(|earlier| earlier.last_epoch <= handover.last_epoch) {
            return Ok(Ok(()));
        }
        let signed = self.signed_up_to(handover.slots_per_epoch);
        if signed > handover.last_epoch {
            return Ok(Err(signed));
        }
        self.expire(handover).map(Ok)
    }

    /// Makes the ledger refuse everything after the handover's last epoch, because new key shares are known to begin then. Unlike
    /// [`promise_handover`](Ledger::promise_handover), this succeeds even if the ledger has later records. An earlier last epoch stays in
    /// force.
    ///
    /// # Errors
    /// The epoch is out of range, or the store fails or has failed before.
    pub fn expire(&mut self, handover: Handover) -> Result<(), Error> {
        self.require_open()?;
        reachable(handover.last_epoch.0)?;
        if self.handover.is_none_or(|promised| promised.last_epoch > handover.last_epoch) {
            self.write(&Batch { handover: Some(HandoverChange::Promised(handover)), ..Batch::default() })?;
            self.handover = Some(handover);
        }
        Ok(())
    }

    /// Withdraws the promised handover, if there is one. Call this only if no new key shares will take over.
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
