//! What the guards hold back at one moment. Every screen, readiness code and alert about a node that may not sign derives from this.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::GroupKey;
use eth::Epoch;

use super::Guards;
use crate::clocks::Clocks;
use crate::window::Window;
use crate::{BrakeCauses, GapWait, Reason, StartCheck};

/// Each cause for which the node does not sign. All but `unchecked` stop every validator. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holds {
    /// Ends with `phalanx slashing resume`.
    pub brake: BrakeCauses,
    /// Ends when at most f peers announce other key shares.
    pub are_shares_contradicted: bool,
    /// Ends when the older process with this node's identity key has stopped.
    pub runs_twice: bool,
    /// Whether the ledger may lack a signature that conflicts with this epoch's attestations. `rollback_check` says when that ends.
    pub is_ledger_unwitnessed: bool,
    /// The check can go on after this epoch's attestations are free, and then only holds back blocks or old sources.
    pub rollback_check: Option<StartCheck>,
    /// Ends when f + 1 peers sign, or the chain is quiet.
    pub gap: Option<GapWait>,
    /// Ends when a threshold of peers sign with the restored shares, or these are confirmed and the chain is quiet.
    pub is_restored: bool,
    pub unchecked: Unchecked,
}

/// The validators under the doppelganger check. Each passes after enough quiet epochs, or when peers sign for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unchecked {
    pub validators: Arc<BTreeSet<GroupKey>>,
    /// Those among them that another client has used. They pass for being quiet only after `phalanx slashing resume --second-signer`.
    pub barred: Arc<BTreeSet<GroupKey>>,
    /// Whether no active validator has passed. False if none is active, because the check cannot go on until then.
    pub are_all: bool,
    /// How many of them are active while the node signs for others.
    pub active_beside_others: usize,
}

impl Holds {
    /// Returns the weightiest reason for which the node withholds this epoch's attestations, apart from the doppelganger check.
    pub fn withholds(&self) -> Option<Reason> {
        let reasons = [
            (!self.brake.is_empty(), Reason::Brake),
            (self.are_shares_contradicted, Reason::SharesExpired),
            (self.runs_twice, Reason::RunTwice),
            (self.is_ledger_unwitnessed, Reason::LedgerUnwitnessed),
        ];
        let first = reasons.into_iter().find_map(|(applies, reason)| applies.then_some(reason));
        first.or(self.gap.map(GapWait::reason))
    }

    /// Whether the doppelganger check, or the wait after a restore, holds back all active validators.
    pub fn is_checking_all(&self) -> bool {
        self.is_restored || self.unchecked.are_all
    }
}

impl Guards {
    pub(crate) fn holds(&self, epoch: Epoch, clocks: &Clocks, window: &Window) -> Holds {
        let rollback = self.rollback.withholding_reason(epoch);

        Holds {
            brake: if self.brake.is_engaged() { self.brake_causes() } else { BrakeCauses::default() },
            are_shares_contradicted: self.are_shares_contradicted,
            runs_twice: rollback == Some(Reason::RunTwice),
            is_ledger_unwitnessed: rollback == Some(Reason::LedgerUnwitnessed),
            rollback_check: self.rollback.trust.progress(clocks, window),
            gap: self.gap_wait,
            is_restored: self.waits_after_restore(),
            unchecked: self.unchecked.clone(),
        }
    }

    pub(crate) fn brake_causes(&self) -> BrakeCauses {
        let record = self.brake.record();
        BrakeCauses { slashed: record.open().collect(), evidence: record.open_evidence().collect() }
    }

    /// Updates [`Holds::unchecked`], which is too costly to compute after every step. `active` is `None` while the duties are unknown.
    pub(crate) fn list_unchecked<'a>(
        &mut self,
        validators: usize,
        active: Option<impl ExactSizeIterator<Item = &'a GroupKey>>,
    ) {
        let Some(check) = &self.doppelganger else { return self.unchecked = Unchecked::default() };

        let (are_all, held) = match active {
            Some(active) => {
                let (count, held) = (active.len(), active.filter(|key| check.holds(key)).count());
                (count > 0 && held == count, held)
            }
            None => (check.unchecked().len() == validators, 0),
        };

        let shared = |known: &Arc<BTreeSet<GroupKey>>, new: BTreeSet<GroupKey>| {
            if **known == new { Arc::clone(known) } else { Arc::new(new) }
        };
        self.unchecked = Unchecked {
            validators: shared(&self.unchecked.validators, check.unchecked().collect()),
            barred: shared(&self.unchecked.barred, check.barred().collect()),
            are_all,
            active_beside_others: if are_all { 0 } else { held },
        };
    }
}
