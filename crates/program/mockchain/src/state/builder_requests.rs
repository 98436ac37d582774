//! Validates the authorizations with which proposers request payloads from builders (Gloas).

use bls::Signature;
use eth::{Container, DomainType, Epoch, Fork, SignedBuilderRequestAuth, Slot, signing_root};

use super::super::history::Seen;
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage, holding};

impl ValidatorMessage for SignedBuilderRequestAuth {
    fn name(&self) -> String {
        format!("request to a builder for slot {}", self.message.slot)
    }

    fn claims(&self, state: &ChainState, arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        let slot = self.message.slot;
        if state.messages.builder_requests.contains(&(slot, self.message.data.to_vec())) {
            return Ok(Vec::new());
        }
        if self.message.data.is_empty() || state.fork_of(slot) < Fork::Gloas {
            return Err(Rejection::WrongPreferences(if self.message.data.is_empty() {
                "data"
            } else {
                "slot"
            }));
        }
        if state.spec.slot_start_ns(Slot(slot.0 + 1)) <= arrived_ns {
            return Err(Rejection::TooLate(slot));
        }
        state.check_duty_epoch(arrived_ns, state.spec.epoch_of(slot))?;
        let domain = state.spec.domain(DomainType::BuilderRequestAuth, Epoch(0));
        let root = signing_root(self.message.root(), domain);
        Ok(vec![Claim {
            keys: vec![state.key(state.schedule.proposer(slot))?],
            root,
            signature: self.signature,
        }])
    }

    fn take(&self, state: &mut ChainState, _arrived_ns: i64, signatures: &[Option<Signature>]) -> Taken {
        let (slot, data) = (self.message.slot, self.message.data.to_vec());
        if state.messages.builder_requests.contains(&(slot, data.clone())) {
            return Ok((Seen::Before, None));
        }
        holding(signatures, 0, Rejection::WrongSignature(state.schedule.proposer(slot)))?;
        state.messages.builder_requests.insert((slot, data));
        Ok((Seen::New, None))
    }
}
