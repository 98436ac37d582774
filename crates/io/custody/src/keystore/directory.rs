//! Reads and decrypts the keystores of a directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use bls::SecretKey;
use cluster::GroupKey;
use eth::PublicKeyBytes;
use parking_lot::Mutex;

use super::definitions::OwnPassword;
use super::derivation::Key;
use super::derived_keys::DerivedKeys;
use super::files::{fault_of, in_parallel, processors};
use super::key_cache::KeyCache;
use super::layout::{self, FoundKeystore};
use super::passphrase::Passphrase;
use super::queue::{Queue, UrgentValidators};
use super::{Keystore, KeystoreFault};
use crate::Error;
use crate::keyring::Keyring;

/// The limit on the memory that all decrypting threads may use together.
const MAX_MEMORY_BYTES: u64 = 1 << 30;

/// A decrypted secret key and the keystore file that it came from.
#[derive(Clone, Debug)]
pub struct LoadedKeystore {
    /// The keystore file.
    pub path: PathBuf,
    /// The decrypted secret key.
    pub secret: SecretKey,
    /// The secret key's public key.
    pub(crate) public_key: PublicKeyBytes,
}

/// The keystores of a directory, not decrypted yet.
pub struct KeystoreDirectory {
    pub(super) keystores: Vec<FoundKeystore>,
    /// The passphrase for the keystores that have no working password of their own.
    passphrase: Option<Passphrase>,
    derived: DerivedKeys,
    /// How many keystores' decryption keys were loaded from the key cache, a file that saves deriving each of those keys from its password.
    cached: OnceLock<usize>,
    urgent: UrgentValidators,
}

impl KeystoreDirectory {
    /// Reads a directory's keystores without decrypting them. The keystores are sorted by the numbers in their file names. Also returns an
    /// error for each unusable keystore file.
    ///
    /// Takes the directory's `keystore-*.json` files. If there are none, searches the directory and its subdirectories for keystores in a
    /// validator client's layout.
    ///
    /// # Errors
    /// The directory cannot be read, or has too many files.
    pub fn read(
        directory: &Path,
        passphrase: Option<&Passphrase>,
    ) -> Result<(KeystoreDirectory, Vec<Error>), Error> {
        let (keystores, broken) = layout::find(directory)?;
        Ok((KeystoreDirectory::new(keystores, passphrase.cloned()), broken))
    }

    fn new(keystores: Vec<FoundKeystore>, passphrase: Option<Passphrase>) -> KeystoreDirectory {
        KeystoreDirectory {
            keystores,
            passphrase,
            derived: DerivedKeys::default(),
            cached: OnceLock::new(),
            urgent: UrgentValidators::default(),
        }
    }

    /// Loads the keystores' decryption keys from the cache file at `path`, and returns how many keys it loaded. This takes about as long as
    /// one key derivation. A missing, damaged or outdated cache yields no keys.
    ///
    /// Call this before [`retain`](Self::retain) drops any keystores. Decrypting the cache takes the salt and password of every keystore
    /// that the cache lists, so one dropped keystore can make the whole cache unreadable.
    pub fn load_key_cache(&self, path: &Path) -> usize {
        *self.cached.get_or_init(|| self.key_cache().load(path).unwrap_or(0))
    }

