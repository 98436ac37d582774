//! The cluster lock under construction. It first collects the signed deposits and registrations, and then the signatures of the lock
//! itself.

use std::collections::BTreeSet;

use bls::GroupSignature;
use cluster::{ActivationMessages, BatchContext, Check, Lock, Sequential, ShareKey, Validator};
use eth::{PublicKeyBytes, Root, SignatureBytes, SignedValidatorRegistration};

use crate::keys::Keys;
use crate::plan::{OldCluster, Purpose};
use crate::{Failure, Plan, SignedObject};

/// The parts of the new cluster lock that exist so far.
#[derive(Debug, Default)]
pub(super) struct LockDraft {
    /// The keys of all validators in the lock: first the existing validators, then the new validators.
    keys: Vec<Keys>,
    /// The number of existing validators whose keys this ceremony leaves unchanged. They come first in `keys`.
    existing_count: usize,
    messages: Vec<ActivationMessages>,
    deposits: Vec<Vec<GroupSignature>>,
    registrations: Vec<GroupSignature>,
    lock: Option<Lock>,
}

impl LockDraft {
    /// Creates a draft of the cluster lock. The existing keys that stay unchanged come first, then the ceremony's `new_keys`.
    pub(super) fn new(plan: &Plan, new_keys: &[Keys]) -> Result<LockDraft, Failure> {
        let mut keys = plan.kept_keys();
        let existing_count = keys.len();
        keys.extend_from_slice(new_keys);
        let mut messages = Vec::new();
        // Only new validators need a deposit and a registration (their activation messages). Reshared validators keep theirs.
        if !plan.is_reshare() {
            for (position, validator) in (existing_count..).zip(new_keys) {
                let activation =
                    plan.new_definition().activation_messages(position, validator.group_key(), &plan.network);
                let mut activation = activation.map_err(Failure::without_culprit)?;
                if let Some(import) = plan.import() {
                    activation.registration.timestamp = import.registered_at.max(plan.network.genesis_time);
                }
                messages.push(activation);
            }
        }
        Ok(LockDraft { keys, existing_count, messages, ..LockDraft::default() })
    }

    /// Returns the keys of each validator in the new cluster lock: its public key, the public keys of all its shares, and this node's
    /// secret share.
    pub(super) fn all_keys(&self) -> &[Keys] {
        &self.keys
    }

    /// Returns the keys that sign `object`. All validators sign the lock hash, but only new validators sign deposits and registrations.
    pub(super) fn signers(&self, object: SignedObject) -> &[Keys] {
        if object == SignedObject::LockHash { &self.keys } else { &self.keys[self.existing_count..] }
    }

    /// Returns each validator's signing root for `object`, in the order of the validators in the new cluster lock. If `object` is the
    /// lock's hash, the list covers all validators. For deposits and builder registrations, it covers only the new validators.
    pub(super) fn roots(&self, plan: &Plan, object: SignedObject) -> Vec<Root> {
        let network = &plan.network;
        match object {
            SignedObject::Deposits(amount_index) => {
                let deposit_root = |messages: &ActivationMessages| {
                    network.deposit_root(&messages.deposits[usize::from(amount_index)])
                };
                self.messages.iter().map(deposit_root).collect()
            }
            SignedObject::Registrations => self
                .messages
                .iter()
                .map(|messages| network.registration_root(&messages.registration))
                .collect(),
            SignedObject::LockHash => vec![self.hash(); self.keys.len()],
        }
    }

    /// Returns the batches of deposit messages to sign: one `SignedObject::Deposits` for each deposit amount, covering all new validators.
    /// Empty if there are no new validators.
    pub(super) fn deposits(&self) -> impl Iterator<Item = SignedObject> + use<> {
        // `messages` has one entry per validator. Every new validator has one deposit for each amount, so count the first validator's
        // deposits.
        let amount_count = self.messages.first().map_or(0, |first| first.deposits.len() as u8);
        (0..amount_count).map(SignedObject::Deposits)
    }

