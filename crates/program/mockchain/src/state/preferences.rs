//! Validates proposer preferences: the rules of the `proposer_preferences` topic (Gloas).

use bls::Signature;
use eth::{
    Address, Container, DomainType, Epoch, Fork, SignedProposerPreferences, Slot, ValidatorIndex,
    signing_root,
};

use super::super::event::Event;
use super::super::history::Seen;
use super::super::message_log::Preferred;
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

impl ValidatorMessage for SignedProposerPreferences {
    fn name(&self) -> String {
        let (validator, slot) = (self.message.validator_index, self.message.proposal_slot);
        format!("preferences of validator {validator} for slot {slot}")
    }

    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        let message = &self.message;
        let key = (message.proposal_slot, message.dependent_root);
        if state.preferences.get(&key) == Some(message) {
            return Ok(Vec::new());
        }
        state.check_preferences(arrived_ns, self)?;
        let domain =
            state.spec.domain(DomainType::ProposerPreferences, state.spec.epoch_of(message.proposal_slot));
        let root = signing_root(message.root(), domain);
        Ok(vec![Claim { keys: vec![state.key(message.validator_index)?], root, signature: self.signature }])
    }

    fn take(&self, state: &mut ChainState, arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        let message = self.message;
        let (slot, validator) = (message.proposal_slot, message.validator_index);
        match state.preferences.get(&(slot, message.dependent_root)) {
            Some(known) if *known == message => return Ok((Seen::Before, None)),
            Some(_) => return Err(Rejection::Second { validator, what: "preferences", slot }),
            None => {}
        }
        holding(signatures, 0, Rejection::WrongSignature(validator))?;
        state.preferences.insert((slot, message.dependent_root), message);
        let preferred = Preferred { arrived_ns, validator, fee_recipient: message.fee_recipient };
        // After a reorg, the later ones count.
        state.messages.preferences.insert(slot, preferred);
        Ok((Seen::New, Some(Event::Preferences(state.fork_of(slot), *self))))
    }
}

impl ChainState {
    fn check_preferences(&self, now_ns: i64, signed: &SignedProposerPreferences) -> Result<(), Rejection> {
        let message = &signed.message;
        let (slot, epoch) = (message.proposal_slot, self.spec.epoch_of(message.proposal_slot));
        if self.fork_of(slot) < Fork::Gloas {
            return Err(Rejection::WrongPreferences("slot"));
        }
        if self.spec.slot_start_ns(slot) <= now_ns {
            return Err(Rejection::TooLate(slot));
        }
        self.check_duty_epoch(now_ns, epoch)?;
        if message.dependent_root != self.attester_dependent_root(epoch) {
            return Err(Rejection::WrongPreferences("dependent root"));
        }
        let (expected, found) = (self.schedule.proposer(slot), message.validator_index);
        if found == expected { Ok(()) } else { Err(Rejection::WrongProposer { expected, found }) }
    }

    /// The fee recipient in the proposer preferences for a slot (Gloas).
    pub(super) fn preferred(&self, slot: Slot) -> Option<Address> {
        let dependent_root = self.attester_dependent_root(self.spec.epoch_of(slot));
        self.preferences.get(&(slot, dependent_root)).map(|preferences| preferences.fee_recipient)
    }

    /// Returns the fee recipient for a validator's block in `slot`, if known. Since Gloas it comes from the proposer preferences. Before
    /// Gloas, and in Izar's first slot, the validator's client must have sent it in that epoch or the previous two.
    pub(crate) fn fee_recipient(&self, validator: ValidatorIndex, slot: Slot) -> Option<Address> {
        let begins_izar = self.spec.has_bls(Slot(slot.0.saturating_sub(1))) != self.spec.has_bls(slot);
        if self.fork_of(slot) >= Fork::Gloas && !begins_izar {
            self.preferred(slot)
        } else {
            self.prepared(validator, slot)
        }
    }

    pub(super) fn forget_preferences_before(&mut self, epoch: Epoch) {
        let first = (self.spec.first_slot(epoch), eth::Root::ZERO);
        self.preferences = self.preferences.split_off(&first);
    }
}
