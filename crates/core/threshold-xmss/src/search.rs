//! The search for a randomizer that turns a message into a codeword. It takes about 84,000 hashes.

use crate::scheme::{Codeword, Message, PublicKey, cut, keccak};
use crate::sponge::{DIGEST_BYTES, Digest, hash_each};

const DIGIT_SUM: u32 = 160;
const CONTEXT: &[u8] = b"\x00\x12leanXMSS:160-v1\x00\x00\x00";

/// The candidates that are hashed together.
const GROUP: usize = 256;

/// Returns the first randomizer from `start` on that gives a codeword. Randomizers count upward as big-endian numbers.
///
/// Every keeper must find the same one: a leaf that opens at two codewords is lost.
pub(crate) fn search(key: &PublicKey, leaf: u32, message: &Message, start: Digest) -> Digest {
    let input = input(key, leaf, message, &start);
    let (mut inputs, mut hashes) = (input.repeat(GROUP), [[0; DIGEST_BYTES]; GROUP]);
    let mut next = start;

    loop {
        for candidate in inputs.chunks_exact_mut(input.len()) {
            candidate[..DIGEST_BYTES].copy_from_slice(&next);
            increment(&mut next);
        }
        hash_each(&inputs, input.len(), &mut hashes);

        if let Some(first) = hashes.iter().position(is_codeword) {
            return cut(&inputs[first * input.len()..]);
        }
    }
}

pub(crate) fn codeword(
    key: &PublicKey,
    leaf: u32,
    message: &Message,
    randomizer: &Digest,
) -> Option<Codeword> {
    let hash = cut(&keccak(&[&input(key, leaf, message, randomizer)]));
    is_codeword(&hash).then(|| std::array::from_fn(|chain| hash[chain / 4] >> (6 - 2 * (chain % 4)) & 3))
}

fn input(key: &PublicKey, leaf: u32, message: &Message, randomizer: &Digest) -> Vec<u8> {
    [randomizer, &key.0[..], CONTEXT, message, &leaf.to_be_bytes()].concat()
}

/// The upper bit of each two-bit digit counts twice.
fn is_codeword(hash: &Digest) -> bool {
    let words = hash.as_chunks().0.iter().map(|word| u32::from_le_bytes(*word));
    words.map(|word| word.count_ones() + (word & 0xaaaa_aaaa).count_ones()).sum::<u32>() == DIGIT_SUM
}

fn increment(number: &mut Digest) {
    for byte in number.iter_mut().rev() {
        *byte = byte.wrapping_add(1);
        if *byte != 0 {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_skips_no_codeword() {
        let (key, message) = (PublicKey([1; 40]), [2; 40]);
        let mut plain = [0xff; DIGEST_BYTES];
        let found = search(&key, 7, &message, plain);

        while codeword(&key, 7, &message, &plain).is_none() {
            increment(&mut plain);
        }
        assert_eq!((found, search(&key, 7, &message, found)), (plain, plain));
    }
}