    /// Returns what the new validators must sign, with the signing roots. There is one batch of deposits for each of the cluster's deposit
    /// amounts, such as 1 ETH and 32 ETH, followed by the builder registrations.
    pub(super) fn objects_with_roots(&self, plan: &Plan) -> Vec<(SignedObject, Vec<Root>)> {
        let objects = self.deposits().chain([SignedObject::Registrations]);
        objects.map(|object| (object, self.roots(plan, object))).collect()
    }

    /// Stores the new validators' signatures of their deposits and builder registrations, which must be in the order of
    /// [`objects_with_roots`](LockDraft::objects_with_roots).
    pub(super) fn take_signatures(&mut self, mut signatures: Vec<Vec<GroupSignature>>) {
        // The last list is for the registrations. Each earlier list is for one deposit amount.
        self.registrations = signatures.pop().unwrap_or_default();
        self.deposits = signatures;
    }

    /// Builds the unsigned cluster lock, and checks it as a starting node would. `seed` provides the randomness for batch verification.
    ///
    /// Two checks are not repeated here. The new builder registrations were verified when their partial signatures were combined. The
    /// operators' wallet signatures of the cluster definition were verified before the key ceremony.
    pub(super) fn build_lock(&mut self, plan: &Plan, seed: [u8; 32]) -> Result<(), Failure> {
        let validators = match plan.purpose() {
            Purpose::NewCluster => self.new_validators(plan),
            Purpose::MoreValidators(old) => {
                old.lock.validators.iter().cloned().chain(self.new_validators(plan)).collect()
            }
            Purpose::FewerValidators(old) => self.staying(old),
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
        let to_bytes = |signature: &GroupSignature| SignatureBytes(signature.to_bytes());
        let mut validators = Vec::new();
        for (new_index, keys) in self.keys[self.existing_count..].iter().enumerate() {
            let messages = &self.messages[new_index];
            let mut deposits = Vec::new();
            for (message, signatures) in messages.deposits.iter().zip(&self.deposits) {
                deposits.push(message.sign(to_bytes(&signatures[new_index])));
            }
            let signature = to_bytes(&self.registrations[new_index]);
            let registration = SignedValidatorRegistration { message: messages.registration, signature };
            let position = self.existing_count + new_index;
            validators.push(plan.new_definition().validator(
                position,
                keys.group_key(),
                share_keys(keys),
                deposits,
                registration,
            ));
        }
        validators
    }

    /// Returns the old lock's entries for the validators that a removal leaves in the cluster.
    fn staying(&self, old: &OldCluster) -> Vec<Validator> {
        let keys: BTreeSet<_> = self.keys.iter().map(Keys::group_key).collect();
        old.lock.validators.iter().filter(|validator| keys.contains(&validator.group_key)).cloned().collect()
    }

    /// Returns the old lock's validators with their new public key shares. The validators' own public keys do not change.
    fn reshared(&self, old: &OldCluster) -> Vec<Validator> {
        let validators = old.lock.validators.iter().zip(&self.keys);
        validators
            .map(|(validator, keys)| Validator { shares: share_keys(keys), ..validator.clone() })
            .collect()
    }

    /// Returns the lock hash, which all key shares and all nodes sign. The hash is zero until the lock is built.
    pub(super) fn hash(&self) -> Root {
        self.lock.as_ref().map_or(Root::ZERO, |lock| lock.lock_hash)
    }

    pub(super) fn lock(&self) -> Option<&Lock> {
        self.lock.as_ref()
    }

    /// Returns the lock so that signatures can be added. Panics if the lock has not been built yet.
    pub(super) fn lock_mut(&mut self) -> &mut Lock {
        self.lock.as_mut().expect("the lock is written before it is signed")
    }
}

fn share_keys(keys: &Keys) -> Vec<ShareKey> {
    keys.shares.iter().map(|share| ShareKey(PublicKeyBytes(share.to_bytes()))).collect()
}
