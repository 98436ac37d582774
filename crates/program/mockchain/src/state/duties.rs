//! Duties, as the Beacon API returns them.

use std::sync::Arc;

use eth::{AttesterDuty, Epoch, ProposerDuty, PtcDuty, Root, Slot, SyncDuty, ValidatorIndex};

use super::super::constants::{CLOCK_DISPARITY_NS, EPOCHS_KEPT};
use super::super::rejection::Rejection;
use super::super::schedule::SyncCommittee;
use super::ChainState;

impl ChainState {
    pub(crate) fn attesters(&self, slot: Slot) -> Vec<ValidatorIndex> {
        let committees = self.committees(slot);
        committees.indices().flat_map(|committee| committees.members(slot, committee).to_vec()).collect()
    }

    /// The sync committee whose messages of `slot` a block can include.
    pub(crate) fn sync_committee_due(&self, slot: Slot) -> Arc<SyncCommittee> {
        if self.is_beyond_bls_blocks(slot) {
            Arc::default()
        } else {
            self.schedule.sync_committee_signing(slot)
        }
    }

    /// The attester duties of these validators. Unknown and exited ones have none.
    pub(crate) fn attester_duties(
        &self,
        now_ns: i64,
        epoch: Epoch,
        validators: &[ValidatorIndex],
    ) -> Result<Vec<AttesterDuty>, Rejection> {
        self.check_duty_epoch(now_ns, epoch)?;
        let committees = self.schedule.committees(epoch);
        let duty = |index: &ValidatorIndex| {
            let place = committees.place(*index)?;
            Some(AttesterDuty {
                pubkey: self.pubkey(*index)?,
                slot: place.slot,
                validator_index: *index,
                committee_index: place.committee,
                committee_length: place.committee_length,
                committees_at_slot: committees.per_slot(),
                validator_committee_index: place.position,
            })
        };
        Ok(validators.iter().filter_map(duty).collect())
    }

    pub(crate) fn proposer_duties(&self, now_ns: i64, epoch: Epoch) -> Result<Vec<ProposerDuty>, Rejection> {
        self.check_duty_epoch(now_ns, epoch)?;
        let first = self.spec.first_slot(epoch).0;
        let duty = |slot| {
            let validator_index = self.schedule.proposer(slot);
            Some(ProposerDuty { pubkey: self.pubkey(validator_index)?, validator_index, slot })
        };
        Ok((first..first + self.spec.slots_per_epoch).map(Slot).filter_map(duty).collect())
    }

    /// The slots of an epoch in which these validators are in the payload committee. Each is in one committee at most.
    pub(crate) fn payload_committee_duties(
        &self,
        now_ns: i64,
        epoch: Epoch,
        validators: &[ValidatorIndex],
    ) -> Result<Vec<PtcDuty>, Rejection> {
        self.check_duty_epoch(now_ns, epoch)?;
        let first = self.spec.first_slot(epoch).0;
        let mut duties = Vec::new();
        for slot in (first..first + self.spec.slots_per_epoch).map(Slot) {
            let committee = self.schedule.payload_committee(slot);
            let members = validators.iter().filter(|index| committee.contains(index));
            let duty = |index: &ValidatorIndex| {
                Some(PtcDuty { pubkey: self.pubkey(*index)?, validator_index: *index, slot })
            };
            duties.extend(members.filter_map(duty));
        }
        Ok(duties)
    }

    /// The positions of these validators in the sync committee of an epoch, which is in this period or the next.
    /// Validators without a position are left out.
    pub(crate) fn sync_duties(
        &self,
        now_ns: i64,
        epoch: Epoch,
        validators: &[ValidatorIndex],
    ) -> Result<Vec<SyncDuty>, Rejection> {
        let now = self.epoch_at(now_ns.saturating_add(CLOCK_DISPARITY_NS));
        let period = self.spec.epochs_per_sync_committee_period;
        let last = Epoch((now.0 / period + 2) * period - 1);
        check_between(Epoch(now.0.saturating_sub(EPOCHS_KEPT)), epoch, last)?;
        if self.scenario.hides_sync_duties || !self.spec.fork_at(epoch).has_bls() {
            return Ok(Vec::new());
        }

        let committee = self.schedule.sync_committee(epoch);
        let duty = |index: &ValidatorIndex| {
            let validator_sync_committee_indices = committee.positions_of(*index);
            let pubkey = self.pubkey(*index).filter(|_| !validator_sync_committee_indices.is_empty())?;
            Some(SyncDuty { pubkey, validator_index: *index, validator_sync_committee_indices })
        };
        Ok(validators.iter().filter_map(duty).collect())
    }

    /// Returns the dependent root of an epoch's attester duties: the last block before the previous epoch.
    pub(crate) fn attester_dependent_root(&self, epoch: Epoch) -> Root {
        self.tree.dependent_root(epoch.0.checked_sub(1).map(Epoch))
    }

    /// Returns the dependent root for the v1 proposer duties route: the last block before the epoch. Since Fulu, proposer duties really
    /// have the same dependent root as attester duties (EIP-7917), but v1 keeps the old definition.
    pub(crate) fn proposer_dependent_root(&self, head: &Root, epoch: Epoch) -> Root {
        self.tree.dependent_root_on(head, Some(epoch))
    }

    /// Returns, for each validator, whether the chain received a message from it in `epoch`. The epoch must have started.
    pub(crate) fn liveness(
        &self,
        now_ns: i64,
        epoch: Epoch,
        validators: &[ValidatorIndex],
    ) -> Result<Vec<bool>, Rejection> {
        let now = self.epoch_at(now_ns);
        check_between(Epoch(now.0.saturating_sub(EPOCHS_KEPT)), epoch, now)?;
        let first = self.spec.first_slot(epoch).0;
        let live = |validator: &ValidatorIndex| {
            self.key(*validator)?;
            Ok(self.messages.is_live(*validator, first..first + self.spec.slots_per_epoch))
        };
        validators.iter().map(live).collect()
    }

    pub(crate) fn check_duty_epoch(&self, now_ns: i64, epoch: Epoch) -> Result<(), Rejection> {
        let now = self.epoch_at(now_ns.saturating_add(CLOCK_DISPARITY_NS));
        check_between(Epoch(now.0.saturating_sub(EPOCHS_KEPT)), epoch, Epoch(now.0 + 1))?;

        let is_known = self.spec.fork_at(epoch).has_bls() || self.has_crossed_izar();
        if is_known { Ok(()) } else { Err(Rejection::DutiesAwaitIzar) }
    }
}

fn check_between(first: Epoch, epoch: Epoch, last: Epoch) -> Result<(), Rejection> {
    let known = first <= epoch && epoch <= last;
    if known { Ok(()) } else { Err(Rejection::EpochOutOfRange { first, last }) }
}
