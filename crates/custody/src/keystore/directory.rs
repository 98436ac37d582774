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

/// Memory that decrypting may take at once, over all threads.
const MAX_MEMORY_BYTES: u64 = 1 << 30;

/// A secret and the file it came from.
#[derive(Clone, Debug)]
pub struct LoadedKeystore {
    /// The keystore file.
    pub path: PathBuf,
    /// Its secret.
    pub secret: SecretKey,
}

/// The keystores of a directory, not decrypted yet.
pub struct KeystoreDirectory {
    pub(super) keystores: Vec<Found>,
    /// Opens the keystores that no password of their own opens.
    passphrase: Option<Passphrase>,
    /// The latest password with its key. Keystores that were written together may have both in common.
    derived: Mutex<Option<(Passphrase, Derived)>>,
}

impl KeystoreDirectory {
    /// Reads the `keystore-*.json` of a directory, or without any the keystores of a validator client in it and below it, in the
    /// order of the numbers in their names. The second part of the result is the files that are no keystores.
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

    /// The same, if all files that are named like keystores are keystores.
    pub(super) fn read_whole(
        directory: &Path,
        passphrase: Option<&Passphrase>,
    ) -> Result<KeystoreDirectory, Error> {
        let (found, broken) = KeystoreDirectory::read(directory, passphrase)?;
        broken.into_iter().next().map_or(Ok(found), Err)
    }

    /// Each keystore's file, and the public key that it declares.
    pub fn declared(&self) -> impl Iterator<Item = (&Path, Option<PublicKeyBytes>)> {
        self.keystores.iter().map(|found| (found.path.as_path(), found.keystore.public_key()))
    }

    /// Each keystore with its own password, if it has one, wherever a validator client keeps that. A password file that cannot be read
    /// is an error.
    pub fn with_passwords(&self) -> impl Iterator<Item = Result<(&Keystore, Option<Passphrase>), Error>> {
        self.keystores
            .iter()
            .map(|found| Ok((&found.keystore, found.password.as_ref().map(OwnPassword::read).transpose()?)))
    }

    /// Forgets the keystores that declare a key which is not wanted.
    pub fn retain(&mut self, is_wanted: impl Fn(&PublicKeyBytes) -> bool) {
        self.keystores.retain(|found| found.keystore.public_key().is_none_or(|key| is_wanted(&key)));
    }

    /// How many keystores have a password of their own on the disk, and how many have none.
    pub fn own_passwords(&self) -> (usize, usize) {
        let with = self.keystores.iter().filter(|found| found.password.is_some()).count();
        (with, self.keystores.len() - with)
    }

    /// Whether the passphrase opens the first keystore without a password of its own, or there is none.
    pub fn accepts_passphrase(&self) -> bool {
        let first = self.keystores.iter().find(|found| found.password.is_none());
        first.is_none_or(|found| self.decrypt(found).is_ok())
    }

    /// Decrypts the keystores into a keyring, on so many threads or fewer if memory is short. Tells `added` of each as soon as it can sign, or
    /// why it cannot.
    pub fn decrypt_into(
        &self,
        keyring: &Keyring,
        threads: usize,
        added: impl Fn(Result<GroupKey, Error>) + Sync,
    ) {
        self.decrypt_each(threads, |loaded| {
            added(loaded.and_then(|LoadedKeystore { path, secret }| {
                keyring.add(secret).map_err(|why| Error::InFile { path, why: Box::new(why) })
            }));
        });
    }

    /// The public key of the secret in each keystore that opens.
    pub fn opened_keys(&self, threads: usize) -> BTreeMap<PathBuf, PublicKeyBytes> {
        let keys = Mutex::new(BTreeMap::new());
        self.decrypt_each(threads, |loaded| {
            let opened =
                loaded.map(|loaded| (loaded.path, PublicKeyBytes(loaded.secret.public_key().to_bytes())));
            keys.lock().extend(opened);
        });
        keys.into_inner()
    }

    /// Hands over each keystore as soon as it is decrypted.
    pub(crate) fn decrypt_each(&self, threads: usize, take: impl Fn(Result<LoadedKeystore, Error>) + Sync) {
        let done = in_parallel(&self.keystores, self.threads(threads), |_, found| {
            take(self.decrypt(found));
            Ok(())
        });
        done.expect("no item fails");
    }

    /// Decrypts all keystores or fails, on as many threads as processors and memory allow. Calls `step` after each.
    pub(super) fn decrypt_all(&self, step: impl Fn() + Sync) -> Result<Vec<LoadedKeystore>, Error> {
        in_parallel(&self.keystores, self.threads(processors()), |_, found| {
            self.decrypt(found).inspect(|_| step())
        })
    }

    fn threads(&self, wanted: usize) -> usize {
        let memory = self.keystores.iter().map(|found| found.keystore.memory_bytes()).max().unwrap_or(0);
        let by_memory = usize::try_from(MAX_MEMORY_BYTES / memory.max(1)).unwrap_or(usize::MAX);
        wanted.min(by_memory).max(1)
    }

    fn decrypt(&self, found: &Found) -> Result<LoadedKeystore, Error> {
        let Found { path, password, .. } = found;
        let refused = |fault, password: &Passphrase| fault_of(path, with_reason(fault, password.expose()));
        let by_own = |own: &OwnPassword| {
            let password = own.read()?;
            self.decrypt_with(found, &password).map_err(|fault| refused(fault, &password))
        };
        let by_passphrase = || {
            let missing =
                || Error::NoPassword { keystore: path.clone(), password: path.with_extension("txt") };
            let passphrase = self.passphrase.as_ref().ok_or_else(missing)?;
            self.decrypt_with(found, passphrase).map_err(|fault| refused(fault, passphrase))
        };
        let secret = match password {
            // A password file may be left over from the time before the passphrase.
            Some(own) => by_own(own).or_else(|error| by_passphrase().map_err(|_| error))?,
            None => by_passphrase()?,
        };
        Ok(LoadedKeystore { path: path.clone(), secret })
    }

    fn decrypt_with(&self, found: &Found, passphrase: &Passphrase) -> Result<SecretKey, KeystoreFault> {
        let kdf = &found.keystore.json.crypto.kdf;
        let fits = |(known, derived): &(Passphrase, Derived)| {
            derived.kdf == *kdf && known.expose() == passphrase.expose()
        };
        let known = self.derived.lock().clone().filter(fits).map(|(_, derived)| derived);
        let derived = known.map_or_else(|| Derived::new(kdf.clone(), passphrase.expose()), Ok)?;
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

/// Whether the directory has a keystore, be it a damaged one.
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

/// The same, with a passphrase for the keystores that have no password of their own.
///
/// # Errors
/// As [`load_directory`].
pub fn load_directory_with(
    directory: &Path,
    passphrase: Option<&Passphrase>,
) -> Result<Vec<LoadedKeystore>, Error> {
    KeystoreDirectory::read_whole(directory, passphrase)?.decrypt_all(|| {})
}

/// Like [`load_directory_with`], but only for the wanted keys. Other files cannot fail it, unless they are keystores that hide their key.
///
/// # Errors
/// The directory cannot be read, or such a keystore does not open.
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

/// Why a password is wrong, where its file shows it.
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
