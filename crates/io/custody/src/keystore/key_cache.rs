//! The key cache: an encrypted file that lets a node open many keystores without running the slow key derivation function (KDF) for each
//! one.
//!
//! The file holds the keystores' decryption keys, but no key shares. To get the key to the file itself, the salts and passwords of all
//! listed keystores are hashed together. The hash then goes through the KDF once for each distinct cost setting among those keystores. So
//! 1,000 keystores with the same setting need one KDF run, and testing a guessed password against the file is never cheaper than against a
//! keystore.
//!
//! The salts are not in the file. So the file is useless as soon as one listed keystore is deleted or re-encrypted.
//!
//! The file's fields, in order:
//!
//! ```text
//! field             size                    content
//! magic             20 bytes                "phalanx key cache 1\n"
//! nonce             12 bytes                the AES-256-GCM nonce
//! keystore list     33 bytes per keystore   a 32-byte identifier, then 0 if the keystore's own password opens it, 1 if the passphrase does
//! decryption keys   32 bytes per keystore   encrypted with AES-256-GCM, with all of the fields above as associated data
//! tag               16 bytes                the AES-256-GCM authentication tag
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{Aead as _, KeyInit as _, Payload};
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use super::KeystoreFault;
use super::crypto;
use super::derivation::{KEY_BYTES, Kdf, Key};
use super::derived_keys::{DerivedKeys, derivation_id};
use super::files::{fault_of, read_limited, write_once};
use super::layout::FoundKeystore;
use super::passphrase::Passphrase;
use crate::Error;

const MAGIC: &[u8] = b"phalanx key cache 1\n";
const NONCE_BYTES: usize = 12;
const NAME_BYTES: usize = 32;
const LISTING_BYTES: usize = NAME_BYTES + 1;
const TAG_BYTES: usize = 16;

/// The inputs for loading or saving a key cache, a file that stores the keystores' decryption keys so that each need not be derived from
/// its password again. The inputs are a directory's keystores, their passphrase, and the decryption keys known so far.
pub(super) struct KeyCache<'a> {
    pub(super) keystores: &'a [FoundKeystore],
    pub(super) passphrase: Option<&'a Passphrase>,
    pub(super) derived: &'a DerivedKeys,
}

/// A keystore that the key cache lists, with its password.
struct Entry<'a> {
    found: &'a FoundKeystore,
    uses_passphrase: bool,
    password: Passphrase,
}

impl Entry<'_> {
    fn kdf(&self) -> &Kdf {
        &self.found.keystore.json.crypto.kdf
    }
}

impl<'a> KeyCache<'a> {
    /// Loads the keystores' decryption keys from the cache file at `path` into `self.derived`, and returns how many there are. Returns
    /// `None` if the file is missing or damaged, or if a keystore or a password has changed since it was written.
    pub(super) fn load(&self, path: &Path) -> Option<usize> {
        // Opening a named pipe would wait for ever.
        if !path.is_file() {
            return None;
        }
        let entry_bytes = LISTING_BYTES + KEY_BYTES;
        let fixed_bytes = MAGIC.len() + NONCE_BYTES + TAG_BYTES;
        let file = read_limited(path, fixed_bytes + self.keystores.len() * entry_bytes).ok()?;
        let count = file.len().checked_sub(fixed_bytes)? / entry_bytes;
        let (header, sealed) = file.split_at(MAGIC.len() + NONCE_BYTES + count * LISTING_BYTES);
        let (nonce, listings) = header.strip_prefix(MAGIC)?.split_first_chunk::<NONCE_BYTES>()?;

        let by_name: BTreeMap<_, _> = self.keystores.iter().map(|found| (name_of(found), found)).collect();
        let mut entries = Vec::new();
        for listing in listings.as_chunks::<LISTING_BYTES>().0 {
            let found = by_name.get(&listing[..NAME_BYTES])?;
            entries.push(self.entry(found, listing[NAME_BYTES] == 1)?);
        }

        let payload = Payload { msg: sealed, aad: header };
        let keys = Zeroizing::new(cipher_of(&entries).ok()?.decrypt(nonce.into(), payload).ok()?);
        for (entry, key) in entries.iter().zip(keys.as_chunks::<KEY_BYTES>().0) {
            self.derived.insert(entry.kdf(), &entry.password, Key::new(*key));
        }
        Some(count)
    }

