//! Keccak-256 of many inputs of one length, as many at once as the processor's vector instructions allow.

use keccak::{Backend, BackendClosure, Keccak, ParState1600};
use zeroize::Zeroize;

pub(crate) const RATE: usize = 136;

pub(crate) const DIGEST_BYTES: usize = 20;

/// A Keccak-256 hash, cut to leanXMSS's length.
pub(crate) type Digest = [u8; DIGEST_BYTES];

/// Hashes each `length` bytes of `inputs` into the matching element of `outputs`.
pub(crate) fn hash_each(inputs: &[u8], length: usize, outputs: &mut [Digest]) {
    assert_eq!(inputs.len(), length * outputs.len());
    Keccak::new().with_backend(Job { inputs, length, outputs });
}

struct Job<'a> {
    inputs: &'a [u8],
    length: usize,
    outputs: &'a mut [Digest],
}

impl BackendClosure for Job<'_> {
    fn call_once<B: Backend>(self) {
        let Job { inputs, length, outputs } = self;
        let (permute, mut states) = (B::get_par_f1600(), ParState1600::<B>::default());
        let width = states.len();

        for (inputs, outputs) in inputs.chunks(width * length).zip(outputs.chunks_mut(width)) {
            states.fill([0; 25]);
            for start in (0..=length).step_by(RATE) {
                for (state, input) in states.iter_mut().zip(inputs.chunks_exact(length)) {
                    absorb(state, &input[start..length.min(start + RATE)]);
                }
                permute(&mut states);
            }

            for (output, state) in outputs.iter_mut().zip(&states) {
                output[..8].copy_from_slice(&state[0].to_le_bytes());
                output[8..16].copy_from_slice(&state[1].to_le_bytes());
                output[16..].copy_from_slice(&state[2].to_le_bytes()[..4]);
            }
        }
        states.iter_mut().for_each(Zeroize::zeroize);
    }
}

/// A block that is shorter than the rate is the last one, and gets Keccak's padding.
fn absorb(state: &mut [u64; 25], block: &[u8]) {
    let (words, rest) = block.as_chunks();
    for (lane, word) in state.iter_mut().zip(words) {
        *lane ^= u64::from_le_bytes(*word);
    }

    if block.len() < RATE {
        state[words.len()] ^= rest.iter().rev().fold(1, |lane, byte| lane << 8 | u64::from(*byte));
        state[RATE / 8 - 1] ^= 1 << 63;
    }
}

#[cfg(test)]
mod tests {
    use sha3::{Digest as _, Keccak256};

    use super::*;

    #[test]
    fn every_length_and_count_agrees_with_the_plain_hash() {
        let mut random = fastrand::Rng::with_seed(1);
        for (length, count) in (1..300).chain([1_642]).zip((1..20).cycle()) {
            let inputs = Vec::from_iter((0..length * count).map(|_| random.u8(..)));
            let mut outputs = vec![[0; DIGEST_BYTES]; count];
            hash_each(&inputs, length, &mut outputs);

            for (input, output) in inputs.chunks(length).zip(outputs) {
                assert_eq!(output, Keccak256::digest(input)[..DIGEST_BYTES], "{length}");
            }
        }
    }
}
