//! Reads and decrypts the keystores of a directory.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use bls::SecretKey;
use cluster::GroupKey;
use eth::PublicKeyBytes;
use parking_lot::Mutex;

use super::crypto::Derived;
use super::definitions::OwnPassword;
use super::files::{fault_of, in_parallel, processors};
use super::layout::{self, Found};
use super::passphrase::Passphrase;
use super::{Keystore, KeystoreFault};
use crate::Error;
use crate::keyring::Keyring;

/// The limit on the memory that all decrypting threads may use together.
const MAX_MEMORY_BYTES: u64 = 1 << 30;

/// A secret and the file it came from.
#[derive(Clone, Debug)]
pub struct LoadedKeystore {
    /// The keystore file.
    pub path: PathBuf,
    /// The decrypted secret key.
    pub secret: SecretKey,
}

/// The keystores of a directory, not decrypted yet.
pub struct KeystoreDirectory {
    pub(super) keystores: Vec<Found>,
    /// The passphrase for the keystores that have no working password of their own.
    passphrase: Option<Passphrase>,
    /// A cache of the last password and its derived key. Keystores that were written together may share the password and the salt.
    derived: Mutex<Option<(Passphrase, Derived)>>,
}

impl KeystoreDirectory {
    /// Reads a directory's keystores without decrypting them, sorted by the numbers in their names. Also returns an error for each unusable
    /// keystore file.
    ///
    /// Takes the directory's `keystore-*.json` files. If there are none, searches the layouts of validator clients in and below the
    /// directory.
    ///
    /// # Errors
    /// The directory cannot be read, or has too many files.
    pub fn read(
        directory: &Path,
        passphrase: Option<&Passphrase>,
    ) -> Result<(KeystoreDirectory, Vec<Error>), Error> {
        let (keystores, broken) = layout::find(directory)?;
        Ok((
            KeystoreDirectory { keystores, passphrase: passphrase.cloned(), derived: Mutex::default() },
            broken,
        ))
    }

    /// Works like [`read`](KeystoreDirectory::read), but fails if any keystore file is unusable.
    pub(super) fn read_whole(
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

    /// Returns each keystore with its own password, if it has such a password. An unreadable password file yields an error.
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

    /// Returns the number of keystores with their own password on disk, and the number without.
    pub fn own_passwords(&self) -> (usize, usize) {
        let with = self.keystores.iter().filter(|found| found.password.is_some()).count();
        (with, self.keystores.len() - with)
    }

    /// Whether the passphrase opens the first keystore that has no password of its own. Also true if every keystore has its own password.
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
        self.decrypt_each(threads, |loaded| {
            let add_to_keyring = |LoadedKeystore { path, secret }| {
                keyring.add(secret).map_err(|why| Error::InFile { path, why: Box::new(why) })
            };
            added(loaded.and_then(add_to_keyring));
        });
    }

