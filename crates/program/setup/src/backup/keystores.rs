//! Reads the keystores for a backup, and tests that each one decrypts. The backup must be usable: after a key rotation, the node deletes
//! its previous key shares once the new ones are backed up.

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
    /// How many of the key shares that should be backed up have no keystore in the directory.
    pub(super) missing: usize,
    /// Whether the keystore passphrase is missing or wrong. If so, the backup includes the keystores that need it, but does not test that
    /// they decrypt.
    pub(super) are_locked: bool,
    /// Whether some keystores have no password file, and so need the passphrase.
    pub(super) needs_passphrase: bool,
}

impl Keystores {
    /// Reads this node's keystores for a backup, and checks that they decrypt. `shares` holds the public keys of the node's key shares. A
    /// missing directory counts as empty.
    pub(super) fn read(
        directory: Option<&Path>,
        shares: &BTreeSet<PublicKeyBytes>,
        passphrase: Option<&Passphrase>,
        key_cache: Option<&Path>,
    ) -> Result<Keystores, Error> {
        let mut result = Keystores { missing: shares.len(), ..Keystores::default() };
        let Some(directory) = directory.filter(|directory| directory.exists()) else { return Ok(result) };
        let (mut found, unreadable_files) = KeystoreDirectory::read(directory, passphrase)?;
        if let Some(path) = key_cache {
            found.load_key_cache(path);
        }
        // Skip keystores whose `pubkey` is not in `shares`. A keystore without a `pubkey` is checked after decryption.
        found.retain(|key| shares.contains(key));
        // If the passphrase is missing or wrong, the keystores that need it cannot be tested. Those keystores are copied into the backup
        // unchanged.
        result.are_locked = !found.accepts_passphrase();
        result.needs_passphrase = found.count_needing_passphrase() > 0;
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
            result.add_file(added_count, "json", keystore.to_json().into_bytes());
            if let Some(password) = password {
                result.add_file(added_count, "txt", password.expose().as_bytes().to_vec());
            }
            added_count += 1;
        }
        result.missing = shares.len().saturating_sub(added_count);
        // If a key share is missing, an unreadable file might be its keystore. Otherwise, unreadable files are ignored.
        if result.missing > 0
            && let Some(error) = unreadable_files.into_iter().next()
        {
            return Err(error.into());
        }
        Ok(result)
    }

    fn add_file(&mut self, number: usize, extension: &str, bytes: Vec<u8>) {
        self.files.push((format!("keystore-{number}.{extension}"), bytes.into()));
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
    let unfit = |why: &str| Err(Error::Unfit(format!("the keystore {} {why}", path.display()).into()));
    match decrypted_key {
        Some(key) if shares.contains(key) => Ok(()),
        Some(_) => unfit("is not one of this node's key shares. Move it out of the directory"),
        None if has_password_file => unfit(
            "cannot be decrypted with its password file. Put the correct password in that file, or delete the file if you now use a \
             passphrase",
        ),
        // The passphrase is missing or wrong, so this keystore cannot be tested. Include it in the backup anyway.
        None if lacks_passphrase => Ok(()),
        None => unfit(
            "cannot be decrypted with the same passphrase as the other keystores. Replace it with an intact copy",
        ),
    }
}
