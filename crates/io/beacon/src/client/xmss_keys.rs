//! Finds validators by their BLS keys from Izar on, when the chain has forgotten those. All other code goes on naming a validator by that key.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use eth::{Bytes40, Fork, PublicKeyBytes, ValidatorIndex};

use super::Client;
use crate::api::Validator;

#[derive(Clone, Default)]
pub(crate) struct XmssKeys {
    /// The fork's start in Unix seconds, if it is scheduled.
    begins: Option<u64>,
    /// The cluster's leanXMSS keys, each with its validator.
    own: BTreeMap<Bytes40, PublicKeyBytes>,
    /// From earlier responses. Only an index finds a validator that has registered somebody else's key.
    indices: BTreeMap<PublicKeyBytes, ValidatorIndex>,
}

impl XmssKeys {
    /// Returns the ids to ask for, each with the BLS key that it stands for.
    pub(super) fn ids(&self, keys: &[PublicKeyBytes]) -> BTreeMap<String, PublicKeyBytes> {
        let other_id = |key: &PublicKeyBytes| {
            self.indices.get(key).map_or_else(|| key.unregistered().to_string(), ValidatorIndex::to_string)
        };
        let mut ids = BTreeMap::from_iter(keys.iter().map(|key| (other_id(key), *key)));

        let wanted = std::collections::BTreeSet::from_iter(keys);
        ids.extend(
            self.own.iter().filter(|(_, key)| wanted.contains(key)).map(|(own, key)| (own.to_string(), *key)),
        );
        ids
    }

    pub(super) fn learn(&mut self, validators: &[Validator]) {
        if self.begins.is_some() {
            self.indices.extend(validators.iter().map(|validator| (validator.pubkey, validator.index)));
        }
    }
}

/// Gives the validators of a state after Izar their BLS keys back. A key counts for more than an index.
pub(super) fn rename(validators: &mut [Validator], ids: &BTreeMap<String, PublicKeyBytes>) {
    validators.sort_by_cached_key(|validator| {
        validator.details.xmss_key.is_none_or(|key| !ids.contains_key(&key.to_string()))
    });
    for validator in validators {
        let Some(key) = validator.details.xmss_key else { continue };
        if let Some(bls) = ids.get(&key.to_string()).or_else(|| ids.get(&validator.index.to_string())) {
            validator.pubkey = *bls;
        }
    }
}

impl Client {
    /// Sets the cluster's leanXMSS keys, each with its validator's BLS key.
    pub fn set_xmss_keys(&self, keys: impl IntoIterator<Item = (Bytes40, PublicKeyBytes)>) {
        self.inner.xmss_keys.lock().own = keys.into_iter().collect();
    }

    /// Takes the date of Izar from the chain's configuration.
    pub fn expect_izar(&self, spec: &eth::Spec) {
        self.inner.xmss_keys.lock().begins =
            spec.fork_epoch(Fork::Izar).map(|epoch| spec.unix_time_of(epoch));
    }

    /// Whether Izar has begun by this machine's clock.
    pub(super) fn is_after_bls(&self) -> bool {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        self.inner.xmss_keys.lock().begins.is_some_and(|begins| begins <= now)
    }
}
