//! Reads the keystores for a backup. Each one is opened, because peers delete their former key shares on the word of a backup.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::Path;

use custody::{KeystoreDirectory, Passphrase};
use eth::PublicKeyBytes;
use zeroize::Zeroizing;

use super::error::Error;

/// The keystores of a directory, from whatever layout, in that of Phalanx.
#[derive(Default)]
pub(super) struct Keystores {
    /// The keystores and their password files, by name.
    pub(super) files: Vec<(String, Zeroizing<Vec<u8>>)>,
    /// How many of the wanted shares have no keystore.
    pub(super) missing: usize,
    /// Whether some were not opened, because their passphrase is missing or wrong.
    pub(super) are_locked: bool,
    /// Whether some have no password file.
    pub(super) needs_passphrase: bool,
}

impl Keystores {
    /// Reads the keystores of these shares. The directory may be missing.
    pub(super) fn read(
        directory: Option<&Path>,
        shares: &BTreeSet<PublicKeyBytes>,
        passphrase: Option<&Passphrase>,
    ) -> Result<Keystores, Error> {
        let mut read = Keystores { missing: shares.len(), ..Keystores::default() };
        let Some(directory) = directory.filter(|directory| directory.exists()) else { return Ok(read) };
        let (mut found, broken) = KeystoreDirectory::read(directory, passphrase)?;
        // A validator client's directory may have keys of other clusters, and whole keys.
        found.retain(|key| shares.contains(key));
        read.are_locked = !found.accepts_passphrase();
        read.needs_passphrase = found.own_passwords().1 > 0;
        // The node may run meanwhile, and keeps half of the processors.
        let threads = std::thread::available_parallelism().map_or(1, NonZeroUsize::get) / 2;
        let (opened, mut seen, mut number) = (found.opened_keys(threads), BTreeSet::new(), 0);
        for ((path, declared), keystore) in found.declared().zip(found.with_passwords()) {
            let (keystore, password) = keystore?;
            let unfit = |why: &str| Err(Error::Unfit(format!("the keystore {} {why}", path.display())));
            match opened.get(path) {
                key if key.copied().or(declared).is_some_and(|key| !seen.insert(key)) => continue,
                Some(key) if shares.contains(key) => {}
                Some(_) => return unfit("holds no key share of this node. Move it out of the directory"),
                None if password.is_some() => {
                    return unfit(
                        "does not open with its password file. Put the right password there, or delete that file if a passphrase has \
                         replaced it",
                    );
                }
                None if read.are_locked => {}
                None => {
                    return unfit(
                        "does not open with the passphrase of the others. Put an undamaged copy there",
                    );
                }
            }
            let mut add = |ending, bytes: Vec<u8>| {
                read.files.push((format!("keystore-{number}.{ending}"), bytes.into()))
            };
            add("json", keystore.to_json().into_bytes());
            if let Some(password) = password {
                add("txt", password.expose().as_bytes().to_vec());
            }
            number += 1;
        }
        read.missing = shares.len().saturating_sub(number);
        broken.into_iter().next().filter(|_| read.missing > 0).map_or(Ok(read), |error| Err(error.into()))
    }
}
