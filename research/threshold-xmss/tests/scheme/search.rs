//! The search with vector instructions, beside a plain loop over the ordinary hash.

use fastrand::Rng;
use threshold_xmss::{Error, Hasher, Leaf, Scheme, search};

use crate::plain_signer::random_bytes;

fn plain_search(hasher: &Hasher, leaf: Leaf, message: &[u8], start: &[u8]) -> Vec<u8> {
    let mut randomizer = start.to_vec();
    while hasher.codeword(leaf, message, &randomizer).is_none() {
        for byte in &mut randomizer {
            *byte = byte.wrapping_add(1);
            if *byte != 0 {
                break;
            }
        }
    }
    randomizer
}

#[test]
fn the_search_finds_the_first_randomizer() {
    // In the third table, the zero bits lie in two lanes.
    let two_lanes = Scheme { chains: 31, zero_bits: 4, target_sum: 46, ..Scheme::NOVEMBER_2026 };
    let mut random = Rng::with_seed(1);
    for scheme in [Scheme::SMALL_FOR_TESTS, Scheme::WIDE_FOR_TESTS, two_lanes] {
        let hasher =
            Hasher::new(scheme, &random_bytes(&mut random, scheme.hash_bytes)).expect("a valid table");
        for (leaf, length) in [(Leaf::bottom(7), scheme.message_bytes), (Leaf::top(3), scheme.hash_bytes)] {
            // The carry of the counter runs through each number of bytes, and at last wraps around.
            for full_bytes in 0..=scheme.hash_bytes {
                let message = random_bytes(&mut random, length);
                let mut start = random_bytes(&mut random, scheme.hash_bytes);
                start[..full_bytes].fill(u8::MAX);
                let (randomizer, _) = search(&hasher, leaf, &message, &start).expect("right lengths");
                assert_eq!(randomizer, plain_search(&hasher, leaf, &message, &start));
            }
        }
    }
}

#[test]
fn the_search_refuses_other_lengths() {
    let hasher = Hasher::new(Scheme::SMALL_FOR_TESTS, &[0; 16]).expect("a valid table");
    assert_eq!(search(&hasher, Leaf::bottom(0), &[0; 200], &[0; 16]), Err(Error::WrongLength));
    assert_eq!(search(&hasher, Leaf::top(0), &[0; 32], &[0; 16]), Err(Error::WrongLength));
    assert_eq!(search(&hasher, Leaf::bottom(0), &[0; 32], &[]), Err(Error::WrongLength));
}
