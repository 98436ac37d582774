//! Directories of key shares: `keystore-<i>.json` with its password in `keystore-<i>.txt`.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bls::SecretKey;
use eth::PublicKeyBytes;
use zeroize::Zeroizing;

use super::{Keystore, KeystoreFault, MAX_JSON_BYTES, Protection};
use crate::Error;

/// Memory that decrypting may take at once, over all threads.
const MAX_MEMORY_BYTES: u64 = 1 << 30;

/// Files that are synced at once. They wait for the disk, not for a processor.
const SYNCS_AT_ONCE: usize = 32;

/// A secret and the file it came from.
#[derive(Clone, Debug)]
pub struct LoadedKeystore {
    /// The keystore file.
    pub path: PathBuf,
    /// Its secret.
    pub secret: SecretKey,
}

/// The keystores of a directory, not decrypted yet.
#[derive(Debug)]
pub struct KeystoreDirectory {
    keystores: Vec<(PathBuf, Keystore)>,
    /// The password of keystores that have no password file of their own.
    password: Option<Zeroizing<String>>,
}

impl KeystoreDirectory {
    /// Reads every `keystore-*.json` of a directory, in the order of the numbers in their names. `password_file` has the
    /// password of those without a `keystore-*.txt`. The second part of the result is the files that are no keystores.
    ///
    /// # Errors
    /// The directory or the password file cannot be read.
    pub fn read(
        directory: &Path,
        password_file: Option<&Path>,
    ) -> Result<(KeystoreDirectory, Vec<Error>), Error> {
        let mut paths = keystore_paths(directory)?;
        paths.sort_by_key(|path| (numbers_of(path), path.clone()));
        let (mut keystores, mut broken) = (Vec::with_capacity(paths.len()), Vec::new());
        for path in paths {
            match read_keystore(&path) {
                Ok(keystore) => keystores.push((path, keystore)),
                Err(error) => broken.push(error),
            }
        }
        let password = password_file.map(read_text).transpose()?;
        Ok((KeystoreDirectory { keystores, password }, broken))
    }

    /// Each keystore's file, and the public key that it declares.
    pub fn declared(&self) -> impl Iterator<Item = (&Path, Option<PublicKeyBytes>)> {
        self.keystores.iter().map(|(path, keystore)| (path.as_path(), keystore.public_key()))
    }

    /// Decrypts the keystores on so many threads, or fewer if memory is short, and hands over each as soon as it is ready.
    pub fn decrypt_each(&self, threads: usize, take: impl Fn(Result<LoadedKeystore, Error>) + Sync) {
        let done = in_parallel(&self.keystores, self.threads(threads), |_, (path, keystore)| {
            take(self.decrypt(path, keystore));
            Ok(())
        });
        done.expect("no item fails");
    }

    fn threads(&self, wanted: usize) -> usize {
        let memory = self.keystores.iter().map(|(_, keystore)| keystore.memory_bytes()).max().unwrap_or(0);
        let by_memory = usize::try_from(MAX_MEMORY_BYTES / memory.max(1)).unwrap_or(usize::MAX);
        wanted.min(by_memory).max(1)
    }

    fn decrypt(&self, path: &Path, keystore: &Keystore) -> Result<LoadedKeystore, Error> {
        let password = match (read_password(path), &self.password) {
            (Err(Error::NoPassword { .. }), Some(password)) => password.clone(),
            (password, _) => password?,
        };
        let secret = keystore.decrypt(&password);
        let secret = secret.map_err(|fault| fault_of(path, with_reason(fault, &password)))?;
        Ok(LoadedKeystore { path: path.to_owned(), secret })
    }
}

/// Decrypts every `keystore-*.json` of a directory, on as many threads as processors and memory allow.
///
/// The order is that of the numbers in the file names.
///
/// # Errors
/// The directory or a file cannot be read, a keystore is invalid, or a password is wrong; the error names the file.
pub fn load_directory(directory: &Path) -> Result<Vec<LoadedKeystore>, Error> {
    let (found, broken) = KeystoreDirectory::read(directory, None)?;
    if let Some(error) = broken.into_iter().next() {
        return Err(error);
    }
    let threads = found.threads(processors());
    in_parallel(&found.keystores, threads, |_, (path, keystore)| found.decrypt(path, keystore))
}

/// Writes secrets as `keystore-<i>.json` (or `keystore-insecure-<i>.json`) with fresh passwords beside them, all
/// synced. Nothing is ever overwritten.
///
/// # Errors
/// A file exists already or cannot be written, or the system gives no random bytes. The directory is then incomplete
/// and the caller's to remove.
pub fn write_directory(directory: &Path, secrets: &[SecretKey], protection: Protection) -> Result<(), Error> {
    write_directory_unless(directory, secrets, protection, &AtomicBool::new(false)).map(|_| ())
}

/// The same, until it is told to stop; false if it was. Then, too, what is there is incomplete.
///
/// # Errors
/// As [`write_directory`].
pub fn write_directory_unless(
    directory: &Path,
    secrets: &[SecretKey],
    protection: Protection,
    is_stopped: &AtomicBool,
) -> Result<bool, Error> {
    let by_memory = if protection == Protection::Scrypt { 4 } else { usize::MAX };
    let written = in_parallel(secrets, processors().min(by_memory), |index, secret| {
        if is_stopped.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let insecure = if protection == Protection::Insecure { "insecure-" } else { "" };
        let path = directory.join(format!("keystore-{insecure}{index}.json"));
        let password = random_password().map_err(|fault| fault_of(&path, fault))?;
        let keystore =
            Keystore::encrypt(secret, &password, protection).map_err(|fault| fault_of(&path, fault))?;
        write_once(&path, keystore.to_json().as_bytes(), 0o444)?;
        write_once(&path.with_extension("txt"), password.as_bytes(), 0o400)?;
        Ok(Some(path))
    })?;
    let Some(written) = written.into_iter().collect::<Option<Vec<PathBuf>>>() else { return Ok(false) };
    // Only now: one after the other, each would wait for the disk on its own.
    in_parallel(&written, SYNCS_AT_ONCE, |_, path| {
        [path.clone(), path.with_extension("txt")].iter().try_for_each(|path| sync(path))
    })?;
    sync(directory).map(|()| true)
}

