//! A keyring that its owner can fill and look at, and that signs only behind a [`CustodyHandle`](crate::CustodyHandle).

use std::sync::Arc;

use cluster::{GroupKey, ShareKey};
use eth::PublicKeyBytes;

use crate::{Error, Keyring, KeystoreDirectory};

/// A node's key shares in memory.
#[derive(Debug)]
pub struct NodeKeyring(Arc<Keyring>);

impl NodeKeyring {
    /// One without secrets. `validators` pairs each validator with the public key of this node's share.
    pub fn new(validators: &[(GroupKey, ShareKey)]) -> NodeKeyring {
        NodeKeyring(Arc::new(Keyring::new(validators)))
    }

    /// The validator to whose share this public key belongs.
    ///
    /// # Errors
    /// It is no share of this node ([`Error::UnknownShare`]), or a validator's whole key ([`Error::WholeKey`]).
    pub fn validator_of(&self, share: &PublicKeyBytes) -> Result<GroupKey, Error> {
        self.0.validator_of(share)
    }

    /// Decrypts the keystores on so many threads, and tells `added` the outcome of each.
    pub fn fill(
        &self,
        keystores: &KeystoreDirectory,
        threads: usize,
        added: impl Fn(Result<GroupKey, Error>) + Sync,
    ) {
        keystores.decrypt_into(&self.0, threads, added);
    }

    /// Validators of which there is no share.
    pub fn missing(&self) -> Vec<GroupKey> {
        self.0.missing()
    }

    pub(crate) fn shared(&self) -> Arc<Keyring> {
        Arc::clone(&self.0)
    }
}
