//! The registry's upgrade at the Izar fork.

use eth::{Bytes40, Epoch, Fork, PublicKeyBytes, Slot, ValidatorIndex};
use threshold_xmss::{PublicKey, VrfRoot};

use super::super::constants::OTHERS;
use super::super::rejection::Rejection;
use super::ChainState;

impl ChainState {
    pub(crate) fn has_crossed_izar(&self) -> bool {
        self.schedule.izar().is_some()
    }

    /// Once Izar has begun, replaces each validator's key, and exits those that have registered none. From then on, the registry has the
    /// keys in the form of [`PublicKeyBytes::of_xmss`].
    pub(crate) fn cross_izar_if_due(&mut self, now_ns: i64) {
        let Some(fork) = self.spec.fork_epoch(Fork::Izar) else { return };
        if self.has_crossed_izar() || self.epoch_at(now_ns) < fork {
            return;
        }

        self.schedule.begin_izar(fork);
        let all = Vec::from_iter((0..self.validator_count()).map(ValidatorIndex));
        let (staying, leaving): (Vec<_>, Vec<_>) =
            all.iter().partition(|it| self.pq_key(**it).is_some() || self.is_built_in(**it));

        // The schedule needs a validator, even if that cannot sign.
        if staying.iter().any(|validator| self.schedule.is_active(*validator, fork)) {
            leaving.into_iter().for_each(|validator| self.exit_without_key(validator, fork));
        }

        self.indices.clear();
        for validator in all {
            let registered = self.pq_key(validator).map(|(key, _)| Bytes40(key.0));
            let (key, _) = &mut self.validators[validator.0 as usize];
            *key = PublicKeyBytes::of_xmss(registered.unwrap_or(key.unregistered()));
            self.indices.insert(*key, validator);
        }
    }

    pub(crate) fn pq_key(&self, validator: ValidatorIndex) -> Option<(PublicKey, VrfRoot)> {
        let data = self.pq_registration(validator).filter(|it| it.target_index == validator)?.pq_data;
        Some((PublicKey(*data.first_chunk()?), VrfRoot(*data.last_chunk()?)))
    }

    /// Whether the chain runs this validator itself, for a rehearsal. It needs no post-quantum key.
    pub(super) fn is_built_in(&self, validator: ValidatorIndex) -> bool {
        self.scenario.is_rehearsal && validator.0 < OTHERS
    }

    /// Whether the next slot's block is of Izar, and so includes no BLS signature.
    pub(crate) fn is_beyond_bls_blocks(&self, slot: Slot) -> bool {
        !self.spec.has_bls(Slot(slot.0.saturating_add(1)))
    }

    /// Refuses whatever needs a BLS key, once Izar has begun.
    pub(super) fn require_bls(&self) -> Result<(), Rejection> {
        if self.has_crossed_izar() { Err(Rejection::BlsEnded) } else { Ok(()) }
    }

    fn exit_without_key(&mut self, validator: ValidatorIndex, fork: Epoch) {
        if !self.schedule.is_active(validator, fork) {
            return;
        }

        if let Some(later) = self.schedule.cancel_exit(validator) {
            self.tree.enter(later);
        }
        self.schedule.leave(validator, fork);
        self.tree.leave(fork);

        if let Some(target) = self.pq_registration(validator).map(|it| it.target_index) {
            let gwei = std::mem::take(&mut self.stakes[validator.0 as usize].balance);
            self.stakes[target.0 as usize].balance += gwei;
        }
    }
}
