//! The search for a randomizer that turns a message into a codeword.
//!
//! Vector instructions hash several candidates at once, and only test the bits that must be zero. The ordinary hash judges the few
//! candidates that pass.

use fearless_simd::{Level, Simd, SimdBase, dispatch};

use crate::error::Error;
use crate::keccak_round::{LANES, Lane, ROUND_CONSTANTS, ROUNDS, chi, linear_steps, to_lanes};
use crate::scheme::{Block, Digest, Hasher, Leaf};

/// The candidates of a batch differ only in their lowest byte.
const BATCH: usize = 256;
/// The lanes of a state that hold the longest hash.
const HASH_LANES: usize = 4;

/// The first randomizer from `start` on that gives a codeword, and that codeword.
///
/// Randomizers count upward as little-endian numbers, and wrap around. November's scheme needs about 2^20 hashes.
///
/// # Errors
/// The message or the start has the wrong length.
pub fn search(
    hasher: &Hasher,
    leaf: Leaf,
    message: &[u8],
    start: &[u8],
) -> Result<(Digest, Vec<usize>), Error> {
    if message.len() != hasher.signed_bytes(leaf) || start.len() != hasher.scheme().hash_bytes {
        return Err(Error::WrongLength);
    }
    let mut zero_bits = [0; HASH_LANES];
    for position in hasher.scheme().zero_bit_positions() {
        zero_bits[position / 64] |= 1 << (position % 64);
    }
    let level = Level::new();
    let mut block = hasher.message_block(leaf, message);
    let mut randomizer = start.to_vec();
    let mut first_lowest_byte = start[0];
    loop {
        randomizer[0] = 0;
        block.state[block.gap..][..randomizer.len()].copy_from_slice(&randomizer);
        let wrong_bits = dispatch!(level, simd => hash_batch(simd, &block, &zero_bits));
        for lowest_byte in first_lowest_byte..=u8::MAX {
            if wrong_bits[usize::from(lowest_byte)] != 0 {
                continue;
            }
            randomizer[0] = lowest_byte;
            if let Some(codeword) = hasher.codeword(leaf, message, &randomizer) {
                return Ok((randomizer, codeword));
            }
        }
        increment(&mut randomizer[1..]);
        first_lowest_byte = 0;
    }
}

fn increment(number: &mut [u8]) {
    for byte in number {
        *byte = byte.wrapping_add(1);
        if *byte != 0 {
            return;
        }
    }
}

/// For each value of the first byte in the block's gap: a number that is zero only if the hash has none of the bits `zero_bits`.
#[inline(always)]
fn hash_batch<S: Simd>(simd: S, block: &Block, zero_bits: &[u64; HASH_LANES]) -> [u64; BATCH] {
    let lanes = to_lanes(&block.state);
    let mut input = [S::u64s::splat(simd, 0); LANES];
    for (vector, lane) in input.iter_mut().zip(lanes) {
        *vector = S::u64s::splat(simd, lane);
    }
    let counting_lane = block.gap / 8;
    let mut counted = [0; BATCH];
    for (lowest_byte, lane) in counted.iter_mut().enumerate() {
        *lane = lanes[counting_lane] | ((lowest_byte as u64) << (8 * (block.gap % 8)));
    }

    let mut wrong_bits = [0; BATCH];
    let width = S::u64s::LEN;
    for (candidates, results) in counted.chunks_exact(width).zip(wrong_bits.chunks_exact_mut(width)) {
        input[counting_lane] = S::u64s::from_slice(simd, candidates);
        let mut state = input;
        for constant in &ROUND_CONSTANTS[..ROUNDS - 1] {
            state = round(&state, S::u64s::splat(simd, *constant));
        }
        // The last round stands outside the loop, so that the compiler drops the four rows that are no part of the hash.
        let output = round(&state, S::u64s::splat(simd, ROUND_CONSTANTS[ROUNDS - 1]));
        let mut wrong = S::u64s::splat(simd, 0);
        for lane in 0..HASH_LANES {
            wrong |= output[lane] & zero_bits[lane];
        }
        wrong.store_slice(results);
    }
    wrong_bits
}

#[inline(always)]
fn round<L: Lane>(state: &[L; LANES], constant: L) -> [L; LANES] {
    let mut next = chi(&linear_steps(state));
    next[0] = next[0] ^ constant;
    next
}
