//! Everything that signs for this node's validators, each of which has one signer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use cluster::GroupKey;
use eth::{SignatureBytes, ValidatorIndex};
use futures::future::{BoxFuture, join_all};
use parking_lot::RwLock;

use crate::{Signer, SignerError, SigningOrder};

/// What signs for a validator of which no signer has a share.
pub const VALIDATOR_CLIENT: &str = "the validator client";

/// The signers of a node, in order of preference.
pub struct Signers {
    signers: Vec<Arc<dyn Signer>>,
    /// Which of them signs for a validator.
    assigned: RwLock<BTreeMap<GroupKey, usize>>,
    /// Which of them last had a validator's key share, also if it has lost it.
    last: RwLock<BTreeMap<GroupKey, usize>>,
    /// The validators on the chain.
    validators: RwLock<BTreeMap<ValidatorIndex, GroupKey>>,
}

impl Signers {
    /// Takes the signers in order of preference, and assigns the validators to them.
    pub fn new(signers: Vec<Arc<dyn Signer>>) -> Signers {
        let signers = Signers {
            signers,
            assigned: RwLock::default(),
            last: RwLock::default(),
            validators: RwLock::default(),
        };
        signers.assign();
        signers
    }

    /// Assigns each validator to the first signer that has its key share. To be called when a signer has other shares than
    /// before.
    pub fn assign(&self) {
        // Held throughout, so that an older assignment of another thread cannot replace this one.
        let mut last = self.last.write();
        let mut assigned = BTreeMap::new();
        for (position, signer) in self.signers.iter().enumerate() {
            for key in signer.validators() {
                let first = *assigned.entry(key).or_insert(position);
                if first != position {
                    tracing::error!(
                        topic = "sign", %key, used = self.signers[first].name(), refused = signer.name(),
                        "two signers have the key share of this validator: remove it from one"
                    );
                }
            }
        }
        last.extend(&assigned);
        *self.assigned.write() = assigned;
    }

    /// Sets the validators on the chain.
    pub fn set_validators(&self, validators: BTreeMap<ValidatorIndex, GroupKey>) {
        *self.validators.write() = validators;
    }

    /// Whether one of them signs for the validator.
    pub fn sign_for(&self, validator: ValidatorIndex) -> bool {
        let validators = self.validators.read();
        let assigned = self.assigned.read();
        validators.get(&validator).is_some_and(|key| assigned.contains_key(key))
    }

    /// What should sign for a validator, for operators. If no signer ever had its key share, any of them may be meant to.
    pub fn name_for(&self, key: &GroupKey) -> String {
        if let Some(position) = self.last.read().get(key) {
            return self.signers[*position].name();
        }
        let names = self.signers.iter().map(|signer| signer.name());
        names.chain([VALIDATOR_CLIENT.to_owned()]).collect::<Vec<_>>().join(" or ")
    }
}

impl Signer for Signers {
    fn name(&self) -> String {
        let names: Vec<String> = self.signers.iter().map(|signer| signer.name()).collect();
        names.join(" and ")
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.assigned.read().keys().copied().collect()
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
        let missing = |key: &GroupKey| Err(SignerError::NoShare { key: *key });
        let mut results: Vec<_> = order.messages().iter().map(|message| missing(&message.key)).collect();
        let parts = {
            let assigned = self.assigned.read();
            order.split(|key| assigned.get(key).copied())
        };
        Box::pin(async move {
            let parts =
                parts.into_iter().filter_map(|(signer, part)| Some((self.signers.get(signer?)?, part)));
            let signed = join_all(parts.map(|(signer, (places, order))| async move {
                places.into_iter().zip(signer.sign(order).await)
            }));
            for (place, signature) in signed.await.into_iter().flatten() {
                results[place] = signature;
            }
            results
        })
    }
}

impl fmt::Debug for Signers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.signers).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// Lists what it is told to.
    #[derive(Debug, Default)]
    struct Listing(Mutex<BTreeSet<GroupKey>>);

    impl Signer for Listing {
        fn name(&self) -> String {
            "the remote signer".to_owned()
        }

        fn validators(&self) -> BTreeSet<GroupKey> {
            self.0.lock().expect("no panic").clone()
        }

        fn sign(&self, _: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
            Box::pin(std::future::pending())
        }
    }

    #[test]
    fn a_signer_that_is_away_or_has_lost_a_key_share_is_named() {
        let (key, signer) = (GroupKey(eth::PublicKeyBytes([1; 48])), Arc::new(Listing::default()));
        let signers = Signers::new(vec![Arc::<Listing>::clone(&signer)]);
        assert_eq!(signers.name_for(&key), "the remote signer or the validator client");
        for listed in [BTreeSet::from([key]), BTreeSet::new()] {
            signer.0.lock().expect("no panic").clone_from(&listed);
            signers.assign();
            assert_eq!((signers.validators(), signers.name_for(&key)), (listed, signer.name()));
        }
    }
}