    /// Writes the key cache, an encrypted file of the decryption keys derived so far, which speeds up the next startup. Writes nothing if
    /// the file is up to date or would save no time.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save_key_cache(&self, path: &Path) -> Result<(), Error> {
        self.key_cache().save(path, self.load_key_cache(path))
    }

    fn key_cache(&self) -> KeyCache<'_> {
        KeyCache { keystores: &self.keystores, passphrase: self.passphrase.as_ref(), derived: &self.derived }
    }

    /// Returns the shared list of validators that [`decrypt_into`](Self::decrypt_into) decrypts first. The list may be changed during
    /// decryption.
    pub fn urgent_validators(&self) -> UrgentValidators {
        self.urgent.clone()
    }

    /// Works like [`read`](KeystoreDirectory::read), but fails if any keystore file is unusable.
    pub(crate) fn read_strictly(
        directory: &Path,
        passphrase: Option<&Passphrase>,
    ) -> Result<KeystoreDirectory, Error> {
        let (found, broken) = KeystoreDirectory::read(directory, passphrase)?;
        match broken.into_iter().next() {
            Some(error) => Err(error),
            None => Ok(found),
        }
    }

    /// Each keystore's file, and the public key that it declares.
    pub fn declared(&self) -> impl Iterator<Item = (&Path, Option<PublicKeyBytes>)> {
        self.keystores.iter().map(|found| (found.path.as_path(), found.keystore.public_key()))
    }

    /// Returns each keystore's path, and the path of its individual password file if it has one.
    pub fn files(&self) -> impl Iterator<Item = (&Path, Option<&Path>)> {
        self.keystores.iter().map(|found| match &found.password {
            Some(OwnPassword::File(password)) => (found.path.as_path(), Some(password.as_path())),
            _ => (found.path.as_path(), None),
        })
    }

    /// Returns every keystore, together with its individual password. The password is `None` if the keystore relies on the shared
    /// passphrase. An unreadable password file yields an error.
    pub fn with_passwords(&self) -> impl Iterator<Item = Result<(&Keystore, Option<Passphrase>), Error>> {
        self.keystores.iter().map(|found| {
            let password = found.password.as_ref().map(OwnPassword::read).transpose()?;
            Ok((&found.keystore, password))
        })
    }

    /// Drops the keystores that declare an unwanted public key. Keystores that declare no key are kept.
    pub fn retain(&mut self, is_wanted: impl Fn(&PublicKeyBytes) -> bool) {
        self.keystores.retain(|found| found.keystore.public_key().is_none_or(|key| is_wanted(&key)));
    }

    /// Returns two counts: the keystores whose password is stored on disk, and the keystores that need the operator's passphrase instead.
    pub fn own_passwords(&self) -> (usize, usize) {
        let with = self.keystores.iter().filter(|found| found.password.is_some()).count();
        (with, self.keystores.len() - with)
    }

    /// Returns how many different salts the keystores have. Without the key cache, each takes one slow key derivation.
    pub fn count_salts(&self) -> usize {
        self.keystores
            .iter()
            .map(|found| found.keystore.json.crypto.kdf.hash())
            .collect::<BTreeSet<_>>()
            .len()
    }

    /// Returns the number of keystores that have no password on disk, and so need the passphrase.
    pub fn count_needing_passphrase(&self) -> usize {
        let (_, without_own_password) = self.own_passwords();
        without_own_password
    }

    /// Tests the passphrase on the first keystore that has no password of its own. Returns true if that keystore opens, or if there is no
    /// such keystore.
    pub fn accepts_passphrase(&self) -> bool {
        let first = self.keystores.iter().find(|found| found.password.is_none());
        first.is_none_or(|found| self.decrypt(found).is_ok())
    }

    /// Decrypts the keystores into a keyring, on up to `threads` threads. Calls `added` with each keystore's result as soon as it is known.
    pub fn decrypt_into(
        &self,
        keyring: &Keyring,
        threads: usize,
        added: impl Fn(Result<GroupKey, Error>) + Sync,
    ) {
        let validators = self.declared().map(|(_, share)| keyring.validator_of(&share?).ok());
        let queue = Queue::new(validators, self.urgent_validators());
        let add_to_keyring = |LoadedKeystore { path, secret, public_key }| {
            keyring
                .add_with_public_key(secret, &public_key)
                .map_err(|why| Error::InFile { path, why: Box::new(why) })
        };
        std::thread::scope(|scope| {
            for _ in 0..self.threads(threads) {
                scope.spawn(|| {
                    while let Some(position) = queue.take() {
                        added(self.decrypt(&self.keystores[position]).and_then(add_to_keyring));
                    }
                });
            }
        });
    }

    /// Decrypts the keystores, and returns a map from each keystore's path to the public key of its secret. Keystores that do not decrypt
    /// are left out.
    pub fn opened_keys(&self, threads: usize) -> BTreeMap<PathBuf, PublicKeyBytes> {
        let keys = Mutex::new(BTreeMap::new());
        self.decrypt_each(threads, |loaded| {
            if let Ok(loaded) = loaded {
                keys.lock().insert(loaded.path, loaded.public_key);
            }
        });
        keys.into_inner()
    }

    /// Decrypts the keystores in parallel, and passes each result to `take` as soon as it is ready.
    pub(crate) fn decrypt_each(&self, threads: usize, take: impl Fn(Result<LoadedKeystore, Error>) + Sync) {
        let done = in_parallel(&self.keystores, self.threads(threads), |_, found| {
            take(self.decrypt(found));
            Ok(())
        });
        // This cannot fail, because the closure always returns `Ok`. Decryption errors go to `take` instead.
        done.expect("no item fails");
    }

    /// Decrypts all keystores in parallel, and fails if any keystore does not open. Calls `step` after each keystore.
    pub(crate) fn decrypt_all(&self, step: impl Fn() + Sync) -> Result<Vec<LoadedKeystore>, Error> {
        in_parallel(&self.keystores, self.threads(processors()), |_, found| {
            self.decrypt(found).inspect(|_| step())
        })
    }

    /// Returns how many threads to use, at most `wanted`. The number is reduced so that all key derivations together fit into
    /// `MAX_MEMORY_BYTES`.
    fn threads(&self, wanted: usize) -> usize {
        let bytes_per_thread =
            self.keystores.iter().map(|found| found.keystore.memory_bytes()).max().unwrap_or(0);
        let threads_that_fit =
            usize::try_from(MAX_MEMORY_BYTES / bytes_per_thread.max(1)).unwrap_or(usize::MAX);
        wanted.min(threads_that_fit).max(1)
    }

    /// Decrypts one keystore with its password file, or with the directory's shared passphrase. The passphrase is needed if the keystore
    /// has no password file, or if that password does not work.
    fn decrypt(&self, found: &FoundKeystore) -> Result<LoadedKeystore, Error> {
        let Some(own_password) = &found.password else { return self.try_passphrase(found) };
        // The password file may be stale, because the keystore may have been re-encrypted with the passphrase. So try the passphrase
        // too, and do that first if it needs no derivation.
        if let Some(passphrase) = &self.passphrase
            && let Some(key) = self.derived.known(&found.keystore.json.crypto.kdf, passphrase)
            && let Ok(loaded) = open(found, &key)
        {
            return Ok(loaded);
        }
        match own_password.read().and_then(|password| self.try_password(found, &password)) {
            Ok(loaded) => Ok(loaded),
            Err(first_error) => self.try_passphrase(found).map_err(|_| first_error),
        }
    }

    /// Decrypts a keystore with the directory's passphrase. Fails if there is no passphrase.
    fn try_passphrase(&self, found: &FoundKeystore) -> Result<LoadedKeystore, Error> {
        let Some(passphrase) = &self.passphrase else {
            return Err(Error::NoPassword {
                keystore: found.path.clone(),
                password: found.path.with_extension("txt"),
            });
        };
        self.try_password(found, passphrase)
    }

    /// Decrypts a keystore with `password`. An error names the keystore's file.
    fn try_password(&self, found: &FoundKeystore, password: &Passphrase) -> Result<LoadedKeystore, Error> {
        let key = self.derived.derive(&found.keystore.json.crypto.kdf, password);
        key.and_then(|key| open(found, &key))
            .map_err(|fault| fault_of(&found.path, explain_wrong_password(fault, password.expose())))
    }
}

