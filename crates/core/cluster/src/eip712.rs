//! The EIP-712 typed messages that creators and operators sign with their wallets.

use eth::{Address, Root};
use serde_json::json;
use sha3::{Digest, Keccak256};

use crate::k1::SIGNATURE_LENGTH;
use crate::{NodeKey, NodePublicKey};

/// The name and version of the EIP-712 domain. The domain has no verifying contract and no salt.
const DOMAIN: (&str, &str) = ("Obol", "1");

/// An EIP-712 message about a cluster, which the signer's wallet displays before signing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypedMessage<'a> {
    /// The cluster's creator proposes the cluster definition that has this config hash (file format v1.4 and later).
    CreatorConfig(Root),
    /// An operator accepts the cluster definition that has this `config_hash`. Used from definition format v1.4 on.
    OperatorConfig(Root),
    /// An operator accepts the cluster definition that has this `config_hash`. Used only by definition format v1.3; later versions use
    /// `OperatorConfig`.
    LegacyConfig(Root),
    Enr(&'a str),
}

impl TypedMessage<'_> {
    /// Returns the digest that a wallet signs. `chain_id` is the execution layer's chain ID.
    pub fn digest(&self, chain_id: u64) -> [u8; 32] {
        keccak(&[&[0x19, 0x01], &domain_separator(chain_id), &self.struct_hash()])
    }

    /// Signs this message's EIP-712 digest with a wallet's private key. Wallets and nodes both use secp256k1 keys, so they share the type
    /// `NodeKey`.
    pub fn sign(&self, chain_id: u64, wallet: &NodeKey) -> [u8; SIGNATURE_LENGTH] {
        wallet.sign(&self.digest(chain_id))
    }

    /// Returns true if `signature` was made with the key of `address`. Always false for smart-contract wallets.
    pub fn is_signed_by(&self, address: Address, chain_id: u64, signature: &[u8]) -> bool {
        let signer = NodePublicKey::recover(&self.digest(chain_id), signature);
        signer.is_some_and(|key| key.address() == address)
    }

    /// The JSON document for `eth_signTypedData_v4`, on one line.
    pub fn typed_data(&self, chain_id: u64) -> String {
        let (name, field, value) = self.parts();
        let typed = |name: &str, kind: &str| json!({ "name": name, "type": kind });
        let domain = [typed("name", "string"), typed("version", "string"), typed("chainId", "uint256")];
        json!({
            "types": { "EIP712Domain": domain, name: [typed(field, "string")] },
            "primaryType": name,
            "domain": { "name": DOMAIN.0, "version": DOMAIN.1, "chainId": chain_id },
            "message": { field: value },
        })
        .to_string()
    }

    fn struct_hash(&self) -> [u8; 32] {
        let (name, field, value) = self.parts();
        keccak(&[&keccak(&[format!("{name}(string {field})").as_bytes()]), &keccak(&[value.as_bytes()])])
    }

    /// Returns the message's type name, the name of its only field, and that field's value.
    fn parts(&self) -> (&'static str, &'static str, String) {
        match self {
            TypedMessage::CreatorConfig(hash) => {
                ("CreatorConfigHash", "creator_config_hash", hash.to_string())
            }
            TypedMessage::OperatorConfig(hash) => {
                ("OperatorConfigHash", "operator_config_hash", hash.to_string())
            }
            TypedMessage::LegacyConfig(hash) => ("ConfigHash", "config_hash", hash.to_string()),
            TypedMessage::Enr(text) => ("ENR", "enr", (*text).to_owned()),
        }
    }
}

fn domain_separator(chain_id: u64) -> [u8; 32] {
    let mut chain = [0; 32];
    chain[24..].copy_from_slice(&chain_id.to_be_bytes());
    keccak(&[
        &keccak(&[b"EIP712Domain(string name,string version,uint256 chainId)"]),
        &keccak(&[DOMAIN.0.as_bytes()]),
        &keccak(&[DOMAIN.1.as_bytes()]),
        &chain,
    ])
}

fn keccak(parts: &[&[u8]]) -> [u8; 32] {
    parts.iter().fold(Keccak256::new(), |hasher, part| hasher.chain_update(part)).finalize().into()
}
