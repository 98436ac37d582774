//! Validates and stores fee recipients and builder registrations.

use bls::Signature;
use eth::{
    Address, Container, DomainType, Epoch, Root, SignedValidatorRegistration, Slot, ValidatorIndex,
    signing_root,
};

use super::super::constants::{PREPARED_EPOCHS, REGISTRATION_AHEAD_SECONDS};
use super::super::history::Seen;
use super::super::message_log::Registered;
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

impl ValidatorMessage for SignedValidatorRegistration {
    fn name(&self) -> String {
        format!("registration of {}", self.message.pubkey)
    }

    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        let validator = state.registering(self)?;
        let seconds = u64::try_from(arrived_ns / 1_000_000_000).unwrap_or(0);
        let now = state.spec.genesis.genesis_time.saturating_add(seconds);
        if self.message.timestamp > now.saturating_add(REGISTRATION_AHEAD_SECONDS) {
            return Err(Rejection::RegistrationTooEarly(self.message.timestamp));
        }
        // A known registration needs no second verification.
        if state.registrations.get(&validator) == Some(self) {
            return Ok(vec![Claim { keys: Vec::new(), root: Root::ZERO, signature: self.signature }]);
        }
        let root =
            signing_root(self.message.root(), state.spec.domain(DomainType::ApplicationBuilder, Epoch(0)));
        Ok(vec![Claim { keys: vec![state.key(validator)?], root, signature: self.signature }])
    }

    /// Records the registration. Clients send one each epoch, and the one with the latest timestamp applies.
    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        let validator = state.registering(self)?;
        holding(signatures, 0, Rejection::WrongSignature(validator))?;
        let known = state.registrations.get(&validator);
        if known.is_none_or(|known| known.message.timestamp < self.message.timestamp) {
            state.registrations.insert(validator, *self);
        }
        let epoch = state.epoch_at(arrived_ns);
        let arrived_ns = arrived_ns - state.spec.slot_start_ns(state.spec.first_slot(epoch));
        let (fee_recipient, gas_limit) = (self.message.fee_recipient, self.message.gas_limit);
        let mut seen = Seen::Before;
        state.messages.registrations.entry((epoch, validator)).or_insert_with(|| {
            seen = Seen::New;
            Registered { arrived_ns, fee_recipient, gas_limit }
        });
        Ok((seen, None))
    }
}

impl ChainState {
    fn registering(&self, registration: &SignedValidatorRegistration) -> Result<ValidatorIndex, Rejection> {
        let key = registration.message.pubkey;
        self.index(&key).ok_or(Rejection::UnknownKey(key))
    }

    /// Whether the validator is on the chain, and neither pending nor active.
    pub(crate) fn has_exited(&self, key: &eth::PublicKeyBytes, now_ns: i64) -> bool {
        let status = self.index(key).and_then(|validator| self.status(validator, self.epoch_at(now_ns)));
        status.is_some_and(|status| !status.starts_with("pending") && !status.starts_with("active"))
    }

    /// Sets the fee recipient of a validator for this epoch and the next two. Ignores unknown validators.
    pub(crate) fn prepare(&mut self, now_ns: i64, validator: ValidatorIndex, fee_recipient: Address) {
        if self.validator(validator).is_some() {
            self.prepared.insert(validator, (fee_recipient, self.epoch_at(now_ns)));
        }
    }

    /// Returns the fee recipient that a validator client has prepared for `validator`. Returns `None` if there is none, or if the
    /// preparation has expired by `slot` (see `PREPARED_EPOCHS`).
    pub(super) fn prepared(&self, validator: ValidatorIndex, slot: Slot) -> Option<Address> {
        let (fee_recipient, said) = self.prepared.get(&validator)?;
        (self.spec.epoch_of(slot).0 <= said.0 + PREPARED_EPOCHS).then_some(*fee_recipient)
    }
}
