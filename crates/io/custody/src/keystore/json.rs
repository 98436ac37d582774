//! The file format of EIP-2335, version 4.

use eth::PublicKeyBytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::derivation::Kdf;
use super::{Hex, KeystoreFault};

const VERSION: u64 = 4;

/// The content of a keystore file. Only the fields needed for decryption are required, because some programs omit the other fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Json {
    pub(super) crypto: Crypto,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    #[serde(default, with = "bare_key", skip_serializing_if = "Option::is_none")]
    pub(super) pubkey: Option<PublicKeyBytes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    uuid: Option<String>,
    version: u64,
}

/// The keystore's three modules: key derivation, checksum and cipher.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Crypto {
    pub(super) kdf: Kdf,
    pub(super) checksum: Checksum,
    pub(super) cipher: Cipher,
}

/// The checksum module, which detects a wrong password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Checksum {
    function: String,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    params: NoParams,
    pub(super) message: Hex,
}

/// The `crypto.cipher` object of an EIP-2335 keystore, which holds the encrypted secret key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Cipher {
    function: String,
    pub(super) params: CipherParams,
    pub(super) message: Hex,
}

/// The cipher's only parameter, the initialization vector.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct CipherParams {
    pub(super) iv: Hex,
}

/// An empty parameter object. Unknown fields in it are ignored.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct NoParams {}

impl Json {
    pub(super) fn new(crypto: Crypto, pubkey: PublicKeyBytes, path: &str) -> Json {
        Json {
            crypto,
            description: Some(String::new()),
            pubkey: Some(pubkey),
            path: Some(path.to_owned()),
            // Charon writes the UUID in upper case, and other programs accept either case.
            uuid: Some(uuid::Uuid::new_v4().to_string().to_uppercase()),
            version: VERSION,
        }
    }

    /// Refuses a keystore that is unsupported or malformed, or whose decryption would be too costly.
    pub(super) fn check(&self) -> Result<(), KeystoreFault> {
        let Crypto { kdf, checksum, cipher } = &self.crypto;
        if self.version != VERSION {
            return Err(KeystoreFault::Unsupported(format!("keystore version {}", self.version)));
        }
        require_function("checksum", &checksum.function, "sha256")?;
        require_function("cipher", &cipher.function, "aes-128-ctr")?;
        require_length("checksum", &checksum.message, 32)?;
        require_length("iv", &cipher.params.iv, 16)?;
        require_length("encrypted secret", &cipher.message, 32)?;
        kdf.check()
    }
}

impl Checksum {
    pub(super) fn sha256(message: [u8; 32]) -> Checksum {
        Checksum { function: "sha256".to_owned(), params: NoParams {}, message: Hex(message.to_vec()) }
    }
}

impl Cipher {
    pub(super) fn aes_128_ctr(iv: [u8; 16], message: [u8; 32]) -> Cipher {
        let params = CipherParams { iv: Hex(iv.to_vec()) };
        Cipher { function: "aes-128-ctr".to_owned(), params, message: Hex(message.to_vec()) }
    }
}

/// Checks the `function` field of an EIP-2335 module. Fails if `found` differs from `known`, the expected algorithm. `what` is the module's
/// name for the error message.
fn require_function(what: &str, found: &str, known: &str) -> Result<(), KeystoreFault> {
    if found != known {
        return Err(KeystoreFault::Unsupported(format!("{what} {}", cluster::text::shown(found))));
    }
    Ok(())
}

fn require_length(what: &str, found: &Hex, bytes: usize) -> Result<(), KeystoreFault> {
    if found.0.len() != bytes {
        return Err(KeystoreFault::Malformed(format!("{what} has {} bytes, not {bytes}", found.0.len())));
    }
    Ok(())
}

/// Serializes a keystore's public key without `0x`, as in EIP-2335. Some software leaves the field empty, so an empty string is read as
/// `None`.
mod bare_key {
    use super::*;

    pub(super) fn serialize<S: Serializer>(
        key: &Option<PublicKeyBytes>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        key.map(|key| const_hex::encode(key.as_bytes())).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<PublicKeyBytes>, D::Error> {
        let text = Option::<std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        let declared = text.filter(|text| !text.is_empty());
        declared.map(|text| text.parse().map_err(serde::de::Error::custom)).transpose()
    }
}
