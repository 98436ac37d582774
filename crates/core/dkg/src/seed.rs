//! The randomness of a ceremony. All randomness derives from one seed, so a restarted node sends the same messages again.

use std::fmt;

use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

const LABEL: &[u8] = b"phalanx/dkg/seed/v1";

/// The 32 random bytes from which all of a node's randomness in a ceremony derives. They are as secret as the resulting keys.
#[derive(Clone, PartialEq, Eq)]
pub struct Seed(Zeroizing<[u8; 32]>);

impl Seed {
    /// Creates a seed from 32 random bytes.
    pub fn new(bytes: [u8; 32]) -> Seed {
        Seed(Zeroizing::new(bytes))
    }

    /// Returns the secret bytes, which the caller must store only in a protected file.
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        self.0.clone()
    }

    /// Returns an endless random stream for one purpose and one validator. Each block is the SHA-256 hash of a label, the seed, the
    /// purpose, the validator and a counter.
    ///
    /// The label and the purposes must never change, because the journals of running ceremonies depend on them.
    pub(crate) fn stream(&self, purpose: &'static str, validator: u32) -> impl FnMut(&mut [u8]) + use<> {
        let seed = self.0.clone();
        let mut counter = 0u64;
        move |bytes| {
            for chunk in bytes.chunks_mut(32) {
                let mut hash = Sha256::new();
                hash.update(LABEL);
                hash.update(seed.as_slice());
                hash.update([purpose.len() as u8]);
                hash.update(purpose);
                hash.update(validator.to_be_bytes());
                hash.update(counter.to_be_bytes());
                counter += 1;
                let block = Zeroizing::new(<[u8; 32]>::from(hash.finalize()));
                chunk.copy_from_slice(&block[..chunk.len()]);
            }
        }
    }

    /// Returns 32 random bytes for one purpose. Each `number` gives independent bytes for the same purpose.
    pub(crate) fn draw(&self, purpose: &'static str, number: u32) -> [u8; 32] {
        let mut bytes = [0; 32];
        self.stream(purpose, number)(&mut bytes);
        bytes
    }
}

impl fmt::Debug for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_differ_by_seed_purpose_and_validator_and_repeat() {
        let seed = Seed::new([1; 32]);
        let draws = [
            seed.draw("polynomial", 0),
            seed.draw("polynomial", 1),
            seed.draw("proof", 0),
            Seed::new([2; 32]).draw("polynomial", 0),
        ];
        for (position, draw) in draws.iter().enumerate() {
            assert!(!draws[..position].contains(draw));
        }
        assert_eq!(seed.draw("polynomial", 0), draws[0]);
        let mut long = [0; 80];
        seed.stream("polynomial", 0)(&mut long);
        assert_eq!(long[..32], draws[0]);
        assert_ne!(long[32..64], long[..32]);
    }

    /// Computed with a separate Python program. A node that is updated during a ceremony goes on with its journal, so it has to
    /// draw the same again.
    #[test]
    fn streams_stay_the_same_in_later_versions() {
        let first = [
            0x56, 0x7c, 0x05, 0xc8, 0xca, 0xf6, 0x82, 0x77, 0x78, 0x5e, 0x83, 0x8d, 0x98, 0xa7, 0x6a, 0x8c,
            0xc2, 0x77, 0xc7, 0xdc, 0x5e, 0xef, 0x0b, 0x82, 0x31, 0x80, 0xcb, 0xca, 0x4b, 0x43, 0xa2, 0xee,
        ];
        let second = [
            0xe7, 0xc6, 0x56, 0xb2, 0xef, 0x93, 0x78, 0x8c, 0x21, 0xb4, 0xfe, 0xfa, 0x02, 0x82, 0x83, 0x5a,
            0xdb, 0x0f, 0xeb, 0x3c, 0x5a, 0x62, 0x42, 0xe9, 0x36, 0xb1, 0x43, 0xca, 0x40, 0x07, 0xa5, 0x9b,
        ];
        let seed = Seed::new([1; 32]);
        assert_eq!(seed.draw("polynomial", 0), first);
        let mut stream = [0; 64];
        seed.stream("envelope", 256)(&mut stream);
        assert_eq!(stream[32..], second);
    }
}
