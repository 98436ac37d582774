//! secp256k1 keys of nodes and wallets, and their 65-byte signatures `R ‖ S ‖ V`.

use std::fmt;

use eth::Address;
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};
use secp256k1::{Message, PublicKey, Scalar, SecretKey};
use sha3::{Digest, Keccak256};
use zeroize::Zeroizing;

use crate::Error;

/// The length of a signature in bytes: `R(32) ‖ S(32) ‖ V(1)`.
pub const SIGNATURE_LENGTH: usize = 65;

const NO_OPPOSITE: &str = "nobody can find a key that is the negative of its own hash";

/// A node's private key, with which it identifies itself to its peers (the ENR and libp2p key). Never a validator's
/// key.
///
/// Wiped from memory when dropped; `Debug` does not print it.
#[derive(Clone)]
pub struct NodeKey(SecretKey);

impl NodeKey {
    /// Creates a key from a big-endian scalar.
    ///
    /// # Errors
    /// [`Error::NodeKeyRange`]: the scalar is zero, or not below the curve's order.
    pub fn from_bytes(bytes: &[u8; 32]) -> Result<NodeKey, Error> {
        SecretKey::from_secret_bytes(*bytes).map(NodeKey).map_err(|_| Error::NodeKeyRange)
    }

    /// Parses the 64 hex digits of a `charon-enr-private-key` file, ignoring surrounding whitespace.
    ///
    /// # Errors
    /// [`Error::NodeKeyText`] and [`Error::NodeKeyRange`]: the text is damaged, or from another kind of file.
    pub fn from_text(text: &str) -> Result<NodeKey, Error> {
        let mut bytes = Zeroizing::new([0; 32]);
        const_hex::decode_to_slice(text.trim(), bytes.as_mut_slice()).map_err(|_| Error::NodeKeyText)?;
        NodeKey::from_bytes(&bytes)
    }

    /// Generates a key from `randomness`.
    ///
    /// # Errors
    /// [`Error::Randomness`]: the random source is broken. Do not trust any key made on this machine.
    pub fn generate(randomness: &mut dyn FnMut(&mut [u8])) -> Result<NodeKey, Error> {
        let mut bytes = Zeroizing::new([0; 32]);
        // About one of 2^128 draws is out of range, so a source that fails twice is broken.
        for _ in 0..2 {
            randomness(bytes.as_mut_slice());
            if let Ok(key) = NodeKey::from_bytes(&bytes) {
                return Ok(key);
            }
        }
        Err(Error::Randomness)
    }

    /// The 64 hex digits of a `charon-enr-private-key` file, without `0x`.
    pub fn to_text(&self) -> Zeroizing<String> {
        Zeroizing::new(const_hex::encode(self.to_bytes().as_slice()))
    }

    /// Returns the secret scalar, big-endian.
    pub fn to_bytes(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.to_secret_bytes())
    }

    pub fn public_key(&self) -> NodePublicKey {
        NodePublicKey(self.0.public_key())
    }

    /// Derives the key for this node's second libp2p identity, the *visitor*. The node uses it for short connections that check whether
    /// either side has missed a cluster change. The separate peer ID keeps such a connection from being mistaken for the node's regular
    /// one.
    pub fn visitor(&self) -> NodeKey {
        NodeKey(self.0.add_tweak(&self.public_key().visitor_tweak()).expect(NO_OPPOSITE))
    }

    /// Signs `digest` without hashing it again. Uses an RFC 6979 nonce and a low S, and V is 0 or 1.
    pub fn sign(&self, digest: &[u8; 32]) -> [u8; SIGNATURE_LENGTH] {
        let digest = Message::from_digest(*digest);
        let signature = RecoverableSignature::sign_ecdsa_recoverable(digest, &self.0);
        let (recovery, numbers) = signature.serialize_compact();
        let mut bytes = [0; SIGNATURE_LENGTH];
        bytes[..64].copy_from_slice(&numbers);
        bytes[64] = recovery.to_u8();
        bytes
    }
}

impl Drop for NodeKey {
    fn drop(&mut self) {
        self.0.non_secure_erase();
    }
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeKey(secret)")
    }
}

/// A node's public key, known to be a point of the curve.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodePublicKey(PublicKey);

impl NodePublicKey {
    /// Reads a compressed point.
    ///
    /// # Errors
    /// [`Error::NodePublicKey`]: the bytes are not a compressed point.
    pub fn from_bytes(bytes: &[u8; 33]) -> Result<NodePublicKey, Error> {
        PublicKey::from_byte_array_compressed(*bytes).map(NodePublicKey).map_err(|_| Error::NodePublicKey)
    }

    /// The compressed point.
    pub fn to_bytes(&self) -> [u8; 33] {
        self.0.serialize()
    }

    /// The key that signed `digest`. V may be 0/1 or 27/28. `None` if the signature is invalid.
    pub fn recover(digest: &[u8; 32], signature: &[u8]) -> Option<NodePublicKey> {
        let (numbers, &[v]) = signature.split_at_checked(64)? else {
            return None;
        };
        let parity = match v {
            0 | 27 => RecoveryId::Zero,
            1 | 28 => RecoveryId::One,
            _ => return None,
        };
        let signature = RecoverableSignature::from_compact(numbers, parity).ok()?;
        signature.recover(Message::from_digest(*digest)).ok().map(NodePublicKey)
    }

    pub fn verify(&self, digest: &[u8; 32], signature: &[u8]) -> bool {
        NodePublicKey::recover(digest, signature) == Some(*self)
    }

    /// Derives the public key of the node's second libp2p identity ([`NodeKey::visitor`]). It follows from the node's main public key, so
    /// any peer can compute it.
    ///
    /// The node uses that identity for short connections that check whether either side has missed a cluster change. The separate peer ID
    /// keeps them from being mistaken for its regular connection.
    pub fn visitor(&self) -> NodePublicKey {
        NodePublicKey(self.0.add_exp_tweak(&self.visitor_tweak()).expect(NO_OPPOSITE))
    }

    fn visitor_tweak(&self) -> Scalar {
        let hash =
            Keccak256::new().chain_update("phalanx visitor 1").chain_update(self.to_bytes()).finalize();
        Scalar::from_be_bytes(hash.into()).unwrap_or(Scalar::ONE)
    }

    /// Returns this key's Ethereum address. It is used when the key belongs to a wallet rather than to a node.
    pub fn address(&self) -> Address {
        let hash = Keccak256::digest(&self.0.serialize_uncompressed()[1..]);
        let mut address = [0; 20];
        address.copy_from_slice(&hash[12..]);
        Address(address)
    }
}

impl serde::Serialize for NodePublicKey {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> serde::Deserialize<'de> for NodePublicKey {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<NodePublicKey, D::Error> {
        NodePublicKey::from_bytes(&const_hex::serde::deserialize(deserializer)?)
            .map_err(serde::de::Error::custom)
    }
}

impl fmt::Display for NodePublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&const_hex::encode_prefixed(self.to_bytes()))
    }
}

impl fmt::Debug for NodePublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node key {self}")
    }
}
