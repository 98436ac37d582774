//! The secret text that decrypts keystores: either one keystore's own password, or a passphrase that several keystores share.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zeroize::Zeroizing;

use super::crypto::{DerivedKey, random};
use super::derivation::{Kdf, Key, normalized};
use super::files::read_limited;
use super::{KeystoreFault, Protection};
use crate::Error;

/// The size limit of a password file.
const MAX_BYTES: usize = 64 * 1024;

/// A password, usually shared by all keystores of a directory. The text is wiped from memory when the last clone is dropped.
#[derive(Clone)]
pub struct Passphrase {
    text: Arc<Zeroizing<String>>,
    file: Option<PathBuf>,
}

impl Passphrase {
    /// Creates a passphrase that was not read from a file.
    pub fn new(text: String) -> Passphrase {
        Passphrase { text: Arc::new(Zeroizing::new(text)), file: None }
    }

    /// Reads a password file, and removes any byte order mark. Spaces are part of the password. Line breaks are removed later, by
    /// `normalized`.
    ///
    /// # Errors
    /// The file cannot be read, is too long, or is not text.
    pub fn read(path: &Path) -> Result<Passphrase, Error> {
        let bytes = read_limited(path, MAX_BYTES)?;
        if bytes.len() > MAX_BYTES {
            return Err(Error::LongPassword { path: path.to_owned(), max_bytes: MAX_BYTES });
        }
        let text =
            cluster::text::decode(&bytes).map_err(|why| Error::Password { path: path.to_owned(), why })?;
        Ok(Passphrase { file: Some(path.to_owned()), ..Passphrase::new(text.into_owned()) })
    }

    /// Generates a random 128-bit password of 32 hex characters.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn random() -> Result<Passphrase, KeystoreFault> {
        Ok(Passphrase::new(const_hex::encode(Zeroizing::new(random::<16>()?).as_slice())))
    }

    /// Returns the secret text, which must never be printed or logged.
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// Returns the file that the passphrase was read from, if any.
    pub fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Returns the number of characters, without the control characters that EIP-2335 ignores.
    pub fn length(&self) -> usize {
        self.text.chars().filter(|character| !character.is_control()).count()
    }

    /// Whether both passphrases are equal after normalization, and so open the same keystores.
    pub fn is_same(&self, other: &Passphrase) -> bool {
        normalized(&self.text) == normalized(&other.text)
    }

    /// Derives a key from the passphrase with scrypt, to encrypt secrets other than keystores.
    pub(crate) fn stretched(&self, salt: [u8; 32]) -> Key {
        let derived = DerivedKey::new(Kdf::new(Protection::Scrypt, salt), &self.text);
        derived.expect("these parameters are valid").key
    }
}

impl fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Passphrase").field("file", &self.file).finish_non_exhaustive()
    }
}
