//! The steps of Keccak-f[1600], on shares of the states of all of a batch's chains. No crate can run the permutation on shares.
//!
//! A *plane* has one lane of every chain, so that each step is a loop over long slices. Lane (x, y) is the plane x + 5y.

use std::ops::{Deref, DerefMut};

use crate::batch::{BATCH_LEAVES, ROW_CHAINS};
use crate::scheme::wipe;
use crate::sponge::{DIGEST_BYTES, Digest, RATE};

pub(super) const ROUNDS: usize = 24;
pub(super) const BATCH_CHAINS: usize = BATCH_LEAVES as usize * ROW_CHAINS;
pub(super) const PLANE_BYTES: usize = 8 * BATCH_CHAINS;
pub(super) const STATE_BYTES: usize = 25 * PLANE_BYTES;

/// Secret bytes, which are cleared when dropped.
#[derive(Clone, Default)]
pub(crate) struct Wiped(pub(crate) Vec<u8>);

impl Wiped {
    pub(super) fn zeros(length: usize) -> Wiped {
        Wiped(vec![0; length])
    }

    pub(super) fn plane(&self, index: usize) -> &[u8] {
        &self.0[index * PLANE_BYTES..][..PLANE_BYTES]
    }

    pub(super) fn plane_mut(&mut self, index: usize) -> &mut [u8] {
        &mut self.0[index * PLANE_BYTES..][..PLANE_BYTES]
    }
}

impl Deref for Wiped {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl DerefMut for Wiped {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }
}

impl Drop for Wiped {
    fn drop(&mut self) {
        wipe(&mut self.0);
    }
}

pub(super) fn add(sum: &mut [u8], term: &[u8]) {
    sum.iter_mut().zip(term).for_each(|(sum, term)| *sum ^= term);
}

/// The planes that a round keeps. A digest needs only the last round's first row.
pub(super) fn planes_of(round: usize) -> usize {
    if round + 1 == ROUNDS { 5 } else { 25 }
}

/// Returns a share of each chain's first state. Exactly one member passes the chains' public prefixes, and so adds the padding too.
pub(super) fn absorb<const PREFIX: usize>(values: &[Digest], prefixes: Option<&[[u8; PREFIX]]>) -> Wiped {
    let (mut state, mut block) = (Wiped::zeros(STATE_BYTES), Wiped::zeros(RATE));

    for (chain, value) in values.iter().enumerate() {
        block[PREFIX..][..DIGEST_BYTES].copy_from_slice(value);
        if let Some(prefixes) = prefixes {
            block[..PREFIX].copy_from_slice(&prefixes[chain]);
            (block[PREFIX + DIGEST_BYTES], block[RATE - 1]) = (1, 0x80);
        }

        for (plane, lane) in block.as_chunks::<8>().0.iter().enumerate() {
            state.plane_mut(plane).as_chunks_mut().0[chain] = *lane;
        }
    }
    state
}

pub(super) fn squeeze(state: &Wiped) -> Wiped {
    let mut digests = Wiped::zeros(BATCH_CHAINS * DIGEST_BYTES);
    for (chain, digest) in digests.chunks_mut(DIGEST_BYTES).enumerate() {
        for (plane, part) in digest.chunks_mut(8).enumerate() {
            part.copy_from_slice(&state.plane(plane)[8 * chain..][..part.len()]);
        }
    }
    digests
}

/// θ, ρ and π, which are linear. Returns the first `planes` planes.
pub(super) fn mix(state: &Wiped, planes: usize) -> Wiped {
    let mut parities = Wiped(state[..5 * PLANE_BYTES].to_vec());
    state.chunks(5 * PLANE_BYTES).skip(1).for_each(|row| add(&mut parities, row));

    let mut effects = Wiped::zeros(5 * PLANE_BYTES);
    for x in 0..5 {
        let (left, right) = (parities.plane((x + 4) % 5), parities.plane((x + 1) % 5));
        combine(effects.plane_mut(x), left, right, |left, right| left ^ right.rotate_left(1));
    }

    let mut mixed = Wiped::zeros(planes * PLANE_BYTES);
    let mut move_lane = |from: usize, to: usize, by: u32| {
        if to < planes {
            let (lanes, effect) = (state.plane(from), effects.plane(from % 5));
            combine(mixed.plane_mut(to), lanes, effect, |lane, effect| (lane ^ effect).rotate_left(by));
        }
    };

    move_lane(0, 0, 0);
    let (mut x, mut y) = (1, 0);
    for turn in 1..=24 {
        let from = x + 5 * y;
        (x, y) = (y, (2 * x + 3 * y) % 5);
        move_lane(from, x + 5 * y, turn * (turn + 1) / 2 % 64);
    }
    mixed
}

/// ι, which exactly one member applies.
pub(super) fn add_constant(state: &mut Wiped, round: usize) {
    let mut register =
        std::iter::successors(Some(1_u8), |bits| Some(bits << 1 ^ ((bits >> 7) * 0x71))).skip(7 * round);
    let constant =
        (0..7).zip(&mut register).fold(0, |lane, (at, bits)| lane | u64::from(bits & 1) << ((1 << at) - 1));

    state.plane_mut(0).chunks_mut(8).for_each(|lane| add(lane, &constant.to_le_bytes()));
}

fn combine(result: &mut [u8], first: &[u8], second: &[u8], step: impl Fn(u64, u64) -> u64) {
    let lanes = first.as_chunks().0.iter().zip(second.as_chunks().0);
    for (result, (first, second)) in result.as_chunks_mut().0.iter_mut().zip(lanes) {
        *result = step(u64::from_le_bytes(*first), u64::from_le_bytes(*second)).to_le_bytes();
    }
}
