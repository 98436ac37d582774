//! A keyring with no signing methods, so that all signing has to go through a [`CustodyHandle`](crate::CustodyHandle) and its slashing
//! checks. Code that holds the keyring can only load key shares into it, and look up which ones it has.

use std::sync::Arc;

use cluster::{GroupKey, ShareKey};
use eth::PublicKeyBytes;

use crate::{Error, Keyring, KeystoreDirectory};

/// A node's decrypted key shares, behind a wrapper that has no signing methods. So code that holds it cannot bypass slashing protection.
#[derive(Debug)]
pub struct NodeKeyring(Arc<Keyring>);

impl NodeKeyring {
    /// Creates an empty keyring. `validators` pairs each validator with the public key of this node's share.
    pub fn new(validators: &[(GroupKey, ShareKey)]) -> NodeKeyring {
        NodeKeyring(Arc::new(Keyring::new(validators)))
    }

    /// Returns the validator whose key share has this public key.
    ///
    /// # Errors
    /// The key is not a share of this node ([`Error::UnknownShare`]), or is a validator's own public key rather than a share's
    /// ([`Error::WholeKey`]).
    pub fn validator_of(&self, share: &PublicKeyBytes) -> Result<GroupKey, Error> {
        self.0.validator_of(share)
    }

    /// Decrypts the keystores into this keyring on up to `threads` threads. Calls `added` with each keystore's result.
    pub fn fill(
        &self,
        keystores: &KeystoreDirectory,
        threads: usize,
        added: impl Fn(Result<GroupKey, Error>) + Sync,
    ) {
        keystores.decrypt_into(&self.0, threads, added);
    }

    /// Returns the validators that this keyring was created for, but whose key shares have not been loaded into it yet.
    pub fn missing(&self) -> Vec<GroupKey> {
        self.0.missing()
    }

    pub(crate) fn shared(&self) -> Arc<Keyring> {
        Arc::clone(&self.0)
    }
}
