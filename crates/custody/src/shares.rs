//! Keystores as key shares of a cluster lock: which validator and which node each belongs to.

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
    /// Opens the keystores that have no password of their own.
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
    /// The secrets of all keystores, for work that no signature can do.
    ///
    /// # Errors
    /// A keystore cannot be opened; or one is no share of the lock, and a share is missing.
    pub fn secret_shares(self, lock: &Lock) -> Result<Vec<SecretShare>, Error> {
        let places = places(lock);
        let loaded = load_directory_with(self.path, self.passphrase)?;
        let mut foreign = None;
        let known = |loaded| {
            share_of(loaded, &places, lock).map_err(|error| foreign = foreign.take().or(Some(error))).ok()
        };
        let shares: Vec<SecretShare> = loaded.into_iter().filter_map(known).collect();
        let validators: BTreeSet<GroupKey> = shares.iter().map(|share| share.validator).collect();
        // A foreign keystore is harmless beside all shares. If a share is missing, the foreign keystore is the likely cause.
        if let Some(error) = foreign
            && validators.len() < lock.validators.len()
        {
            return Err(error);
        }
        Ok(shares)
    }

    /// The shares with this number of all validators, in the lock's order, for a change of the cluster. The numbers in the names of
    /// the keystores do not matter.
    ///
    /// # Errors
    /// As [`ShareDirectory::secret_shares`], or a share is missing.
    pub fn all_of(self, lock: &Lock, own: ShareIndex) -> Result<NodeShares, Error> {
        let held = self.secret_shares(lock)?.into_iter().filter(|share| share.index == own);
        let mut held: BTreeMap<_, _> = held.map(|share| (share.validator, share.secret)).collect();
        let keys = lock.validators.iter().map(|validator| validator.group_key);
        keys.map(|key| held.remove(&key).ok_or(Error::ShareLacks { key }))
            .collect::<Result<Vec<_>, _>>()
            .map(NodeShares::from)
    }

    /// Makes sure that the shares with this number of all validators are there and open.
    ///
    /// # Errors
    /// As [`ShareDirectory::all_of`].
    pub fn require_all_of(self, lock: &Lock, own: ShareIndex) -> Result<(), Error> {
        self.all_of(lock, own).map(drop)
    }

    /// Decrypts the keystores of these validators into a keyring for each node that has one. Adds what cannot be used to `problems`.
    ///
    /// # Errors
    /// A validator's whole key is among them.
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
        let places = places(lock);
        let foreign = found
            .declared()
            .filter_map(|(path, key)| Some((path, key.filter(|key| !places.contains_key(key))?)));
        failures.extend(foreign.map(|(path, key)| no_share(path.to_owned(), key, lock)));
        found.retain(|key| places.get(key).is_some_and(|(validator, _)| wanted.contains(validator)));
        let results = Mutex::new(Vec::new());
        found.decrypt_each(std::thread::available_parallelism().map_or(1, usize::from), |loaded| {
            let share = loaded.and_then(|loaded| share_of(loaded, &places, lock));
            results.lock().push(share);
        });
        for result in results.into_inner().into_iter().chain(failures.into_iter().map(Err)) {
            match result {
                Ok(SecretShare { index, secret, .. }) => {
                    keyrings
                        .entry(index)
                        .or_insert_with(|| Keyring::new(&share_keys(lock, index)))
                        .add(secret)?;
                }
                Err(whole_key @ Error::InFile { .. }) => return Err(whole_key),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Ok(keyrings)
    }
}

/// Each validator of the lock with the public key of its share of this number.
pub fn share_keys(lock: &Lock, index: ShareIndex) -> Vec<(GroupKey, ShareKey)> {
    let of_node = |validator: &cluster::Validator| {
        Some((validator.group_key, *validator.shares.get(usize::from(index.number()) - 1)?))
    };
    lock.validators.iter().filter_map(of_node).collect()
}

/// The validator and the number of each share key.
type Places = BTreeMap<PublicKeyBytes, (GroupKey, ShareIndex)>;

fn places(lock: &Lock) -> Places {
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
    let (validator, index) = *places.get(&key).ok_or_else(|| no_share(path, key, lock))?;
    Ok(SecretShare { validator, index, secret })
}

fn no_share(path: PathBuf, key: PublicKeyBytes, lock: &Lock) -> Error {
    let is_whole_key = lock.validators.iter().any(|validator| validator.group_key.0 == key);
    if is_whole_key {
        return Error::InFile { path, why: Box::new(Error::WholeKey { key: GroupKey(key) }) };
    }
    Error::ForeignKeystore { path }
}
