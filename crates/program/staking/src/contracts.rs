//! The addresses of the contracts through which a wallet sends deposits and requests to the beacon chain.

use eth::Address;

pub(crate) const DEPOSIT_CONTRACT: Address = address("00000000219ab540356cBB839Cbe05303d7705Fa");

/// `WITHDRAWAL_REQUEST_PREDEPLOY_ADDRESS` of EIP-7002.
pub(crate) const WITHDRAWAL_CONTRACT: Address = address("00000961Ef480Eb55e80D19ad83579A64c007002");

/// The system contract that accepts validator consolidation requests (`CONSOLIDATION_REQUEST_PREDEPLOY_ADDRESS` in EIP-7251).
pub(crate) const CONSOLIDATION_CONTRACT: Address = address("0000BBdDc7CE488642fb579F8B00f3a590007251");

const fn address(hex: &str) -> Address {
    match const_hex::const_decode_to_array(hex.as_bytes()) {
        Ok(bytes) => Address(bytes),
        Err(_) => panic!("an address must have 40 hex digits"),
    }
}
