//! Matches keystores with a cluster lock, to find the validator and the node of each key share.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bls::{SecretKey, ShareIndex};
use cluster::{GroupKey, Lock, ShareKey};
use eth::PublicKeyBytes;
use parking_lot::Mutex;

use crate::{Error, Keyring, KeystoreDirectory, LoadedKeystore, NodeShares, Passphrase};

/// A directory with keystores of key shares.
#[derive(Clone, Copy, Debug)]
pub struct ShareDirectory<'a> {
    /// The path of the directory that is searched for keystores.
    pub path: &'a Path,
    /// The passphrase for the keystores that have no password of their own.
    pub passphrase: Option<&'a Passphrase>,
    /// The path of the key cache, a file of the keystores' decryption keys that speeds up opening them. It is only read here, never
    /// written.
    pub key_cache: Option<&'a Path>,
}

/// A decrypted key share, with its validator and its share index.
#[derive(Debug)]
pub struct SecretShare {
    /// The public key of the validator that this share belongs to.
    pub validator: GroupKey,
    /// The share's number.
    pub index: ShareIndex,
    /// The key share's decrypted BLS secret key.
    pub secret: SecretKey,
}

impl ShareDirectory<'_> {
    /// Decrypts all keystores, and returns the secret key shares whose public keys are in `lock`. Use this when an operation needs the
    /// secrets themselves, not just signatures.
    ///
    /// The result may lack some validators' shares. A keystore whose key is not in `lock` is normally ignored.
    ///
    /// # Errors
    /// - A keystore cannot be opened.
    /// - One of the validators has no share, and one of the keystores is not in `lock`. Together, these two facts suggest that the
    ///   keystores belong to another lock.
    pub fn secret_shares(self, lock: &Lock) -> Result<Vec<SecretShare>, Error> {
        let owners = index_share_keys(lock);
        let found = KeystoreDirectory::read_strictly(self.path, self.passphrase)?;
        if let Some(path) = self.key_cache {
            found.load_key_cache(path);
        }
        let loaded = found.decrypt_all(|| {})?;
        let mut unlisted_keystore_errors = Vec::new();
        let mut shares = Vec::new();
        for keystore in loaded {
            match share_of(keystore, &owners, lock) {
                Ok(share) => shares.push(share),
                Err(error) => unlisted_keystore_errors.push(error),
            }
        }
        let validators: BTreeSet<GroupKey> = shares.iter().map(|share| share.validator).collect();
        // A keystore that the lock does not list is normally ignored. But if a key share is missing, that keystore is the likely cause. So
        // return its error.
        if let Some(error) = unlisted_keystore_errors.into_iter().next()
            && validators.len() < lock.validators.len()
        {
            return Err(error);
        }
        Ok(shares)
    }

    /// Returns one node's shares of all validators, in the lock's order. `share_number` is that node's share index. Shares are matched by
    /// public key, not by file name.
    ///
    /// # Errors
    /// Fails like [`ShareDirectory::secret_shares`], and also if a share is missing.
    pub fn shares_of_node(self, lock: &Lock, share_number: ShareIndex) -> Result<NodeShares, Error> {
        let with_number = self.secret_shares(lock)?.into_iter().filter(|share| share.index == share_number);
        let mut held: BTreeMap<_, _> = with_number.map(|share| (share.validator, share.secret)).collect();
        let keys = lock.validators.iter().map(|validator| validator.group_key);
        let in_lock_order = keys.map(|key| held.remove(&key).ok_or(Error::ShareLacks { key }));
        let shares = in_lock_order.collect::<Result<Vec<_>, _>>()?;
        Ok(NodeShares::from(shares))
    }

    /// Returns the shares of those `wanted` validators that the directory has, and how many they are.
    ///
    /// # Errors
    /// As [`ShareDirectory::secret_shares`].
    pub fn shares_among(
        self,
        lock: &Lock,
        wanted: impl Fn(&GroupKey) -> bool,
    ) -> Result<(NodeShares, usize), Error> {
        let held = self.secret_shares(lock)?.into_iter().filter(|share| wanted(&share.validator));
        let shares = Vec::from_iter(held.map(|share| share.secret));

        let count = shares.len();
        Ok((shares.into(), count))
    }

    /// Checks that every validator's key share with this `share_number` is present and can be decrypted.
    ///
    /// # Errors
    /// As [`ShareDirectory::shares_of_node`].
    pub fn require_all_of(self, lock: &Lock, share_number: ShareIndex) -> Result<(), Error> {
        self.shares_of_node(lock, share_number).map(drop)
    }

    /// Decrypts the keystores of the `wanted` validators into one keyring per share number. Adds a description of each unusable keystore to
    /// `problems`.
    ///
    /// # Errors
    /// The directory contains a validator's whole key.
    pub fn keyrings(
        self,
        lock: &Lock,
        wanted: &BTreeSet<GroupKey>,
        problems: &mut Vec<String>,
    ) -> Result<BTreeMap<ShareIndex, Keyring>, Error> {
        let mut keyrings = BTreeMap::new();
        let (mut found, mut unusable_files) = match KeystoreDirectory::read(self.path, self.passphrase) {
            Ok(read) => read,
            Err(error) => {
                problems.push(error.to_string());
                return Ok(keyrings);
            }
        };
        let owners = index_share_keys(lock);
        // A keystore may declare its public key. If that key is not a key share in the lock, the keystore is unusable.
        for (path, declared) in found.declared() {
            if let Some(key) = declared
                && !owners.contains_key(&key)
            {
                unusable_files.push(not_a_share_error(path.to_owned(), key, lock));
            }
        }
        if let Some(path) = self.key_cache {
            found.load_key_cache(path);
        }
        // Decrypt only the keystores that may hold a share of a wanted validator.
        found.retain(|key| owners.get(key).is_some_and(|(validator, _)| wanted.contains(validator)));
        let results = Mutex::new(Vec::new());
        found.decrypt_each(std::thread::available_parallelism().map_or(1, usize::from), |loaded| {
            let share = loaded.and_then(|loaded| share_of(loaded, &owners, lock));
            results.lock().push(share);
        });
        let decrypted = results.into_inner().into_iter();
        let unusable = unusable_files.into_iter().map(Err);
        for result in decrypted.chain(unusable) {
            match result {
                Ok(SecretShare { index, secret, .. }) => {
                    let keyring =
                        keyrings.entry(index).or_insert_with(|| Keyring::new(&share_keys(lock, index)));
                    keyring.add(secret)?;
                }
                Err(error) if is_whole_key_error(&error) => return Err(error),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Ok(keyrings)
    }
}

/// Returns a pair for each validator of the lock: the validator's public key, and the public key of the share with this `index`.
pub fn share_keys(lock: &Lock, index: ShareIndex) -> Vec<(GroupKey, ShareKey)> {
    let of_node = |validator: &cluster::Validator| {
        Some((validator.group_key, *validator.shares.get(usize::from(index.number()) - 1)?))
    };
    lock.validators.iter().filter_map(of_node).collect()
}

/// Maps each public key share of a lock to its validator and its share number.
type ShareOwners = BTreeMap<PublicKeyBytes, (GroupKey, ShareIndex)>;

/// Maps each public key share of the lock to its validator and its share number.
fn index_share_keys(lock: &Lock) -> ShareOwners {
    let mut owners = ShareOwners::new();
    for validator in &lock.validators {
        let share_numbers = (1..=u8::MAX).filter_map(ShareIndex::new);
        for (share, number) in validator.shares.iter().zip(share_numbers) {
            owners.insert(share.0, (validator.group_key, number));
        }
    }
    owners
}

fn share_of(
    LoadedKeystore { path, secret, public_key: key }: LoadedKeystore,
    owners: &ShareOwners,
    lock: &Lock,
) -> Result<SecretShare, Error> {
    let (validator, index) = *owners.get(&key).ok_or_else(|| not_a_share_error(path, key, lock))?;
    Ok(SecretShare { validator, index, secret })
}

/// Whether the error says that a keystore holds a validator's whole key instead of a share.
fn is_whole_key_error(error: &Error) -> bool {
    matches!(error, Error::InFile { why, .. } if matches!(**why, Error::WholeKey { .. }))
}

fn not_a_share_error(path: PathBuf, key: PublicKeyBytes, lock: &Lock) -> Error {
    let is_whole_key = lock.validators.iter().any(|validator| validator.group_key.0 == key);
    if is_whole_key {
        return Error::InFile { path, why: Box::new(Error::WholeKey { key: GroupKey(key) }) };
    }
    Error::ForeignKeystore { path }
}