/// A fresh password: 32 hex characters, 128 bits.
///
/// # Errors
/// The system gives no random bytes.
fn random_password() -> Result<Zeroizing<String>, KeystoreFault> {
    let mut bytes = Zeroizing::new([0; 16]);
    getrandom::fill(bytes.as_mut_slice()).map_err(|error| KeystoreFault::NoRandomness(error.to_string()))?;
    Ok(Zeroizing::new(const_hex::encode(bytes.as_slice())))
}

fn keystore_paths(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let failed = |error| Error::io(directory, "read the directory", error);
    let mut paths = vec![];
    for entry in fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if name.starts_with("keystore-") && name.ends_with(".json") {
            paths.push(path);
        }
    }
    Ok(paths)
}

/// All parts of the file's name that are numbers; files without one come last. Tools that derive keys from a seed write a
/// key's number before the time, which all have in common.
fn numbers_of(path: &Path) -> (bool, Vec<u64>) {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let numbers: Vec<u64> = stem.split(['-', '_']).filter_map(|part| part.parse().ok()).collect();
    (numbers.is_empty(), numbers)
}

fn read_keystore(path: &Path) -> Result<Keystore, Error> {
    let bytes = read_limited(path)?;
    Keystore::from_json(&bytes).map_err(|fault| fault_of(path, fault))
}

/// Reads the password beside a keystore: all of it, for spaces may belong to it.
fn read_password(keystore: &Path) -> Result<Zeroizing<String>, Error> {
    let path = &keystore.with_extension("txt");
    let bytes = read_limited(path).map_err(|error| match error {
        Error::Io { cause, path: password, .. } if cause.kind() == ErrorKind::NotFound => {
            Error::NoPassword { keystore: keystore.to_owned(), password }
        }
        error => error,
    })?;
    as_text(path, &bytes)
}

/// Reads a password file.
fn read_text(path: &Path) -> Result<Zeroizing<String>, Error> {
    as_text(path, &read_limited(path)?)
}

fn as_text(path: &Path, password: &[u8]) -> Result<Zeroizing<String>, Error> {
    let text = cluster::text::decode(password).map(|text| Zeroizing::new(text.into_owned()));
    text.map_err(|why| Error::Password { path: path.to_owned(), why })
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

/// Reads a small file: one byte more than is allowed is enough to refuse it later.
fn read_limited(path: &Path) -> Result<Zeroizing<Vec<u8>>, Error> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_JSON_BYTES + 1));
    File::open(path)
        .and_then(|file| file.take(MAX_JSON_BYTES as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| Error::io(path, "read", error))?;
    Ok(bytes)
}

fn write_once(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    let opened = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let written = opened.and_then(|mut file| file.write_all(bytes));
    written.map_err(|error| Error::io(path, "write", error))
}

fn sync(path: &Path) -> Result<(), Error> {
    File::open(path).and_then(|file| file.sync_all()).map_err(|error| Error::io(path, "sync", error))
}

fn fault_of(path: &Path, fault: KeystoreFault) -> Error {
    Error::Keystore { path: path.to_owned(), fault: Box::new(fault) }
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Works on so many items at once; stops at the first error, which is returned.
fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    threads: usize,
    work: impl Fn(usize, &T) -> Result<R, Error> + Sync,
) -> Result<Vec<R>, Error> {
    let (next, has_failed) = (AtomicUsize::new(0), AtomicBool::new(false));
    let done = Mutex::new(Vec::with_capacity(items.len()));
    std::thread::scope(|scope| {
        for _ in 0..threads.min(items.len()) {
            scope.spawn(|| {
                while !has_failed.load(Ordering::Relaxed) {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    let Some(item) = items.get(index) else { break };
                    let result = work(index, item);
                    has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
                    done.lock().expect("no worker panics while it holds the lock").push((index, result));
                }
            });
        }
    });
    let mut done = done.into_inner().expect("no worker panics while it holds the lock");
    done.sort_by_key(|(index, _)| *index);
    done.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keystore::derivation::Kdf;

    #[test]
    fn decrypting_takes_at_most_a_gibibyte_at_once() {
        let secret = SecretKey::from_bytes(&[1; 32]).expect("a secret key");
        let light = Keystore::encrypt(&secret, "", Protection::Insecure).expect("encrypts");
        let mut heavy = light.clone();
        // This one takes a little more than 256 MiB.
        heavy.json.crypto.kdf = Kdf::new(Protection::Scrypt, [0; 32]);
        let threads = |keystores: &[&Keystore]| {
            let keystores = keystores.iter().map(|keystore| (PathBuf::new(), Keystore::clone(keystore)));
            let directory = KeystoreDirectory { keystores: keystores.collect(), password: None };
            [0, 2, 8].map(|wanted| directory.threads(wanted))
        };
        assert_eq!(threads(&[&light, &light]), [1, 2, 8]);
        assert_eq!(threads(&[&light, &heavy, &light]), [1, 2, 3]);
    }

    #[test]
    fn a_file_that_cannot_be_synced_is_named_in_the_error() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let gone = directory.path().join("keystore-0.json");
        let failed = sync(&gone);
        assert!(matches!(&failed, Err(Error::Io { path, .. }) if *path == gone), "{failed:?}");
    }
}
