//! Unpredictable coefficients for the random linear combinations that batch verification uses.

use sha2::{Digest, Sha256};

use super::mixture::{BASE, Factor};

/// The size of one coefficient in bytes. With 64-bit coefficients, an invalid batch passes with probability 2⁻⁶⁴.
pub(crate) const COEFFICIENT_BYTES: usize = 8;

const LABEL: &[u8] = b"phalanx/bls/batch/v1";

/// A stream of random coefficients, made by hashing a seed and a counter with SHA-256. An attacker who does not know the seed cannot craft
/// invalid signatures that cancel out.
pub(crate) struct Coefficients {
    seed: [u8; 32],
    counter: u64,
}

impl Coefficients {
    pub(crate) fn new(seed: [u8; 32]) -> Coefficients {
        Coefficients { seed, counter: 0 }
    }

    /// Returns the next `count` coefficients, concatenated. Each coefficient is a non-zero little-endian integer.
    pub(crate) fn take(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(count * COEFFICIENT_BYTES + 32);
        while bytes.len() < count * COEFFICIENT_BYTES {
            bytes.extend_from_slice(&self.next_bytes());
        }
        bytes.truncate(count * COEFFICIENT_BYTES);
        for coefficient in bytes.as_chunks_mut::<COEFFICIENT_BYTES>().0 {
            // A signature with the coefficient zero would not be checked.
            if coefficient.iter().all(|byte| *byte == 0) {
                coefficient[0] = 1;
            }
        }
        bytes
    }

    /// Returns the next `count` uniformly random scalars. [`mix`](super::mixture::mix) multiplies each signature of a batch by one of them.
    pub(super) fn factors(&mut self, count: usize) -> Vec<Factor> {
        // `limit` is the largest multiple of `BASE` that fits in a byte. Skip any byte that is `limit` or more, because such bytes would
        // bias the digits towards small values.
        let limit = u8::MAX - u8::MAX % BASE;
        let mut unbiased_bytes =
            std::iter::repeat_with(|| self.next_bytes()).flatten().filter(|byte| *byte < limit);
        let mut next_digit = || unbiased_bytes.next().expect("the stream has no end") % BASE;
        (0..count).map(|_| Factor::new(&mut next_digit)).collect()
    }

    /// Returns the next 32 pseudorandom bytes, derived from the seed and a counter.
    fn next_bytes(&mut self) -> [u8; 32] {
        let mut hash = Sha256::new();
        hash.update(LABEL);
        hash.update(self.seed);
        hash.update(self.counter.to_le_bytes());
        self.counter += 1;
        hash.finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coefficients_never_repeat_within_a_batch_nor_across_seeds() {
        let mut one = Coefficients::new([1; 32]);
        let mut other = Coefficients::new([2; 32]);
        let mut all: Vec<Vec<u8>> = Vec::new();
        for stream in [one.take(313), one.take(5), other.take(313)] {
            all.extend(stream.chunks(COEFFICIENT_BYTES).map(<[u8]>::to_vec));
        }
        assert_eq!(all.len(), 631);
        all.sort();
        all.dedup();
        assert_eq!(all.len(), 631);
    }
}
