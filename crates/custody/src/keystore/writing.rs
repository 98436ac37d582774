//! Writes keystores: all under one passphrase, or each with a random password in a file beside it.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use bls::SecretKey;

use super::crypto::Derived;
use super::files::{fault_of, in_parallel, processors, sync, write_once};
use super::passphrase::Passphrase;
use super::{Keystore, KeystoreFault, Protection};
use crate::Error;

/// Files that are synced at once. They wait for the disk, not for a processor.
const SYNCS_AT_ONCE: usize = 32;

/// How the keystores of one directory are encrypted.
pub(super) enum Encryption {
    /// With one salt, so that a passphrase that is costly to guess opens any number of keystores in the time of one. A salt for
    /// each would not slow a guesser, who needs only one keystore to test a guess.
    Passphrase(Derived),
    /// With a random password each.
    OwnPasswords(Protection),
    /// With one random password, of which each keystore has a copy beside it.
    SharedPassword(Derived, Passphrase),
}

impl Encryption {
    pub(super) fn new(
        protection: Protection,
        passphrase: Option<&Passphrase>,
    ) -> Result<Encryption, KeystoreFault> {
        let Some(passphrase) = passphrase else {
            if protection != Protection::Pbkdf2Together {
                return Ok(Encryption::OwnPasswords(protection));
            }
            let password = Passphrase::random()?;
            return Ok(Encryption::SharedPassword(Derived::fresh(password.expose(), protection)?, password));
        };
        if passphrase.length() == 0 {
            return Err(KeystoreFault::NoPassword);
        }
        // People choose it, so PBKDF2 is too cheap.
        let protection = if protection == Protection::Insecure { protection } else { Protection::Scrypt };
        Derived::fresh(passphrase.expose(), protection).map(Encryption::Passphrase)
    }

    /// The keystore of a secret, and its own password if it has one.
    pub(super) fn encrypt(
        &self,
        secret: &SecretKey,
    ) -> Result<(Keystore, Option<Passphrase>), KeystoreFault> {
        match self {
            Encryption::Passphrase(derived) => Ok((Keystore::encrypt_with(secret, derived)?, None)),
            Encryption::SharedPassword(derived, password) => {
                Ok((Keystore::encrypt_with(secret, derived)?, Some(password.clone())))
            }
            Encryption::OwnPasswords(protection) => {
                let password = Passphrase::random()?;
                Ok((Keystore::encrypt(secret, password.expose(), *protection)?, Some(password)))
            }
        }
    }
}

/// Writes secrets as `keystore-<i>.json` (or `keystore-insecure-<i>.json`) with fresh passwords beside them, all
/// synced. Nothing is ever overwritten.
///
/// # Errors
/// A file exists already or cannot be written, or the system gives no random bytes. The directory is then incomplete
/// and the caller's to remove.
pub fn write_directory(directory: &Path, secrets: &[SecretKey], protection: Protection) -> Result<(), Error> {
    write_directory_unless(directory, secrets, protection, None, &AtomicBool::new(false)).map(|_| ())
}

/// The same, until it is told to stop; false if it was. Then, too, what is there is incomplete. With a passphrase, no password
/// is written.
///
/// # Errors
/// As [`write_directory`], or the passphrase is empty.
pub fn write_directory_unless(
    directory: &Path,
    secrets: &[SecretKey],
    protection: Protection,
    passphrase: Option<&Passphrase>,
    is_stopped: &AtomicBool,
) -> Result<bool, Error> {
    let encryption = Encryption::new(protection, passphrase).map_err(|fault| fault_of(directory, fault))?;
    let by_memory = if protection == Protection::Scrypt { 4 } else { usize::MAX };
    let written = in_parallel(secrets, processors().min(by_memory), |index, secret| {
        if is_stopped.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let insecure = if protection == Protection::Insecure { "insecure-" } else { "" };
        let path = directory.join(format!("keystore-{insecure}{index}.json"));
        let (keystore, password) = encryption.encrypt(secret).map_err(|fault| fault_of(&path, fault))?;
        write_keystore(&path, &keystore, password.as_ref(), 0o444).map(Some)
    })?;
    let Some(written) = written.into_iter().collect::<Option<Vec<_>>>() else { return Ok(false) };
    sync_all(directory, &written.concat()).map(|()| true)
}

/// Writes a keystore, and its own password beside it. Returns the files.
pub(super) fn write_keystore(
    path: &Path,
    keystore: &Keystore,
    password: Option<&Passphrase>,
    mode: u32,
) -> Result<Vec<PathBuf>, Error> {
    // Whoever can read a keystore can guess at a passphrase that a person has chosen.
    let mode = if password.is_none() && mode & 0o004 != 0 { mode & 0o700 } else { mode };
    write_once(path, keystore.to_json().as_bytes(), mode)?;
    let Some(password) = password else { return Ok(vec![path.to_owned()]) };
    let beside = path.with_extension("txt");
    write_once(&beside, password.expose().as_bytes(), 0o400)?;
    Ok(vec![path.to_owned(), beside])
}

/// Syncs files together: one after the other, each would wait for the disk on its own.
pub(super) fn sync_all(directory: &Path, files: &[PathBuf]) -> Result<(), Error> {
    in_parallel(files, SYNCS_AT_ONCE, |_, path| sync(path))?;
    sync(directory)
}
