//! The steps of one round of Keccak-f\[1600\], from FIPS 202, section 3.2.
//!
//! Ordinary hashes use the crate `keccak`. It offers neither single rounds, which a computation on shares needs, nor vectors of states on
//! stable Rust, which the search needs.

use std::ops::{BitAnd, BitOr, BitXor, Not, Shl, Shr};

use crate::scheme::STATE_BYTES;

/// The lanes of a state. Lane (x, y) has the index x + 5y.
pub(crate) const LANES: usize = 25;
pub(crate) const ROUNDS: usize = 24;

/// One lane of 64 bits, or a vector with the same lane of several states.
pub(crate) trait Lane:
    Copy
    + BitAnd<Output = Self>
    + BitOr<Output = Self>
    + BitXor<Output = Self>
    + Not<Output = Self>
    + Shl<u32, Output = Self>
    + Shr<u32, Output = Self>
{
}

impl<L> Lane for L where
    L: Copy
        + BitAnd<Output = L>
        + BitOr<Output = L>
        + BitXor<Output = L>
        + Not<Output = L>
        + Shl<u32, Output = L>
        + Shr<u32, Output = L>
{
}

/// What step ι adds to lane 0 in each round (algorithms 5 and 6).
pub(crate) const ROUND_CONSTANTS: [u64; ROUNDS] = {
    let mut constants = [0; ROUNDS];
    let mut register: u64 = 1;
    let mut tick = 0;
    while tick < 7 * ROUNDS {
        constants[tick / 7] |= (register & 1) << ((1 << (tick % 7)) - 1);
        register <<= 1;
        if register & 0x100 != 0 {
            register ^= 0x171;
        }
        tick += 1;
    }
    constants
};

/// How far step ρ rotates each lane (algorithm 2).
const ROTATIONS: [u32; LANES] = {
    let mut rotations = [0; LANES];
    let mut lane = 1;
    let mut visit = 0;
    while visit < LANES as u32 - 1 {
        rotations[lane] = (visit + 1) * (visit + 2) / 2 % 64;
        let x = lane % 5;
        let y = lane / 5;
        lane = y + 5 * ((2 * x + 3 * y) % 5);
        visit += 1;
    }
    rotations
};

// Every function below is inlined, because only inlined code gets the vector instructions that the search selects at run time.

#[inline(always)]
fn rotate<L: Lane>(lane: L, bits: u32) -> L {
    if bits == 0 {
        return lane;
    }
    (lane << bits) | (lane >> (64 - bits))
}

/// What step θ adds to each column.
#[inline(always)]
fn column_effects<L: Lane>(state: &[L; LANES]) -> [L; 5] {
    let mut parities = [state[0]; 5];
    for x in 0..5 {
        parities[x] = state[x] ^ state[x + 5] ^ state[x + 10] ^ state[x + 15] ^ state[x + 20];
    }
    let mut effects = parities;
    for x in 0..5 {
        effects[x] = parities[(x + 4) % 5] ^ rotate(parities[(x + 1) % 5], 1);
    }
    effects
}

/// Row `y` after the linear steps θ, ρ and π.
#[inline(always)]
fn linear_row<L: Lane>(state: &[L; LANES], effects: &[L; 5], y: usize) -> [L; 5] {
    let mut row = *effects;
    for (x, lane) in row.iter_mut().enumerate() {
        let column = (x + 3 * y) % 5;
        let source = column + 5 * x;
        *lane = rotate(state[source] ^ effects[column], ROTATIONS[source]);
    }
    row
}

/// The five rows after the linear steps θ, ρ and π.
#[inline(always)]
pub(crate) fn linear_steps<L: Lane>(state: &[L; LANES]) -> [[L; 5]; 5] {
    let effects = column_effects(state);
    // The rows are written out so that the compiler sees each rotation as a constant.
    [
        linear_row(state, &effects, 0),
        linear_row(state, &effects, 1),
        linear_row(state, &effects, 2),
        linear_row(state, &effects, 3),
        linear_row(state, &effects, 4),
    ]
}

/// Step χ, the only step with an AND.
#[inline(always)]
pub(crate) fn chi<L: Lane>(rows: &[[L; 5]; 5]) -> [L; LANES] {
    let mut state = [rows[0][0]; LANES];
    for y in 0..5 {
        for x in 0..5 {
            state[x + 5 * y] = rows[y][x] ^ (!rows[y][(x + 1) % 5] & rows[y][(x + 2) % 5]);
        }
    }
    state
}

/// The lanes of a state, which are little-endian.
#[inline(always)]
pub(crate) fn to_lanes(state: &[u8; STATE_BYTES]) -> [u64; LANES] {
    let mut lanes = [0; LANES];
    for (lane, bytes) in lanes.iter_mut().zip(state.as_chunks().0) {
        *lane = u64::from_le_bytes(*bytes);
    }
    lanes
}

/// The reverse of [`to_lanes`].
#[inline(always)]
pub(crate) fn write_lanes(lanes: &[u64; LANES], state: &mut [u8; STATE_BYTES]) {
    for (lane, bytes) in lanes.iter().zip(state.as_chunks_mut().0) {
        *bytes = lane.to_le_bytes();
    }
}
