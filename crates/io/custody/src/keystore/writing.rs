//! Writes keystores. They all share either the operator's passphrase, or one random password that is stored in a file next to each
//! keystore.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use bls::SecretKey;

use super::crypto::DerivedKey;
use super::files::{fault_of, in_parallel, processors, sync, write_once};
use super::passphrase::Passphrase;
use super::{Keystore, KeystoreFault, Protection};
use crate::Error;

/// The number of files that are synced in parallel. Syncing waits for the disk, so this number can exceed the number of processors.
const SYNCS_AT_ONCE: usize = 32;

/// How a set of keystores is encrypted.
///
/// All keystores have the same password and salt, so one key derivation writes or opens them all. Each has its own IV. A salt per keystore
/// would add no security, because an attacker needs only one keystore to test a guess. A password per keystore would not help either,
/// because the passwords would all be stored in the same place.
pub struct Encryption {
    derived: DerivedKey,
    /// The randomly generated password that encrypts the keystores, or `None` if the operator's passphrase encrypts them instead.
    generated_password: Option<Passphrase>,
}

impl Encryption {
    /// Derives the encryption key from the passphrase, or else from a new random password.
    ///
    /// # Errors
    /// Fails if the passphrase is empty, or the system's random number generator fails.
    pub fn new(protection: Protection, passphrase: Option<&Passphrase>) -> Result<Encryption, KeystoreFault> {
        if let Some(shared_passphrase) = passphrase {
            return Encryption::under_passphrase(shared_passphrase, protection);
        }
        let password = Passphrase::random()?;
        let derived = DerivedKey::fresh(password.expose(), protection)?;
        Ok(Encryption { derived, generated_password: Some(password) })
    }

    /// Derives an encryption key from `passphrase`. All keystores use this same key. Refuses an empty passphrase.
    fn under_passphrase(passphrase: &Passphrase, requested: Protection) -> Result<Encryption, KeystoreFault> {
        if passphrase.length() == 0 {
            return Err(KeystoreFault::NoPassword);
        }
        // A passphrase chosen by a person may be weak, so use scrypt even if the cheaper PBKDF2 was requested. The only exception is
        // `Insecure`, which is for tests and test networks.
        let protection = if requested == Protection::Insecure { requested } else { Protection::Scrypt };
        Ok(Encryption {
            derived: DerivedKey::fresh(passphrase.expose(), protection)?,
            generated_password: None,
        })
    }

    /// Encrypts a secret. Returns the keystore and the generated password. The caller must store the password beside the keystore. If the
    /// operator's passphrase encrypts the keystore, no password is generated.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn encrypt(&self, secret: &SecretKey) -> Result<(Keystore, Option<Passphrase>), KeystoreFault> {
        Ok((Keystore::encrypt_with(secret, &self.derived)?, self.generated_password.clone()))
    }
}

/// Writes secrets as `keystore-<i>.json` (or `keystore-insecure-<i>.json`) with a new password file beside each keystore. Syncs all files
/// to the disk. Nothing is ever overwritten.
///
/// # Errors
/// Fails if a file already exists or cannot be written, or the system's random number generator fails. The files that were written before
/// the error remain, and the caller must remove them.
pub fn write_directory(directory: &Path, secrets: &[SecretKey], protection: Protection) -> Result<(), Error> {
    write_directory_unless_stopped(directory, secrets, protection, None, &AtomicBool::new(false)).map(|_| ())
}

/// Encrypts each secret into a keystore file in `directory`, and syncs the files to disk. Each keystore gets a new password file, unless
/// `passphrase` is given to encrypt them all. No file is ever overwritten.
///
/// Returns true when all keystores are written. If `is_stopped` is set before then, returns false and leaves the directory incomplete.
///
/// # Errors
/// A file already exists or cannot be written, the passphrase is empty, or the system's random number generator fails. The caller must
/// remove any files that were written before the error.
pub fn write_directory_unless_stopped(
    directory: &Path,
    secrets: &[SecretKey],
    protection: Protection,
    passphrase: Option<&Passphrase>,
    is_stopped: &AtomicBool,
) -> Result<bool, Error> {
    let encryption = Encryption::new(protection, passphrase).map_err(|fault| fault_of(directory, fault))?;
    let written = in_parallel(secrets, processors(), |index, secret| {
        if is_stopped.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let insecure = if protection == Protection::Insecure { "insecure-" } else { "" };
        let path = directory.join(format!("keystore-{insecure}{index}.json"));
        let (keystore, password) = encryption.encrypt(secret).map_err(|fault| fault_of(&path, fault))?;
        write_keystore(&path, &keystore, password.as_ref(), 0o444).map(Some)
    })?;
    // `None` marks a keystore that was skipped because writing stopped early.
    let files_if_none_skipped: Option<Vec<_>> = written.into_iter().collect();
    let Some(files) = files_if_none_skipped else { return Ok(false) };
    sync_all(directory, &files.concat())?;
    Ok(true)
}

/// Writes a keystore, and returns the paths of the written files.
///
/// If `own_password` is given, it is written beside the keystore. Otherwise the keystore uses the operator's passphrase.
pub(super) fn write_keystore(
    path: &Path,
    keystore: &Keystore,
    own_password: Option<&Passphrase>,
    mode: u32,
) -> Result<Vec<PathBuf>, Error> {
    let is_under_passphrase = own_password.is_none();
    let is_world_readable = mode & 0o004 != 0;
    // Anyone who can read the keystore could try to guess the operator's passphrase. So if `mode` is world-readable, keep only the owner's
    // permissions. A keystore with an `own_password` needs no such protection, because a random password cannot be guessed.
    let safe_mode = if is_under_passphrase && is_world_readable { mode & 0o700 } else { mode };
    write_once(path, keystore.to_json().as_bytes(), safe_mode)?;
    let Some(own_password) = own_password else { return Ok(vec![path.to_owned()]) };
    let beside = path.with_extension("txt");
    write_once(&beside, own_password.expose().as_bytes(), 0o400)?;
    Ok(vec![path.to_owned(), beside])
}

/// Syncs the files in parallel, which is faster than waiting for each in turn. Then syncs their directory.
pub(super) fn sync_all(directory: &Path, files: &[PathBuf]) -> Result<(), Error> {
    in_parallel(files, SYNCS_AT_ONCE, |_, path| sync(path))?;
    sync(directory)
}