    /// Decrypts the keystores, and returns the public key of each secret by path. Keystores that do not decrypt are left out.
    pub fn opened_keys(&self, threads: usize) -> BTreeMap<PathBuf, PublicKeyBytes> {
        let keys = Mutex::new(BTreeMap::new());
        self.decrypt_each(threads, |loaded| {
            if let Ok(loaded) = loaded {
                let key = PublicKeyBytes(loaded.secret.public_key().to_bytes());
                keys.lock().insert(loaded.path, key);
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
        done.expect("no item fails");
    }

    /// Decrypts all keystores in parallel, and fails if any keystore does not open. Calls `step` after each keystore.
    pub(super) fn decrypt_all(&self, step: impl Fn() + Sync) -> Result<Vec<LoadedKeystore>, Error> {
        in_parallel(&self.keystores, self.threads(processors()), |_, found| {
            self.decrypt(found).inspect(|_| step())
        })
    }

    /// Returns the `wanted` number of threads, reduced so that their key derivations fit into `MAX_MEMORY_BYTES`.
    fn threads(&self, wanted: usize) -> usize {
        let memory = self.keystores.iter().map(|found| found.keystore.memory_bytes()).max().unwrap_or(0);
        let by_memory = usize::try_from(MAX_MEMORY_BYTES / memory.max(1)).unwrap_or(usize::MAX);
        wanted.min(by_memory).max(1)
    }

    /// Decrypts one keystore with its own password, or else with the passphrase.
    fn decrypt(&self, found: &Found) -> Result<LoadedKeystore, Error> {
        let Found { path, password, .. } = found;
        let refused = |fault, password: &Passphrase| fault_of(path, with_reason(fault, password.expose()));
        let with_own_password = |own: &OwnPassword| {
            let password = own.read()?;
            self.decrypt_with(found, &password).map_err(|fault| refused(fault, &password))
        };
        let with_passphrase = || {
            let missing =
                || Error::NoPassword { keystore: path.clone(), password: path.with_extension("txt") };
            let passphrase = self.passphrase.as_ref().ok_or_else(missing)?;
            self.decrypt_with(found, passphrase).map_err(|fault| refused(fault, passphrase))
        };
        let secret = match password {
            // A password file may be left over from before a conversion, so also try the passphrase. If both fail, report the first error.
            Some(own) => with_own_password(own).or_else(|error| with_passphrase().map_err(|_| error))?,
            None => with_passphrase()?,
        };
        Ok(LoadedKeystore { path: path.clone(), secret })
    }

    /// Decrypts a keystore with `passphrase`. Reuses the last derived key if the password and the parameters are the same.
    fn decrypt_with(&self, found: &Found, passphrase: &Passphrase) -> Result<SecretKey, KeystoreFault> {
        let kdf = &found.keystore.json.crypto.kdf;
        let cached = self.derived.lock().clone();
        let derived = match cached {
            Some((password, derived)) if derived.kdf == *kdf && password.expose() == passphrase.expose() => {
                derived
            }
            _ => Derived::new(kdf.clone(), passphrase.expose())?,
        };
        let secret = found.keystore.decrypt_with(&derived);
        *self.derived.lock() = Some((passphrase.clone(), derived));
        secret
    }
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
    KeystoreDirectory::read_whole(directory, passphrase)?.decrypt_all(|| {})
}

/// Works like [`load_directory_with`], but returns only the wanted keys. Unusable files and keystores that declare an unwanted key are
/// ignored.
///
/// # Errors
/// The directory cannot be read, or a keystore does not open although it declares a wanted key or no key.
pub fn load_wanted(
    directory: &Path,
    passphrase: Option<&Passphrase>,
    is_wanted: impl Fn(&PublicKeyBytes) -> bool,
) -> Result<Vec<LoadedKeystore>, Error> {
    let (mut found, _) = KeystoreDirectory::read(directory, passphrase)?;
    found.retain(&is_wanted);
    let mut loaded = found.decrypt_all(|| {})?;
    loaded.retain(|loaded| is_wanted(&PublicKeyBytes(loaded.secret.public_key().to_bytes())));
    Ok(loaded)
}

/// Refines a `WrongPassword` fault if the password is empty, or begins or ends with whitespace.
fn with_reason(fault: KeystoreFault, password: &str) -> KeystoreFault {
    let password = password.trim_matches(char::is_control);
    match fault {
        KeystoreFault::WrongPassword if password.is_empty() => KeystoreFault::NoPassword,
        KeystoreFault::WrongPassword if password.trim() != password => KeystoreFault::WrongPasswordWithSpace,
        fault => fault,
    }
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
            let keystores = keystores.iter().map(|keystore| Found {
                path: PathBuf::new(),
                keystore: Keystore::clone(keystore),
                password: None,
            });
            let directory = KeystoreDirectory {
                keystores: keystores.collect(),
                passphrase: None,
                derived: Mutex::default(),
            };
            [0, 2, 8].map(|wanted| directory.threads(wanted))
        };
        assert_eq!(threads(&[&light, &light]), [1, 2, 8]);
        assert_eq!(threads(&[&light, &heavy, &light]), [1, 2, 3]);
    }
}
