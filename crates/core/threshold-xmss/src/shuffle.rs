//! Maps positions to leaves, so that nobody who makes a leaf knows whether the audit will open it.

use eth::Root;
use sha2::{Digest as _, Sha256};

const ROUNDS: u8 = 90;

/// The leaf that gives the shuffle's seed. It never signs.
pub(crate) const COIN_LEAF: u32 = 0;

/// Applies the beacon chain's swap-or-not shuffle to all leaves after [`COIN_LEAF`].
pub(crate) fn leaf_at(position: u32, leaves: u32, seed: &Root) -> u32 {
    let count = leaves - 1;
    let round = |index: u32, round: u8| {
        let prefix = Sha256::new().chain_update(seed.0).chain_update([round]);
        let pivot = u64::from_le_bytes(*prefix.clone().finalize().first_chunk().expect("32 bytes"));
        let flip = ((pivot % u64::from(count)) as u32 + count - index) % count;

        let higher = index.max(flip);
        let bits = prefix.chain_update((higher / 256).to_le_bytes()).finalize();
        if bits[(higher % 256 / 8) as usize] >> (higher % 8) & 1 == 1 { flip } else { index }
    };
    1 + (0..ROUNDS).fold(position, round)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_leaf_but_the_coin_has_one_position() {
        let mut leaves = Vec::from_iter((0..303).map(|position| leaf_at(position, 304, &Root([5; 32]))));
        leaves.sort_unstable();
        assert_eq!(leaves, Vec::from_iter(1..304));
    }
}