    /// Writes the keystores' known decryption keys to the cache file, so that the next startup can skip most of the slow key derivations.
    ///
    /// `loaded` is the number of keys that were read from the file. If the number of keys is still the same, the file is assumed to be up
    /// to date.
    ///
    /// The file is itself encrypted, and takes at least one derivation to open. If the cache would save no derivations, as with a single
    /// keystore, the file is deleted instead of written.
    ///
    /// The file is neither synced nor replaced atomically, because a damaged cache only slows down one startup.
    pub(super) fn save(&self, path: &Path, loaded: usize) -> Result<(), Error> {
        let mut entries = Vec::new();
        // A growing vector would leave copies of the keys in freed memory.
        let mut keys = Zeroizing::new(Vec::with_capacity(self.keystores.len() * KEY_BYTES));
        let mut derivations = BTreeSet::new();
        for (entry, key) in self.keystores.iter().filter_map(|found| self.opened(found)) {
            if derivations.insert(derivation_id(entry.kdf(), &entry.password)) {
                keys.extend_from_slice(key.as_slice());
                entries.push(entry);
            }
        }
        // This also keeps the file at a start with a mistyped passphrase, where both numbers are zero.
        if entries.len() == loaded {
            return Ok(());
        }
        remove_key_cache(path)?;
        if entries.len() == one_kdf_of_each_cost(&entries).len() {
            return Ok(());
        }
        let file = seal(&entries, &keys).map_err(|fault| fault_of(path, fault))?;
        write_once(path, &file, 0o600)
    }

    /// Tries to decrypt the keystore with a decryption key that is already known, without running a key derivation. On success, returns the
    /// keystore's cache entry and that key.
    fn opened(&self, found: &'a FoundKeystore) -> Option<(Entry<'a>, Key)> {
        for uses_passphrase in [false, true] {
            if let Some(entry) = self.entry(found, uses_passphrase)
                && let Some(key) = self.derived.known(entry.kdf(), &entry.password)
                && crypto::decrypt(&found.keystore.json.crypto, &key).is_ok()
            {
                return Some((entry, key));
            }
        }
        None
    }

    /// Pairs a keystore with its password: the operator's shared passphrase if `uses_passphrase` is set, and otherwise the password stored
    /// on disk for this keystore. Returns `None` if the chosen one is missing or cannot be read.
    fn entry(&self, found: &'a FoundKeystore, uses_passphrase: bool) -> Option<Entry<'a>> {
        let password =
            if uses_passphrase { self.passphrase?.clone() } else { found.password.as_ref()?.read().ok()? };
        Some(Entry { found, uses_passphrase, password })
    }
}

/// Deletes a key cache, if there is one.
///
/// # Errors
/// The file exists, and cannot be deleted.
pub fn remove_key_cache(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::io(path, "remove", error)),
        _ => Ok(()),
    }
}

/// Returns the encrypted content of the key cache file. `keys` holds the secrets to cache: for each keystore in `entries`, the key derived
/// from its password.
fn seal(entries: &[Entry<'_>], keys: &[u8]) -> Result<Vec<u8>, KeystoreFault> {
    let nonce = crypto::random::<NONCE_BYTES>()?;
    let mut file = [MAGIC, &nonce].concat();
    for entry in entries {
        file.extend(name_of(entry.found));
        file.push(u8::from(entry.uses_passphrase));
    }
    let sealed = cipher_of(entries)?.encrypt(&nonce.into(), Payload { msg: keys, aad: &file });
    file.extend(sealed.expect("AES-GCM takes far longer messages"));
    Ok(file)
}

/// Returns the identifier under which the key cache lists a keystore. It is a hash of the keystore's KDF parameters and checksum, so it
/// stays the same if the file is moved or renamed.
fn name_of(found: &FoundKeystore) -> [u8; NAME_BYTES] {
    let crypto = &found.keystore.json.crypto;
    Sha256::new().chain_update(crypto.kdf.hash()).chain_update(&crypto.checksum.message.0).finalize().into()
}

/// Derives the cipher for the key cache file from the keystores' salts and passwords. The KDF cost parameters are read from the keystores,
/// not from the cache file, so tampering with that file cannot lower or raise them.
fn cipher_of(entries: &[Entry<'_>]) -> Result<Aes256Gcm, KeystoreFault> {
    let mut all_passwords = Sha256::new().chain_update(MAGIC);
    for entry in entries {
        all_passwords.update(derivation_id(entry.kdf(), &entry.password));
    }
    let mut key = Key::new(all_passwords.finalize().into());
    for kdf in one_kdf_of_each_cost(entries) {
        key = kdf.derive(key.as_slice())?;
    }
    Ok(Aes256Gcm::new((&*key).into()))
}

fn one_kdf_of_each_cost<'a>(entries: &'a [Entry<'_>]) -> Vec<&'a Kdf> {
    let by_cost: BTreeMap<_, _> = entries.iter().map(|entry| (entry.kdf().cost(), entry.kdf())).collect();
    by_cost.into_values().collect()
}
