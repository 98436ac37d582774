//! Reads whom a transaction of the execution layer pays.

use alloy_rlp::{Decodable, Header};
use eth::Address;

/// The address that a transaction is sent to, and its value in Wei. `None` if it creates a contract, or is of an unknown type.
pub(crate) fn transfer(transaction: &[u8]) -> Option<(Address, u128)> {
    // The fields before the address are the nonce and the gas, and in later types the chain and a second price.
    let (fields_before, mut rest) = match transaction.split_first()? {
        (0xc0.., _) => (3, transaction),
        (1, rest) => (4, rest),
        (2..=4, rest) => (5, rest),
        _ => return None,
    };
    let fields = &mut Header::decode_bytes(&mut rest, true).ok()?;
    for _ in 0..fields_before {
        Header::decode_bytes(fields, false).ok()?;
    }
    Some((Address(<[u8; 20]>::decode(fields).ok()?), u128::decode(fields).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TO: &str = "943535353535353535353535353535353535353535";
    const ONE_ETH: &str = "880de0b6b3a7640000";

    #[test]
    fn every_type_has_its_address_and_value_and_nothing_is_read_of_a_cut_one() {
        for (begin, end) in [
            ("c0", "80808080"),
            ("01c001", "80c08080"),
            ("02c00101", "80c08080"),
            ("03c00101", "80c08080"),
            ("04c00101", "80c08080"),
        ] {
            let bytes = const_hex::decode(format!("{begin}0901825208{TO}{ONE_ETH}{end}")).expect("hex");
            let bytes = with_length(bytes);
            assert_eq!(transfer(&bytes), Some((Address([0x35; 20]), 10_u128.pow(18))), "{begin}");
            assert!((0..bytes.len()).all(|length| transfer(&bytes[..length]).is_none()));
        }
        let creation =
            with_length(const_hex::decode(format!("02c00101090182520880{ONE_ETH}80")).expect("hex"));
        assert_eq!([transfer(&creation), transfer(&[5, 0xc0])], [None; 2]);
    }

    /// Puts the length of a short list into its first byte.
    fn with_length(mut bytes: Vec<u8>) -> Vec<u8> {
        let at = usize::from(bytes[0] < 0xc0);
        bytes[at] = 0xc0 + (bytes.len() - at - 1) as u8;
        bytes
    }
}
