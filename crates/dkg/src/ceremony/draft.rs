//! The lock while it is made: deposits and registrations with their signatures, then the lock's own signatures.

use bls::GroupSignature;
use cluster::{ActivationMessages, BatchContext, Check, Lock, Sequential, ShareKey, Validator};
use eth::{PublicKeyBytes, Root, SignatureBytes, SignedValidatorRegistration};

use crate::keys::Keys;
use crate::plan::{OldCluster, Purpose};
use crate::{Failure, Plan, SignedObject};

/// The lock so far.
#[derive(Debug, Default)]
pub(super) struct LockDraft {
    /// The keys that sign the lock: existing ones, then new ones.
    keys: Vec<Keys>,
    kept: usize,
    /// What the new validators sign.
    messages: Vec<ActivationMessages>,
    deposits: Vec<Vec<GroupSignature>>,
    registrations: Vec<GroupSignature>,
    lock: Option<Lock>,
}

impl LockDraft {
    /// A draft with these new keys.
    pub(super) fn new(plan: &Plan, made: &[Keys]) -> Result<LockDraft, Failure> {
        let mut keys = plan.kept_keys();
        let kept = keys.len();
        keys.extend_from_slice(made);
        let made = if plan.is_reshare() { &[] } else { made };
        let messages = (kept..).zip(made);
        let messages = messages.map(|(position, keys)| {
            plan.new_definition().activation_messages(position, keys.group_key(), &plan.network)
        });
        let messages = messages.collect::<Result<_, _>>().map_err(Failure::without_culprit)?;
        Ok(LockDraft { keys, kept, messages, ..LockDraft::default() })
    }

    /// The keys that sign this object.
    pub(super) fn signers(&self, object: SignedObject) -> &[Keys] {
        if object == SignedObject::LockHash { &self.keys } else { &self.keys[self.kept..] }
    }

    /// The signing roots of this object, one for each key.
    pub(super) fn roots(&self, plan: &Plan, object: SignedObject) -> Vec<Root> {
        let network = &plan.network;
        match object {
            SignedObject::Deposits(amount) => {
                let message = |messages: &ActivationMessages| {
                    network.deposit_root(&messages.deposits[usize::from(amount)])
                };
                self.messages.iter().map(message).collect()
            }
            SignedObject::Registrations => self
                .messages
                .iter()
                .map(|messages| network.registration_root(&messages.registration))
                .collect(),
            SignedObject::LockHash => vec![self.hash(); self.keys.len()],
        }
    }

    /// The deposits that each new validator signs.
    pub(super) fn deposits(&self) -> impl Iterator<Item = SignedObject> + use<> {
        (0..self.messages.first().map_or(0, |messages| messages.deposits.len() as u8))
            .map(SignedObject::Deposits)
    }

    /// All that new validators sign. Registrations come last.
    pub(super) fn signed_messages(&self, plan: &Plan) -> Vec<(SignedObject, Vec<Root>)> {
        let messages = self.deposits().chain([SignedObject::Registrations]);
        messages.map(|object| (object, self.roots(plan, object))).collect()
    }

    /// Takes the signatures, in the order of [`signed_messages`](LockDraft::signed_messages).
    pub(super) fn take_signatures(&mut self, mut signatures: Vec<Vec<GroupSignature>>) {
        self.registrations = signatures.pop().unwrap_or_default();
        self.deposits = signatures;
    }

    /// Writes the lock without its signatures, and refuses one that a node's start would refuse. `seed` is for the batched checks.
    ///
    /// The new registrations were verified when they were combined, and the wallets' signatures before the ceremony.
    pub(super) fn write(&mut self, plan: &Plan, seed: [u8; 32]) -> Result<(), Failure> {
        let validators = match plan.purpose() {
            Purpose::NewCluster => self.new_validators(plan),
            Purpose::MoreValidators(old) => {
                old.lock.validators.iter().cloned().chain(self.new_validators(plan)).collect()
            }
            Purpose::Reshare(old) => self.reshared(old),
        };
        let lock =
            Lock::unsigned(plan.new_definition().clone(), validators).map_err(Failure::without_culprit)?;
        let checks = [Check::Hashes, Check::Threshold, Check::Shares];
        lock.verify_batched(&checks, &BatchContext { workers: &Sequential, seed })
            .map_err(Failure::without_culprit)?;
        self.lock = Some(lock);
        Ok(())
    }

    fn new_validators(&self, plan: &Plan) -> Vec<Validator> {
        let bytes = |signature: &GroupSignature| SignatureBytes(signature.to_bytes());
        let validator = |(position, keys): (usize, &Keys)| {
            let messages = &self.messages[position];
            let deposits = messages.deposits.iter().zip(&self.deposits);
            let deposits = deposits.map(|(message, signed)| message.sign(bytes(&signed[position]))).collect();
            let message = messages.registration;
            let signature = bytes(&self.registrations[position]);
            let registration = SignedValidatorRegistration { message, signature };
            let position = self.kept + position;
            plan.new_definition().validator(
                position,
                keys.group_key(),
                share_keys(keys),
                deposits,
                registration,
            )
        };
        self.keys[self.kept..].iter().enumerate().map(validator).collect()
    }

    /// Only the public keys of the shares change. The chain sees no difference.
    fn reshared(&self, old: &OldCluster) -> Vec<Validator> {
        let validators = old.lock.validators.iter().zip(&self.keys);
        validators.map(|(old, keys)| Validator { shares: share_keys(keys), ..old.clone() }).collect()
    }

    /// The hash that all shares and nodes sign; zero before the lock is written.
    pub(super) fn hash(&self) -> Root {
        self.lock.as_ref().map_or(Root::ZERO, |lock| lock.lock_hash)
    }

    pub(super) fn lock(&self) -> Option<&Lock> {
        self.lock.as_ref()
    }

    /// The lock, for its signatures.
    pub(super) fn lock_mut(&mut self) -> &mut Lock {
        self.lock.as_mut().expect("the lock is written before it is signed")
    }
}

fn share_keys(keys: &Keys) -> Vec<ShareKey> {
    keys.shares.iter().map(|share| ShareKey(PublicKeyBytes(share.to_bytes()))).collect()
}
