//! Caches the results of key derivations, so that keystores with the same salt and password need only one derivation.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::KeystoreFault;
use super::derivation::{Kdf, Key, normalized};
use super::passphrase::Passphrase;

/// The cache key for a keystore's derived decryption key: a hash of the KDF parameters and the password. The hash would allow cheap guesses
/// of the password, so it must never reach a file.
pub(super) type DerivationId = [u8; 32];

/// The result of deriving a keystore's decryption key from its password. The cell is empty until the derivation has finished.
type Derivation = Arc<OnceLock<Result<Key, KeystoreFault>>>;

/// The decryption keys of a directory's keystores.
#[derive(Default)]
pub(super) struct DerivedKeys(Mutex<BTreeMap<DerivationId, Derivation>>);

impl DerivedKeys {
    /// Returns the decryption key, and derives it if it is not known. A second thread that needs the same key waits for the first.
    pub(super) fn derive(&self, kdf: &Kdf, password: &Passphrase) -> Result<Key, KeystoreFault> {
        let derivation = Arc::clone(self.0.lock().entry(derivation_id(kdf, password)).or_default());
        derivation.get_or_init(|| kdf.derive(&normalized(password.expose()))).clone()
    }

    /// Returns the decryption key for `kdf` and `password` if it has already been derived, or loaded from the cache file. Never runs the
    /// key derivation function.
    pub(super) fn known(&self, kdf: &Kdf, password: &Passphrase) -> Option<Key> {
        self.0.lock().get(&derivation_id(kdf, password))?.get()?.clone().ok()
    }

    /// Stores `key` as the result of running `kdf` on `password`, so that it need not be derived again. Used for keys that are loaded from
    /// the key cache file.
    pub(super) fn insert(&self, kdf: &Kdf, password: &Passphrase, key: Key) {
        self.0.lock().insert(derivation_id(kdf, password), Arc::new(OnceLock::from(Ok(key))));
    }
}

pub(super) fn derivation_id(kdf: &Kdf, password: &Passphrase) -> DerivationId {
    Sha256::new().chain_update(kdf.hash()).chain_update(normalized(password.expose())).finalize().into()
}
