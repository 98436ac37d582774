//! The ledger's promise that its key shares expire at a handover.

use eth::Epoch;

use crate::history::{History, reachable};
use crate::{Batch, Error, Handover, HandoverChange, Ledger, Store, Watermark};

impl<S: Store> Ledger<S> {
    /// The promised handover, if there is one.
    pub fn handover(&self) -> Option<Handover> {
        self.handover
    }

    /// The latest epoch of any vote's target and any block on record; epoch 0 when there is none.
    pub fn signed_up_to(&self, slots_per_epoch: u64) -> Epoch {
        let marks = self.histories.values().map(History::watermark);
        marks.fold(Watermark::default(), Watermark::raised_to).epoch(slots_per_epoch)
    }

    /// Promises to permit nothing after the handover's last epoch. The promise is durable. If something later is on
    /// record already, nothing is promised, and the inner error is its epoch.
    ///
    /// Of two promised handovers the earlier one stays, because new shares may rely on it; only
    /// [`withdraw_handover`](Ledger::withdraw_handover) allows more.
    ///
    /// # Errors
    /// No chain reaches the epoch; or the store fails, or has failed before.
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

    /// Permits nothing more after the handover's last epoch, because new key shares are known to begin then. Unlike
    /// [`promise_handover`](Ledger::promise_handover), it also succeeds after later signatures. An earlier handover stays.
    ///
    /// # Errors
    /// No chain reaches the epoch; or the store fails, or has failed before.
    pub fn expire(&mut self, handover: Handover) -> Result<(), Error> {
        self.require_open()?;
        reachable(handover.last_epoch.0)?;
        if self.handover.is_none_or(|promised| promised.last_epoch > handover.last_epoch) {
            self.write(&Batch { handover: Some(HandoverChange::Promised(handover)), ..Batch::default() })?;
            self.handover = Some(handover);
        }
        Ok(())
    }

    /// Withdraws the promised handover, if there is one: no new key shares follow.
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