fn open(found: &FoundKeystore, key: &Key) -> Result<LoadedKeystore, KeystoreFault> {
    let (secret, public_key) = found.keystore.decrypt_with(key)?;
    Ok(LoadedKeystore { path: found.path.clone(), secret, public_key })
}

impl fmt::Debug for KeystoreDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeystoreDirectory of {} keystores", self.keystores.len())
    }
}

/// Whether the directory has any keystore, including a damaged keystore.
pub fn has_keystores(directory: &Path) -> bool {
    layout::find(directory).is_ok_and(|(found, broken)| !found.is_empty() || !broken.is_empty())
}

/// Decrypts all keystores that [`KeystoreDirectory::read`] finds, each with its own password.
///
/// # Errors
/// The directory or a file cannot be read, a keystore is invalid, or a password is wrong; the error names the file.
pub fn load_directory(directory: &Path) -> Result<Vec<LoadedKeystore>, Error> {
    load_directory_with(directory, None)
}

/// Works like [`load_directory`], but uses `passphrase` for the keystores that have no password of their own.
///
/// # Errors
/// As [`load_directory`].
pub fn load_directory_with(
    directory: &Path,
    passphrase: Option<&Passphrase>,
) -> Result<Vec<LoadedKeystore>, Error> {
    KeystoreDirectory::read_strictly(directory, passphrase)?.decrypt_all(|| {})
}

