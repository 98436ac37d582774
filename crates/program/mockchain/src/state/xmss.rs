//! Verifies leanXMSS signatures, and detects a leaf that signs twice.
//!
//! Izar keeps the other rules for each message. So a message is validated as its BLS form, whose signature is a placeholder.

use std::collections::BTreeMap;

use bls::Signature;
use eth::izar::{VrfProof, XmssSignature, leaf_of};
use eth::{Container as _, DomainType, PublicKeyBytes, Root, Slot, ValidatorIndex, signing_root};

use super::super::contents::Aggregate;
use super::super::event::Event;
use super::super::keys::interop_key;
use super::super::known::fingerprint;
use super::super::rejection::Rejection;
use super::ChainState;
use super::message::{Claim, Taken, ValidatorMessage};

/// The valid signatures that the chain has received.
#[derive(Debug, Default)]
pub(super) struct Signatures {
    /// By signer and signing root, with the slot of arrival.
    recent: BTreeMap<(ValidatorIndex, Root), (Slot, XmssSignature)>,
    /// The fingerprint of the signature that each leaf has made. No key has more leaves than fit into memory.
    leaves: BTreeMap<(ValidatorIndex, u32), Root>,
}

impl Signatures {
    /// Two different signatures give a leaf away, even if they are of one message.
    fn spend_leaf(&mut self, validator: ValidatorIndex, signature: &XmssSignature) -> Result<(), Rejection> {
        let (leaf, made) = (leaf_of(signature), fingerprint(signature));

        if *self.leaves.entry((validator, leaf)).or_insert(made) == made {
            return Ok(());
        }
        Err(Rejection::Slashable { validator, what: format!("message with leaf {leaf}") })
    }

    pub(super) fn forget_before(&mut self, slot: Slot) {
        self.recent.retain(|_, (arrived, _)| *arrived >= slot);
    }
}

pub(crate) struct XmssSigned<M> {
    pub(crate) message: M,
    pub(crate) signature: XmssSignature,
}

impl<M: ValidatorMessage> ValidatorMessage for XmssSigned<M> {
    fn name(&self) -> String {
        self.message.name()
    }

    fn claims(&self, _state: &ChainState, _arrived_ns: i64) -> Result<Vec<Claim>, Rejection> {
        Ok(Vec::new())
    }

    fn take(&self, state: &mut ChainState, arrived_ns: i64, _signatures: &[Option<Signature>]) -> Taken {
        static PLACEHOLDER: std::sync::LazyLock<Signature> =
            std::sync::LazyLock::new(|| interop_key(0).sign(&[0; 32]));

        // A repeated message names no key.
        let mut holds = true;
        for Claim { keys, root, .. } in self.message.claims(state, arrived_ns)? {
            if let Some(signer) =
                keys.first().and_then(|key| state.validators.iter().position(|it| it.1 == *key))
            {
                holds &=
                    state.verify_xmss(arrived_ns, ValidatorIndex(signer as u64), root, &self.signature)?;
            }
        }

        let (seen, event) = self.message.take(state, arrived_ns, &[holds.then(|| *PLACEHOLDER)])?;
        // The other events would show the placeholder.
        Ok((seen, event.filter(|event| matches!(event, Event::Payload { .. }))))
    }
}

impl ChainState {
    pub(super) fn verify_xmss(
        &mut self,
        now_ns: i64,
        validator: ValidatorIndex,
        root: Root,
        signature: &XmssSignature,
    ) -> Result<bool, Rejection> {
        if !self.is_built_in(validator) {
            let holds = self.pq_key(validator).is_some_and(|(key, _)| key.has_signed(root, signature));
            self.messages.counts.signatures_checked += 1;
            self.messages.counts.signatures_wrong += u64::from(!holds);
            if !holds {
                return Ok(false);
            }
            self.xmss.spend_leaf(validator, signature)?;
        }

        let slot = self.slot_at(now_ns);
        self.xmss.recent.entry((validator, root)).or_insert_with(|| (slot, signature.clone()));
        Ok(true)
    }

    pub(super) fn is_reveal(&self, validator: ValidatorIndex, slot: Slot, proof: &VrfProof) -> bool {
        self.is_built_in(validator)
            || self.pq_key(validator).is_some_and(|(_, root)| root.has_revealed(slot.0, &proof.to_ssz()))
    }

    /// Returns a validator's recent signature of an object, if `slot` is from Izar on.
    pub(crate) fn xmss_signature(
        &self,
        validator: ValidatorIndex,
        (purpose, slot): (DomainType, Slot),
        object: Root,
    ) -> Option<XmssSignature> {
        let root = signing_root(object, self.spec.domain(purpose, self.spec.epoch_of(slot)));
        self.xmss.recent.get(&(validator, root)).map(|(_, signature)| signature.clone())
    }

    /// The attesters in the order of their signatures.
    pub(super) fn xmss_voters(&self, aggregate: &Aggregate) -> Vec<ValidatorIndex> {
        let mut voters = self.voters(aggregate).unwrap_or_default();
        voters.sort_unstable();
        voters
    }

    pub(super) fn xmss_signatures(&self, aggregate: &Aggregate) -> Vec<XmssSignature> {
        let (domain, root) = ((DomainType::BeaconAttester, aggregate.data.slot), aggregate.data.root());
        self.xmss_voters(aggregate)
            .into_iter()
            .filter_map(|voter| self.xmss_signature(voter, domain, root))
            .collect()
    }

    /// Reads a key as an id of the Beacon API, which has 40 bytes from Izar on.
    pub(crate) fn parse_key(&self, id: &str) -> Result<PublicKeyBytes, eth::HexError> {
        let xmss = id.parse().ok().filter(|_| self.has_crossed_izar());
        xmss.map_or_else(|| id.parse(), |key| Ok(PublicKeyBytes::of_xmss(key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaf_may_repeat_its_signature_but_not_make_another() {
        let signature = |leaf: u8, rest: u8| {
            let bytes = [[0, 0, 0, leaf].as_slice(), &[rest; 2260]].concat();
            XmssSignature::try_from(bytes).expect("it has the length")
        };
        let mut seen = Signatures::default();
        let mut spend =
            |validator, leaf, rest| seen.spend_leaf(ValidatorIndex(validator), &signature(leaf, rest));

        assert_eq!([spend(0, 1, 1), spend(0, 1, 1), spend(0, 2, 2), spend(1, 1, 2)], [const { Ok(()) }; 4]);
        assert!(spend(0, 1, 2).is_err_and(|rejection| rejection.is_slashable()));
    }
}
