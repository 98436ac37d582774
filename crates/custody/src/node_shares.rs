//! A node's key shares on their way between keystores, a ceremony and a parcel. Other crates pass them on, and cannot read them.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::atomic::AtomicBool;

use age::pq::{Identity, Recipient};
use age::secrecy::ExposeSecret;
use bls::SecretKey;
use cluster::{Lock, Network, NodeKey};
use dkg::{Change, ChangeError, Compatibility, Plan, RunningCluster};
use eth::PublicKeyBytes;
use zeroize::Zeroizing;

use crate::{Error, Passphrase, Protection, write_directory_unless};

const SHARE_BYTES: usize = 32;

/// One node's shares of all validators, in the lock's order. A newcomer has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeShares(Vec<SecretKey>);

impl From<Vec<SecretKey>> for NodeShares {
    fn from(shares: Vec<SecretKey>) -> NodeShares {
        NodeShares(shares)
    }
}

/// The secret of a backup that opens the parcels which were sealed for it.
pub struct RecoverySecret(Option<Identity>);

impl RecoverySecret {
    /// A new one: its public key, and the content of its file.
    pub fn new_recovery_key() -> (String, Zeroizing<Vec<u8>>) {
        let identity = Identity::generate();
        (identity.to_public().to_string(), identity.to_string().expose_secret().as_bytes().to_vec().into())
    }

    /// The secret in a file with this content. A damaged one opens nothing.
    pub fn parse(content: &[u8]) -> RecoverySecret {
        RecoverySecret(std::str::from_utf8(content).ok().and_then(|text| text.trim().parse().ok()))
    }

    /// Reads its file.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(path: &Path) -> Result<RecoverySecret, Error> {
        Ok(RecoverySecret::parse(Passphrase::read(path)?.expose().as_bytes()))
    }
}

impl NodeShares {
    /// Their public keys.
    pub fn public_keys(&self) -> impl Iterator<Item = PublicKeyBytes> {
        self.0.iter().map(|share| PublicKeyBytes(share.public_key().to_bytes()))
    }

    /// Writes a keystore for each into the directory.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write_keystores(
        &self,
        directory: &Path,
        protection: Protection,
        passphrase: Option<&Passphrase>,
    ) -> Result<(), Error> {
        write_directory_unless(directory, &self.0, protection, passphrase, &AtomicBool::new(false)).map(drop)
    }

    /// The plan of a ceremony that changes the running cluster of this lock. The plan keeps the shares to itself.
    ///
    /// # Errors
    /// The change is impossible, or this node does not take part in it.
    pub fn plan_change(
        self,
        (lock, network, key): (Lock, Network, NodeKey),
        change: Change,
        compatibility: Compatibility,
    ) -> Result<Plan, ChangeError> {
        Plan::change(RunningCluster { lock, shares: self.0, network, key }, change, compatibility)
    }

    /// Encrypts the shares and an appendix for the public keys of recovery secrets. `None` if none of these is valid.
    pub fn seal_for(&self, recipients: &[&str], appendix: &[u8]) -> Option<Vec<u8>> {
        let encrypt = || {
            let parsed: Vec<Recipient> = recipients.iter().flat_map(|text| text.parse()).collect();
            let encryptor = age::Encryptor::with_recipients(parsed.iter().map(|recipient| recipient as _));
            let mut writer = encryptor.map_err(io::Error::other)?.wrap_output(Vec::new())?;
            self.0.iter().try_for_each(|share| writer.write_all(share.to_bytes().as_slice()))?;
            writer.write_all(appendix)?;
            writer.finish()
        };
        encrypt().ok()
    }

    /// The shares of so many validators that were sealed for this secret, and the appendix as JSON. A wrong number must not hand out
    /// shares as a part of the appendix, which is why that is parsed here.
    pub fn unseal<T: serde::de::DeserializeOwned>(
        sealed: &[u8],
        secret: &RecoverySecret,
        validators: usize,
    ) -> Option<(NodeShares, T)> {
        let decryptor = age::Decryptor::new_buffered(sealed).ok()?;
        let mut plain = Zeroizing::new(Vec::with_capacity(sealed.len()));
        decryptor.decrypt(std::iter::once(secret.0.as_ref()? as _)).ok()?.read_to_end(&mut plain).ok()?;
        let (shares, appendix) = plain.split_at_checked(validators.checked_mul(SHARE_BYTES)?)?;
        let shares = shares.as_chunks().0.iter().map(|bytes| SecretKey::from_bytes(bytes).ok());
        Some((NodeShares(shares.collect::<Option<_>>()?), serde_json::from_slice(appendix).ok()?))
    }
}
