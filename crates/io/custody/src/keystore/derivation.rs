//! Derives a keystore's decryption key from its password: Unicode normalization, then scrypt or PBKDF2 with bounded cost.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use unicode_normalization::UnicodeNormalization as _;
use zeroize::Zeroizing;

use super::{Hex, KeystoreFault, Protection};

/// The length of the derived key. The cipher uses the first 16 bytes, and the checksum uses the rest.
pub(super) const KEY_BYTES: usize = 32;

/// A decryption key.
pub(super) type Key = Zeroizing<[u8; KEY_BYTES]>;

/// The memory limit for scrypt, which is twice what the example in EIP-2335 needs (n = 2^18, r = 8).
const MAX_SCRYPT_MEMORY_BYTES: u64 = 512 << 20;

/// The maximum work for scrypt, measured as n·r·p. The example in EIP-2335 needs an eighth of this maximum.
const MAX_SCRYPT_BLOCKS: u64 = 1 << 24;

/// The limit on PBKDF2 rounds, which is 64 times the rounds of the example in EIP-2335.
const MAX_PBKDF2_ROUNDS: u32 = 1 << 24;

const MAX_SALT_BYTES: usize = 1024;

/// A keystore's key derivation function and its parameters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "function", rename_all = "lowercase")]
pub(super) enum Kdf {
    Scrypt { params: Scrypt, message: Hex },
    Pbkdf2 { params: Pbkdf2, message: Hex },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Scrypt {
    dklen: u64,
    n: u64,
    p: u32,
    r: u32,
    salt: Hex,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Pbkdf2 {
    c: u32,
    dklen: u64,
    prf: String,
    salt: Hex,
}

impl Kdf {
    pub(super) fn new(protection: Protection, salt: [u8; 32]) -> Kdf {
        let salt = Hex(salt.to_vec());
        // EIP-2335 gives every module a `message` field, which is empty for the key derivation.
        let message = Hex(vec![]);
        let dklen = KEY_BYTES as u64;
        let pbkdf2 = |c, salt| Pbkdf2 { c, dklen, prf: "hmac-sha256".to_owned(), salt };
        match protection {
            Protection::Pbkdf2 => Kdf::Pbkdf2 { params: pbkdf2(1 << 18, salt), message },
            Protection::Insecure => Kdf::Pbkdf2 { params: pbkdf2(16, salt), message },
            Protection::Scrypt => {
                Kdf::Scrypt { params: Scrypt { dklen, n: 1 << 18, p: 1, r: 8, salt }, message }
            }
        }
    }

    /// Refuses parameters that EIP-2335 does not allow, or that would take too much memory or time.
    pub(super) fn check(&self) -> Result<(), KeystoreFault> {
        let (dklen, salt) = match self {
            Kdf::Scrypt { params, .. } => (params.dklen, &params.salt),
            Kdf::Pbkdf2 { params, .. } => (params.dklen, &params.salt),
        };
        if dklen != KEY_BYTES as u64 {
            return Err(KeystoreFault::Unsupported(format!("dklen {dklen}")));
        }
        if salt.0.len() > MAX_SALT_BYTES {
            return Err(KeystoreFault::TooCostly(format!("a salt of {} bytes", salt.0.len())));
        }
        match self {
            Kdf::Scrypt { params, .. } => params.check(),
            Kdf::Pbkdf2 { params, .. } => params.check(),
        }
    }

    /// Derives the decryption key from a normalized password. The parameters must have passed `check`.
    pub(super) fn derive(&self, password: &[u8]) -> Result<Key, KeystoreFault> {
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        match self {
            Kdf::Pbkdf2 { params, .. } => {
                key_derivation::pbkdf2_sha256(password, &params.salt.0, params.c, key.as_mut_slice());
            }
            Kdf::Scrypt { params, .. } => {
                scrypt::scrypt(password, &params.salt.0, &params.to_scrypt_params()?, key.as_mut_slice())
                    .map_err(|error| KeystoreFault::Unsupported(format!("scrypt: {error}")))?;
            }
        }
        Ok(key)
    }

    /// Returns the parameters that decide how costly the key derivation is: `[rounds, 0, 0, 0]` for PBKDF2, and `[0, n, r, p]` for scrypt.
    pub(super) fn cost(&self) -> [u64; 4] {
        match self {
            Kdf::Pbkdf2 { params, .. } => [params.c.into(), 0, 0, 0],
            Kdf::Scrypt { params, .. } => [0, params.n, params.r.into(), params.p.into()],
        }
    }

    /// Returns a hash of the cost parameters and the salt, which together with the password determine the derived key.
    pub(super) fn hash(&self) -> [u8; 32] {
        let salt = match self {
            Kdf::Pbkdf2 { params, .. } => &params.salt,
            Kdf::Scrypt { params, .. } => &params.salt,
        };
        let cost = self.cost().map(u64::to_be_bytes);
        Sha256::new().chain_update(cost.as_flattened()).chain_update(&salt.0).finalize().into()
    }

    /// Returns the memory needed for the key derivation, in bytes.
    pub(super) fn memory_bytes(&self) -> u64 {
        match self {
            Kdf::Scrypt { params, .. } => params.memory_bytes(),
            Kdf::Pbkdf2 { .. } => 0,
        }
    }
}

impl Scrypt {
    fn check(&self) -> Result<(), KeystoreFault> {
        let Scrypt { n, r, p, .. } = self;
        if self.memory_bytes() > MAX_SCRYPT_MEMORY_BYTES || self.work() > MAX_SCRYPT_BLOCKS {
            return Err(KeystoreFault::TooCostly(format!("scrypt with n = {n}, r = {r}, p = {p}")));
        }
        self.to_scrypt_params().map(|_| ())
    }

    /// Converts the parameters for the `scrypt` crate. RFC 7914 requires that n is a power of two above one, and that r and p are positive.
    fn to_scrypt_params(&self) -> Result<scrypt::Params, KeystoreFault> {
        let Scrypt { n, r, p, .. } = *self;
        let unsupported = || KeystoreFault::Unsupported(format!("scrypt with n = {n}, r = {r}, p = {p}"));
        if n < 2 || !n.is_power_of_two() {
            return Err(unsupported());
        }
        let log_n = u8::try_from(n.trailing_zeros()).map_err(|_| unsupported())?;
        scrypt::Params::new(log_n, r, p).map_err(|_| unsupported())
    }

    /// The memory that scrypt needs: 128·r·(n + p) bytes.
    fn memory_bytes(&self) -> u64 {
        self.n.saturating_add(u64::from(self.p)).saturating_mul(u64::from(self.r)).saturating_mul(128)
    }

    /// Returns n·r·p, which measures how much work scrypt has to do with these parameters.
    fn work(&self) -> u64 {
        self.n.saturating_mul(u64::from(self.r)).saturating_mul(u64::from(self.p))
    }
}

impl Pbkdf2 {
    fn check(&self) -> Result<(), KeystoreFault> {
        if self.prf != "hmac-sha256" {
            return Err(KeystoreFault::Unsupported(format!("prf {:?}", self.prf)));
        }
        match self.c {
            0 => Err(KeystoreFault::Unsupported("PBKDF2 with c = 0".to_owned())),
            1..=MAX_PBKDF2_ROUNDS => Ok(()),
            rounds => Err(KeystoreFault::TooCostly(format!("PBKDF2 with c = {rounds}"))),
        }
    }
}

/// Normalizes a password as EIP-2335 requires: NFKD, without control characters (C0, DEL, C1), encoded as UTF-8.
///
/// A line break is a control character. So a line break at the end of a password file is not part of the password.
pub(super) fn normalized(password: &str) -> Zeroizing<Vec<u8>> {
    // Allocate the full capacity now, because a growing vector would leave copies of the password in freed memory. NFKD normalization can
    // expand a character by a factor of at most 18.
    let mut bytes = Zeroizing::new(Vec::with_capacity(18 * password.len()));
    for character in password.nfkd().filter(|character| !character.is_control()) {
        bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_of_the_eip_is_normalized() {
        let password = "𝔱𝔢𝔰𝔱𝔭𝔞𝔰𝔰𝔴𝔬𝔯𝔡🔑";
        assert_eq!(normalized(password).as_slice(), b"testpassword\xf0\x9f\x94\x91");
    }

    #[test]
    fn control_characters_are_dropped_and_spaces_kept() {
        assert_eq!(normalized("\u{0}a b\u{7f}\u{80}\u{9f}c\r\n").as_slice(), b"a bc");
        assert_eq!(normalized("\u{a0}é").as_slice(), " e\u{301}".as_bytes());
    }
}
