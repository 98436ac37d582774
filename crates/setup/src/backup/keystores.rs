//! Reads the keystores for a backup, and tests that each keystore decrypts. The node deletes its former key shares once a backup exists, so
//! that backup must be usable.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::Path;

use custody::{KeystoreDirectory, Passphrase};
use eth::PublicKeyBytes;
use zeroize::Zeroizing;

use super::error::Error;

/// The keystores of a directory in any supported layout, converted to Phalanx's file names.
#[derive(Default)]
pub(super) struct Keystores {
    /// The keystores and their password files, by name.
    pub(super) files: Vec<(String, Zeroizing<Vec<u8>>)>,
    /// How many of the wanted shares have no keystore.
    pub(super) missing: usize,
    /// Whether the passphrase is missing or wrong, so that the keystores that need it are backed up without checking that they decrypt.
    pub(super) are_locked: bool,
    /// Whether some keystores have no password file, and so need the passphrase.
    pub(super) needs_passphrase: bool,
}

impl Keystores {
    /// Reads the keystores of the given public key shares, and checks that they decrypt. A missing directory counts as empty.
    pub(super) fn read(
        directory: Option<&Path>,
        shares: &BTreeSet<PublicKeyBytes>,
        passphrase: Option<&Passphrase>,
    ) -> Result<Keystores, Error> {
        let mut result = Keystores { missing: shares.len(), ..Keystores::default() };
        let Some(directory) = directory.filter(|directory| directory.exists()) else { return Ok(result) };
        let (mut found, unreadable_files) = KeystoreDirectory::read(directory, passphrase)?;
        // Skip keystores that declare another key, such as a share of another cluster. One that declares no key must decrypt to a wanted
        // share.
        found.retain(|key| shares.contains(key));
        // If the passphrase is missing or wrong, the keystores that need it cannot be tested. They are backed up as they are.
        result.are_locked = !found.accepts_passphrase();
        let (_, count_without_password_file) = found.own_passwords();
        result.needs_passphrase = count_without_password_file > 0;
        // Use only half of the processors, because the node may be running.
        let threads = std::thread::available_parallelism().map_or(1, NonZeroUsize::get) / 2;
        let decrypted_keys = found.opened_keys(threads);
        let mut seen = BTreeSet::new();
        let mut added_count = 0;
        for ((path, declared_key), loaded) in found.declared().zip(found.with_passwords()) {
            let (keystore, password) = loaded?;
            // The public key is known from decryption, or else from the keystore's unencrypted `pubkey` field.
            let decrypted_key = decrypted_keys.get(path);
            if let Some(key) = decrypted_key.copied().or(declared_key) {
                let is_duplicate = !seen.insert(key);
                if is_duplicate {
                    continue;
                }
            }
            let has_password_file = password.is_some();
            check_decrypts(path, decrypted_key, shares, has_password_file, result.are_locked)?;
            // The files are numbered from 0, in the order in which they are added.
            let mut add = |ending, bytes: Vec<u8>| {
                result.files.push((format!("keystore-{added_count}.{ending}"), bytes.into()))
            };
            add("json", keystore.to_json().into_bytes());
            if let Some(password) = password {
                add("txt", password.expose().as_bytes().to_vec());
            }
            added_count += 1;
        }
        result.missing = shares.len().saturating_sub(added_count);
        // An unreadable file is an error only if it may be the keystore of a missing share.
        if result.missing > 0
            && let Some(error) = unreadable_files.into_iter().next()
        {
            return Err(error.into());
        }
        Ok(result)
    }
}

/// Checks that the keystore at `path` has decrypted to one of the wanted `shares`. `decrypted_key` is `None` if it did not decrypt.
fn check_decrypts(
    path: &Path,
    decrypted_key: Option<&PublicKeyBytes>,
    shares: &BTreeSet<PublicKeyBytes>,
    has_password_file: bool,
    lacks_passphrase: bool,
) -> Result<(), Error> {
    let unfit = |why: &str| Err(Error::Unfit(format!("the keystore {} {why}", path.display())));
    match decrypted_key {
        Some(key) if shares.contains(key) => Ok(()),
        Some(_) => unfit("holds no key share of this node. Move it out of the directory"),
        None if has_password_file => unfit(
            "does not open with its password file. Put the right password there, or delete that file if a passphrase has \
             replaced it",
        ),
        // The passphrase is missing or wrong, so this keystore is backed up untested.
        None if lacks_passphrase => Ok(()),
        None => unfit("does not open with the passphrase of the others. Put an undamaged copy there"),
    }
}
