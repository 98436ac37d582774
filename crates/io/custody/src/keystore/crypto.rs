//! Encrypts and decrypts a keystore's secret as EIP-2335 specifies.

use aes::Aes128;
use ctr::Ctr128BE;
use ctr::cipher::{KeyIvInit as _, StreamCipher as _};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

use super::derivation::{KEY_BYTES, Kdf, Key, normalized};
use super::json::{Checksum, Cipher, Crypto};
use super::{KeystoreFault, Protection};

/// The length of the AES key, which is the first part of the decryption key. The remaining bytes go into the checksum.
const CIPHER_KEY_BYTES: usize = 16;

/// A decryption key and the parameters used to derive it from a password. Deriving the key is the only slow step of opening a keystore.
#[derive(Clone)]
pub(super) struct DerivedKey {
    pub(super) kdf: Kdf,
    pub(super) key: Key,
}

impl DerivedKey {
    pub(super) fn new(kdf: Kdf, password: &str) -> Result<DerivedKey, KeystoreFault> {
        Ok(DerivedKey { key: kdf.derive(&normalized(password))?, kdf })
    }

    /// Derives a key from `password` with a fresh random salt.
    pub(super) fn fresh(password: &str, protection: Protection) -> Result<DerivedKey, KeystoreFault> {
        DerivedKey::new(Kdf::new(protection, random()?), password)
    }
}

/// Encrypts a secret with a fresh iv.
pub(super) fn encrypt(
    secret: &[u8; 32],
    DerivedKey { kdf, key }: &DerivedKey,
) -> Result<Crypto, KeystoreFault> {
    let iv = random::<16>()?;
    let mut message = *secret;
    apply_cipher(key, &iv, &mut message);
    let checksum = Checksum::sha256(checksum(key, &message));
    Ok(Crypto { kdf: kdf.clone(), checksum, cipher: Cipher::aes_128_ctr(iv, message) })
}

/// Verifies the checksum and decrypts the secret. The fields' lengths were checked when the keystore was parsed.
pub(super) fn decrypt(crypto: &Crypto, key: &Key) -> Result<Zeroizing<[u8; 32]>, KeystoreFault> {
    let Cipher { params, message, .. } = &crypto.cipher;
    let expected = checksum(key, &message.0);
    if !bool::from(expected.as_slice().ct_eq(&crypto.checksum.message.0)) {
        return Err(KeystoreFault::WrongPassword);
    }
    let malformed = |_| KeystoreFault::Malformed("cipher".to_owned());
    let iv: [u8; 16] = params.iv.0.as_slice().try_into().map_err(malformed)?;
    let mut secret = Zeroizing::new(<[u8; 32]>::try_from(message.0.as_slice()).map_err(malformed)?);
    apply_cipher(key, &iv, &mut secret);
    Ok(secret)
}

/// Applies AES-128-CTR to `message` in place. Encryption and decryption are the same operation.
fn apply_cipher(key: &[u8; KEY_BYTES], iv: &[u8; 16], message: &mut [u8; 32]) {
    let mut cipher_key = Zeroizing::new([0; CIPHER_KEY_BYTES]);
    cipher_key.copy_from_slice(&key[..CIPHER_KEY_BYTES]);
    Ctr128BE::<Aes128>::new((&*cipher_key).into(), iv.into()).apply_keystream(message);
}

fn checksum(key: &[u8; KEY_BYTES], message: &[u8]) -> [u8; 32] {
    Sha256::new().chain_update(&key[CIPHER_KEY_BYTES..]).chain_update(message).finalize().into()
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], KeystoreFault> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| KeystoreFault::NoRandomness(error.to_string()))?;
    Ok(bytes)
}
