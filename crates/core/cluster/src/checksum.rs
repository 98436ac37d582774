//! Address checksums (EIP-55): the case of an address's letters follows from its hash, which reveals mistyped digits.

use eth::Address;
use sha3::{Digest, Keccak256};

use crate::Error;

/// Parses an address that a person typed. A mixed-case address must have a valid checksum.
///
/// # Errors
/// [`Error::Address`]: the text is not an address. [`Error::AddressChecksum`]: a character is mistyped.
pub fn typed_address(text: &str) -> Result<Address, Error> {
    let address = text.parse()?;
    if is_mistyped(text, address) {
        return Err(Error::AddressChecksum(text.to_owned()));
    }
    Ok(address)
}

/// Formats an address with its checksum, as wallets do, so that people can compare it with their wallet's letter by letter.
pub fn shown_address(address: Address) -> String {
    format!("0x{}", with_checksum(address))
}

pub(crate) fn is_mistyped(text: &str, address: Address) -> bool {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let has = |case: fn(&char) -> bool| digits.chars().any(|digit| case(&digit));
    has(char::is_ascii_uppercase) && has(char::is_ascii_lowercase) && digits != with_checksum(address)
}

/// Returns the address's 40 hex digits in EIP-55 case. A letter is upper case if the hash of the lower-case digits has 8 or more at the
/// same position.
fn with_checksum(address: Address) -> String {
    let plain = const_hex::encode(address.0);
    let hash = const_hex::encode(Keccak256::digest(&plain));
    let cased =
        |(digit, of_hash): (char, char)| if of_hash >= '8' { digit.to_ascii_uppercase() } else { digit };
    plain.chars().zip(hash.chars()).map(cased).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of EIP-55.
    const GOOD: [&str; 6] = [
        "0x52908400098527886E0F7030069857D2E4169EE7",
        "0xde709f2102306220921060314715629080e2fb77",
        "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed",
        "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359",
        "0xdbF03B407c01E7cD3CBea99509d93f8DDDC8C6FB",
        "0xD1220A0cf47c7B9Be7A2E6BA89F429762e7b9aDb",
    ];

    #[test]
    fn the_examples_of_the_standard_are_right_and_without_case_there_is_no_checksum() {
        for text in GOOD {
            assert_eq!(shown_address(typed_address(text).expect("it is right")), text);
            assert!(typed_address(&text.to_lowercase()).is_ok(), "{text}");
        }
    }

    #[test]
    fn a_mistyped_digit_is_noticed() {
        for text in &GOOD[2..] {
            let last = if text.ends_with('1') { "2" } else { "1" };
            let typed = format!("{}{last}", &text[..41]);
            assert!(matches!(typed_address(&typed), Err(Error::AddressChecksum(_))), "{typed}");
        }
    }
}
