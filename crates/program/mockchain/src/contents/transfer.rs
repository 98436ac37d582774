//! The transaction with which a builder pays the proposer inside its payload.

use alloy_rlp::{EMPTY_LIST_CODE, Encodable, Header};
use cluster::network::REHEARSAL;
use eth::{Address, Hash32};
use sha3::{Digest, Keccak256};

use crate::constants::BASE_FEE_PER_GAS_WEI;

/// The EIP-1559 transaction type.
const DYNAMIC_FEE_TYPE: u8 = 2;
const GAS: u64 = 21_000;
const WEI_PER_GWEI: u128 = 1_000_000_000;

/// A plain ETH transfer, with which a mock builder pays the proposer inside its payload. It has no priority fee.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    pub(crate) nonce: u64,
    pub(crate) to: Address,
    pub(crate) gwei: u64,
}

impl Transfer {
    pub(crate) fn wei(self) -> u128 {
        u128::from(self.gwei) * WEI_PER_GWEI
    }

    pub(crate) fn hash(self) -> Hash32 {
        Hash32(Keccak256::digest(self.to_bytes()).into())
    }

    /// Encodes the transaction for a payload. The signature is zero, because nothing on this chain checks the sender.
    pub(super) fn to_bytes(self) -> Vec<u8> {
        let priority_fee = 0;
        let input: [u8; 0] = [];
        let access_list = EMPTY_LIST_CODE;
        let signature = [0_u64; 3];

        let mut fields = Vec::new();
        for number in [REHEARSAL.chain_id, self.nonce, priority_fee, BASE_FEE_PER_GAS_WEI, GAS] {
            number.encode(&mut fields);
        }
        self.to.0.encode(&mut fields);
        self.wei().encode(&mut fields);
        input.encode(&mut fields);
        fields.push(access_list);
        for number in signature {
            number.encode(&mut fields);
        }

        let mut bytes = vec![DYNAMIC_FEE_TYPE];
        Header { list: true, payload_length: fields.len() }.encode(&mut bytes);
        bytes.extend(fields);
        bytes
    }
}
