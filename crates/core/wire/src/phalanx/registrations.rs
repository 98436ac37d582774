//! Encodes and decodes fully signed validator registrations as an SSZ list (docs/protocol/registrations.md).

use eth::{Container as _, SignedValidatorRegistration};

use crate::reject::Reject;

pub const BYTES: usize = 180;

/// The maximum number of signed builder registrations in one message between nodes.
pub const MAX_COUNT: usize = 1_000;

pub const MAX_BYTES: usize = MAX_COUNT * BYTES;

/// Encodes registrations, one after the other.
pub fn encode(registrations: &[SignedValidatorRegistration]) -> Vec<u8> {
    registrations.iter().flat_map(SignedValidatorRegistration::to_ssz).collect()
}

/// Decodes registrations. Their signatures are not verified.
///
/// # Errors
/// The last registration is truncated, which is the peer's fault.
pub fn decode(bytes: &[u8]) -> Result<Vec<SignedValidatorRegistration>, Reject> {
    bytes.chunks(BYTES).map(|one| Ok(SignedValidatorRegistration::from_ssz(one)?)).collect()
}

#[cfg(test)]
mod tests {
    use eth::{Address, PublicKeyBytes, SignatureBytes, ValidatorRegistration};

    use super::*;

    #[test]
    fn registrations_follow_each_other_and_none_is_cut_off() {
        let message = ValidatorRegistration {
            fee_recipient: Address([1; 20]),
            gas_limit: 2,
            timestamp: 3,
            pubkey: PublicKeyBytes([4; 48]),
        };
        let two = [SignedValidatorRegistration { message, signature: SignatureBytes([5; 96]) }; 2];
        let bytes =
            [&[1; 20][..], &2u64.to_le_bytes(), &3u64.to_le_bytes(), &[4; 48], &[5; 96]].concat().repeat(2);
        assert_eq!((encode(&two), decode(&bytes)), (bytes.clone(), Ok(two.to_vec())));
        for length in 0..bytes.len() {
            assert_eq!(decode(&bytes[..length]).is_ok(), length % BYTES == 0, "{length}");
        }
    }
}