/// Decrypts the keystores in `directory`, and returns those whose public key satisfies `is_wanted`. `passphrase` is for keystores that have
/// no password of their own.
///
/// Files that cannot be read or parsed as a keystore are ignored. A keystore that declares an unwanted public key is not decrypted.
///
/// # Errors
/// The directory cannot be read, or a keystore that may hold a wanted key cannot be decrypted.
pub fn load_wanted(
    directory: &Path,
    passphrase: Option<&Passphrase>,
    is_wanted: impl Fn(&PublicKeyBytes) -> bool,
) -> Result<Vec<LoadedKeystore>, Error> {
    let (mut found, _) = KeystoreDirectory::read(directory, passphrase)?;
    found.retain(&is_wanted);
    let mut loaded = found.decrypt_all(|| {})?;
    // A keystore need not declare its public key, so check the decrypted keys too.
    loaded.retain(|keystore| is_wanted(&keystore.public_key));
    Ok(loaded)
}

/// Replaces a `WrongPassword` fault with a more specific one: `NoPassword` if the password is empty, or `WrongPasswordWithSpace` if it
/// begins or ends with whitespace. In all other cases, returns `fault` unchanged.
fn explain_wrong_password(fault: KeystoreFault, password: &str) -> KeystoreFault {
    if !matches!(fault, KeystoreFault::WrongPassword) {
        return fault;
    }
    // Decryption ignores control characters, such as a final line break.
    let effective = password.trim_matches(char::is_control);
    if effective.is_empty() {
        return KeystoreFault::NoPassword;
    }
    let has_outer_whitespace = effective.trim() != effective;
    if has_outer_whitespace { KeystoreFault::WrongPasswordWithSpace } else { fault }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keystore::Protection;
    use crate::keystore::derivation::Kdf;

    #[test]
    fn decrypting_takes_at_most_a_gibibyte_at_once() {
        let secret = SecretKey::from_bytes(&[1; 32]).expect("a secret key");
        let light = Keystore::encrypt(&secret, "", Protection::Insecure).expect("encrypts");
        let mut heavy = light.clone();
        // This one takes a little more than 256 MiB.
        heavy.json.crypto.kdf = Kdf::new(Protection::Scrypt, [0; 32]);
        let threads = |keystores: &[&Keystore]| {
            let keystores = keystores.iter().map(|keystore| FoundKeystore {
                path: PathBuf::new(),
                keystore: Keystore::clone(keystore),
                password: None,
            });
            let directory = KeystoreDirectory::new(keystores.collect(), None);
            [0, 2, 8].map(|wanted| directory.threads(wanted))
        };
        assert_eq!(threads(&[&light, &light]), [1, 2, 8]);
        assert_eq!(threads(&[&light, &heavy, &light]), [1, 2, 3]);
    }
}
