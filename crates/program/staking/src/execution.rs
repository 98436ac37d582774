//! Queries an execution node to verify smart-contract wallet signatures (ERC-1271), and to get the current fee for a withdrawal request
//! (EIP-7002) or a consolidation request (EIP-7251).

use eth::Address;
use https::execution::{Rpc, RpcError};
use serde_json::json;
use url::Url;

use crate::Error;

/// The selector of `isValidSignature(bytes32,bytes)`, which is also what the contract returns for a valid signature.
const SELECTOR: [u8; 4] = [0x16, 0x26, 0xba, 0x7e];
/// The size of a word in the contract ABI, in bytes.
const WORD: usize = 32;

/// A client for an execution node whose chain ID has been checked.
///
/// It does not implement `Debug`, because providers put access keys into the URL.
#[derive(Clone)]
pub struct ExecutionNode {
    rpc: Rpc,
}

impl ExecutionNode {
    /// A transaction to an address without a contract succeeds, and does nothing.
    ///
    /// # Errors
    /// The execution node fails.
    pub async fn has_contract(&self, address: Address) -> Result<bool, Error> {
        let code = self.rpc.call("eth_getCode", json!([address.to_string(), "latest"])).await?;
        Ok(code.map_err(|rejection| self.rpc.failed(rejection.message))?.len() > "0x".len())
    }

    /// Whether a call without value would succeed now.
    ///
    /// # Errors
    /// The execution node fails.
    pub async fn accepts(&self, from: Address, to: Address, data: &[u8]) -> Result<bool, Error> {
        let call = json!({ "from": from.to_string(), "to": to.to_string(), "data": const_hex::encode_prefixed(data) });
        match self.rpc.call("eth_call", json!([call, "latest"])).await? {
            Err(rejection) if !is_revert(&rejection) => Err(self.rpc.failed(rejection.message).into()),
            result => Ok(result.is_ok()),
        }
    }

    /// Connects to an execution node, and checks its chain ID.
    ///
    /// # Errors
    /// The server does not respond, is not an execution node, or follows another chain.
    pub async fn connect(url: Url, chain_id: u64) -> Result<ExecutionNode, Error> {
        let rpc = Rpc(url);
        let found =
            rpc.call("eth_chainId", json!([])).await?.map_err(|rejection| rpc.failed(rejection.message))?;
        let digits = found.trim_start_matches("0x");
        match u64::from_str_radix(digits, 16) {
            Ok(found) if found == chain_id => Ok(ExecutionNode { rpc }),
            _ => Err(rpc
                .failed(format!(
                    "it is on the wrong network: its chain ID is {found}, expected {chain_id:#x} ({chain_id})"
                ))
                .into()),
        }
    }

    /// Returns true if the contract at `wallet` accepts the signature. An address without a contract accepts none.
    ///
    /// # Errors
    /// The node does not respond or cannot execute the call, which says nothing about the signature. A revert is not an error: it means
    /// that the contract does not accept the signature.
    pub async fn is_signed_by_contract(
        &self,
        wallet: Address,
        digest: &[u8; 32],
        signature: &[u8],
    ) -> Result<bool, Error> {
        let call =
            json!({ "to": wallet.to_string(), "data": const_hex::encode_prefixed(call(digest, signature)) });
        match self.rpc.call("eth_call", json!([call, "latest"])).await? {
            Ok(word) => Ok(is_agreement(&word)),
            Err(rejection) if is_revert(&rejection) => Ok(false),
            Err(rejection) => Err(self.rpc.failed(rejection.message).into()),
        }
    }

    /// Returns the current fee of a request contract (EIP-7002, EIP-7251), in Wei. The contract returns it when called without data.
    ///
    /// # Errors
    /// The node does not respond, or its chain has no such contract.
    pub async fn request_fee(&self, contract: Address) -> Result<u128, Error> {
        let call = json!([{ "to": contract.to_string(), "data": "0x" }, "latest"]);
        let word =
            self.rpc.call("eth_call", call).await?.map_err(|rejection| self.rpc.failed(rejection.message))?;
        match const_hex::decode_to_array::<_, WORD>(&word) {
            Ok(word) => Ok(u128::from_str_radix(&const_hex::encode(word), 16).unwrap_or(u128::MAX)),
            Err(_) => Err(self
                .rpc
                .failed(format!("the contract at {contract} is missing or did not return a fee"))
                .into()),
        }
    }
}

/// ABI-encodes the `isValidSignature` call: the digest, the signature's offset and length, and the signature.
fn call(digest: &[u8; 32], signature: &[u8]) -> Vec<u8> {
    let word = |number: usize| {
        let mut word = [0; WORD];
        word[WORD - 8..].copy_from_slice(&(number as u64).to_be_bytes());
        word
    };
    let mut call = [SELECTOR.as_slice(), digest, &word(2 * WORD), &word(signature.len()), signature].concat();
    call.resize(SELECTOR.len() + 3 * WORD + signature.len().next_multiple_of(WORD), 0);
    call
}

/// Returns true if `word`, the result of a contract's `isValidSignature` call, means that the signature is valid. That result is the
/// function's 4-byte selector, padded with zeros to 32 bytes.
fn is_agreement(word: &str) -> bool {
    const_hex::decode(word)
        .is_ok_and(|word| word.len() == WORD && word[..4] == SELECTOR && word[4..] == [0; 28])
}

/// Whether the contract reverted the call. Execution clients report that in different ways.
fn is_revert(rejection: &RpcError) -> bool {
    rejection.code == 3 || rejection.message.to_lowercase().contains("revert")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_follows_the_contract_abi() {
        let encoded = const_hex::encode(call(&[0xd1; 32], &[0xee; 65]));
        let expected = [
            "1626ba7e",
            &"d1".repeat(32),
            &format!("{:064x}", 64),
            &format!("{:064x}", 65),
            &"ee".repeat(65),
            &"00".repeat(31),
        ];
        assert_eq!(encoded, expected.concat());
        assert_eq!(call(&[0; 32], &[]).len(), 4 + 96);
    }

    #[test]
    fn only_the_complete_word_counts_as_valid() {
        assert!(is_agreement(&format!("0x1626ba7e{}", "00".repeat(28))));
        for other in ["0x", "0x1626ba7e", &format!("0xffffffff{}", "00".repeat(28)), "nonsense"] {
            assert!(!is_agreement(other), "{other}");
        }
    }
}
