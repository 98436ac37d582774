//! Matches keystores with a cluster lock, to find the validator and the node of each key share.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bls::{SecretKey, ShareIndex};
use cluster::{GroupKey, Lock, ShareKey};
use eth::PublicKeyBytes;
use parking_lot::Mutex;

use crate::{Error, Keyring, KeystoreDirectory, LoadedKeystore, NodeShares, Passphrase, load_directory_with};

/// A directory with keystores of key shares.
#[derive(Clone, Copy, Debug)]
pub struct ShareDirectory<'a> {
    /// The directory.
    pub path: &'a Path,
    /// The passphrase for the keystores that have no password of their own.
    pub passphrase: Option<&'a Passphrase>,
}

/// A secret share with its validator and number.
#[derive(Debug)]
pub struct SecretShare {
    /// The validator.
    pub validator: GroupKey,
    /// The share's number.
    pub index: ShareIndex,
    /// The secret.
    pub secret: SecretKey,
}

impl ShareDirectory<'_> {
    /// Decrypts all keystores and returns the secret shares, for operations that need the secrets and not only signatures.
    ///
    /// # Errors
    /// A keystore cannot be opened, or a validator's share is missing while another keystore does not belong to the lock.
    pub fn secret_shares(self, lock: &Lock) -> Result<Vec<SecretShare>, Error> {
        let places = index_share_keys(lock);
        let loaded = load_directory_with(self.path, self.passphrase)?;
        let mut foreign = None;
        let mut shares = Vec::new();
        for keystore in loaded {
            match share_of(keystore, &places, lock) {
                Ok(share) => shares.push(share),
                Err(error) if foreign.is_none() => foreign = Some(error),
                Err(_) => {}
            }
        }
        let validators: BTreeSet<GroupKey> = shares.iter().map(|share| share.validator).collect();
        // Ignore a foreign keystore if all shares are present. If a share is missing, report the foreign keystore as the likely cause.
        if let Some(error) = foreign
            && validators.len() < lock.validators.len()
        {
            return Err(error);
        }
        Ok(shares)
    }

    /// Returns every validator's share with the number `own`, in the lock's order. Shares are matched by public key, and not by file name.
    ///
    /// # Errors
    /// As [`ShareDirectory::secret_shares`], or a share is missing.
    pub fn all_of(self, lock: &Lock, own: ShareIndex) -> Result<NodeShares, Error> {
        let held = self.secret_shares(lock)?.into_iter().filter(|share| share.index == own);
        let mut held: BTreeMap<_, _> = held.map(|share| (share.validator, share.secret)).collect();
        let keys = lock.validators.iter().map(|validator| validator.group_key);
        let in_lock_order = keys.map(|key| held.remove(&key).ok_or(Error::ShareLacks { key }));
        let shares = in_lock_order.collect::<Result<Vec<_>, _>>()?;
        Ok(NodeShares::from(shares))
    }

    /// Checks that every validator's share with the number `own` is present and decrypts.
    ///
    /// # Errors
    /// As [`ShareDirectory::all_of`].
    pub fn require_all_of(self, lock: &Lock, own: ShareIndex) -> Result<(), Error> {
        self.all_of(lock, own).map(drop)
    }

    /// Decrypts the keystores of the `wanted` validators into one keyring per share number. Describes unusable keystores in `problems`.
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
        let (mut found, mut failures) = match KeystoreDirectory::read(self.path, self.passphrase) {
            Ok(read) => read,
            Err(error) => {
                problems.push(error.to_string());
                return Ok(keyrings);
            }
        };
        let places = index_share_keys(lock);
        for (path, declared) in found.declared() {
            if let Some(key) = declared
                && !places.contains_key(&key)
            {
                failures.push(not_a_share_error(path.to_owned(), key, lock));
            }
        }
        found.retain(|key| places.get(key).is_some_and(|(validator, _)| wanted.contains(validator)));
        let results = Mutex::new(Vec::new());
        found.decrypt_each(std::thread::available_parallelism().map_or(1, usize::from), |loaded| {
            let share = loaded.and_then(|loaded| share_of(loaded, &places, lock));
            results.lock().push(share);
        });
        for result in results.into_inner().into_iter().chain(failures.into_iter().map(Err)) {
            match result {
                Ok(SecretShare { index, secret, .. }) => {
                    let keyring =
                        keyrings.entry(index).or_insert_with(|| Keyring::new(&share_keys(lock, index)));
                    keyring.add(secret)?;
                }
                Err(whole_key @ Error::InFile { .. }) => return Err(whole_key),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Ok(keyrings)
    }
}

/// Returns each validator of the lock, with the public key of its share number `index`.
pub fn share_keys(lock: &Lock, index: ShareIndex) -> Vec<(GroupKey, ShareKey)> {
    let of_node = |validator: &cluster::Validator| {
        Some((validator.group_key, *validator.shares.get(usize::from(index.number()) - 1)?))
    };
    lock.validators.iter().filter_map(of_node).collect()
}

/// Maps each public key share of a lock to its validator and its share number.
type Places = BTreeMap<PublicKeyBytes, (GroupKey, ShareIndex)>;

fn index_share_keys(lock: &Lock) -> Places {
    let mut places = Places::new();
    for validator in &lock.validators {
        let numbered = validator.shares.iter().zip((1..=u8::MAX).filter_map(ShareIndex::new));
        places.extend(numbered.map(|(share, index)| (share.0, (validator.group_key, index))));
    }
    places
}

fn share_of(
    LoadedKeystore { path, secret }: LoadedKeystore,
    places: &Places,
    lock: &Lock,
) -> Result<SecretShare, Error> {
    let key = PublicKeyBytes(secret.public_key().to_bytes());
    let (validator, index) = *places.get(&key).ok_or_else(|| not_a_share_error(path, key, lock))?;
    Ok(SecretShare { validator, index, secret })
}

fn not_a_share_error(path: PathBuf, key: PublicKeyBytes, lock: &Lock) -> Error {
    let is_whole_key = lock.validators.iter().any(|validator| validator.group_key.0 == key);
    if is_whole_key {
        return Error::InFile { path, why: Box::new(Error::WholeKey { key: GroupKey(key) }) };
    }
    Error::ForeignKeystore { path }
}
