//! The call data of the registration contract (EIP-8483).

use eth::{Address, PublicKeyBytes};

use crate::record::Key;
use crate::scheme::{Message, PublicKey, keccak};

const DOMAIN: &[u8] = b"leanXMSS validator registration proof of possession v1";

pub const CONTRACT: Address = address(b"8b60B223EedAaffD3d87794C0233a8cB540a8483");

/// The contract with which [`CONTRACT`] checks the proof of possession.
pub const VERIFIER: Address = address(b"F6CC809047689a1aDf3cee4F53D6F1aA980c8483");

const fn address(digits: &[u8]) -> Address {
    match const_hex::const_decode_to_array(digits) {
        Ok(bytes) => Address(bytes),
        Err(_) => panic!("an address has 40 hex digits"),
    }
}

/// What the proof of possession signs. It does not cover the VRF root.
pub(crate) fn possession_message(chain_id: u64, validator: &PublicKeyBytes, key: &PublicKey) -> Message {
    let mut message = [0; 40];
    message[..32].copy_from_slice(&keccak(&[
        &keccak(&[DOMAIN]),
        &[0; 24],
        &chain_id.to_be_bytes(),
        &validator.0,
        &key.0,
    ]));
    message
}

/// Returns the call that registers a key, or `None` if its proof is not valid on this chain.
///
/// The chain pays out the balance above `sweep_threshold_eth`. With 0, it keeps the limit of the validator's present credentials.
pub fn register(key: &Key, chain_id: u64, sweep_threshold_eth: u16) -> Option<Vec<u8>> {
    let Key { validator, public_key, vrf_root, proof } = key;
    let call =
        [&validator.0[..], &public_key.0, &vrf_root.0, &sweep_threshold_eth.to_be_bytes(), proof].concat();
    public_key.accepts(&possession_message(chain_id, validator, public_key), proof).then_some(call)
}

/// Returns the call that moves the stake of `source` to `target` at the Izar fork.
pub fn consolidate(source: &PublicKeyBytes, target: &PublicKeyBytes) -> Vec<u8> {
    [&source.0[..], &[0; 32], &target.0].concat()
}
