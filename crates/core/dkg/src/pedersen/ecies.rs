//! Encrypts a share for one member: ECIES over G1 (docs/protocol/wire.md 6.5).
//!
//! The output is `R(48) ‖ ciphertext(32) ‖ tag(16)`, where `R` is an ephemeral public key and the cipher is AES-256-GCM. Diffie-Hellman
//! between `R` and the member's key gives a shared secret. HKDF-SHA256 derives the AES key and the nonce from that secret.

use aes_gcm::{AeadInOut, Aes256Gcm, KeyInit};
use bls::{Error, PublicKey, SecretKey};
use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

const POINT_BYTES: usize = 48;
const SHARE_BYTES: usize = 32;
const TAG_BYTES: usize = 16;
const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 12;

/// Encrypts a share to the public key `to`. `randomness` generates the ephemeral key, and must be fresh for each call.
pub(super) fn encrypt(
    share: &SecretKey,
    to: &PublicKey,
    randomness: &mut dyn FnMut(&mut [u8]),
) -> Result<[u8; POINT_BYTES + SHARE_BYTES + TAG_BYTES], Error> {
    let ephemeral_key = SecretKey::random(randomness)?;
    let (cipher, nonce) = derive_cipher(&ephemeral_key, to)?;
    let mut sealed = [0; POINT_BYTES + SHARE_BYTES + TAG_BYTES];
    sealed[..POINT_BYTES].copy_from_slice(&ephemeral_key.public_key().to_bytes());
    let text = &mut sealed[POINT_BYTES..POINT_BYTES + SHARE_BYTES];
    text.copy_from_slice(share.to_bytes().as_slice());
    let tag = cipher.encrypt_inout_detached(&nonce.into(), &[], text.into());
    sealed[POINT_BYTES + SHARE_BYTES..].copy_from_slice(&tag.expect("32 bytes are not too long"));
    Ok(sealed)
}

/// Decrypts a share. Returns `None` if the ciphertext is invalid or was encrypted to another key.
pub(super) fn decrypt(
    sealed: &[u8; POINT_BYTES + SHARE_BYTES + TAG_BYTES],
    key: &SecretKey,
) -> Option<SecretKey> {
    let (point, text) = sealed.split_first_chunk::<POINT_BYTES>()?;
    let (text, tag) = text.split_first_chunk::<SHARE_BYTES>()?;
    let tag = <[u8; TAG_BYTES]>::try_from(tag).ok()?;
    let ephemeral_key = PublicKey::from_bytes(point).ok()?;
    let (cipher, nonce) = derive_cipher(key, &ephemeral_key).ok()?;
    let mut text = Zeroizing::new(*text);
    cipher.decrypt_inout_detached(&nonce.into(), &[], text.as_mut_slice().into(), &tag.into()).ok()?;
    SecretKey::from_bytes(&text).ok()
}

/// Derives the AES-GCM cipher and its nonce from the Diffie-Hellman secret of the two keys.
fn derive_cipher(
    secret_key: &SecretKey,
    public_key: &PublicKey,
) -> Result<(Aes256Gcm, [u8; NONCE_BYTES]), Error> {
    let shared_secret = secret_key.agree(public_key)?;
    let mut derived = Zeroizing::new([0; KEY_BYTES + NONCE_BYTES]);
    let expanded = Hkdf::<Sha256>::new(None, shared_secret.as_slice()).expand(&[], derived.as_mut_slice());
    expanded.expect("44 bytes are not too many");
    let (key, nonce) = derived.split_first_chunk::<KEY_BYTES>().expect("the key comes first");
    let nonce = nonce.try_into().expect("the nonce is the rest");
    Ok((Aes256Gcm::new(key.into()), nonce))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Seed;

    fn key(number: u32) -> SecretKey {
        SecretKey::random(&mut Seed::new([1; 32]).stream("test", number)).expect("good randomness")
    }

    #[test]
    fn only_the_member_can_read_it() {
        let (share, member, other) = (key(1), key(2), key(3));
        let mut randomness = Seed::new([2; 32]).stream("test", 0);
        let sealed = encrypt(&share, &member.public_key(), &mut randomness).expect("good randomness");
        assert_eq!(decrypt(&sealed, &member), Some(share));
        assert_eq!(decrypt(&sealed, &other), None);
        for byte in [0, POINT_BYTES, POINT_BYTES + SHARE_BYTES] {
            let mut altered = sealed;
            altered[byte] ^= 1;
            assert_eq!(decrypt(&altered, &member), None);
        }
    }
}
