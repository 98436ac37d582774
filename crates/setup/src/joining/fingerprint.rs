//! The number by which operators compare what they agree on.

use eth::Root;
use scrypt::Params;

/// Groups of digits, and bytes of the key from which each is made.
const GROUPS: usize = 5;
const BYTES: usize = 8;
const GROUP: u64 = 100_000;

/// Memory and time of one computation: 128 MiB, and a third of a second.
const LOG_N: u8 = 17;

/// Twenty-five digits that stand for a definition: 83 bits.
///
/// Whoever wants two definitions with the same number, to show each to another operator, has to compute 2⁴¹ of them on
/// average. Therefore one takes a third of a second and 128 MiB.
pub fn fingerprint(definition_hash: &Root) -> String {
    let params = Params::new(LOG_N, 8, 1).expect("scrypt takes these parameters");
    let mut key = [0; GROUPS * BYTES];
    scrypt::scrypt(&definition_hash.0, b"phalanx fingerprint", &params, &mut key)
        .expect("the length is allowed");
    let group = |bytes: &[u8]| {
        let number = bytes.iter().fold(0, |number: u64, byte| number << 8 | u64::from(*byte));
        format!("{:05}", number % GROUP)
    };
    key.chunks(BYTES).map(group).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Operators with different releases compare it.
    #[test]
    fn the_number_never_changes() {
        assert_eq!(fingerprint(&Root([7; 32])), "62628 90783 28696 31203 62379");
        assert_ne!(fingerprint(&Root([7; 32])), fingerprint(&Root([8; 32])));
    }
}
