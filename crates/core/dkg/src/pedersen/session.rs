//! The session hash binds a message to one ceremony and one validator. The wire format calls this hash the nonce (docs/protocol/wire.md
//! 6.5).

use bls::PublicKey;
use cluster::hash::HashWalker;
use qbft::PeerIndex;

use crate::Digest;

/// Returns the session ID, which ties a message to one validator's key generation in this ceremony.
///
/// The ID is the SSZ hash of the validator's number and all operators' ephemeral keys. `keys` must be sorted by operator.
pub(super) fn session<'a>(
    validator: u32,
    keys: impl ExactSizeIterator<Item = (PeerIndex, &'a PublicKey)>,
) -> Digest {
    let mut walker = HashWalker::new();
    walker.put_bytes(&validator.to_le_bytes());
    let list = walker.mark();
    let count = keys.len();
    for (peer, key) in keys {
        let start = walker.mark();
        walker.put_bytes(&u32::from(peer.0).to_le_bytes());
        walker.put_bytes(&key.to_bytes());
        walker.merkleize(start);
    }
    walker.merkleize_list("nodes", list, count, count).expect("the list's limit equals its length");
    walker.root()
}

#[cfg(test)]
mod tests {
    use bls::SecretKey;

    use super::*;

    /// The session of operators whose secret keys are 1, 2, 3.
    fn of(validator: u32, operators: [u8; 3]) -> Digest {
        let key = |secret| SecretKey::from_wide_be(&[secret]).expect("not zero").public_key();
        let keys = [1, 2, 3].map(key);
        session(validator, operators.map(PeerIndex).into_iter().zip(&keys))
    }

    /// Computed with a separate Python program, which also reproduces the values in Charon's tests.
    #[test]
    fn sessions_are_those_of_the_wire() {
        let first = [
            0x5f, 0xbe, 0x48, 0x4f, 0xcd, 0xbc, 0x26, 0x07, 0x81, 0xec, 0xd0, 0x6d, 0x32, 0x98, 0x5e, 0x2d,
            0xe6, 0x7e, 0x37, 0xca, 0x73, 0x09, 0x01, 0x10, 0x34, 0x3e, 0x69, 0x32, 0x49, 0xc1, 0xcd, 0x1b,
        ];
        assert_eq!(of(0, [0, 1, 2]), first);
        let sixth_without_an_operator = [
            0x67, 0xe2, 0x94, 0x09, 0x2c, 0x34, 0xa0, 0x1b, 0x14, 0xbb, 0x5e, 0x63, 0x2f, 0x96, 0xbc, 0x89,
            0x68, 0x3f, 0xcf, 0x4e, 0xbf, 0x67, 0x79, 0x32, 0xcd, 0x6b, 0x34, 0x24, 0x0c, 0xd3, 0x11, 0xd6,
        ];
        assert_eq!(of(5, [0, 2, 3]), sixth_without_an_operator);
    }
}
