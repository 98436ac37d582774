//! Hashes and key derivations of this protocol. Each takes a label, and puts a length before the label and every part.

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};
use eth::Root;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use zeroize::{Zeroize, ZeroizeOnDrop};

const PREFIX: &str = "phalanx/xmss/1/";

#[derive(Clone, Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
#[cfg_attr(test, derive(PartialEq, Eq, PartialOrd, Ord))]
pub(crate) struct Secret(#[serde(with = "const_hex::serde")] pub(crate) [u8; 32]);

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret")
    }
}

impl Secret {
    /// HMAC-SHA-256.
    pub(crate) fn derive(&self, label: &str, parts: &[&[u8]]) -> Secret {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("any key will do");
        frame(label, parts, |bytes| mac.update(bytes));
        Secret(mac.finalize().into_bytes().into())
    }

    /// XORs the key stream with this number into `bytes`: AES-256 in counter mode, with the number in the counter's first four bytes.
    pub(crate) fn add_stream(&self, number: u32, bytes: &mut [u8]) {
        let counter = (u128::from(number) << 96).to_be_bytes();
        let key = UnboundCipherKey::new(&AES_256, &self.0)
            .and_then(EncryptingKey::ctr)
            .expect("the key has 256 bits");
        key.less_safe_encrypt(bytes, EncryptionContext::Iv128(counter.into())).expect("any length will do");
    }

    /// AES-256-GCM. The caller must never repeat a nonce.
    pub(crate) fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.0).expect("the key has 256 bits"))
    }
}

/// SHA-256.
pub(crate) fn hash(label: &str, parts: &[&[u8]]) -> Root {
    let mut hash = Sha256::new();
    frame(label, parts, |bytes| hash.update(bytes));
    Root(hash.finalize().into())
}

fn frame(label: &str, parts: &[&[u8]], mut update: impl FnMut(&[u8])) {
    let label = [PREFIX, label].concat();
    for part in [label.as_bytes()].iter().chain(parts) {
        update(&(part.len() as u64).to_be_bytes());
        update(part);
    }
}
