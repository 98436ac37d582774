//! EIP-2335 keystores: a BLS secret, encrypted under a password.
//!
//! A keystore is untrusted input, so its parameters are checked before any memory or time is spent on it. The key derivation may cost only
//! a fixed multiple of what the EIP's own examples cost.

mod conversion;
mod crypto;
mod definitions;
mod derivation;
mod derived_keys;
mod directory;
mod files;
mod json;
mod key_cache;
mod layout;
mod passphrase;
mod queue;
mod writing;

use bls::SecretKey;
use error_help::{Explain, Explanation};
use eth::PublicKeyBytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crypto::DerivedKey;
use derivation::Key;
use json::Json;

pub use conversion::convert_directory;
pub use definitions::defined_fee_recipients;
pub use directory::{
    KeystoreDirectory, LoadedKeystore, has_keystores, load_directory, load_directory_with, load_wanted,
};
pub use key_cache::remove_key_cache;
pub use passphrase::Passphrase;
pub use queue::UrgentValidators;
pub use writing::{Encryption, write_directory, write_directory_unless_stopped};

/// The size limit of a keystore file. Real keystores have less than 2 KiB.
const MAX_JSON_BYTES: usize = 64 * 1024;

/// The derivation path in a key share's keystore. Shares are not derived from a seed, but other programs require the field.
const SHARE_PATH: &str = "m/12381/3600/0/0/0";

/// An EIP-2335 keystore: a BLS secret key that is encrypted under a password.
#[derive(Clone, Debug)]
pub struct Keystore {
    json: Json,
}

/// The key derivation function of a new keystore, which determines how costly it is to guess the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// PBKDF2 with 2^18 rounds (some 30 ms), as Charon writes it.
    Pbkdf2,
    /// scrypt with n = 2^18 (some 0.8 s and 256 MiB).
    Scrypt,
    /// PBKDF2 with 16 rounds, for tests and test networks only.
    Insecure,
}

/// Why a keystore cannot be used. Either the file or the password is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum KeystoreFault {
    /// The file is not valid keystore JSON.
    Malformed(String),
    /// The keystore uses a version, function or parameter that EIP-2335 does not define.
    Unsupported(String),
    /// Decrypting the keystore would take unreasonable memory or time.
    TooCostly(String),
    /// The checksum does not match, so the password is wrong or the file is damaged.
    WrongPassword,
    /// The checksum does not match, and the password begins or ends with whitespace that may be unintended.
    WrongPasswordWithSpace,
    /// The password file is empty.
    NoPassword,
    /// The decrypted bytes are not a BLS secret key.
    NotAKey,
    /// The decrypted key does not match the public key that the file declares.
    OtherKey {
        /// The public key in the file's `pubkey` field.
        declared: PublicKeyBytes,
        /// The public key of the decrypted secret.
        actual: PublicKeyBytes,
    },
    /// The system's random number generator failed.
    NoRandomness(String),
}

impl Explain for KeystoreFault {
    fn explain(&self) -> Explanation {
        match self {
            KeystoreFault::Malformed(why) => Explanation::new(format!("not an EIP-2335 keystore: {why}")),
            KeystoreFault::Unsupported(why) => Explanation::new(format!("{why} is not supported")),
            KeystoreFault::TooCostly(why) => Explanation::new(format!("its key derivation parameters are too expensive ({why}): the file may be designed to exhaust this machine's resources")),
            KeystoreFault::WrongPassword => Explanation::new("wrong password, or the file is corrupt"),
            KeystoreFault::WrongPasswordWithSpace => Explanation::new("wrong password, or the file is corrupt. The password file starts or ends with a space, which counts as part of the \
                 password").help("remove the space unless it belongs to the password"),
            KeystoreFault::NoPassword => Explanation::new("the password file is empty").help("put the password in it"),
            KeystoreFault::NotAKey => Explanation::new("it does not contain a BLS secret key"),
            KeystoreFault::OtherKey { declared, actual } => Explanation::new(format!("it declares public key {declared} but contains the secret key for {actual}")),
            KeystoreFault::NoRandomness(why) => Explanation::new(format!("failed to get random bytes from the system: {why}")),
        }
    }
}

impl Keystore {
    /// Reads a keystore and checks everything that can be checked without the password.
    ///
    /// # Errors
    /// The file is malformed, of a kind that is not supported, or would take too much memory or time to decrypt.
    pub fn from_json(bytes: &[u8]) -> Result<Keystore, KeystoreFault> {
        if bytes.len() > MAX_JSON_BYTES {
            return Err(KeystoreFault::Malformed(format!("the file is larger than {MAX_JSON_BYTES} bytes")));
        }
        let json: Json =
            cluster::text::from_json(bytes).map_err(|why| KeystoreFault::Malformed(why.to_string()))?;
        json.check()?;
        Ok(Keystore { json })
    }

    /// Serializes the keystore as the JSON content of its file.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(&self.json).expect("strings and numbers always serialize")
    }

    /// Encrypts a key share under a password.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn encrypt(
        secret: &SecretKey,
        password: &str,
        protection: Protection,
    ) -> Result<Keystore, KeystoreFault> {
        Keystore::encrypt_with(secret, &DerivedKey::fresh(password, protection)?)
    }

    fn encrypt_with(secret: &SecretKey, derived: &DerivedKey) -> Result<Keystore, KeystoreFault> {
        let crypto = crypto::encrypt(&secret.to_bytes(), derived)?;
        let pubkey = PublicKeyBytes(secret.public_key().to_bytes());
        Ok(Keystore { json: Json::new(crypto, pubkey, SHARE_PATH) })
    }

    /// Decrypts the key. This can take seconds. With scrypt, it can also use hundreds of megabytes of memory. See
    /// [`memory_bytes`](Keystore::memory_bytes).
    ///
    /// # Errors
    /// The password is wrong, the file is damaged, or the decrypted bytes are not the secret of the declared public key.
    pub fn decrypt(&self, password: &str) -> Result<SecretKey, KeystoreFault> {
        let derived = DerivedKey::new(self.json.crypto.kdf.clone(), password)?;
        let (secret, _) = self.decrypt_with(&derived.key)?;
        Ok(secret)
    }

    /// Decrypts the secret with an already derived key. Also returns its public key, which takes far longer to compute than the decryption.
    fn decrypt_with(&self, key: &Key) -> Result<(SecretKey, PublicKeyBytes), KeystoreFault> {
        let bytes = crypto::decrypt(&self.json.crypto, key)?;
        let secret = SecretKey::from_bytes(&bytes).map_err(|_| KeystoreFault::NotAKey)?;
        let actual = PublicKeyBytes(secret.public_key().to_bytes());
        match self.public_key() {
            Some(declared) if declared != actual => Err(KeystoreFault::OtherKey { declared, actual }),
            _ => Ok((secret, actual)),
        }
    }

    /// The public key that the file declares, if it does.
    pub fn public_key(&self) -> Option<PublicKeyBytes> {
        self.json.pubkey
    }

    /// Returns the memory needed to decrypt the keystore, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        self.json.crypto.kdf.memory_bytes()
    }
}

/// Bytes as hex without `0x`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Hex(Vec<u8>);

impl Serialize for Hex {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&const_hex::encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Hex {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Hex, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        const_hex::decode(text.as_ref()).map(Hex).map_err(serde::de::Error::custom)
    }
}
