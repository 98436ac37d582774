//! An opaque container that carries existing validator keys from their keystores to the ceremony that splits them.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use bls::SecretKey;
use cluster::GroupKey;
use dkg::Plan;
use eth::PublicKeyBytes;

use crate::{
    Error, LoadedKeystore, Passphrase, Protection, load_directory_with, write_directory_unless_stopped,
};

/// The full keys of validators that the operator imports into a running cluster.
#[derive(Debug)]
pub struct FullKeys(Vec<SecretKey>);

impl From<Vec<LoadedKeystore>> for FullKeys {
    fn from(keystores: Vec<LoadedKeystore>) -> FullKeys {
        FullKeys(keystores.into_iter().map(|keystore| keystore.secret).collect())
    }
}

impl FullKeys {
    /// Decrypts the keystores in `directory`.
    ///
    /// # Errors
    /// A keystore cannot be read or decrypted.
    pub fn read(directory: &Path, passphrase: Option<&Passphrase>) -> Result<FullKeys, Error> {
        load_directory_with(directory, passphrase).map(FullKeys::from)
    }

    /// Returns the validators' public keys.
    pub fn validators(&self) -> impl Iterator<Item = GroupKey> {
        self.0.iter().map(|key| GroupKey(PublicKeyBytes(key.public_key().to_bytes())))
    }

    /// Writes one keystore per key into `directory`. Without a passphrase, each gets a password file.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write(&self, directory: &Path, passphrase: Option<&Passphrase>) -> Result<(), Error> {
        write_directory_unless_stopped(
            directory,
            &self.0,
            Protection::Pbkdf2,
            passphrase,
            &AtomicBool::new(false),
        )
        .map(drop)
    }

    /// Moves the keys into the plan of an import, which does not expose them.
    pub fn deal_in(self, plan: Plan) -> Plan {
        plan.with_full_keys(self.0)
    }
}
