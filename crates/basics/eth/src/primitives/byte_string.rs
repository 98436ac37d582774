//! Newtypes for fixed-length byte strings, such as roots, keys and addresses.

use std::fmt;
use std::str::FromStr;

use libssz_derive::{HashTreeRoot, SszDecode, SszEncode};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The error for a string that is not valid hex of the expected length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HexError {
    expected_bytes: usize,
}

impl fmt::Display for HexError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "expected 0x and {} hex digits", 2 * self.expected_bytes)
    }
}

impl std::error::Error for HexError {}

macro_rules! byte_string {
    ($(#[$doc:meta])* $name:ident, $length:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(SszEncode, SszDecode, HashTreeRoot)]
        #[ssz(transparent)]
        pub struct $name(pub [u8; $length]);

        impl $name {
            /// The all-zero value.
            pub const ZERO: $name = $name([0; $length]);

            /// The bytes.
            pub fn as_bytes(&self) -> &[u8; $length] {
                &self.0
            }

            /// Whether all bytes are zero.
            pub fn is_zero(&self) -> bool {
                self.0 == [0; $length]
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self::ZERO
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(const_hex::Buffer::<$length, true>::new().format(&self.0))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = HexError;
            fn from_str(text: &str) -> Result<Self, HexError> {
                let mut bytes = [0; $length];
                const_hex::decode_to_slice(text, &mut bytes).map_err(|_| HexError { expected_bytes: $length })?;
                Ok($name(bytes))
            }
        }

        impl TryFrom<&[u8]> for $name {
            type Error = HexError;
            fn try_from(bytes: &[u8]) -> Result<Self, HexError> {
                bytes.try_into().map($name).map_err(|_| HexError { expected_bytes: $length })
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(const_hex::Buffer::<$length, true>::new().format(&self.0))
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                struct Visitor;
                impl serde::de::Visitor<'_> for Visitor {
                    type Value = $name;
                    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                        write!(f, "0x and {} hex digits", 2 * $length)
                    }
                    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<$name, E> {
                        text.parse().map_err(E::custom)
                    }
                }
                deserializer.deserialize_str(Visitor)
            }
        }
    };
}

byte_string!(
    /// A 32-byte hash tree root.
    Root,
    32
);
byte_string!(
    /// A fork version.
    Version,
    4
);
byte_string!(
    /// A signature domain (`compute_domain` of the consensus specification).
    Domain,
    32
);
byte_string!(
    /// A compressed BLS public key. The bytes are not checked to be a valid curve point.
    PublicKeyBytes,
    48
);
byte_string!(
    /// A compressed BLS signature. The bytes are not checked to be a valid curve point.
    SignatureBytes,
    96
);
byte_string!(
    /// A leanXMSS public key, or a node of a VRF tree (Izar).
    Bytes40,
    40
);
byte_string!(
    /// An execution layer address. Parsing accepts any case and does not verify the EIP-55 checksum. Output is lower case.
    Address,
    20
);
byte_string!(
    /// A 32-byte value that is not a hash tree root, such as an execution layer hash, withdrawal credentials or randomness.
    Hash32,
    32
);
byte_string!(
    /// The 32 bytes a proposer may write into its block.
    Graffiti,
    32
);
byte_string!(
    /// A KZG commitment to a blob (EIP-4844). The bytes are not checked to be a valid curve point.
    KzgCommitment,
    48
);
byte_string!(
    /// A KZG proof for a blob (EIP-4844) or one of its cells (EIP-7594). The bytes are not checked to be a valid curve point.
    KzgProof,
    48
);

impl PublicKeyBytes {
    /// The form in which execution requests name a leanXMSS key: after eight zero bytes, which no BLS key begins with.
    pub fn of_xmss(key: Bytes40) -> PublicKeyBytes {
        PublicKeyBytes(std::array::from_fn(|at| at.checked_sub(8).map_or(0, |at| key.0[at])))
    }

    /// The inverse of [`PublicKeyBytes::of_xmss`].
    pub fn xmss(&self) -> Option<Bytes40> {
        self.0.strip_prefix(&[0; 8])?.try_into().ok()
    }

    /// The key that Izar gives to a validator with this BLS key, if it has registered none.
    pub fn unregistered(&self) -> Bytes40 {
        Bytes40(std::array::from_fn(|at| self.0[at]))
    }

    /// Reads a key of 48 bytes, or a leanXMSS key of 40 bytes.
    ///
    /// # Errors
    /// The text is neither.
    pub fn of_any_fork<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PublicKeyBytes, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().or_else(|error| {
            text.parse().map(PublicKeyBytes::of_xmss).map_err(|_| serde::de::Error::custom::<HexError>(error))
        })
    }
}

impl SignatureBytes {
    /// The point at infinity, which is the aggregate of zero signatures, as in a sync aggregate without participants.
    pub const INFINITY: SignatureBytes = {
        let mut bytes = [0; 96];
        bytes[0] = 0xC0;
        SignatureBytes(bytes)
    };
}
