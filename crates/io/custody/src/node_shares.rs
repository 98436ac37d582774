//! An opaque container that moves a node's key shares between keystores, ceremonies and encrypted backups (*share bundles*). Other crates
//! can pass the container on, but cannot read the shares.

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

use crate::{Error, Passphrase, Protection, write_directory_unless_stopped};

const SHARE_BYTES: usize = 32;

/// One node's key shares of all validators, in the lock's order. The list is empty for a node that is joining a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeShares(Vec<SecretKey>);

impl From<Vec<SecretKey>> for NodeShares {
    fn from(shares: Vec<SecretKey>) -> NodeShares {
        NodeShares(shares)
    }
}

/// The secret recovery key in a backup. It decrypts *share bundles*, which are encrypted copies of the node's newer key shares. The field
/// is `None` if the key's file is damaged.
pub struct RecoverySecret(Option<Identity>);

impl RecoverySecret {
    /// Generates a *recovery key* pair for a backup. Returns the public key, and the secret key as the bytes of a file to put in the
    /// backup.
    ///
    /// The node may get new key shares after the backup is made. Peers store copies of those shares, encrypted to the public key. A node
    /// that is restored from the backup can then decrypt the copies with the secret key.
    pub fn new_recovery_key() -> (String, Zeroizing<Vec<u8>>) {
        let identity = Identity::generate();
        (identity.to_public().to_string(), identity.to_string().expose_secret().as_bytes().to_vec().into())
    }

    /// Parses the file that holds a backup's secret recovery key, which decrypts copies of the node's newer key shares. If the content is
    /// damaged, the result holds no key, and so decrypts nothing.
    pub fn parse(content: &[u8]) -> RecoverySecret {
        RecoverySecret(std::str::from_utf8(content).ok().and_then(|text| text.trim().parse().ok()))
    }

    /// Reads a recovery key from its secret file.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read(path: &Path) -> Result<RecoverySecret, Error> {
        Ok(RecoverySecret::parse(Passphrase::read(path)?.expose().as_bytes()))
    }
}

impl NodeShares {
    /// Returns the public keys of the shares.
    pub fn public_keys(&self) -> impl Iterator<Item = PublicKeyBytes> {
        self.0.iter().map(|share| PublicKeyBytes(share.public_key().to_bytes()))
    }

    /// Adds the shares of `other` after these.
    pub fn append(&mut self, mut other: NodeShares) {
        self.0.append(&mut other.0);
    }

    /// Takes out the first `count` shares, or returns `None` if there are fewer.
    pub fn take_first(&mut self, count: usize) -> Option<NodeShares> {
        (count <= self.0.len()).then(|| NodeShares(self.0.drain(..count).collect()))
    }

    /// Writes one keystore per share into `directory`.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write_keystores(
        &self,
        directory: &Path,
        protection: Protection,
        passphrase: Option<&Passphrase>,
    ) -> Result<(), Error> {
        write_directory_unless_stopped(directory, &self.0, protection, passphrase, &AtomicBool::new(false))
            .map(drop)
    }

    /// Plans a ceremony that changes the running cluster of `lock`. The shares move into the plan, which does not expose them.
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

    /// Encrypts the key shares for backup, so that the secret key of any public key in `recipients` can decrypt them. `appendix` is extra
    /// JSON data, such as the peers' addresses, that is encrypted along with them. Returns `None` if no recipient is valid.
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

    /// Decrypts `sealed`, the output of [`NodeShares::seal_for`], with `secret`. The plaintext must be `share_count` key shares followed by
    /// a JSON value. Returns the shares and that value, or `None` if decryption or parsing fails.
    ///
    /// If `share_count` is too low, the remaining key shares are read as the start of the JSON. That makes it invalid, so the call fails
    /// and never exposes those shares.
    pub fn unseal<T: serde::de::DeserializeOwned>(
        sealed: &[u8],
        secret: &RecoverySecret,
        share_count: usize,
    ) -> Option<(NodeShares, T)> {
        let decryptor = age::Decryptor::new_buffered(sealed).ok()?;
        let mut plain = Zeroizing::new(Vec::with_capacity(sealed.len()));
        let identity = secret.0.as_ref()?;
        let mut reader = decryptor.decrypt(std::iter::once(identity as _)).ok()?;
        reader.read_to_end(&mut plain).ok()?;
        let (share_bytes, appendix) = plain.split_at_checked(share_count.checked_mul(SHARE_BYTES)?)?;
        let (encoded_shares, _) = share_bytes.as_chunks();
        let decoded_shares = encoded_shares.iter().map(|bytes| SecretKey::from_bytes(bytes).ok());
        let shares = NodeShares(decoded_shares.collect::<Option<_>>()?);
        Some((shares, serde_json::from_slice(appendix).ok()?))
    }
}
